"""Explains an import that fails because a project's own package hides one of the harness's."""

from collections.abc import Iterator
from contextlib import contextmanager
from importlib.util import find_spec
from pathlib import Path

SIBLINGS = ("nemesis", "paxos_impl", "reports")


@contextmanager
def explaining_hidden_packages() -> Iterator[None]:
    try:
        yield
    except ImportError as error:
        package = (error.name or "").partition(".")[0]
        spec = find_spec(package) if package in SIBLINGS else None
        if spec is None:
            raise
        place = Path(next(iter(spec.submodule_search_locations or ()), spec.origin or ""))
        if place.resolve() == Path(__file__).parents[1].with_name(package).resolve():
            raise
        raise ImportError(
            f"the harness needs its own package `{package}`, but {place} hides it; "
            "rename yours, or use the `torture` command, which does not import from the current directory",
            name=package,
        ) from None
