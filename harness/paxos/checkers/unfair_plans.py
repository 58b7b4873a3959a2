"""Recognizes a simulated plan under which even a correct cluster would break a rule of liveness.

Such a plan leaves too little time after the heal, or offers more load than its links and limits can carry.
"""

from harness.checkers.case import Case
from harness.text.times import planned_span
from nemesis.plan import Plan
from nemesis.strategies.frame import slowest_slot_ns

SETTLED_TIMEOUTS = 10
"""Election timeouts after the heal within which the leadership must have settled."""
BUSY_SHARE = 0.8
"""A cluster is saturated if it decides this share of the slots that its plan guarantees."""


def time_to_settle_ns(plan: Plan) -> int:
    return SETTLED_TIMEOUTS * plan.timing.election_timeout_ns


def unfairness(case: Case, healed_ns: int) -> list[str]:
    """Why a stall after the heal proves nothing. Empty if it does."""
    plan = case.plan
    if not case.deterministic:
        return []
    if plan.settle_ns < time_to_settle_ns(plan):
        given, needed = planned_span(plan.settle_ns), planned_span(time_to_settle_ns(plan))
        return [f"the plan leaves {given} after the heal, but a recovery may take {needed} (raise settle_ns)"]
    if _is_saturated(case, healed_ns):
        return ["the cluster decided new commands as fast as the plan's links and window allow (lower the load)"]
    return []


def _is_saturated(case: Case, healed_ns: int) -> bool:
    """Whether it was, in each half of the time from the first decision after the heal.

    Only slots with a new command count. A cluster that fills its log with duplicates or no-ops has overloaded itself.
    """
    plan = case.plan
    end_ns = healed_ns + plan.settle_ns
    useful = {entry.slot: entry.chosen.time_ns for entry in case.executions}
    decided_ns = [time_ns for time_ns in useful.values() if healed_ns <= time_ns <= end_ns]
    begin_ns = min(decided_ns, default=end_ns)
    half_ns = (end_ns - begin_ns) // 2
    if half_ns < plan.settle_ns // 4:
        return False
    guaranteed = plan.limits.window * half_ns / max(1, slowest_slot_ns(plan))
    early = sum(time_ns < begin_ns + half_ns for time_ns in decided_ns)
    return min(early, len(decided_ns) - early) >= BUSY_SHARE * guaranteed
