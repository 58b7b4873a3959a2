"""Operations that were due but never started, because every client was busy.

The history has no rows for them. The load generator tallies them, and the run records the tally as a note.
"""

from collections.abc import Iterable
from typing import Any

from harness.record.rows import UNPLANNED, FaultEvent

NOTE = "unstarted"
MAX_BURSTS = 100
"""Further operations extend the last burst, so the total stays exact."""
BURST_GAP_NS = 250_000_000


class Unstarted:
    def __init__(self, max_bursts: int | None = MAX_BURSTS) -> None:
        self._max_bursts = max_bursts
        self.bursts: list[tuple[int, int, int]] = []
        """(first due time, last due time, number of operations), on the record's clock."""

    def add(self, first_ns: int, last_ns: int, count: int) -> None:
        if self.bursts:
            earlier_first_ns, earlier_last_ns, earlier_count = self.bursts[-1]
            is_near = earlier_first_ns <= first_ns <= earlier_last_ns + BURST_GAP_NS
            if is_near or len(self.bursts) == self._max_bursts:
                self.bursts[-1] = (earlier_first_ns, max(last_ns, earlier_last_ns), earlier_count + count)
                return
        self.bursts.append((first_ns, last_ns, count))

    def evidence(self) -> dict[str, Any]:
        return {"bursts": list(self.bursts)}

    def notes(self, now_ns: int) -> list[FaultEvent]:
        """The row for the fault log; none if every operation started."""
        return [FaultEvent(now_ns, "note", UNPLANNED, NOTE, (), self.evidence())] if self.bursts else []


def unstarted_times_ns(rows: Iterable[FaultEvent], every: int = 1) -> list[int]:
    """When each was due, on the record's clock. The record has only bursts, so they are spread evenly over those."""
    times_ns: list[int] = []
    for first_ns, last_ns, count in _bursts(rows):
        step_ns = (last_ns - first_ns) // max(1, count - 1)
        times_ns += (first_ns + index * step_ns for index in range(0, count, every))
    return times_ns


def _bursts(rows: Iterable[FaultEvent]) -> list[tuple[int, int, int]]:
    return [burst for row in rows if row.kind == NOTE for burst in row.evidence["bursts"]]


def count_unstarted(rows: Iterable[FaultEvent], until_ns: int | None) -> int:
    """How many were due by ``until_ns``, on the record's clock. A burst that spans that time counts in proportion."""
    total = 0
    for first_ns, last_ns, count in _bursts(rows):
        if until_ns is None or last_ns <= until_ns:
            total += count
        elif first_ns <= until_ns:
            total += round(count * (until_ns - first_ns) / (last_ns - first_ns))
    return total
