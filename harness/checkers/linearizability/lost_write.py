"""Explain a register's violation as a lost write, if the history shows that the value is gone for good."""

from typing import Any

from msgspec.structs import replace

from harness.checkers.linearizability.history import UNKNOWN, History, Op, key_prefix, show, show_value
from harness.checkers.linearizability.result import Result

_RULES = ("overlapping-values", "stale-value", "chain-order")


def as_lost_write(result: Result, history: History) -> Result:
    """Reword the result's explanation, and keep its rule. Without enough evidence, return it unchanged."""
    if result.rule not in _RULES:
        return result
    ops = sorted((op for op in history.ops if op.key == result.key), key=lambda op: op.call)
    if any(op.f not in ("read", "write", "cas") for op in ops):
        return result
    cited = {_seen(op) for op in result.ops} | {_written(op) for op in result.ops}
    cited.discard(UNKNOWN)
    for write in ops:
        if write.pending or _written(write) not in cited:
            continue
        missing = _reads_that_miss(write, ops)
        if not missing:
            continue
        swap = next((op for op in missing if _written(op) is not UNKNOWN), None)
        if swap is not None:
            why = f"{show(swap)} then replaced the older value"
            return _reworded(result, ops, write, missing[0], swap, why)
        # A single read that misses a value which nobody has seen may just be stale.
        corroborated = len(missing) > 1 or any(_seen(op) == _written(write) for op in ops)
        if missing[-1] is ops[-1] and corroborated:
            why = "the last read of the key still lacks it"
            return _reworded(result, ops, write, missing[0], missing[-1], why)
    return result


def _reworded(result: Result, ops: list[Op], write: Op, first_miss: Op, proof: Op, why: str) -> Result:
    """``proof`` is the operation that shows that the loss is permanent, and ``why`` says how."""
    older = _seen(first_miss)
    found = "no value" if older is None else f"the older {show_value(older)}"
    loss = f"{show(write)} was acknowledged, but {show(first_miss)} found {found}"
    cited = [op for op in ops if _written(op) == older]
    cited += [write, first_miss]
    if proof is not first_miss:
        cited.append(proof)
    return replace(
        result,
        sentence=f"Lost write: {key_prefix(result.key)}{loss}",
        ops=tuple(cited),
        because=(f"the write had ended before that, and {show_value(_written(write))} was never seen again", why),
    )


def _reads_that_miss(write: Op, ops: list[Op]) -> list[Op]:
    """The operations that saw an older value after the write's value was last seen."""
    value = _written(write)
    last_seen = max(op.ret for op in ops if op is write or _seen(op) == value)
    not_older = {_written(op) for op in ops if op.ret >= write.call} | {UNKNOWN}
    return [op for op in ops if op.call > last_seen and _seen(op) not in not_older]


def _written(op: Op) -> Any:
    """The value that the operation wrote or may have written; UNKNOWN if there is none."""
    if op.f != "cas":
        return op.value if op.f == "write" else UNKNOWN
    _, new = op.value
    return new if op.result is UNKNOWN or op.result[0] else UNKNOWN


def _seen(op: Op) -> Any:
    """The value that the operation found in the register; UNKNOWN if it does not reveal one."""
    if op.result is UNKNOWN or op.f == "write":
        return UNKNOWN
    if op.f == "read":
        return op.result
    expected, _ = op.value
    applied, found = op.result
    return expected if applied else found
