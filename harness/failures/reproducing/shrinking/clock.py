"""Divides the time limit of a shrink between searching and measuring the result.

Plans run in *batches*, one plan for each job. Recent batches predict the next. For a longer plan than theirs, so does
the first batch, which shows how much of a run's time depends on its length.
"""

import statistics
import time
from collections import deque
from typing import NamedTuple

from nemesis.plan import SECOND, Plan

MEASURING_SHARE = (0.12, 0.3)
"""The least and the most of a time limit that is set aside for measuring the result."""
COMPARING_SHARE = 0.3
"""The most that is set aside for the comparisons that decide whether a plan is kept."""
RECENT_BATCHES = 6
START_AND_END_NS = 2 * SECOND
"""Starting the nodes and reading them at the end is assumed to cost as much as a load of this length."""
SLOW_S = 10.0
FEW_RUNS = 12
"""A plan is slow if it takes ``SLOW_S``, or if the time limit has room for only so few runs of it."""


class _Batch(NamedTuple):
    length_ns: float
    took_s: float


class ShrinkClock:
    """``spent_s``: how much of the limit has been used already."""

    def __init__(self, limit_s: float | None, spent_s: float = 0) -> None:
        self.limit_s = limit_s
        self._began_s = time.monotonic() - spent_s
        self._first: _Batch | None = None
        self._recent: deque[_Batch] = deque(maxlen=RECENT_BATCHES)

    def elapsed_s(self) -> float:
        return time.monotonic() - self._began_s

    def limit_reached(self) -> str:
        return f"the time limit of {self.limit_s or 0:g} s was reached (--for)"

    def note_batch(self, longest: Plan, took_s: float) -> None:
        batch = _Batch(_length_ns(longest), took_s)
        if self._first is None:
            self._first = batch
        else:
            self._recent.append(batch)

    def is_slow(self, plan: Plan) -> bool:
        slow_s = SLOW_S if self.limit_s is None else min(SLOW_S, self.limit_s / FEW_RUNS)
        return self._batch_s(plan) >= slow_s

    def has_time_for(self, plan: Plan, reserve_s: float = 0) -> bool:
        """Whether one more batch of such plans would leave that much of the time limit."""
        return self.limit_s is None or self.elapsed_s() + self._batch_s(plan) + reserve_s <= self.limit_s

    def measuring_s(self, plan: Plan, batches: float) -> float:
        """The time to set aside for a measurement of that many batches."""
        least_s, most_s = (share * (self.limit_s or 0) for share in MEASURING_SHARE)
        return min(max(least_s, self._batch_s(plan) * batches), most_s)

    def comparing_s(self, plan: Plan, batches: float) -> float:
        """The time to set aside for comparisons of that many batches."""
        return min(self._batch_s(plan) * batches, COMPARING_SHARE * (self.limit_s or 0))

    def _batch_s(self, plan: Plan) -> float:
        first = self._first
        if first is None:
            return 0
        recent = _Batch(*map(statistics.median, zip(*(self._recent or [first]), strict=True)))
        length_ns = _length_ns(plan)
        if recent.length_ns < length_ns <= first.length_ns:
            share = (length_ns - recent.length_ns) / (first.length_ns - recent.length_ns)
            return recent.took_s + share * max(0, first.took_s - recent.took_s)
        return recent.took_s * length_ns / recent.length_ns


def _length_ns(plan: Plan) -> int:
    return plan.duration_ns + START_AND_END_NS
