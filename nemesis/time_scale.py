"""Derives the times of a search from the measured pace of a consensus program.

All of them are multiples of one *unit*: the time for which a message can be late before the program reacts.
"""

from nemesis.plan import MILLISECOND, SECOND, Pace

USUAL_UNIT_NS = 200 * MILLISECOND
LEAST_UNIT_NS = 40 * MILLISECOND
"""A restart of a program takes about this long, so faults cannot usefully be closer."""
UNITS_PER_TAKEOVER = 3.5
LATENCIES_PER_UNIT = 2
RUN_UNITS = 100
SHORTEST_RUN_UNITS = 30
FIRST_RUN_SHARE = 0.4
RUN_CALLS = 40_000
"""A slow program that is busy while it waits gets shorter runs, which cost about this many system calls."""
RECOVERY_UNITS = 100
TIMEOUT_UNITS = 10


class TimeScale:
    def __init__(self, pace: Pace) -> None:
        self.pace = pace
        # A lost value may need a second timeout, so half of its latency may be the truth.
        retry_ns = min(pace.retry_ns, max(USUAL_UNIT_NS, pace.retry_ns // 2))
        reaction_ns = int(pace.takeover_ns / UNITS_PER_TAKEOVER) or retry_ns or USUAL_UNIT_NS
        unit_ns = max(reaction_ns, LEAST_UNIT_NS, LATENCIES_PER_UNIT * pace.latency_ns)
        self.unit_ns = unit_ns // MILLISECOND * MILLISECOND

    @property
    def has_leader(self) -> bool:
        """Whether the others wait for one agent, and so get a rival ballot only in its absence."""
        return bool(self.pace.takeover_ns)

    @property
    def takeover_ns(self) -> int:
        return int(self.unit_ns * UNITS_PER_TAKEOVER)

    @property
    def duration_ns(self) -> int:
        duration_ns = self._affordable_ns(RUN_UNITS * self.unit_ns)
        return max(self.pace.start_ns + duration_ns, self.pace.script_ns + SECOND)

    @property
    def first_run_ns(self) -> int:
        """A plain mistake shows soon, and a short run is quick to shrink."""
        return self.pace.start_ns + int(FIRST_RUN_SHARE * (self.duration_ns - self.pace.start_ns))

    @property
    def recovery_ns(self) -> int:
        recovery_ns = RECOVERY_UNITS * self.unit_ns
        # Elections and retries may need all of that time, so it is shortened only if the latency has set the unit.
        if self.unit_ns <= LATENCIES_PER_UNIT * self.pace.latency_ns:
            recovery_ns = self._affordable_ns(recovery_ns)
        return self.pace.start_ns // SECOND * SECOND + recovery_ns

    @property
    def timeout_ns(self) -> int:
        """How long a request may wait."""
        return TIMEOUT_UNITS * self.unit_ns

    def _affordable_ns(self, wanted_ns: int) -> int:
        if not self.pace.calls_per_s:
            return wanted_ns
        affordable_ns = RUN_CALLS * SECOND // self.pace.calls_per_s
        least_ns = max(RUN_UNITS * USUAL_UNIT_NS, SHORTEST_RUN_UNITS * self.unit_ns)
        return min(wanted_ns, max(affordable_ns, least_ns))

    def rate(self, values_per_unit: float) -> float:
        return round(values_per_unit * SECOND / self.unit_ns, 4)
