"""Finds the faults with ``until: verified`` that ended before their verification did, for the check ``recovery``.

The end of such a fault revives the dead connections, so the later checks say nothing about them.
"""

import math
from collections.abc import Iterator

from harness.checkers.case import Case
from harness.checkers.recording import InjectedFault, Recording
from harness.programs.checks.facts import verifications
from harness.text.lists import joined
from harness.text.times import instant
from nemesis.backend_interface import Evidence
from nemesis.plan import SECOND
from nemesis.recovery.verification import DEAD_CONNECTION_NS, DEAD_CONNECTIONS, SKIPPED, TIMED_OUT
from nemesis.triggers import VERIFIED

STAGES = 2
"""Operations succeed, then digests agree. Each stage has the whole time limit."""


def doubts(case: Case) -> Iterator[str]:
    """Yield a sentence for each fault that ended before its verification did.

    This applies only to handwritten plans. A generated plan sets its own length, and tests more than this fault.
    """
    if case.plan.strategy:
        return
    waiting = {index for index, fault in enumerate(case.plan.faults) if fault.until == VERIFIED}
    if not waiting:
        return
    for fault in Recording(case).faults:
        if fault.index in waiting:
            evidence = _verification_during(case, fault)
            if evidence["outcome"] == SKIPPED and not evidence.get(TIMED_OUT):
                yield _doubt(case, fault, evidence)


def _verification_during(case: Case, fault: InjectedFault) -> Evidence:
    for row in verifications(case):
        is_during = fault.start_ns < row.time_ns - case.started_ns <= fault.end_ns
        if is_during and tuple(row.evidence.get(DEAD_CONNECTIONS, ())) == tuple(fault.nodes):
            return row.evidence
    return {"outcome": SKIPPED, "why": "it had not begun"}


def _doubt(case: Case, fault: InjectedFault, evidence: Evidence) -> str:
    limit_ns = evidence.get("limit_ns", case.plan.settle_ns + DEAD_CONNECTION_NS)
    needed_ns = case.plan.faults[fault.index].least_ns + STAGES * limit_ns
    fault_s = math.ceil(needed_ns / SECOND)
    plan_s = math.ceil((fault.start_ns + needed_ns) / SECOND)
    return (
        f"fault {fault.index} ({fault.kind} of {joined(fault.nodes)}) ended at {instant(fault.end_ns)}, before its "
        f"verification was over ({evidence['why']}); give the plan a duration of at least {plan_s} s and the fault "
        f'{fault_s} s or "forever", with no other fault in that time'
    )
