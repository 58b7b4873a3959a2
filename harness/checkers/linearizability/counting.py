"""Check counters that only grow (or only shrink) in O(n log n).

At any time the counter holds at least the changes that have returned and at most those that have been called. Each read
is therefore possible only in a certain interval, and reads of larger values must come later. One pass, from the
smallest value up, gives each read its earliest possible time. That finds many violations, but not all.

If all changes have the same size, a second pass is exact. The n-th change takes effect before any read of n or more
returns, and after the last read of less was called. That gives consecutive intervals, so the changes can be scheduled
like jobs with deadlines: the n-th change is the unused one that returned first, among those called by the end of the
n-th interval.
"""

import bisect
import heapq
from collections.abc import Sequence
from itertools import accumulate
from typing import Any, NamedTuple

import msgspec

from harness.checkers.linearizability.history import NEVER, UNKNOWN, Op


class CounterFinding(msgspec.Struct):
    """A read that no order explains, and possibly the read of a smaller value that conflicts with it."""

    read: Op
    other: Op | None
    why: str


class _Change(NamedTuple):
    time: int
    amount: Any


class _Reading(NamedTuple):
    number: Any
    """How far the counter had moved from its initial value."""
    op: Op


def check_counter(changes: Sequence[tuple[Op, Any]], reads: Sequence[Op], first: Any) -> CounterFinding | None:
    """Returns None if every read has a possible time.

    ``changes``: (operation, amount), all of one sign. ``first``: the initial value.
    """
    sign = -1 if any(amount < 0 for _, amount in changes) else 1
    by_call = sorted(_Change(op.call, sign * amount) for op, amount in changes)
    by_return = sorted(_Change(op.ret, sign * amount) for op, amount in changes if not op.pending)
    # The most that was added after n calls, and the least after n returns.
    upper = list(accumulate((change.amount for change in by_call), initial=0))
    lower = list(accumulate((change.amount for change in by_return), initial=0))
    completed = (op for op in reads if op.result is not UNKNOWN and not op.pending)
    answered = [_Reading(sign * (op.result - first), op) for op in completed]
    sizes = {abs(amount) for _, amount in changes if amount}
    time = -1
    latest: Op | None = None
    for number, read in sorted(answered, key=lambda reading: (reading.number, reading.op.call)):
        called = bisect.bisect_left(upper, number)
        if number < 0 or called == len(upper):
            why = "a read returned a value that the counter could never have reached" if number > 0 else "it only grew"
            return CounterFinding(read, None, why)
        if len(sizes) == 1 and number % min(sizes):
            why = f"a read returned a value that cannot be reached in steps of {min(sizes)}, the size of every change"
            return CounterFinding(read, None, why)
        earliest = by_call[called - 1].time if called else -1
        returned = bisect.bisect_right(lower, number)
        last = by_return[returned - 1].time if returned < len(lower) else NEVER
        if earliest > read.ret:
            why = "a read counted more changes than had been invoked by the time it returned"
            return CounterFinding(read, None, why)
        if last < read.call:
            return CounterFinding(read, None, "a read missed changes that were acknowledged before it was invoked")
        if max(read.call, earliest) > time:
            time = max(read.call, earliest)
            latest = read
        if time > min(last, read.ret):
            why = "a read returned too early to follow another read that counted fewer changes"
            return CounterFinding(read, latest, why)
    if len(sizes) != 1:
        return None
    (size,) = sizes
    counts = [_Reading(number // size, read) for number, read in answered]
    return _schedule_changes([op for op, amount in changes if amount], counts)


def _schedule_changes(changes: list[Op], reads: list[_Reading]) -> CounterFinding | None:
    """The exact pass, for unit changes and the counts that were read. No count exceeds the number of changes."""
    reads.sort(key=lambda reading: reading.number)
    returned_first = [reading.op for reading in reads]  # at index i: the first of reads[i:] to return
    for index in reversed(range(len(reads) - 1)):
        if returned_first[index + 1].ret < returned_first[index].ret:
            returned_first[index] = returned_first[index + 1]
    changes.sort(key=lambda op: op.call)
    called: list[tuple[int, int]] = []  # (return time, index) of each change that may be next
    at = passed = 0
    before: Op | None = None  # the read called last, among those that counted less than `number`
    earlier: Op | None = None  # the read that returned first, among those that counted the previous number
    for number in range(1, len(changes) + 1):
        while passed < len(reads) and reads[passed].number < number:
            read = reads[passed].op
            if before is None or read.call > before.call:
                before = read
            passed += 1
        after = returned_first[passed] if passed < len(reads) else None
        while at < len(changes) and (after is None or changes[at].call <= after.ret):
            heapq.heappush(called, (changes[at].ret, at))
            at += 1
        if not called:
            assert after is not None  # otherwise all changes were called
            why = "a read counted more changes than could have taken effect before it returned"
            return CounterFinding(after, before, f"{why}, given what another read saw")
        deadline, _ = heapq.heappop(called)
        if before is not None and deadline < before.call:
            why = "a read missed changes that must have taken effect before it was invoked"
            return CounterFinding(before, earlier, f"{why}, given what another read saw")
        earlier = after
    return None
