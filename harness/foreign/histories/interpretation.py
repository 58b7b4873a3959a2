"""Interpret a history.

Parse its initial value, and find other interpretations under which an illegal history is legal.
"""

import shlex
from collections.abc import Container, Iterable
from typing import Any

import msgspec
from msgspec.structs import replace

from harness.checkers.consistency_levels import WEAK
from harness.checkers.linearizability.check import check
from harness.checkers.linearizability.choice import COUNTER_FUNCTIONS
from harness.checkers.linearizability.history import UNKNOWN, History, Op, freeze, show_value
from harness.checkers.linearizability.models import Counter, Model, MultiRegister
from harness.checkers.linearizability.own.adapter import Adapter
from harness.checkers.linearizability.registers import has_append
from harness.checkers.linearizability.result import Result
from harness.foreign.histories import edn
from harness.foreign.histories.numerals import integer_or_text


def parse_init(text: str | None) -> Any:
    """Parse ``--init`` as JSON, then as EDN, then as plain text. ``any`` means unknown."""
    if text is None:
        return None
    try:
        return msgspec.json.decode(text.encode())
    except msgspec.DecodeError:
        return edn.read_value(text)


def legal_interpretations(
    history: History, model: Model, result: Result, *, init_given: bool, steps: int = 200_000
) -> list[str]:
    """Other interpretations under which an illegal history would be legal.

    They are hints and do not change the verdict.
    """
    if model.consistency in WEAK:
        return []
    part = history.only(result.key) if model.keyed else history
    if isinstance(model, Counter) and any(_returns_number(op) for op in part.ops):
        before = History([_as_fetch_and_add(op) for op in part.ops])
        if check(before, model, steps=steps).legal:
            return ["inc and dec return the counter's previous value"]
    if any(op.f == "read" and op.result is None for op in part.ops):
        relaxed = History([nil_read_as_unknown(op) for op in part.ops])
        if check(relaxed, model, steps=steps).legal:
            return ["an empty read means that the value is unknown (--nothing unknown)"]
    if isinstance(model, MultiRegister) and any(map(has_append, part.ops)):
        return []  # lists always start empty, so no other initial value can explain the history
    if init_given or not model.allows_unknown_init:
        return []
    return _other_initial_values(history, part, model, result, steps)


def _other_initial_values(history: History, part: History, model: Model, result: Result, steps: int) -> list[str]:
    """A hint, if another initial value makes the illegal ``part`` of the history legal."""
    if isinstance(model, Adapter):
        model = model.model
    unknown = type(model)(UNKNOWN)
    if isinstance(model, MultiRegister) and isinstance(unknown, MultiRegister):
        unknown.level = model.level
    if not check(part, unknown, steps=steps).legal:
        return []
    has_several_keys = len({op.key for op in history.ops}) > 1
    for value in _observed_values(part)[:20]:
        if not check(part, type(model)(value), steps=steps).legal:
            continue
        shown = show_value(value)
        if has_several_keys and not check(history, type(model)(value), steps=steps).legal:
            return [f"key {result.key} began with {shown}, and other keys with different values (--init any)"]
        return [f"it began with {shown} (--init {shlex.quote(shown)})"]
    return ["the keys had initial values (--init any)"]


def _returns_number(op: Op) -> bool:
    return op.f in COUNTER_FUNCTIONS and isinstance(op.result, (int, float))


def _as_fetch_and_add(op: Op) -> Op:
    """Reinterpret an operation whose result is the counter's previous value."""
    if not _returns_number(op):
        return op
    return replace(op, result=op.result + Counter.amount(op))


def nil_read_as_unknown(op: Op) -> Op:
    return replace(op, result=UNKNOWN) if op.f == "read" and op.result is None else op


def _observed_values(history: History) -> list[Any]:
    """The values that were observed, the earliest first."""
    seen: dict[Any, None] = {}
    completed = [op for op in history.ops if not op.pending]
    for op in sorted(completed, key=lambda op: op.ret):
        if op.f == "read":
            seen[freeze(op.result)] = None
        elif op.f == "cas" and isinstance(op.value, tuple) and op.value:
            seen[op.value[0]] = None
        elif op.f == "release":
            seen[True] = None
    return [value for value in seen if value is not UNKNOWN]


def unify_numbers_and_strings(history: History, reads: Container[str] = ("read",)) -> History | None:
    """If integers are written but strings are read (1 and "1"), or the reverse, convert all to integers.

    Otherwise None.
    """
    written_types = _item_types(op.value for op in history.ops if op.f not in reads)
    read_types = _item_types(op.result for op in history.ops if op.f in reads)
    if (written_types, read_types) not in (({int}, {str}), ({str}, {int})):
        return None
    ops = [replace(op, value=_as_number(op.value), result=_as_number(op.result)) for op in history.ops]
    if str in _item_types(op.value for op in ops) | _item_types(op.result for op in ops):
        return None
    note = "numbers are written but strings are read, or the reverse; they count as the same"
    return replace(history, ops=ops, notes=[*history.notes, note])


def _item_types(values: Iterable[Any]) -> set[type]:
    """The types of the values or, for collections, of their items. None and UNKNOWN are left out."""
    types: set[type] = set()
    for value in values:
        items = value if isinstance(value, (tuple, frozenset)) else (value,)
        types.update(type(item) for item in items if item is not None and item is not UNKNOWN)
    return types


def _as_number(value: Any) -> Any:
    if isinstance(value, (tuple, frozenset)):
        return type(value)(map(_as_number, value))
    return integer_or_text(value) if isinstance(value, str) else value
