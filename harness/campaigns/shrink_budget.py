"""How much of a campaign's time goes into shrinking.

All shrinks share a *budget*, which is a part of the workers' time. Each takes an *allowance* from it.

A shrink *decides the verdict* if its failure resembles a known finding: the campaign fails unless the shrink shows that
it is that finding. Such a shrink has a larger budget, and starts even if little time is left.
"""

from dataclasses import dataclass

# The allowance of one shrink
SHRINK_S = 240.0
"""The usual allowance. It equals two minutes of `torture shrink` on two cores."""
LONG_RUNS = 12
LONGEST_SHARE = 0.05
"""A slow system gets enough for ``LONG_RUNS`` runs, but at most ``LONGEST_SHARE`` of the workers' time."""
SHORTEST_SHRINK_S = 20.0
SHORTEST_VERDICT_S = 2.0
"""The least that is worth a start: for an ordinary shrink, and for one that decides the verdict."""

# The budget, as a share of the workers' time
SHARE = 0.5
VERDICT_SHARE = 0.8
DUPLICATE_SHARE = 0.25
"""For a likely duplicate of a new finding. This share is of the time so far, and not of the time limit."""
MINOR_SHARE = 0.25
SEARCH_FIRST_S = 60.0
"""For minor findings: their share, and how long they wait."""

# The end of a campaign that is kept free for shrinks that decide the verdict
RESERVE_SHARE = 0.04
LEAST_RESERVE_S = 10.0


@dataclass
class ShrinkBudget:
    """All times are those of one worker, except the campaign's ``limit_s`` and ``elapsed_s``."""

    jobs: int
    limit_s: float | None
    each_s: float | None = None
    """The limit for one finding, if the user has set one."""
    spent_s: float = 0.0
    """Shrinks in progress count with their whole allowance."""

    def allowance_s(
        self, elapsed_s: float, *, is_over: bool, is_repeat: bool, decides_verdict: bool, run_s: float = 0
    ) -> float:
        """How long a shrink that starts now may take; 0 if it must wait.

        ``is_over``: the search has ended. ``is_repeat``: the failure probably duplicates a new finding.
        ``run_s``: what the failed run cost.
        """
        full_s = self._full_allowance_s(run_s, elapsed_s)
        budget_for_duplicates_s = DUPLICATE_SHARE * elapsed_s * self.jobs + full_s
        if is_repeat and self.spent_s > budget_for_duplicates_s:
            return 0

        left_s = self._left_s(elapsed_s, full_s, decides_verdict)
        if left_s >= full_s:
            return full_s
        if self.limit_s is None and not is_over:
            return 0  # the budget still grows, so wait for a full allowance
        shortest_s = SHORTEST_VERDICT_S if decides_verdict else SHORTEST_SHRINK_S
        return left_s if left_s >= shortest_s else 0

    def for_minor_finding_s(self, allowance_s: float, elapsed_s: float, *, is_over: bool) -> float:
        """A crash or a stall must leave time to find a disagreement, and to shrink that."""
        if is_over:
            return allowance_s
        if elapsed_s < SEARCH_FIRST_S:
            return 0
        if self.limit_s is None:
            return allowance_s
        left_s = min(allowance_s, MINOR_SHARE * self._workers_time_s(elapsed_s) - self.spent_s)
        return left_s if left_s >= min(allowance_s, SHORTEST_SHRINK_S) else 0

    def has_ended(self, elapsed_s: float) -> bool:
        """Whether shrinking is turned off, or it is too late for a shrink that does not decide the verdict."""
        if self.each_s == 0:
            return True
        shortest_s = min(self._usual_allowance_s, SHORTEST_SHRINK_S)
        return self.limit_s is not None and self.limit_s - elapsed_s < shortest_s

    def reserve_s(self) -> float:
        """How long before the time limit the search ends, so that a late failure can still be shown to be known."""
        if self.limit_s is None:
            return 0
        wanted_s = max(LEAST_RESERVE_S, RESERVE_SHARE * self.limit_s)
        return min(wanted_s, self.limit_s / 2, 2 * self._usual_allowance_s)

    @property
    def _usual_allowance_s(self) -> float:
        return SHRINK_S if self.each_s is None else self.each_s

    def _workers_time_s(self, elapsed_s: float) -> float:
        """Up to the time limit; without one, so far."""
        return (self.limit_s or elapsed_s) * self.jobs

    def _full_allowance_s(self, run_s: float, elapsed_s: float) -> float:
        if self.each_s is not None:
            return self.each_s
        for_slow_runs_s = min(LONG_RUNS * run_s, LONGEST_SHARE * self._workers_time_s(elapsed_s))
        return max(SHRINK_S, for_slow_runs_s)

    def _left_s(self, elapsed_s: float, full_s: float, decides_verdict: bool) -> float:
        """What remains of the budget, and of the campaign."""
        total_s = self._workers_time_s(elapsed_s)
        budget_s = VERDICT_SHARE * total_s + full_s if decides_verdict else SHARE * total_s
        unspent_s = budget_s - self.spent_s
        if self.limit_s is None:
            return unspent_s
        return min(unspent_s, self.limit_s - elapsed_s)
