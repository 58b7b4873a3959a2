"""The built-in checkers, in the order in which they run. To add one, write a module and add it to a list below.

A checker module has ``NAME``, ``ABOUT`` and ``check(case)``, which returns a ``CheckResult``. One in ``BLACK_BOX`` may
return None if it does not apply to the run. Checkers for one particular system belong in its system file
(``harness.Checker``).
"""

import traceback
from collections.abc import Callable, Collection, Iterable
from types import ModuleType

from harness.checkers.case import Case
from harness.checkers.recorded import availability
from harness.host.trust import UntrustedCode
from harness.programs.checks import (
    assertions,
    complete_record,
    consistency,
    crashes,
    dependencies,
    eventually,
    failovers,
    log_agreement,
    lost_writes,
    not_formed,
    recovery,
    set_up,
    user_checkers,
)
from harness.record.results import CheckResult, Verdict
from harness.record.rows import RecordedRun
from harness.record.unmasked_checks import with_unmasked_checks
from harness.system_kind import kind_for
from nemesis.plan import Plan
lazy from harness.checkers.anomalies.naming import explain_all
lazy from harness.programs.servers.specifications.checking import specified_durability

Check = Callable[[Case], CheckResult]

EVERY_SYSTEM: tuple[ModuleType, ...] = (availability,)
"""Checkers of every run: users' systems, bundled systems and the built-in Paxos."""
BLACK_BOX = (
    complete_record,
    dependencies,
    set_up,
    lost_writes,
    consistency,
    eventually,
    log_agreement,
    assertions,
    crashes,
    recovery,
    failovers,
)
"""Checkers of every system but the built-in Paxos.

The record check is first because it finds gaps that affect the others.
"""


def entries(modules: Iterable[ModuleType]) -> list[tuple[str, str, Check]]:
    """(name, the property it verifies, check function) of each module."""
    return [(module.NAME, module.ABOUT, module.check) for module in modules]


BLACK_BOX_CHECKS = entries((*BLACK_BOX, *EVERY_SYSTEM))


def judge(run: RecordedRun, plan: Plan) -> tuple[CheckResult, ...]:
    """Run every checker on a recorded run. Nothing in the record makes this raise."""
    return check_case(Case(run, plan))


def check_case(case: Case) -> tuple[CheckResult, ...]:
    results = tuple(kind_for(case.plan).check(case))
    results += tuple(user_checkers.check_planned(case, taken=[result.name for result in results]))
    return with_unmasked_checks(case.run.directory, results)


def check_black_box(
    case: Case, without: Collection[str] = (), more: Iterable[ModuleType] = ()
) -> tuple[CheckResult, ...]:
    """``without``: the names of checks to leave out. ``more``: further checkers, which run after the usual ones."""
    if case.notes(not_formed.NOTE):  # there was no load
        results = run_all(entries((dependencies, crashes, recovery)), case)
        return tuple(dependencies.without_consequences(case, results))
    results = run_all((entry for entry in (*BLACK_BOX_CHECKS, *entries(more)) if entry[0] not in without), case)
    results += user_checkers.check_all(case, taken=[result.name for result in results])
    results = dependencies.without_consequences(case, results)
    return tuple(specified_durability.confirmed(explain_all(case, results)))


def run_all(checkers: Iterable[tuple[str, str, Callable[[Case], CheckResult | None]]], case: Case) -> list[CheckResult]:
    results = (guarded(name, about, check, case) for name, about, check in checkers)
    return [result for result in results if result is not None]


def guarded[Result: CheckResult | None](
    name: str, about: str, check: Callable[[Case], Result], case: Case
) -> Result | CheckResult:
    """Run one checker. If it raises, the result is ERROR with the traceback in its stats, never a pass."""
    try:
        return check(case)
    except UntrustedCode as error:
        return CheckResult(name, Verdict.INCONCLUSIVE, str(error), about=about)
    except Exception as error:
        summary = f"the checker raised {type(error).__name__}: {error}"
        return CheckResult(
            name, Verdict.ERROR, summary, violations=(), stats={"traceback": traceback.format_exc()}, about=about
        )
