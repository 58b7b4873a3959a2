"""Tells a stop of the cluster from the time between two requests, for clients that send each request to one node.

At a low rate, a request to a dead node or a follower fails or waits, and the next success is far off only because no
request is due. The node that then answers at once was never seen to stop.
"""

import math
from bisect import bisect_left
from collections.abc import Iterable
from itertools import accumulate
from typing import NamedTuple

from harness.record.periods import Period
from harness.record.rows import NO_NODE

MAX_INTERVALS = 10
"""The pace of the load explains no stop that is longer than this many mean intervals between requests."""


class Visit(NamedTuple):
    """A request to a node."""

    due_ns: int
    node: int
    ended_ns: int
    ok: bool


class ServingNodes:
    def __init__(self, visits: Iterable[Visit]) -> None:
        """There must be at least one."""
        self._visits = sorted(visits)
        self._dues_ns = [visit.due_ns for visit in self._visits]
        self._interval_ns = (self._dues_ns[-1] - self._dues_ns[0]) / len(self._dues_ns)
        self._previous: list[Visit | None] = []
        """For each visit, the one before it to the same node."""
        latest: dict[int, Visit] = {}
        for visit in self._visits:
            self._previous.append(latest.get(visit.node))
            latest[visit.node] = visit
        backwards = [(self._answered_ns(position), position) for position in reversed(range(len(self._visits)))]
        self._first_answered = [position for _, position in accumulate(backwards, min)][::-1]
        """For each visit, the position of the first to succeed among it and the later ones."""

    def _answered_ns(self, position: int) -> float:
        """A node that was already holding a request, such as a paused one, says nothing about the others."""
        visit = self._visits[position]
        previous = self._previous[position]
        was_held_up = previous is not None and previous.ended_ns > visit.due_ns
        return visit.ended_ns if visit.ok and not was_held_up else math.inf

    def kept_serving(self, stop: Period, prompt_ns: int) -> bool:
        """Whether a node served its first request since the stop began within ``prompt_ns``.

        That is not enough if several others have stopped serving meanwhile, or if it has taken over from one.
        """
        begin_ns, end_ns = stop
        first = bisect_left(self._dues_ns, begin_ns)
        if first == len(self._visits) or end_ns - begin_ns > MAX_INTERVALS * self._interval_ns:
            return False
        position = self._first_answered[first]
        served = self._visits[position]
        if served.node == NO_NODE or self._answered_ns(position) - served.due_ns > prompt_ns:
            return False
        if any(visit.node == served.node for visit in self._visits[first:position]):
            return False
        newly_stopped = sum(self._was_serving(other, begin_ns) for other in range(first, position))
        return newly_stopped == 0 or (newly_stopped == 1 and self._was_serving(position, begin_ns))

    def _was_serving(self, position: int, time_ns: int) -> bool:
        previous = self._previous[position]
        return previous is not None and previous.ok and previous.ended_ns <= time_ns
