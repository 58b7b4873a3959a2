"""Derives the times of a search from the measured pace of a consensus program.

Most are multiples of one *unit*: the time for which a message can be late before the program reacts.
"""

from harness.text.times import planned_span
from nemesis.plan import MILLISECOND, SECOND, Pace

USUAL_UNIT_NS = 200 * MILLISECOND
LEAST_UNIT_NS = 40 * MILLISECOND
"""A restart of a program takes about this long, so faults cannot usefully be closer."""
UNITS_PER_TAKEOVER = 3.5
LATENCIES_PER_UNIT = 2
RUN_UNITS = 100
FIRST_RUN_SHARE = 0.4
RECOVERY_UNITS = 100
TIMEOUT_UNITS = 10
PATIENCE_UNITS = 14
"""Four takeovers, since an election may need several attempts."""
LEAST_REACTION_NS = MILLISECOND // 2
REACTIONS_PER_UNIT = 16
SPREAD_REACTIONS = 6
PATIENT_NS = 120 * SECOND
"""A program that has not reacted for so long is not merely slow."""
POLLS_PER_RUN = 40
LEAST_POLL_NS = 50 * MILLISECOND
_REMOVALS = {
    "pause": "paused; no takeover was seen if it is cut off",
    "kill": "killed; no takeover was seen if it is cut off or paused",
}


class TimeScale:
    def __init__(self, pace: Pace) -> None:
        self.pace = pace
        # A lost value may need a second timeout, so half of its latency may be the truth.
        retry_ns = min(pace.retry_ns, max(USUAL_UNIT_NS, pace.retry_ns // 2))
        timeout_ns = max(int(pace.takeover_ns / UNITS_PER_TAKEOVER), retry_ns) or USUAL_UNIT_NS
        unit_ns = max(timeout_ns, LEAST_UNIT_NS, LATENCIES_PER_UNIT * pace.latency_ns)
        self.unit_ns = unit_ns // MILLISECOND * MILLISECOND

    @property
    def needs_every_agent(self) -> bool:
        """Whether the trial has waited in vain for a whole run, as it does if calls have no timeout."""
        return self.pace.waited_ns >= RUN_UNITS * self.unit_ns and not self.pace.removal

    @property
    def patience_ns(self) -> int:
        """The longest wait for the others to act."""
        return PATIENCE_UNITS * self.unit_ns

    @property
    def slowest_link_ns(self) -> int:
        """Slower links would make the program miss its own timeouts."""
        return self.unit_ns // REACTIONS_PER_UNIT

    @property
    def reaction_ns(self) -> int:
        """Each message takes at least this long, so that a leader's own vote comes first.

        A longer measured reaction is the program's timer.
        """
        return max(LEAST_REACTION_NS, min(self.pace.reaction_ns, self.slowest_link_ns))

    @property
    def spread_ns(self) -> int:
        """The copies of a broadcast arrive within this time, so that a cut can fall between them."""
        return min(SPREAD_REACTIONS * self.reaction_ns, max(self.reaction_ns, self.unit_ns // 4))

    @property
    def flight_ns(self) -> int:
        """By then, all that was on its way has arrived, and so have the replies."""
        return 2 * (2 * self.reaction_ns + self.spread_ns)

    @property
    def duration_ns(self) -> int:
        return max(self.pace.start_ns + RUN_UNITS * self.unit_ns, self.pace.script_ns + SECOND)

    @property
    def first_run_ns(self) -> int:
        """A plain mistake shows soon, and a short run is quick to shrink."""
        return self.pace.start_ns + int(FIRST_RUN_SHARE * (self.duration_ns - self.pace.start_ns))

    @property
    def poll_ns(self) -> int:
        return max(1, RUN_UNITS * self.unit_ns // POLLS_PER_RUN // LEAST_POLL_NS) * LEAST_POLL_NS

    @property
    def recovery_ns(self) -> int:
        """If the trial has ended early, the program may be slower than it has seen."""
        unseen_ns = PATIENT_NS if self.pace.is_partial or 0 < self.pace.waited_ns < PATIENT_NS else 0
        return self.pace.start_ns // SECOND * SECOND + max(RECOVERY_UNITS * self.unit_ns, unseen_ns)

    @property
    def timeout_ns(self) -> int:
        """How long a request may wait."""
        return TIMEOUT_UNITS * self.unit_ns

    def rate(self, values_per_unit: float) -> float:
        return round(values_per_unit * SECOND / self.unit_ns, 4)


def pace_in_words(pace: Pace) -> str:
    if not pace.start_ns:
        return f"not measured, so the search waits up to {planned_span(TimeScale(pace).patience_ns)} for the agents"
    parts = [f"a value takes {planned_span(pace.latency_ns)}" if pace.latency_ns else "no latency was measured"]
    if pace.retry_ns:
        loss = "after a short cut of all links" if pace.streams_only else "if a message is lost"
        parts.append(f"{planned_span(pace.retry_ns)} {loss}")
    if pace.takeover_ns:
        up_to = "up to" if pace.latency_ns else "a decision takes up to"
        how = _REMOVALS.get(pace.removal, "cut off")
        wait = f"{up_to} {planned_span(pace.takeover_ns)}"
        if pace.replaced_leader:
            return ", ".join([*parts, f"{wait} if the leading agent is {how}"])
        return ", ".join([*parts, f"{wait} if an agent is {how}; a leader's takeover was not measured"])
    missing = (
        f"no takeover within {planned_span(pace.waited_ns)}" if pace.waited_ns else "the takeover was not measured"
    )
    return f"{', '.join(parts)}; {missing}"
