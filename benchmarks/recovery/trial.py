"""The result of one short fault."""

from typing import NamedTuple

from harness.checkers.outages.service_return import HIGHEST_UTILIZATION, Comparisons

LOWEST_UTILIZATION = 0.3
SATURATED = 0.98
BACK = "back"
LATE = "late"
NEVER = "never"
OVERLOADED = "swamped"
"""The first election is a short fault too, and the cluster has not recovered from that."""
NOT_JUDGED = "not judged"
OUTCOMES = (BACK, LATE, NEVER, OVERLOADED, NOT_JUDGED)


class Trial(NamedTuple):
    seed: int
    resource: str
    utilization: float
    """The share of the resource that was in use before the fault, as measured."""
    setting: str
    outcome: str
    detail: str
    rules: tuple[str, ...] = ()
    """The rules that the run violated."""

    @property
    def has_failed(self) -> bool:
        return self.outcome in (LATE, NEVER, OVERLOADED) or bool(self.rules)

    def __str__(self) -> str:
        head = f"seed {self.seed}: {self.outcome}: {self.resource} at {self.utilization:.0%}, {self.setting}"
        return "; ".join(filter(None, (head, self.detail, *self.rules)))


def judge(comparisons: Comparisons, utilization: float) -> tuple[str, str]:
    """Return the outcome and its evidence. Every window after the grace period must meet the goal."""
    if utilization > SATURATED:
        return OVERLOADED, ""
    if not LOWEST_UTILIZATION <= utilization <= HIGHEST_UTILIZATION:
        return NOT_JUDGED, "the utilization is out of range"
    if not comparisons.made:
        return NOT_JUDGED, comparisons.why_none
    comparison = comparisons.made[-1]
    for window, shortfall in zip(comparison.after, comparison.shortfalls, strict=True):
        if shortfall:
            outcome = NEVER if comparison.stayed_degraded else LATE
            return outcome, f"{shortfall}: {comparison.describe(window)}"
    return BACK, ""
