"""Plans that test whether a failure is an older finding again.

Such a plan keeps only the faults that the finding's cause allows. If it still fails, the other faults were not needed.
That takes a few runs, where removing and simplifying the faults one by one takes dozens.
"""

from msgspec.structs import replace

from harness.failures.findings.signature import Signature
from harness.failures.reproducing.causes import suspected_cause
from harness.failures.reproducing.shrinking import rewrites
from harness.failures.reproducing.shrinking.excerpt import FailedRun
from nemesis.faults import KINDS, Fault
from nemesis.plan import Plan
from nemesis.search_memory.kinds import STALL


def resembles(run: FailedRun, finding: Signature) -> bool:
    """Whether the run has the finding's symptom, and its cause among other faults."""
    return finding.may_explain(run.attempt.failures[0].symptom, suspected_cause(run.plan, run.attempt))


def restricted_to(run: FailedRun, finding: Signature) -> Plan:
    """The plan in which each fault that the finding does not allow is replaced by a milder one, or else left out."""
    faults = list(run.plan.faults)
    kept = []
    for index in run.suspects:
        allowed = _allowed_form(run, index, finding)
        if allowed is not None:
            faults[index] = allowed
            kept.append(index)
    milder = replace(run.plan, faults=tuple(faults), final_power_cut=run.needs_final_cut)
    return FailedRun(milder, run.attempt).excerpt(kept)


def _allowed_form(run: FailedRun, index: int, finding: Signature) -> Fault | None:
    fault = run.plan.faults[index]
    if not finding.allows_site(fault):
        if fault.kind == STALL:  # it cannot do without its site
            return None
        fault = run.timed(index)
    closest_first = reversed(KINDS[fault.kind].milder)
    milder = [rewrites.as_kind(kind, fault) for kind in closest_first if rewrites.may_add(run.plan, kind)]
    return next(filter(finding.allows, [fault, *milder]), None)
