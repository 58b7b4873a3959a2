"""Finds a run of a search whose faults have hardly let the program decide anything. Such a run tests little."""

from harness.checkers.case import Case
from harness.programs.consensus.checkers.printed_record import record_of

HINDERED_SHARE = 0.2
"""Below this, the later runs get faster links."""
STOPPED_SHARE = 0.05
"""Below this, the run cannot pass."""


def _served_and_taken(case: Case, until_ns: int | None = None) -> tuple[int, int]:
    """Of the values under the faults. A refused one does not count, and neither does one for a single decree."""
    record = record_of(case)
    declared = record.declared
    if case.plan.pace is None or not declared.has_load or declared.has_clients or declared.single_decree:
        return 0, 0
    healed_ns = until_ns or (case.healed_ns or case.ended_ns) - case.started_ns
    taken = [request for request in record.requests if request.time_ns < healed_ns and not request.is_refused]
    return sum(request.learned_ns is not None and request.learned_ns < healed_ns for request in taken), len(taken)


def has_served(case: Case, share: float, until_ns: int | None = None) -> bool:
    """``until_ns``: the present time, if the faults are not over yet."""
    served, taken = _served_and_taken(case, until_ns)
    return served + 1 >= share * taken


def is_hindered(case: Case) -> bool:
    return not has_served(case, HINDERED_SHARE)


def why_no_evidence(case: Case) -> str:
    served, taken = _served_and_taken(case)
    if served + 1 >= STOPPED_SHARE * taken:
        return ""
    return (
        f"only {served:,} of {taken:,} values were learned before the faults ended, so the faults tested little; "
        "values that were learned afterwards still count as served; later runs get faster links and fewer values"
    )
