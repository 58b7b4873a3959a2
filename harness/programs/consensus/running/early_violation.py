"""Looks for a violation of safety while the episodes run, so that a failed run injects no more faults.

It decides only when the load ends; the verdict comes from the whole record. Each look reads the record so far, so the next
comes when the run has cost twice as much. The calls are the same in every replay, and so is the end.
"""

from harness.checkers.case import Case
from harness.checkers.registry import guarded
from harness.programs.consensus.checkers import learned_lines, votes
from harness.programs.consensus.checkers.known_quorums import first_change_of_model_ns
from harness.record.results import CheckResult

FIRST_CALLS = 2500
GROWTH = 2
LASTING_RULES = ("agreement/two-values", "vote/two-values", "vote/contradicts-quorum", "promise/broken")
"""The other rules miss a step, which a later line may still report."""


class EarlyViolation:
    def __init__(self) -> None:
        self._due_calls = FIRST_CALLS

    def is_due(self, calls: int) -> bool:
        return calls >= self._due_calls

    def broken_rule(self, case: Case, calls: int) -> str:
        """Empty if there is none. An error of a check is reported when the whole record is checked."""
        self._due_calls = GROWTH * calls
        results = (guarded("", "", check, case) for check in (learned_lines.check, _check_votes))
        rules = (violation.rule for result in results if result for violation in result.violations)
        return next((rule for rule in rules if rule in LASTING_RULES), "")


def _check_votes(case: Case) -> CheckResult:
    return votes.check(case, until_ns=first_change_of_model_ns(case))
