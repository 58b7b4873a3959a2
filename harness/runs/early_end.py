"""Looks for a violation between the episodes of a generated plan, so that a failed run injects no more faults.

The checkers read the record so far. They decide only when the faults end: the run still heals, settles and reads the
final state, and its verdict comes from the whole record. The stored plan ends at the same point, so a replay needs no
such check.
"""

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from harness.checkers.case import Case
from harness.checkers.registry import guarded
from harness.programs.checks import assertions, consistency, crashes, log_agreement, stalled_majority
from harness.record.results import CheckResult, Violation
from harness.record.rows import RecordedRun
from nemesis.plan import Plan

NOTE = "ended_early"
OFTEN = 1.05
SELDOM = 1.25
"""A check is repeated when the run has grown by one of these factors.

Each reads the whole record, so this keeps the total linear.
"""


@dataclass
class _Check:
    function: Callable[[Case], CheckResult | None]
    growth: float
    due_ns: int = 0


class EarlyChecks:
    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._checks = [
            _Check(crashes.check, OFTEN),
            _Check(assertions.check, OFTEN),
            _Check(stalled_majority.check_early, OFTEN),
            _Check(log_agreement.check_excerpt, SELDOM),
            _Check(consistency.check, SELDOM),
        ]

    def first_violation(self, plan: Plan, now_ns: int) -> Violation | None:
        """Run the checks that are due.

        Call this when all of the plan's faults are over, and a verification has followed.
        """
        due = [check for check in self._checks if check.due_ns <= now_ns]
        if not due:
            return None
        case = _so_far(self._directory, plan)
        for check in due:
            check.due_ns = int(now_ns * check.growth)
            result = guarded("", "", check.function, case)  # an error is reported when the whole record is checked
            if result is not None and result.violations:
                return result.violations[0]
        return None


def have_diverged(directory: Path, plan: Plan) -> bool:
    """Whether the nodes' logs contradict each other. Final reads would then take long, and show only consequences."""
    result = guarded("", "", log_agreement.check_excerpt, _so_far(directory, plan))
    return result is not None and bool(result.violations)


def _so_far(directory: Path, plan: Plan) -> Case:
    case = Case(RecordedRun(directory), plan)
    # The verification has restarted the nodes that were down, as the final heal does.
    case.healed_ns = case.ended_ns
    return case
