"""Which properties a run of a system with a printed log must show, given its declarations and its plan."""

from harness.checkers.case import Case
from harness.checkers.properties import Demand, Demands, checked_by, not_applicable, waived
from harness.programs.checks import crashes, not_formed, recovery
from harness.programs.checks.demands import black_box_demands
from harness.programs.consensus.checkers import acknowledged, learned_lines, validity, votes
from harness.programs.consensus.checkers.client_values import is_plain_write
from harness.programs.consensus.checkers.liveness import Liveness
from harness.programs.consensus.checkers.printed_record import record_of
from harness.programs.consensus.system import CATCH_UP, NOTE, PROGRESS

_NO_CLIENT = "the system has no client"


def consensus_demands(case: Case) -> Demands:
    if not case.notes(NOTE) or case.notes(not_formed.NOTE):  # as in a crash image, only the clients were checked
        return black_box_demands(case)
    declared = record_of(case).declared
    liveness = Liveness(case)
    of_log = Demands(
        agreement=checked_by(learned_lines.NAME),
        validity=validity.demand(case),
        votes=votes.demand(case),
        acknowledged_writes=not_applicable(_NO_CLIENT),
        client_results=not_applicable(_NO_CLIENT),
        progress=liveness.demand(PROGRESS),
        catching_up=liveness.demand(CATCH_UP),
        no_crash=checked_by(crashes.NAME),
    )
    if not declared.has_clients:
        return of_log
    of_clients = black_box_demands(case)
    progress = waived(recovery.NAME) if PROGRESS in declared.waived else of_clients.progress
    return of_log._replace(
        acknowledged_writes=_acknowledged_writes(case, of_clients.acknowledged_writes),
        client_results=of_clients.client_results,
        progress=progress._replace(checks=(*progress.checks, PROGRESS)),
    )


def _acknowledged_writes(case: Case, by_reads: Demand) -> Demand:
    """The log shows them, and so may the final reads."""
    if not any(map(is_plain_write, case.calls)):
        return by_reads
    if acknowledged.NAME in record_of(case).declared.waived:
        return by_reads if by_reads.checks else waived(acknowledged.NAME)
    return Demand((acknowledged.NAME, *by_reads.checks), stand_ins=by_reads.stand_ins)
