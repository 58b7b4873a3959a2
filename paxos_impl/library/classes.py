"""The classes in an argument. MessagePack does not carry them, so only the parameter's annotation can bring them back.

For a client without the machine's class, the leader checks that no argument loses its class. It takes a record whose class
it does not know for a renamed one. A tuple or a set arrives in ``Any`` as a list.
"""

import enum
from collections import Counter
from collections.abc import Callable, Collection
from datetime import UTC, datetime, time
from functools import lru_cache
from typing import Any

import msgspec

from paxos_impl.library.values import SCALARS, children, field_names

PLAIN = frozenset({type(None), bool, int, float, str, bytes})
_BUILT_IN = (int, str, bytearray, memoryview, list, tuple, dict, frozendict, set, frozenset)
"""A subclass of these, such as an ``IntEnum`` or a ``Counter``, may arrive as the built-in value that it equals."""


class ClassName(msgspec.Struct, frozen=True, array_like=True):
    name: str
    bases: tuple[str, ...] = ()
    is_declared: bool = False
    """It is a record or an enum, which an upgrade may rename."""


ZONED_DATETIME, ZONED_TIME = ClassName("datetime with a zone"), ClassName("time with a zone")
Counts = list[tuple[ClassName, int]]


def count_classes(value: Any) -> Counts:
    """How many objects of each class the value holds, apart from those that always arrive as they are."""
    counts: dict[ClassName, int] = {}
    _count((value,), counts)
    return list(counts.items())


def _count(values: Collection[Any], counts: dict[ClassName, int]) -> None:
    for value in values:
        kind = value.__class__
        if kind in PLAIN or (kind is datetime and value.tzinfo is UTC):
            continue
        name = name_of_class(kind)
        if kind in (datetime, time) and value.tzinfo not in (None, UTC):
            name = ZONED_TIME if kind is time else ZONED_DATETIME
        if name is not None:
            counts[name] = counts.get(name, 0) + 1
        if kind not in SCALARS:
            _count(children(value), counts)


@lru_cache(maxsize=1024)
def name_of_class(kind: Any) -> ClassName | None:
    is_record = bool(field_names(kind)) or hasattr(kind, "_field_defaults")
    if issubclass(kind, _BUILT_IN) and not is_record:
        return None
    is_declared = is_record or issubclass(kind, enum.Enum | msgspec.Struct) or hasattr(kind, "__dataclass_fields__")
    return ClassName(kind.__name__, tuple(base.__name__ for base in kind.__mro__[1:-1]), is_declared)


def describe_loss(sent: Counts, received: Any, may_be_former_name: Callable[[str], bool]) -> str:
    """Which class of the sent argument the received one lacks. Empty if none."""
    arrived = count_classes(received)
    if arrived == sent:
        return ""
    surplus: Counter[str] = Counter()
    for kind, count in arrived:
        surplus[kind.name] += count
    for kind, count in sent:
        surplus[kind.name] -= count
    others = [kind.name for kind, _ in arrived if kind.is_declared and surplus[kind.name] > 0]
    for kind, _ in sent:
        if surplus[kind.name] >= 0 or (kind.bases == ("tuple",) and not others):
            continue
        if not (kind.is_declared and others):
            return f"holds a value of the class {kind.name}, which its annotation would not bring back"
        bases = [name for name in others if name in kind.bases]
        if bases or not may_be_former_name(kind.name):
            return f"holds a value of the class {kind.name}, which would arrive as {(bases or others)[0]}"
    return ""


def compares_classes(kind: Any) -> bool:
    """Whether this record or enum is known to differ from any object of another class."""
    code = getattr(kind.__eq__, "__code__", None)
    if code is None:
        return not issubclass(kind, tuple)
    return bool(code.co_qualname.startswith("__create_fn__"))  # ``dataclass`` has written it
