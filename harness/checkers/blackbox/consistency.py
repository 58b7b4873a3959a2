"""Checks the history against the model that its workload names."""

from __future__ import annotations

from harness.checkers.blackbox.facts import note, notes
from harness.checkers.case import Case
from harness.checkers.linearizability.choice import make_model
from harness.checkers.linearizability.history import UNKNOWN
from harness.checkers.linearizability.outcome import ABOUT, NAME
from harness.checkers.linearizability.recorded import history_of
from harness.checkers.recorded.linearizable import judge_history
from harness.record.results import CheckResult, Verdict

LATE_COUNTER = "stale-counter"


def check(case: Case) -> CheckResult:
    workload = note(case, "workload")
    if not workload:
        return CheckResult(NAME, Verdict.INCONCLUSIVE, "the record does not name the workload", about=ABOUT)
    history = history_of(case.operations)
    asked = notes(case, "last_questions")
    if workload["model"] == LATE_COUNTER and asked:
        for op in history.ops:
            if op.f == "read" and op.call < asked[-1].time_ns:
                op.result = UNKNOWN  # only the final reads must be current
    return judge_history(case, history, make_model(workload["model"], workload["init"], workload.get("level")))
