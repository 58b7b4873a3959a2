"""Check queues of unique values in O(n log n).

In an unordered queue each value is dequeued at most once, after it was enqueued. A ``drain`` dequeues until the queue is
empty, so it needs an instant between its call and return at which no value was definitely present. A value is definitely
present from the return of its enqueue until the call of the operation that removed it. A dequeue without a reply may have
removed any value.

A FIFO queue also requires that of two values enqueued one after the other, the second is not dequeued first, and that an
empty dequeue has such an instant too. These conditions are sufficient (Henzinger, Sezgin, Vafeiadis: Aspect-Oriented
Linearizability Proofs, 2013).
"""

from __future__ import annotations

import bisect
import itertools
from collections.abc import Iterable, Sequence
from typing import Any

import msgspec

from harness.checkers.linearizability.history import NEVER, UNKNOWN, Op, show_value


class QueueFinding(msgspec.Struct):
    """A violation: its rule, why in prose, and the operations that force it."""

    rule: str
    why: str
    ops: tuple[Op, ...]


def expand_drains(ops: Sequence[Op], *, only_shared: bool = False) -> list[Op]:
    """Replace each drain by concurrent dequeues and a final empty one. ``only_shared``: only if other dequeues overlap it."""
    takers = [op for op in ops if op.f != "enqueue"]
    found: list[Op] = []
    for op in ops:
        if op.f == "drain" and only_shared and not op.pending and op.result is not UNKNOWN:
            shared = any(other is not op and other.call <= op.ret and op.call <= other.ret for other in takers)
            if not shared:
                found.append(op)
                continue
        if op.f != "drain":
            found.append(op)
        elif op.pending or op.result is UNKNOWN:
            found.append(Op(op.index, op.process, "dequeue", op.key, None, UNKNOWN, op.call, NEVER))
        else:
            taken = (*(op.result or ()), None)
            found += [Op(op.index, op.process, "dequeue", op.key, None, value, op.call, op.ret) for value in taken]
    return found


def values_are_unique(ops: Iterable[Op]) -> bool:
    values = [op.value for op in ops if op.f == "enqueue"]
    return len(set(values)) == len(values)


def fifo_applies(ops: Sequence[Op]) -> bool:
    """Whether ``check_fifo`` applies: values are unique, all dequeues completed, and none overlapped a drain."""
    takers = [op for op in ops if op.f != "enqueue"]
    if any(op.pending or op.result is UNKNOWN for op in takers) or not values_are_unique(ops):
        return False
    drains = [op for op in takers if op.f == "drain"]
    return not any(op is not one and one.call <= op.ret and op.call <= one.ret for one in drains for op in takers)


def guess_taken(ops: Sequence[Op]) -> list[Op]:
    """Let pending dequeues take the values that must be gone, the most urgent first, and drop the other pending ones.

    If ``check_fifo`` accepts the result, the original is legal. If not, another guess might still be.
    """
    came = {op.value: op for op in ops if op.f == "enqueue"}
    left = {op.result: op for op in ops if op.f == "dequeue" and not op.pending}
    lost = [op for value, op in came.items() if value not in left and not op.pending]
    demands = [(came[value].call, op.ret) for value, op in left.items() if value in came]
    demands += [(op.call, op.ret) for op in ops if op.f == "dequeue" and op.result is None and not op.pending]
    demands.sort()
    """(t1, t2): whatever was enqueued before t1 must be gone at t2."""
    soonest = list(itertools.accumulate((end for _, end in reversed(demands)), min))[::-1]
    urgent: list[tuple[int, Any]] = []
    for op in lost:
        at = bisect.bisect_right(demands, (op.ret, NEVER))
        if at < len(demands):
            urgent.append((soonest[at], op.value))
    urgent.sort(key=lambda one: one[0])
    takers = sorted((op for op in ops if op.f == "dequeue" and op.pending), key=lambda op: op.call)
    end = max((moment for op in ops for moment in (op.call, op.ret) if moment < NEVER), default=0) + 1
    taken = [
        Op(op.index, op.process, op.f, op.key, op.value, value, op.call, end)
        for op, (_, value) in zip(takers, urgent, strict=False)
    ]
    return [*(op for op in ops if op.f != "dequeue" or not op.pending), *taken]


def check_unordered(ops: list[Op], failed: Iterable[Op], first: frozenset[Any]) -> QueueFinding | None:
    """Check one unordered queue that began with these values. Returns None if it is legal."""
    came = {op.value: op for op in ops if op.f == "enqueue"}
    aborted = {op.value: op for op in failed if op.f == "enqueue"}
    left: dict[Any, Op] = {}
    unanswered: list[int] = []
    for op in ops:
        if op.f == "enqueue":
            continue
        if op.pending or op.result is UNKNOWN:
            if op.f == "drain":
                return None  # it may have taken everything
            unanswered.append(op.call)
            continue
        for value in (op.result or ()) if op.f == "drain" else (op.result,):
            if value is None:
                continue
            if value in left:
                return QueueFinding("dequeued-twice", f"{show_value(value)} was dequeued twice", (left[value], op))
            left[value] = op
            enqueue = came.get(value)
            if enqueue is None and value not in first:
                others = (aborted[value],) if value in aborted else ()
                why = "whose enqueue failed" if others else "which nobody enqueued"
                return QueueFinding("phantom", f"{show_value(value)} came out, {why}", (op, *others))
            if enqueue is not None and op.ret < enqueue.call:
                return QueueFinding(
                    "too-early", f"{show_value(value)} was dequeued before it was enqueued", (op, enqueue)
                )
    drains = [op for op in ops if op.f == "drain"]
    return _found_empty(drains, came, left, sorted(unanswered), first)


def check_fifo(ops: list[Op], failed: Iterable[Op]) -> QueueFinding | None:
    """Check one FIFO queue that began empty. All dequeues must have completed."""
    found = check_unordered(ops, failed, frozenset())
    if found is not None:
        return found
    came = {op.value: op for op in ops if op.f == "enqueue"}
    left: dict[Any, Op] = {}
    for op in ops:
        if op.f == "drain":
            latest: Op | None = None
            for value in op.result or ():
                if latest is not None and came[value].ret < latest.call:
                    return _out_of_order(came[value], latest, op, op)
                latest = came[value] if latest is None or came[value].call > latest.call else latest
        left.update(
            dict.fromkeys(() if op.f == "enqueue" else op.result or () if op.f == "drain" else (op.result,), op)
        )
    left.pop(None, None)
    stays: Op | None = None
    """The enqueue so far whose value was dequeued last, or never."""
    before = sorted((op for op in came.values() if not op.pending), key=lambda op: op.ret)
    at = 0
    for enqueue in sorted((came[value] for value in left), key=lambda op: op.call):
        while at < len(before) and before[at].ret < enqueue.call:
            if stays is None or _taken(before[at], left) > _taken(stays, left):
                stays = before[at]
            at += 1
        if stays is not None and left[enqueue.value].ret < _taken(stays, left):
            return _out_of_order(stays, enqueue, left[enqueue.value], left.get(stays.value))
    nothing = [op for op in ops if op.f == "dequeue" and op.result is None]
    return _found_empty(nothing, came, left, [], frozenset())


def _taken(enqueue: Op, left: dict[Any, Op]) -> int:
    """The call time of the dequeue that took this value."""
    return left[enqueue.value].call if enqueue.value in left else NEVER


def _out_of_order(first: Op, second: Op, taken: Op, later: Op | None) -> QueueFinding:
    end = "was never dequeued" if later is None else "was dequeued later"
    why = f"{show_value(first.value)} was enqueued before {show_value(second.value)}, and {end}"
    others = [] if later is None or later is taken else [later]
    return QueueFinding("out-of-order", why, (taken, first, second, *others))


def _found_empty(
    drains: list[Op], came: dict[Any, Op], left: dict[Any, Op], unanswered: list[int], first: frozenset[Any]
) -> QueueFinding | None:
    """An impossible empty dequeue, if there is one."""
    if not drains:
        return None
    spans: dict[Any, tuple[int, int]] = {}
    """Value -> the interval in which it was definitely present."""
    for value in (*came, *(first - came.keys())):
        begin = came[value].ret if value in came else -NEVER
        end = left[value].call if value in left else NEVER
        if begin < end:
            spans[value] = begin, end
    begins, ends = sorted(begin for begin, _ in spans.values()), sorted(end for _, end in spans.values())

    def may_be_empty(time: int) -> bool:
        there = bisect.bisect_left(begins, time) - bisect.bisect_right(ends, time)
        return there <= bisect.bisect_right(unanswered, time)

    empty = [time for time in sorted({*ends, *unanswered}) if may_be_empty(time)]
    for drain in drains:
        at = bisect.bisect_left(empty, drain.call)
        if may_be_empty(drain.call) or (at < len(empty) and empty[at] <= drain.ret):
            continue
        lost = max(spans, key=lambda value: (spans[value][0] < drain.call, spans[value][1]))
        told = f"{show_value(lost)} was still in the queue, but the queue was reported as empty"
        if lost not in left:
            told = f"{show_value(lost)} is lost: it was enqueued but never dequeued, although the queue was drained"
        return QueueFinding("lost", told, (came[lost], drain) if lost in came else (drain,))
    return None
