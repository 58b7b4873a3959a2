"""Suffixes of a history that can be checked alone, because a completed write makes the earlier state irrelevant.

Operations that ended before the write was called are dropped. Operations that overlap it may have seen the earlier
state, so their results are ignored, and queries among them are dropped. A legal history stays legal, so an illegal
suffix proves the history illegal.
"""

from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from harness.checkers.linearizability.history import NEVER, UNKNOWN, Op
from harness.checkers.linearizability.sequential import Model


def as_pending(op: Op) -> Op:
    """A copy that may have happened at any time after its call, or never."""
    return op if op.pending else replace(op, result=UNKNOWN, ret=NEVER)


def from_write(write: Op, ops: Iterable[Op], model: Model) -> list[Op]:
    """The suffix of the operations that starts at a completed write."""
    kept: list[Op] = []
    for op in ops:
        if op.call > write.ret or op is write:
            kept.append(op)
        elif op.ret >= write.call and not model.is_query(op):
            kept.append(op if op.f in model.overwrites else as_pending(op))
    return kept


def ending_at(time: int, ops: list[Op], model: Model) -> Iterator[list[Op]]:
    """Cut the history off at ``time``, and yield ever longer suffixes of it. ``ops`` must be in call order."""
    called = [op if op.ret <= time else as_pending(op) for op in ops if op.call <= time]
    writes = [op for op in called if op.f in model.overwrites and not op.pending]
    back = 1
    while back <= len(writes):
        yield from_write(writes[-back], called, model)
        back *= 4
