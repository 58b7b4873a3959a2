"""Holds the values of a history against the types that its model expects."""

import re
from typing import Any

from msgspec.structs import replace

from harness.checkers.linearizability.containers import Counter
from harness.checkers.linearizability.history import UNKNOWN, History, Op, show, show_value
from harness.checkers.linearizability.result import Result
from harness.checkers.linearizability.sequential import Model

_NUMERAL = re.compile(r"\s*[+-]?\d{1,1000}(?P<fraction>\.\d+)?\s*")


def with_expected_types(history: History, model: Model) -> History:
    """The history as the model can read it. Raises ValueError for an argument that it cannot interpret."""
    if model.functions == Counter.functions:
        history = _with_numbers(history)
    if not model.arguments:
        return history
    for op in history.ops:
        if not _has_valid_argument(op, model):
            needed = model.arguments[op.f].name
            raise ValueError(f"operation {op.index}: {_with_article(op.f)} needs {needed}, found {show(op)}")
    # A malformed request that has failed can explain nothing.
    return replace(history, failed=[op for op in history.failed if _has_valid_argument(op, model)])


def wrong_type_violation(history: History, model: Model) -> Result | None:
    """The violation of the first result that the model cannot return in any state.

    Raises ValueError if no such operation has a result of the right type, because then the model is the wrong one.
    """
    if not model.results:
        return None
    answered = [op for op in history.ops if op.f in model.results and op.result is not UNKNOWN]
    wrong = next((op for op in answered if not model.results[op.f].fits(op.result)), None)
    if wrong is None:
        return None
    shape = model.results[wrong.f]
    why = f"{_with_article(wrong.f)} must return {shape.name}, but it returned {show_value(wrong.result)}"
    if not any(op.f == wrong.f and op.result is not None and shape.fits(op.result) for op in answered):
        raise ValueError(
            f"operation {wrong.index}: in the model {model.name}, {why}; choose another model with --model "
            "(torture list models), or another field with --fields result=NAME"
        )
    return Result.violation("types", "no-state-left", wrong.key, why, (wrong,))


def as_number(value: Any) -> Any:
    """The number that a string spells, as stores such as Redis return it. Anything else stays as it is."""
    numeral = _NUMERAL.fullmatch(value) if isinstance(value, str) else None
    if numeral is None:
        return value
    return float(value) if numeral["fraction"] else int(value)


def _with_numbers(history: History) -> History:
    def converted(op: Op) -> Op:
        return replace(op, value=as_number(op.value), result=as_number(op.result))

    if not any(isinstance(op.value, str) or isinstance(op.result, str) for op in history.ops):
        return history
    ops = list(map(converted, history.ops))
    notes = ["strings of digits count as numbers"] if ops != history.ops else []
    return replace(history, ops=ops, failed=list(map(converted, history.failed)), notes=[*history.notes, *notes])


def _has_valid_argument(op: Op, model: Model) -> bool:
    shape = model.arguments.get(op.f)
    return shape is None or shape.fits(op.value)


def _with_article(function: str) -> str:
    return f"an {function}" if function.startswith(tuple("aeiou")) else f"a {function}"
