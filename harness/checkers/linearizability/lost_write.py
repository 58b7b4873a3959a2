"""Explain a register's violation as a lost write, if the history shows that the value is gone for good."""

from typing import Any

from msgspec.structs import replace

from harness.checkers.linearizability.history import UNKNOWN, History, Op, key_prefix, show, show_value
from harness.checkers.linearizability.result import Result

_RULES = ("overlapping-values", "stale-value", "chain-order")


def as_lost_write(result: Result, history: History) -> Result:
    """The rule stays the same. Without enough evidence, so does the explanation."""
    if result.rule not in _RULES:
        return result
    ops = sorted((op for op in history.ops if op.key == result.key), key=lambda op: op.call)
    if any(op.f not in ("read", "write", "cas") for op in ops):
        return result
    cited = {_seen(op) for op in result.ops} | {_written(op) for op in result.ops}
    for write in (op for op in ops if not op.pending and _written(op) in cited - {UNKNOWN}):
        missing = _reads_that_miss(write, ops)
        if not missing:
            continue
        first = missing[0]
        swap = next((op for op in missing if _written(op) is not UNKNOWN), None)
        if swap is not None:
            proof = swap
            why = f"{show(swap)} then replaced the older value"
        elif missing[-1] is ops[-1] and (len(missing) > 1 or any(_seen(op) == _written(write) for op in ops)):
            proof = missing[-1]
            why = "the last read of the key still lacks it"
        else:
            continue
        found = "no value" if _seen(first) is None else f"the older {show_value(_seen(first))}"
        return replace(
            result,
            sentence=f"Lost write: {key_prefix(result.key)}{show(write)} was acknowledged, but {show(first)} found {found}",
            ops=(
                *(op for op in ops if _written(op) == _seen(first)),
                write,
                first,
                *([] if proof is first else [proof]),
            ),
            because=(f"the write had ended before that, and {show_value(_written(write))} was never seen again", why),
        )
    return result


def _reads_that_miss(write: Op, ops: list[Op]) -> list[Op]:
    """The operations that saw an older value after the write's value was last seen."""
    value = _written(write)
    last_seen = max(op.ret for op in ops if op is write or _seen(op) == value)
    not_older = {_written(op) for op in ops if op.ret >= write.call} | {UNKNOWN}
    return [op for op in ops if op.call > last_seen and _seen(op) not in not_older]


def _written(op: Op) -> Any:
    if op.f != "cas":
        return op.value if op.f == "write" else UNKNOWN
    _, new = op.value
    return new if op.result is UNKNOWN or op.result[0] else UNKNOWN


def _seen(op: Op) -> Any:
    if op.result is UNKNOWN or op.f == "write":
        return UNKNOWN
    if op.f == "read":
        return op.result
    (expected, _), (applied, found) = op.value, op.result
    return expected if applied else found
