"""Operations as the linearizability engines see them: an interval, a request and a result.

* ``a`` precedes ``b`` in real time iff ``a.ret < b.call``; equal times are concurrent. Times are nanoseconds or event
  positions.
* An operation that ended with ``info``, or never ended, is *pending*: ``ret`` is ``NEVER`` and its result is
  ``UNKNOWN``. It may have taken effect at any time after its call, or never.
* A *failed* operation definitely did not happen. The engines ignore it; ``History.failed`` keeps it for explanations.

``result`` is the value for a read; ``(True, None)`` or ``(False, value found or UNKNOWN)`` for a compare-and-set; the
length of the list, or ``UNKNOWN``, for an append; and otherwise ``None``. Values are frozen so that they can be hashed:
lists become tuples, and maps become tuples of sorted pairs.
"""

from collections.abc import Iterable
from enum import Enum
from typing import Any, Final

import msgspec

from harness.record.rows import client_name
from harness.text.abridging import shortened
from harness.workloads.specified.calls import is_call, show_call, show_result

NEVER: Final = 1 << 62
"""``ret`` of a pending operation."""


class Unknown(Enum):
    UNKNOWN = "unknown"

    def __repr__(self) -> str:
        return "unknown"


MAX_CHARACTERS_SHOWN = 200

UNKNOWN: Final = Unknown.UNKNOWN


class Op(msgspec.Struct, gc=False):
    """One operation. ``index`` is the position of its invocation in the original history."""

    index: int
    process: Any
    f: str
    key: Any
    value: Any
    """The argument: the value to write, ``(expected, new)`` for a compare-and-set, or None for a read."""
    result: Any
    call: int
    ret: int = NEVER

    @property
    def pending(self) -> bool:
        return self.ret >= NEVER


class History(msgspec.Struct):
    """The operations that may have happened, and those that definitely failed."""

    ops: list[Op]
    failed: list[Op] = []
    times_are_ns: bool = False
    """Whether ``call`` and ``ret`` are nanoseconds (else positions of events)."""
    notes: list[str] = []
    """Notes on what the parser of the history file skipped or had to assume."""
    faults: list[tuple[int, int, str]] = []
    """(begin, end, name) of each fault, on the clock of ``call`` and ``ret``."""
    told_model: str = ""
    """The model that a function's name implies, if any: ``broadcast`` implies ``stale-set``."""
    final_from: int | None = None
    """When the final reads began, if that is known. The system has had time to converge by then."""
    reconnects: bool = False
    """Whether clients may reconnect after a failure, which ends their session."""

    def only(self, key: Any) -> History:
        ops = [op for op in self.ops if op.key == key]
        failed = [op for op in self.failed if op.key == key]
        return History(ops, failed, self.times_are_ns, final_from=self.final_from, reconnects=self.reconnects)


class Truth(Enum):
    """A frozen ``true`` or ``false``. Python's booleans would equal 1 and 0."""

    FALSE = False
    TRUE = True

    def __bool__(self) -> bool:
        return bool(self.value)

    def __repr__(self) -> str:
        return self.name.lower()

    __str__ = __repr__


class FrozenMap(tuple[Any, ...]):
    """The sorted pairs of a map. It equals a plain tuple; only a user's model is shown the difference."""

    __slots__ = ()


def freeze(value: Any) -> Any:
    """Convert a value to a hashable one, so that two results are equal exactly if the values are."""
    if value is None or type(value) in (int, str, FrozenMap):  # most values
        return value
    if isinstance(value, dict):
        return FrozenMap(sorted(((freeze(k), freeze(v)) for k, v in value.items()), key=repr))
    if isinstance(value, (list, tuple)):
        return tuple([freeze(item) for item in value])
    if isinstance(value, (set, frozenset)):
        return frozenset(freeze(item) for item in value)
    return Truth(value) if isinstance(value, bool) else value


def thaw(value: Any) -> Any:
    """The plain value that was frozen."""
    type_ = type(value)
    if type_ is FrozenMap:
        return {key: thaw(item) for key, item in value}
    if type_ is tuple:
        return [thaw(item) for item in value]
    return bool(value) if type_ is Truth else value


def by_key(ops: Iterable[Op]) -> dict[Any, list[Op]]:
    groups: dict[Any, list[Op]] = {}
    for op in ops:
        groups.setdefault(op.key, []).append(op)
    return groups


def key_prefix(key: Any) -> str:
    return "" if key is None else f"key {key}: "


def show(op: Op) -> str:
    """Format an operation without its times: ``read x -> 3 by client 2``."""
    if is_call(op.f):
        outcome = "(no answer)" if op.result is UNKNOWN else show_result(thaw(op.result))
        return f"{show_call(op.f, thaw(op.value))} {outcome} by client {client_name(op.process)}"
    key = "" if op.key is None else f" {op.key}"
    argument = "" if op.value is None else f" {show_value(op.value)}"
    if op.f == "cas" and isinstance(op.value, tuple) and len(op.value) == 2:
        expected, new = op.value
        argument = f" {show_value(expected)} to {show_value(new)}"
    if op.pending:
        result = " (no answer)"
    elif op.f == "cas" and isinstance(op.result, tuple) and len(op.result) == 2:
        result = "" if op.result[0] else f" (failed, found {show_value(op.result[1])})"
    elif op.f != "read" and op.result in (None, UNKNOWN):
        result = ""
    else:
        result = f" -> {show_value(op.result)}"
    return f"{op.f}{key}{argument}{result} by client {client_name(op.process)}"


def show_value(value: Any) -> str:
    """Format a value, quoting a string if its ends would otherwise be unclear."""
    if value is None:
        return "nothing"
    if value is UNKNOWN:
        return "unknown"
    text = _text(value)
    if len(text) <= MAX_CHARACTERS_SHOWN:
        return text
    return f"{shortened(text, MAX_CHARACTERS_SHOWN)} ({len(text)} characters)"


def _text(value: Any) -> str:
    """Format lists as ``[1 2]`` and sets as ``{1 2}``."""
    if isinstance(value, tuple):
        return f"[{' '.join(map(_text, value))}]"
    if isinstance(value, frozenset):
        return f"{{{' '.join(sorted(map(_text, value)))}}}"
    if isinstance(value, str) and (not value or any(character.isspace() for character in value)):
        return f'"{value}"'
    return "nil" if value is None else str(value)
