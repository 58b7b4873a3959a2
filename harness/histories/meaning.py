"""Interpret a history: parse its initial value, and find other interpretations under which an illegal history is legal."""

from __future__ import annotations

import shlex
from typing import Any

import msgspec

from harness.checkers.linearizability.check import check
from harness.checkers.linearizability.choice import COUNTS
from harness.checkers.linearizability.history import UNKNOWN, History, Op, freeze, show_value
from harness.checkers.linearizability.models import Counter, Model, MultiRegister
from harness.checkers.linearizability.result import Result
from harness.consistency_levels import WEAK
from harness.histories import edn


def parse_init(text: str | None) -> Any:
    """Parse ``--init`` as JSON, then as EDN, then as plain text. ``any`` means unknown."""
    if text is None:
        return None
    try:
        return msgspec.json.decode(text.encode())
    except msgspec.DecodeError:
        return edn.read_value(text)


def other_readings(
    history: History, model: Model, result: Result, *, init_given: bool, steps: int = 200_000
) -> list[str]:
    """How else an illegal history could be meant so that it is legal: advice, no verdict."""
    if model.consistency in WEAK:
        return []
    part = history.only(result.key) if model.keyed else history
    if isinstance(model, Counter) and any(_answers_number(op) for op in part.ops):
        before = History([_answering_before(op) for op in part.ops])
        if check(before, model, steps=steps).legal:
            return ["inc and dec return the counter's previous value"]
    if any(op.f == "read" and op.result is None for op in part.ops):
        loose = History([loose_read(op) for op in part.ops])
        if check(loose, model, steps=steps).legal:
            return ["an empty read means that the value is unknown (--nothing unknown)"]
    if isinstance(model, MultiRegister) and any(_appends(op) for op in part.ops):
        return []  # lists begin empty
    if init_given or not model.takes_any_first:
        return []
    unknown = type(model)(UNKNOWN)
    if isinstance(model, MultiRegister) and isinstance(unknown, MultiRegister):
        unknown.level = model.level
    if not check(part, unknown, steps=steps).legal:
        return []
    for value in _first_values(part)[:20]:
        if check(part, type(model)(value), steps=steps).legal:
            if len({op.key for op in history.ops}) > 1 and not check(history, type(model)(value), steps=steps).legal:
                what = f"key {result.key} began with {show_value(value)}"
                return [f"{what}, and other keys with different values (--init any)"]
            return [f"it began with {show_value(value)} (--init {shlex.quote(show_value(value))})"]
    return ["the keys had initial values (--init any)"]


def _appends(op: Op) -> bool:
    return isinstance(op.value, tuple) and any(step and step[0] in (":append", "append") for step in op.value)


def _answers_number(op: Op) -> bool:
    return op.f in COUNTS and isinstance(op.result, (int, float))


def _answering_before(op: Op) -> Op:
    """The operation, if its result is the number before the change."""
    if not _answers_number(op):
        return op
    made = op.result + Counter.signs[op.f] * (1 if op.value is None else op.value)
    return Op(op.index, op.process, op.f, op.key, op.value, made, op.call, op.ret)


def loose_read(op: Op) -> Op:
    if op.f != "read" or op.result is not None:
        return op
    return Op(op.index, op.process, op.f, op.key, op.value, UNKNOWN, op.call, op.ret)


def _first_values(history: History) -> list[Any]:
    """Values that were seen, the earliest first."""
    seen: dict[Any, None] = {}
    for op in sorted((op for op in history.ops if not op.pending), key=lambda op: op.ret):
        if op.f == "read":
            seen[freeze(op.result)] = None
        elif op.f == "cas" and isinstance(op.value, tuple) and op.value:
            seen[op.value[0]] = None
        elif op.f == "release":
            seen[True] = None
    return [value for value in seen if value is not UNKNOWN]


def numbers_as_texts(history: History) -> History | None:
    """The history with numbers and their strings unified, if one is written and the other read; otherwise None."""
    asked = {type(item) for op in history.ops if op.f != "read" for item in _items(op.value)}
    answered = {type(item) for op in history.ops if op.f == "read" for item in _items(op.result)}
    if (asked, answered) not in (({int}, {str}), ({str}, {int})):
        return None
    ops = [
        Op(op.index, op.process, op.f, op.key, _as_number(op.value), _as_number(op.result), op.call, op.ret)
        for op in history.ops
    ]
    if any(type(item) is str for op in ops for item in (*_items(op.value), *_items(op.result))):
        return None
    note = "numbers are written but strings are read, or the reverse; they count as the same"
    return msgspec.structs.replace(history, ops=ops, notes=[*history.notes, note])


def _items(value: Any) -> tuple[Any, ...]:
    """The items of a result that may be a list."""
    items = tuple(value) if isinstance(value, (tuple, frozenset)) else (value,)
    return tuple(item for item in items if item is not None and item is not UNKNOWN)


def _as_number(value: Any) -> Any:
    if isinstance(value, (tuple, frozenset)):
        return type(value)(map(_as_number, value))
    return int(value) if isinstance(value, str) and value.isdecimal() else value
