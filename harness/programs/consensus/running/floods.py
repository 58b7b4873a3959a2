"""Keeps a *flood* from using up a search: the nodes answer each other as fast as they can, and learn little.

Late or duplicated messages can start one, if each reply causes another request. It hardly lets virtual time pass, so
no limit on time ends it. A flood ends the faults. If it goes on without them, repeated datagrams are spaced out
(``virtual/network/repeats.py``). If even that does not calm it, the run ends without a verdict on recovery.
A livelock that is cheap enough to watch for the whole recovery time is no flood, and fails as a stall.
"""

from collections.abc import Callable
from typing import NamedTuple

FLOOD_NOTE = "flood_of_messages"
UNAFFORDABLE_CALLS = 1_000_000
"""At the pace of a flood, one recovery time would take more system calls than this, which is a minute of work."""
CALLS_UNDER_FAULTS = 10_000
CALLS_AFTER_FAULTS = 40_000
"""So many pass without a decision before it counts as a flood. The second is the cost of a long run."""
CALLS_BEFORE_SPACING = 10_000
CALLS_PER_DECISION = 500
"""After the faults, a learner's line excuses only so many. A growing flood may still decide a value now and then."""


class Traffic(NamedTuple):
    """The totals of a run at one moment."""

    time_ns: int
    messages: int
    calls: int


class Flood(NamedTuple):
    messages: int
    duration_ns: int


class Floods:
    def __init__(self, recovery_ns: int, count_decisions: Callable[[], int]) -> None:
        self._recovery_ns = recovery_ns
        self._count_decisions = count_decisions
        self._latest = Traffic(0, 0, 0)
        self._began: Traffic | None = None
        """Since then, the traffic has been heavy, and the decisions have not excused it."""
        self._decisions = 0

    def observe(self, traffic: Traffic, least_calls: int, calls_per_decision: int | None = None) -> Flood | None:
        """Returns the flood that is going on, once it has cost ``least_calls`` more than its decisions excuse.

        Without ``calls_per_decision``, one decision excuses all calls before it.
        """
        before = self._began or self._latest
        self._latest = traffic
        calls, duration_ns = traffic.calls - before.calls, traffic.time_ns - before.time_ns
        if calls * self._recovery_ns <= UNAFFORDABLE_CALLS * duration_ns:
            self._began = None
            return None
        decisions = self._count_decisions()
        excused = (decisions - self._decisions) * (calls if calls_per_decision is None else calls_per_decision)
        if self._began is None or excused >= calls:
            self._began, self._decisions = traffic, decisions
            return None
        if calls - excused < least_calls:
            return None
        return Flood(traffic.messages - self._began.messages, traffic.time_ns - self._began.time_ns)

    def start_over(self) -> None:
        self._began = None
