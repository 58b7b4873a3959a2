"""The ways in which a declaration can become narrower.

An *aspect* reads what some members of a system file mean, as data that a baseline can store, and compares two such values.
"""

import math
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from harness.regression.system.scope.fingerprint import what_changed
from harness.systems.system import Cluster, System
from harness.text.lists import joined


class Line(NamedTuple):
    """A printed line, and the role of its node."""

    role: str
    text: str


class Seen(NamedTuple):
    """What the runs of one side have shown."""

    lines: Sequence[Line] = ()
    """Those that a watched pattern matches."""
    contacted: int = 0
    """How many nodes the clients have sent messages to."""


class Evidence(NamedTuple):
    base: Seen | None
    """None for a baseline."""
    head: Seen


class Loss(NamedTuple):
    sentence: str
    item: str = ""
    """Tells it from the other losses of its aspect."""


Read = Callable[[Any, Cluster], Any]
Compare = Callable[[Any, Any, Evidence | None], Iterable[Loss]]


class Aspect(NamedTuple):
    name: str
    members: Sequence[str]
    read: Read
    compare: Compare
    """``(old, new, evidence)``, for values that differ. Without evidence, it yields only what is certain without runs."""
    patterns: Callable[[Any], Iterable[str]] = lambda _: ()
    """The patterns of a value, whose lines the comparison needs."""


def names_in(value: Any) -> list[str]:
    """A system file may give a single name instead of a tuple."""
    if not value:
        return []
    return sorted(map(str, value)) if isinstance(value, Collection) and not isinstance(value, str) else [str(value)]


def _names_of(member: str) -> Read:
    return lambda system, _: names_in(getattr(system, member))


def demands(name: str, sentence: str, read: Read | None = None, members: Sequence[str] = ()) -> Aspect:
    """A set that must lose no item. ``sentence`` has a ``{}`` for that item."""

    def compare(old: list[str], new: list[str], _: object) -> Iterator[Loss]:
        return (Loss(sentence.format(item), item) for item in old if item not in new)

    return Aspect(name, members or [name], read or _names_of(name), compare)


def excuses(name: str, sentence: str, read: Read | None = None) -> Aspect:
    """A set that must gain no item."""

    def compare(old: list[str], new: list[str], _: object) -> Iterator[Loss]:
        return (Loss(sentence.format(item), item) for item in new if item not in old)

    return Aspect(name, [name], read or _names_of(name), compare)


def switch(name: str, *, narrower: bool, effect: str) -> Aspect:
    """``effect`` says what follows from the narrower value."""

    def compare(_old: bool, new: bool, _: object) -> Iterator[Loss]:
        if new is narrower:
            yield Loss(f"`{name}` is now {narrower}, so {effect}")

    return Aspect(name, [name], lambda system, _: bool(getattr(system, name)), compare)


def limit(name: str, read: Callable[[Any], float] | None = None) -> Aspect:
    """A number that must not rise, such as a timeout."""
    return _number(name, read, lambda old, new: new > old)


def minimum(name: str, read: Callable[[Any], float] | None = None, members: Sequence[str] = ()) -> Aspect:
    """A number that must not fall."""
    return _number(name, read, lambda old, new: new < old)._replace(members=members or [name])


def _number(name: str, read: Callable[[Any], float] | None, is_narrower: Callable[[float, float], bool]) -> Aspect:
    def stored(system: System, _: Cluster) -> str:
        """JSON has no infinity."""
        return repr(float(read(system) if read else getattr(system, name)))

    def compare(old: str, new: str, _: object) -> Iterator[Loss]:
        if is_narrower(float(old), float(new)):
            yield Loss(f"`{name}` went from {_written(float(old))} to {_written(float(new))}")

    return Aspect(name, [name], stored, compare)


def _written(number: float) -> str:
    return "unlimited" if number == math.inf else f"{number:g}"


def code(name: str, noun: str, read: Read) -> Aspect:
    """Code of the user that must stay as it is. ``read`` returns name -> detailed fingerprint."""

    def compare(old: Mapping[str, str], new: Mapping[str, str], _: object) -> Iterator[Loss]:
        for item, digest in old.items():
            if any(what_changed(digest, other) is None for other in new.values()):
                continue
            subject = f"the {noun} `{item}`" if item else f"the {noun}"
            if item not in new:
                yield Loss(f"{subject} is gone", item)
                continue
            edited = [f"`{function}`" for function in what_changed(digest, new[item]) or ()]
            change = f"{joined(edited)} changed" if edited else "its code or a value that it uses changed"
            yield Loss(f"the gate cannot tell whether {subject} tests as much as before, because {change}", item)

    return Aspect(name, [name], read, compare)
