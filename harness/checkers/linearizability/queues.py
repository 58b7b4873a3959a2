"""Check queues of unique values in O(n log n).

In an unordered queue each value is dequeued at most once, after it was enqueued. A ``drain`` dequeues until the queue
is empty, so it needs an instant between its call and return at which no value was definitely present. A value is
definitely present from the return of its enqueue until the call of the operation that removed it. A dequeue without a
reply may have removed any value.

A FIFO queue also requires that of two values enqueued one after the other, the second is not dequeued first, and that a
dequeue that returns nothing also spans an instant with no value definitely present. These conditions are sufficient
(Henzinger, Sezgin, Vafeiadis: Aspect-Oriented Linearizability Proofs, 2013).

Rules
* linearizability/dequeued-twice: a value leaves a queue only once.
* linearizability/too-early: a value leaves a queue only after its enqueue began.
* linearizability/out-of-order: values leave a FIFO queue in the order in which they entered it.
* linearizability/phantom: a queue delivers only values that were enqueued, and not refused.
* linearizability/lost: an acknowledged value is dequeued, or is still there when the queue is drained.
"""

import bisect
import itertools
from collections.abc import Iterable, Sequence
from typing import Any, NamedTuple

import msgspec
from msgspec.structs import replace

from harness.checkers.linearizability.history import NEVER, UNKNOWN, Op, show_value


class QueueFinding(msgspec.Struct):
    """A violation: its rule, why in prose, and the operations that force it."""

    rule: str
    why: str
    ops: tuple[Op, ...]


class _Demand(NamedTuple):
    """Every value that was enqueued before one time must be gone by another."""

    enqueued_before: int
    gone_by: int


class _Span(NamedTuple):
    begin: int
    end: int


def expand_drains(ops: Sequence[Op], *, only_shared: bool = False, initial_size: int = 0) -> list[Op]:
    """Replace drains, which are not atomic, by the dequeues that they consist of.

    A completed drain becomes a dequeue for each value, and an empty one. With ``only_shared`` it is kept if it overlaps
    no other removal. A drain without a reply may take any values at any later time, so the earliest one becomes a
    pending dequeue for each value that no reply accounts for. ``initial_size``: how many values the queue began with.
    """
    removals = [op for op in ops if op.f != "enqueue"]
    enqueued = len(ops) - len(removals)
    returned = sum(len(_removed_values(op)) for op in removals if _is_answered(op))
    unaccounted = initial_size + enqueued - returned
    first_unanswered = _first_unanswered_drain(ops)
    expanded: list[Op] = []
    for op in ops:
        if op.f != "drain":
            expanded.append(op)
        elif not _is_answered(op):
            count = max(1, unaccounted) if op is first_unanswered else 1
            expanded += [replace(op, f="dequeue", value=None, result=UNKNOWN, ret=NEVER) for _ in range(count)]
        elif only_shared and not _overlaps(op, removals):
            expanded.append(op)
        else:
            expanded += [replace(op, f="dequeue", value=None, result=value) for value in (*(op.result or ()), None)]
    return expanded


def _is_answered(op: Op) -> bool:
    return not op.pending and op.result is not UNKNOWN


def _removed_values(removal: Op) -> list[Any]:
    """The values that an answered dequeue or drain returned."""
    values = removal.result if removal.f == "drain" else (removal.result,)
    return [value for value in values or () if value is not None]


def _first_unanswered_drain(ops: Sequence[Op]) -> Op | None:
    drains = (op for op in ops if op.f == "drain" and not _is_answered(op))
    return min(drains, key=lambda op: op.call, default=None)


def _overlaps(op: Op, others: list[Op]) -> bool:
    return any(other is not op and other.call <= op.ret and op.call <= other.ret for other in others)


def values_are_unique(ops: Iterable[Op]) -> bool:
    values = [op.value for op in ops if op.f == "enqueue"]
    return len(set(values)) == len(values)


def fifo_applies(ops: Sequence[Op]) -> bool:
    """Whether ``check_fifo`` applies: values are unique, all dequeues completed, and none overlapped a drain."""
    dequeues = [op for op in ops if op.f != "enqueue"]
    if any(op.pending or op.result is UNKNOWN for op in dequeues) or not values_are_unique(ops):
        return False
    return not any(_overlaps(op, dequeues) for op in dequeues if op.f == "drain")


def guess_dequeued(ops: Sequence[Op]) -> list[Op]:
    """Assign the values that must have been removed to pending dequeues, earliest deadline first.

    Drop the unused dequeues.

    If ``check_fifo`` accepts the result, the original is legal. If not, another guess might still be.
    """
    enqueued = {op.value: op for op in ops if op.f == "enqueue"}
    completed = [op for op in ops if op.f == "dequeue" and not op.pending]
    dequeued = {op.result: op for op in completed}
    lost = [op for value, op in enqueued.items() if value not in dequeued and not op.pending]
    # A dequeue needs the values ahead of its own to be gone, and an empty dequeue needs all earlier ones to be gone.
    demands = [_Demand(enqueued[value].call, op.ret) for value, op in dequeued.items() if value in enqueued]
    demands += [_Demand(op.call, op.ret) for op in completed if op.result is None]
    demands.sort()
    # soonest[n]: the earliest deadline among demands[n:]
    soonest = list(itertools.accumulate((demand.gone_by for demand in reversed(demands)), min))[::-1]
    deadlines: dict[Any, int] = {}
    for enqueue in lost:
        first_demand = bisect.bisect_right(demands, enqueue.ret, key=lambda demand: demand.enqueued_before)
        if first_demand < len(demands):
            deadlines[enqueue.value] = soonest[first_demand]
    urgent = sorted(deadlines, key=lambda value: deadlines[value])
    pending = [op for op in ops if op.f == "dequeue" and op.pending]
    pending.sort(key=lambda op: op.call)
    instants = [op.call for op in ops] + [op.ret for op in ops]
    end = max((instant for instant in instants if instant < NEVER), default=0) + 1
    taken = [replace(op, result=value, ret=end) for op, value in zip(pending, urgent, strict=False)]
    return [*(op for op in ops if op.f != "dequeue" or not op.pending), *taken]


def check_unordered(ops: list[Op], failed: Iterable[Op], first: frozenset[Any]) -> QueueFinding | None:
    """Check one unordered queue whose initial values are ``first``. Returns None if it is legal."""
    enqueued = {op.value: op for op in ops if op.f == "enqueue"}
    aborted = {op.value: op for op in failed if op.f == "enqueue"}
    dequeued: dict[Any, Op] = {}
    pending_calls: list[int] = []
    for op in ops:
        if op.f == "enqueue":
            continue
        if not _is_answered(op):
            pending_calls.append(op.call)
            continue
        for value in _removed_values(op):
            if value in dequeued:
                return QueueFinding("dequeued-twice", f"{show_value(value)} was dequeued twice", (dequeued[value], op))
            dequeued[value] = op
            enqueue = enqueued.get(value)
            if enqueue is None and value not in first:
                others = (aborted[value],) if value in aborted else ()
                why = "whose enqueue failed" if others else "which nobody enqueued"
                return QueueFinding("phantom", f"{show_value(value)} came out, {why}", (op, *others))
            if enqueue is not None and op.ret < enqueue.call:
                why = f"{show_value(value)} was dequeued before it was enqueued"
                return QueueFinding("too-early", why, (op, enqueue))
    return _impossible_empty(_conclusive_drains(ops), enqueued, dequeued, sorted(pending_calls), first)


def lost_by_count(ops: list[Op], initial_size: int) -> QueueFinding | None:
    """Find a drain before which more values went in than can have come out by its end.

    This needs no unique values. A finding is always real, but None proves nothing.
    """
    enqueue_returns = sorted(op.ret for op in ops if op.f == "enqueue")
    dequeues = (op for op in expand_drains(ops) if op.f == "dequeue")
    removal_calls = sorted(op.call for op in dequeues if op.result is not None)
    for drain in _conclusive_drains(ops):
        went_in = initial_size + bisect.bisect_left(enqueue_returns, drain.call)
        came_out = bisect.bisect_right(removal_calls, drain.ret)
        if went_in > came_out:
            why = f"the queue was drained, but at most {came_out} of its {went_in} values had been dequeued"
            return QueueFinding("lost", why, (drain,))
    return None


def _conclusive_drains(ops: list[Op]) -> list[Op]:
    """The drains that ended before one without a reply began, which may have emptied the queue at any later time."""
    unanswered = _first_unanswered_drain(ops)
    until = NEVER if unanswered is None else unanswered.call
    return [op for op in ops if op.f == "drain" and op.ret < until]


def check_fifo(ops: list[Op], failed: Iterable[Op]) -> QueueFinding | None:
    """Check one FIFO queue that began empty. All dequeues must have completed."""
    finding = check_unordered(ops, failed, frozenset())
    if finding:
        return finding
    enqueued = {op.value: op for op in ops if op.f == "enqueue"}
    dequeued = {op.result: op for op in ops if op.f == "dequeue" and op.result is not None}
    for drain in (op for op in ops if op.f == "drain"):
        latest: Op | None = None
        for value in _removed_values(drain):
            if latest is not None and enqueued[value].ret < latest.call:
                return _out_of_order(enqueued[value], latest, drain, drain)
            if latest is None or enqueued[value].call > latest.call:
                latest = enqueued[value]
            dequeued[value] = drain
    empty_dequeues = [op for op in ops if op.f == "dequeue" and op.result is None]
    return _overtaken(enqueued, dequeued) or _impossible_empty(empty_dequeues, enqueued, dequeued, [], frozenset())


def _overtaken(enqueued: dict[Any, Op], dequeued: dict[Any, Op]) -> QueueFinding | None:
    """Find a value that was dequeued while one that had been enqueued before it was still in the queue."""
    dequeued_last: Op | None = None  # the enqueue so far whose value was dequeued last, or never
    before = sorted((op for op in enqueued.values() if not op.pending), key=lambda op: op.ret)
    at = 0
    for enqueue in sorted((enqueued[value] for value in dequeued), key=lambda op: op.call):
        while at < len(before) and before[at].ret < enqueue.call:
            if dequeued_last is None or _dequeue_call(before[at], dequeued) > _dequeue_call(dequeued_last, dequeued):
                dequeued_last = before[at]
            at += 1
        if dequeued_last is not None and dequeued[enqueue.value].ret < _dequeue_call(dequeued_last, dequeued):
            return _out_of_order(dequeued_last, enqueue, dequeued[enqueue.value], dequeued.get(dequeued_last.value))
    return None


def _dequeue_call(enqueue: Op, dequeued: dict[Any, Op]) -> int:
    """The call time of the dequeue that took this value."""
    return dequeued[enqueue.value].call if enqueue.value in dequeued else NEVER


def _out_of_order(first: Op, second: Op, taken: Op, later: Op | None) -> QueueFinding:
    end = "was never dequeued" if later is None else "was dequeued later"
    why = f"{show_value(first.value)} was enqueued before {show_value(second.value)}, and {end}"
    others = [] if later is None or later is taken else [later]
    return QueueFinding("out-of-order", why, (taken, first, second, *others))


def _impossible_empty(
    drains: list[Op],
    enqueued: dict[Any, Op],
    dequeued: dict[Any, Op],
    pending_calls: list[int],
    initial: frozenset[Any],
) -> QueueFinding | None:
    """Find a drain or an empty dequeue during which the queue cannot have been empty."""
    if not drains:
        return None
    spans: dict[Any, _Span] = {}  # value -> the interval in which it was definitely present
    for value in (*enqueued, *(initial - enqueued.keys())):
        begin = enqueued[value].ret if value in enqueued else -NEVER
        end = dequeued[value].call if value in dequeued else NEVER
        if begin < end:
            spans[value] = _Span(begin, end)
    delivered = [span for value, span in spans.items() if value in dequeued]
    begins = sorted(span.begin for span in delivered)
    ends = sorted(span.end for span in delivered)
    missing_since = sorted(span.begin for value, span in spans.items() if value not in dequeued)

    def may_be_empty(time: int) -> bool:
        """A dequeue without a reply can have taken only a value that no other one returns."""
        awaiting_delivery = bisect.bisect_left(begins, time) - bisect.bisect_right(ends, time)
        missing = bisect.bisect_left(missing_since, time)
        may_have_been_taken = bisect.bisect_right(pending_calls, time)
        return awaiting_delivery == 0 and missing <= may_have_been_taken

    # The queue can become empty only when a removal is called.
    empty = [time for time in sorted({*ends, *pending_calls}) if may_be_empty(time)]
    for drain in drains:
        at = bisect.bisect_left(empty, drain.call)
        if may_be_empty(drain.call) or (at < len(empty) and empty[at] <= drain.ret):
            continue
        # Blame the value that stayed longest, preferring those that were present before the drain began.
        lost = max(spans, key=lambda value: (spans[value].begin < drain.call, spans[value].end))
        why = f"{show_value(lost)} was still in the queue, but the queue was reported as empty"
        if lost not in dequeued:
            why = f"{show_value(lost)} is lost: it was enqueued but never dequeued, although the queue was drained"
        return QueueFinding("lost", why, (enqueued[lost], drain) if lost in enqueued else (drain,))
    return None
