"""The queue in which a scheduler keeps what it must do to its faults, and when."""

import heapq
from collections.abc import Iterator
from typing import NamedTuple


class Entry(NamedTuple):
    """Entries are ordered by these fields, so at equal times the action with the lower number comes first."""

    time_ns: int
    action: int
    """A constant of the scheduler, such as ``BEGIN`` or ``END``."""
    fault: int
    """The fault's index in the plan."""


class Timetable:
    def __init__(self) -> None:
        self._heap: list[Entry] = []

    def __len__(self) -> int:
        return len(self._heap)

    def __iter__(self) -> Iterator[Entry]:
        """The entries, in no particular order."""
        return iter(self._heap)

    def add(self, time_ns: int, action: int, fault: int) -> None:
        heapq.heappush(self._heap, Entry(time_ns, action, fault))

    def next_time_ns(self) -> int | None:
        return self._heap[0].time_ns if self._heap else None

    def pop_due(self, now_ns: int) -> Iterator[Entry]:
        """Remove and yield the entries that are due, in order. The caller may change the timetable meanwhile."""
        while self._heap and self._heap[0].time_ns <= now_ns:
            yield heapq.heappop(self._heap)

    def cancel(self, action: int, fault: int) -> None:
        self._heap = [entry for entry in self._heap if (entry.action, entry.fault) != (action, fault)]
        heapq.heapify(self._heap)

    def clear(self) -> None:
        self._heap.clear()
