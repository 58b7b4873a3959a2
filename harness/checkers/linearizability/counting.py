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
from collections import deque
from collections.abc import Iterator, Sequence
from itertools import accumulate
from typing import Any, NamedTuple

import msgspec

from harness.checkers.linearizability.history import NEVER, UNKNOWN, Op

_START = -1
"""A time before all operations."""


class CounterFinding(msgspec.Struct):
    """A read that no order explains, and possibly the read of a smaller value that conflicts with it."""

    read: Op
    other: Op | None
    why: str


class _Change(NamedTuple):
    time: int
    amount: Any


class _Reading(NamedTuple):
    total: Any
    """How far the counter had moved from its initial value."""
    op: Op


class _Bounds:
    """When the counter can have held a total, judging only by the changes' calls and returns. Amounts are positive."""

    def __init__(self, changes: Sequence[tuple[Op, Any]]) -> None:
        calls = sorted(_Change(op.call, amount) for op, amount in changes)
        returns = sorted(_Change(op.ret, amount) for op, amount in changes if not op.pending)
        # From _call_times[n] on, the total can be up to _most[n].
        self._call_times = [_START, *(call.time for call in calls)]
        self._most = list(accumulate((call.amount for call in calls), initial=0))
        # After _return_times[n], the total is at least _least[n].
        self._return_times = [returned.time for returned in returns]
        self._least = list(accumulate(returned.amount for returned in returns))
        self.maximum = self._most[-1]

    def earliest(self, total: Any) -> int:
        """When enough changes had been called. ``total`` must not exceed ``maximum``."""
        return self._call_times[bisect.bisect_left(self._most, total)]

    def latest(self, total: Any) -> int:
        """When too many changes had returned."""
        first_above = bisect.bisect_right(self._least, total)
        return self._return_times[first_above] if first_above < len(self._least) else NEVER


def check_counter(changes: Sequence[tuple[Op, Any]], reads: Sequence[Op], first: Any) -> CounterFinding | None:
    """Returns None if every read has a possible time.

    ``changes``: (operation, amount), all of one sign. ``first``: the initial value.
    """
    sign = -1 if any(amount < 0 for _, amount in changes) else 1  # mirrors a shrinking counter into a growing one
    bounds = _Bounds([(op, sign * amount) for op, amount in changes])
    completed = (op for op in reads if op.result is not UNKNOWN and not op.pending)
    readings = [_Reading(sign * ((op.result or 0) - first), op) for op in completed]
    sizes = {abs(amount) for _, amount in changes if amount}
    common_size = min(sizes) if len(sizes) == 1 else None

    finding = _place_reads(readings, bounds, common_size)
    if finding or common_size is None:
        return finding
    counts = [_Reading(total // common_size, read) for total, read in readings]
    return _schedule_changes([op for op, amount in changes if amount], counts)


def _place_reads(readings: list[_Reading], bounds: _Bounds, common_size: Any) -> CounterFinding | None:
    """The first pass: place each read as early as possible, but not before a read of a smaller total."""
    now = _START
    delayed_by: Op | None = None  # the read that moved ``now`` last
    for total, read in sorted(readings, key=lambda reading: (reading.total, reading.op.call)):
        if why := _why_unreachable(total, bounds.maximum, common_size):
            return CounterFinding(read, None, why)
        earliest = bounds.earliest(total)
        latest = bounds.latest(total)
        if earliest > read.ret:
            why = "a read counted more changes than had been invoked by the time it returned"
            return CounterFinding(read, None, why)
        if latest < read.call:
            return CounterFinding(read, None, "a read missed changes that were acknowledged before it was invoked")
        if max(read.call, earliest) > now:
            now = max(read.call, earliest)
            delayed_by = read
        if now > min(latest, read.ret):
            why = "a read returned too early to follow another read that counted fewer changes"
            return CounterFinding(read, delayed_by, why)
    return None


def _why_unreachable(total: Any, maximum: Any, common_size: Any) -> str:
    if total < 0:
        return "it only grew"
    if total > maximum:
        return "a read returned a value that the counter could never have reached"
    if common_size and total % common_size:
        return f"a read returned a value that cannot be reached in steps of {common_size}, the size of every change"
    return ""


def _schedule_changes(changes: list[Op], counts: list[_Reading]) -> CounterFinding | None:
    """The second pass: choose a change for each interval. The totals of ``counts`` are numbers of changes."""
    uncalled = deque(sorted(changes, key=lambda op: op.call))
    deadlines: list[int] = []  # a heap of the return times of the changes that are called but not yet chosen
    previous_closer: Op | None = None
    for opener, closer in _intervals(counts, len(changes)):
        while uncalled and (closer is None or uncalled[0].call <= closer.ret):
            heapq.heappush(deadlines, uncalled.popleft().ret)
        if not deadlines:
            assert closer is not None  # otherwise all changes were called
            why = "a read counted more changes than could have taken effect before it returned"
            return CounterFinding(closer, opener, f"{why}, given what another read saw")
        deadline = heapq.heappop(deadlines)
        if opener is not None and deadline < opener.call:
            why = "a read missed changes that must have taken effect before it was invoked"
            return CounterFinding(opener, previous_closer, f"{why}, given what another read saw")
        previous_closer = closer
    return None


def _intervals(counts: list[_Reading], changes: int) -> Iterator[tuple[Op | None, Op | None]]:
    """For the n-th change, from 1 on: the read whose call opens its interval, and the one whose return closes it.

    These are the last to be called among reads of less than n, and the first to return among the others, if any.
    """
    counts = sorted(counts, key=lambda reading: reading.total)
    totals = [reading.total for reading in counts]
    reads = [reading.op for reading in counts]
    called_last = accumulate(reads, _called_later)
    returned_first = accumulate(reversed(reads), _returned_earlier)
    openers = [None, *called_last]  # at index i: among reads[:i]
    closers = [None, *returned_first][::-1]  # at index i: among reads[i:]
    for n in range(1, changes + 1):
        reads_of_less = bisect.bisect_left(totals, n)
        yield openers[reads_of_less], closers[reads_of_less]


def _called_later(best: Op, read: Op) -> Op:
    return read if read.call > best.call else best


def _returned_earlier(best: Op, read: Op) -> Op:
    return read if read.ret <= best.ret else best
