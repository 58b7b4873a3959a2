"""Which properties a run of any program must show, given what its system file declares."""

from harness.checkers.case import Case
from harness.checkers.consistency.check import NAME as WEAK_CONSISTENCY
from harness.checkers.linearizability.outcome import NAME as LINEARIZABILITY
from harness.checkers.properties import Demand, Demands, checked_by, not_applicable
from harness.programs.checks import crashes, eventually, log_agreement, lost_writes, recovery
from harness.programs.checks.facts import declared, note, tested_nodes
from harness.programs.checks.read_series import NOTE as LAGGING_READS_NOTE

MODEL_CHECKS = (LINEARIZABILITY, WEAK_CONSISTENCY)
"""The check of the workload's model has one of these names."""
_NO_LOG = "the system declares no `learned`"
_NO_READS = "the workload never reads"
_NO_FINAL_READS = "the plan's calls include no final reads"


def black_box_demands(case: Case) -> Demands:
    never_reads = note(case, "workload").get("model") == lost_writes.NO_MODEL
    return Demands(
        agreement=_agreement(case),
        validity=not_applicable(_NO_LOG),
        votes=not_applicable(_NO_LOG),
        acknowledged_writes=not_applicable(_NO_READS) if never_reads else _acknowledged_writes(case),
        client_results=not_applicable(_NO_READS) if never_reads else checked_by(*MODEL_CHECKS),
        progress=not_applicable(_NO_FINAL_READS, recovery.NAME) if _ends_early(case) else checked_by(recovery.NAME),
        catching_up=_catching_up(case),
        no_crash=checked_by(crashes.NAME),
    )


def _ends_early(case: Case) -> bool:
    return bool(case.plan.calls) and not case.plan.has_final_calls


def _agreement(case: Case) -> Demand:
    settings = declared(case)
    if not settings.agreement and not settings.digest:
        return not_applicable("the system declares neither `agreement` nor `digest`", log_agreement.NAME)
    if len(tested_nodes(case)) < 2:
        return not_applicable("the system has one node", log_agreement.NAME)
    return checked_by(log_agreement.NAME)


def _acknowledged_writes(case: Case) -> Demand:
    """Some writes can be compared with the final reads only by the workload's model."""
    if _ends_early(case):
        return not_applicable(_NO_FINAL_READS)
    if case.calls and all(map(case.is_read, case.calls)):
        return not_applicable("the workload never writes", lost_writes.NAME)
    final_calls = lost_writes.final_calls(case)
    if not final_calls:
        return not_applicable("the workload has no final reads", lost_writes.NAME)
    has_write = any(call.type == "ok" and not case.is_read(call) for call in case.calls)
    if has_write and any(call.type == "ok" for call in final_calls):
        return Demand((lost_writes.NAME,), stand_ins=MODEL_CHECKS)
    return checked_by(lost_writes.NAME)


def _catching_up(case: Case) -> Demand:
    if case.notes(LAGGING_READS_NOTE):
        return checked_by(eventually.NAME)
    if declared(case).digest and len(tested_nodes(case)) > 1:
        return checked_by(log_agreement.NAME)
    return not_applicable("the system declares no `digest`, and its reads may not lag")
