"""What is known about the user's client outside the processes that use it."""

import sys
from collections.abc import Collection, Iterator

from harness.programs.servers.specifications.description import Description, is_invariant, methods_of, place_of
from harness.systems.system import System, functions_of


def client_places(system: System, offered: Collection[str]) -> dict[str, str]:
    """Method -> its file and line, if the system's file has or imports a class with just these methods."""
    module = sys.modules.get(type(system).__module__)
    members = vars(module).values() if module else ()
    for class_ in members:
        is_client = isinstance(class_, type) and set(functions_of(class_)) == set(offered)
        if is_client:
            return {name: place_of(method) for name, method in methods_of(class_)}
    return {}


def unmarked_methods(description: Description, offered: Collection[str]) -> Iterator[str]:
    """A note on each method that the client has too, but that is no operation."""
    for name, method in methods_of(description.class_):
        is_marked = name in description.operations or is_invariant(description.class_, name)
        if name in offered and not is_marked:
            yield f"{place_of(method)} is never called, although the client has it too; did you forget @operation?"
