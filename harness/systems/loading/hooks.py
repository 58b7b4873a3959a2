"""Reads the optional members of a user's ``System``: its *hooks* (methods that the harness calls) and its attributes.

A name that ``System`` defines has only that meaning. ``validation/member_checks.py`` refuses a member of another form.
"""

import inspect
import os
import sys
from collections.abc import Iterator, Mapping
from types import CodeType
from typing import Any

from harness.errors import UserError
from harness.system_kind import base_class_of, kind_declared_by
from harness.systems.image import Image
from harness.systems.loading.used_names import all_names
from harness.systems.own_code.introspection import signature
from harness.systems.service import Service
from harness.systems.system import Cluster, Node, System
from harness.workloads.catalogue import workload_name
from harness.workloads.specified.declarations import Specification
from harness.workloads.specified.loading import WORKLOAD_BASES

MAX_NODES = 15
PARAMETERS = {
    "setup": ("cluster",),
    "prepare": ("node", "cluster"),
    "processes": ("node", "cluster"),
    "after_restart": ("node", "cluster"),
    "client_command": ("node", "cluster"),
}
OPPOSITES = {("add", "remove"), ("join", "leave"), ("promote", "demote"), ("enable", "disable"), ("resume", "suspend")}
"""Verb pairs: an action whose name starts with the first verb undoes the one that starts with the second."""
SETUP = "setup()"
"""The prefix of a node's startup status message until ``setup`` has returned."""
SETUP_IS_WRONG = f"{SETUP} cannot work"
"""The prefix of that status message if ``setup`` failed and a retry would not help."""
CLIENT_IS_WRONG = "the client program cannot work"


def has_hook(system: System | type[System], name: str) -> bool:
    """Whether the harness should call the method ``name``, which is one of ``PARAMETERS``."""
    class_ = system if isinstance(system, type) else type(system)
    return own_members(class_).get(name) is not None


def roles_of(system: System) -> dict[str, int]:
    """Return the number of nodes in each role; empty if the system has no roles."""
    roles: Any = system.roles
    if isinstance(roles, dict) and all(type(n) is int and n > 0 for n in roles.values()):
        return roles
    return {}


def images_of(system: System) -> dict[str, Image]:
    """Role -> image, for the roles that have one. The role of a system without ``roles`` is the empty string."""
    chosen: Any = system.image
    by_role = chosen if isinstance(chosen, Mapping) else dict.fromkeys(roles_of(system) or [""], chosen)
    images = {}
    for role, image in by_role.items():
        if isinstance(image, Image):
            images[role] = image
        elif image and isinstance(image, str | os.PathLike):
            images[role] = Image(os.fspath(image))
    return images


def services_of(system: System) -> list[Service]:
    listed: Any = system.services
    if isinstance(listed, list | tuple):
        return [item for item in listed if isinstance(item, Service)]
    return []


def default_workload(system: System, directory: str = "") -> str:
    """The system's default workload, or "" if the workload should be chosen from the methods that its clients offer."""
    named: Any = system.workload
    if isinstance(named, (type, *WORKLOAD_BASES)):
        return workload_name(named, directory)
    if not named and (specification := _only_specification(system)):
        return workload_name(specification, directory)
    if has_hook(system, "client_command"):
        return str(named or "plain-register")
    return named or ""


def specifications_of(system: System) -> list[type]:
    """The specification that the system names, or else those that its file defines or imports."""
    module = sys.modules.get(type(system).__module__)
    values = [system.workload] if system.workload or module is None else vars(module).values()
    classes = {value for value in values if isinstance(value, type)}
    return [class_ for class_ in classes if issubclass(class_, Specification) and class_ is not Specification]


def _only_specification(system: System) -> type | None:
    """Raises UserError if there are several."""
    found = specifications_of(system)
    if len(found) > 1:
        names = sorted(class_.__name__ for class_ in found)
        raise UserError(
            f"{type(system).__name__} does not say which of {', '.join(names)} specifies it; "
            f"add a line such as workload = {names[0]} to the class"
        )
    return found[0] if found else None


def default_nodes(system: System) -> int:
    return sum(roles_of(system).values()) or system.nodes


def cluster_sizes(system: System) -> tuple[int, ...]:
    """The declared sizes; empty if they are malformed."""
    sizes: Any = system.cluster_sizes
    if not isinstance(sizes, tuple | list):
        return ()
    return tuple(sizes) if all(type(size) is int and 0 < size <= MAX_NODES for size in sizes) else ()


def other_sizes(system: System) -> tuple[int, ...]:
    """The cluster sizes besides the usual one. A subclass that chooses its own size may depend on it, and has none."""
    members = ("cluster_sizes", "nodes", "roles")
    latest = next(class_ for class_ in type(system).__mro__ if not vars(class_).keys().isdisjoint(members))
    if "cluster_sizes" not in vars(latest):
        return ()
    return tuple(size for size in cluster_sizes(system) if size != default_nodes(system))


def node_roles(system: System, nodes: int) -> list[str]:
    """Return the role of each node. Other roles keep their counts; the first role gets the rest. Raises UserError."""
    roles = roles_of(system)
    if not roles:
        return [""] * nodes
    first, *others = roles
    rest = [role for role in others for _ in range(roles[role])]
    if nodes <= len(rest):
        raise UserError(f"{nodes} nodes leave none for the role {first!r}: this system needs at least {len(rest) + 1}")
    return [first] * (nodes - len(rest)) + rest


def client_nodes(system: System, cluster: Cluster) -> tuple[Node, ...]:
    return tuple(node for node in cluster.nodes if node.role in client_roles(system)) or cluster.nodes


def client_roles(system: System) -> tuple[str, ...]:
    return (system.client_roles,) if isinstance(system.client_roles, str) else system.client_roles


def trusted_names(system: System) -> tuple[str, ...]:
    """The declared names; empty if they are malformed."""
    declared: Any = system.trusted
    names = (declared,) if isinstance(declared, str) else declared
    if not declared or not isinstance(names, tuple | list | set | frozenset):
        return ()
    if not all(isinstance(name, str) for name in names):
        return ()
    return tuple(sorted(names))


def log_files_of(system: System) -> tuple[str, ...]:
    """Patterns for the files whose lines count as printed."""
    return kind_declared_by(system).log_files(system)


def own_members(class_: type[System]) -> dict[str, Any]:
    """What the user's classes define, as opposed to what they inherit from ``System``."""
    inherited = base_class_of(class_).__mro__
    bases = [base for base in reversed(class_.__mro__) if base not in inherited]
    return {name: value for base in bases for name, value in vars(base).items()}


def _methods(class_: type[System]) -> Iterator[tuple[str, CodeType]]:
    for name, member in own_members(class_).items():
        function = getattr(member, "__func__", getattr(member, "fget", member))  # also in a class method or a property
        if inspect.isfunction(function):
            yield name, function.__code__


def referenced_names(class_: type[System]) -> set[str]:
    """Every name that the methods mention, on any object. A member that is not among them is no helper, and may be misspelt.

    A method's own name (a ``super()`` call) does not count.
    """
    return {used for name, code in _methods(class_) for used in all_names(code) if used != name}


def has_hook_signature(class_: type[System], name: str) -> bool:
    """Whether the method ``name`` can be called with the arguments of the hook of that name."""
    own_self = ("self",) if inspect.isfunction(inspect.getattr_static(class_, name)) else ()
    try:
        signature(getattr(class_, name)).bind(*own_self, *PARAMETERS[name])
    except TypeError, ValueError:
        return False
    return True


def undoing_actions(system: System) -> dict[str, str]:
    """Map each action to the action that it undoes.

    The pairs are declared, or guessed from names like ``add_x`` and ``remove_x``. A declared pair overrules the
    guess of its reverse.
    """
    guessed = {}
    for undo in system.actions:
        undo_verb, _, undo_object = undo.partition("_")
        for done in system.actions:
            done_verb, _, done_object = done.partition("_")
            if undo_object == done_object and (undo_verb, done_verb) in OPPOSITES:
                guessed[undo] = done
    declared = {undo: done for undo, done in system.undoes.items() if {undo, done} <= set(system.actions)}
    guessed = {undo: done for undo, done in guessed.items() if declared.get(done) != undo}
    return guessed | declared
