"""Check the history against the model that its workload names."""

from harness.checkers.blackbox.facts import note, notes
from harness.checkers.case import Case
from harness.checkers.linearizability.choice import make_model
from harness.checkers.linearizability.history import NEVER
from harness.checkers.linearizability.outcome import ABOUT, NAME
from harness.checkers.linearizability.recorded import history_of
from harness.checkers.recorded.linearizable import check_history
from harness.record.results import CheckResult, Verdict


def check(case: Case) -> CheckResult | None:
    workload = note(case, "workload")
    if not workload:
        return CheckResult(NAME, Verdict.INCONCLUSIVE, "the record does not name the workload", about=ABOUT)
    if not workload["model"]:
        return None
    history = history_of(case.operations)
    history.final_from = final_reads_ns(case)
    return check_history(case, history, make_model(workload["model"], workload["init"], workload.get("level")))


def final_reads_ns(case: Case) -> int:
    """When the last round of final reads began, on the record's clock; ``NEVER`` if the run ended before."""
    rounds = notes(case, "last_questions")
    return rounds[-1].time_ns if rounds else NEVER
