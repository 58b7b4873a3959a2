"""Which faults of an unshrunk plan played no part in its failure, because the failing run did not reach them."""

from pathlib import Path

from harness.errors import UserError
from harness.failures.reproducing.recorded_runner import begun_faults
from harness.failures.reproducing.runner import Attempt
from harness.failures.reproducing.trials import missed_faults
from harness.record.results import read_results
from harness.runs.plan_file import plan_path
from nemesis.plan import Plan
from nemesis.wording.planned_faults import describe


def missed_by_failing_run(plan: Plan, target: Path) -> frozenset[int]:
    """The indexes of those faults. ``target`` is the plan's file or bundle. Empty unless that is a failed run's plan."""
    file = plan_path(target)
    if file.name != "plan.json":
        return frozenset()
    try:
        results = read_results(file.parent)
    except (OSError, UserError):
        return frozenset()
    if not results.violations:
        return frozenset()
    missed = missed_faults(plan, Attempt("", "", begun=begun_faults(results)))
    # The user may have edited the plan since, so an index alone does not identify a fault.
    return frozenset(
        one.index
        for one in results.faults
        if one.index in missed and one.describe == describe(plan.faults[one.index], one.index, one.targets)
    )
