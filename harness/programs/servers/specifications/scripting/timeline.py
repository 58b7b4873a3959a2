"""Moves the events of a run onto a tidier timeline, which keeps their order and their overlaps.

Events that overlap form a *group*, which moves as a whole. Groups get an even gap, which is wide enough that a slower disk
or network does not change their order. A fault never gets shorter, since it may have to outlast a timeout.
"""

from bisect import bisect_right
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from nemesis.plan import MILLISECOND, SECOND

GAP_NS = 100 * MILLISECOND
LEAST_RECOVERY_NS = 500 * MILLISECOND
MOST_RECOVERY_NS = 3 * SECOND
"""The gap after a fault keeps its length between these two."""
Span = tuple[int, int]


class _Group(NamedTuple):
    start_ns: int
    end_ns: int
    new_start_ns: int

    @property
    def new_end_ns(self) -> int:
        return self.new_start_ns + self.end_ns - self.start_ns


class Timeline:
    """Maps the times of a run to new ones. Without calls and faults, every time stays as it is."""

    def __init__(self, calls: Iterable[Span] = (), faults: Sequence[Span] = ()) -> None:
        edges = [(time_ns, time_ns) for fault in faults for time_ns in fault]
        self._groups: list[_Group] = []
        previous = _Group(0, 0, 0)
        for start_ns, end_ns in _merged([*calls, *edges]):
            new_start_ns = previous.new_end_ns + _gap_ns(previous, start_ns, faults)
            previous = _Group(start_ns, end_ns, round(new_start_ns / GAP_NS) * GAP_NS)
            self._groups.append(previous)

    def moved_ns(self, time_ns: int) -> int:
        """A time between two groups keeps its distance from the later one, as far as the gap allows."""
        place = bisect_right(self._groups, time_ns, key=lambda group: group.start_ns)
        earlier = self._groups[place - 1] if place else _Group(0, 0, 0)
        if time_ns <= earlier.end_ns or place == len(self._groups):
            return earlier.new_start_ns + time_ns - earlier.start_ns
        later = self._groups[place]
        return max(earlier.new_end_ns, later.new_start_ns - (later.start_ns - time_ns))


def _merged(spans: list[Span]) -> list[Span]:
    merged: list[Span] = []
    for start_ns, end_ns in sorted(spans):
        if merged and start_ns <= merged[-1][1]:
            merged[-1] = (merged[-1][0], max(merged[-1][1], end_ns))
        else:
            merged.append((start_ns, end_ns))
    return merged


def _gap_ns(previous: _Group, next_ns: int, faults: Sequence[Span]) -> int:
    recorded_ns = next_ns - previous.end_ns
    if any(begin_ns <= previous.end_ns and next_ns <= end_ns for begin_ns, end_ns in faults):
        return max(GAP_NS, recorded_ns)
    if any(previous.start_ns <= end_ns <= previous.end_ns for _, end_ns in faults):
        return min(max(LEAST_RECOVERY_NS, recorded_ns), MOST_RECOVERY_NS)
    return GAP_NS
