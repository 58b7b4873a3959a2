"""All checkers, in the order they judge. A new one is a file in ``recorded/`` and a line here.

Each module has NAME, ABOUT and ``check(case) -> CheckResult``. It judges recorded runs, and the end of simulated ones too,
from what is in memory; one that cannot, or need not, says why in NOT_SIMULATED. The record's own check stands first, because it
reads everything and notes what is missing before the others rest on it.
"""

from __future__ import annotations

import traceback
from collections.abc import Callable

from harness.checkers.case import Case
from harness.checkers.outside import consistency, lost_writes, protocol, recovery, set_up, whole
from harness.checkers.recorded import availability, linearizable
from harness.paxos.checkers import (
    agreement,
    applied_order,
    completeness,
    crashes,
    durability,
    exactly_once,
    invariants,
    liveness,
    local_reads,
    sessions,
    validity,
    witness,
)
from harness.record.results import CheckResult, Verdict
from harness.record.rows import RecordedRun
from nemesis.plan import Plan

Check = Callable[[Case], CheckResult]

MODULES = (
    completeness,
    crashes,
    agreement,
    validity,
    exactly_once,
    sessions,
    applied_order,
    durability,
    witness,
    local_reads,
    linearizable,
    invariants,
    liveness,
    availability,
)
CHECKERS: list[tuple[str, str, Check]] = [(module.NAME, module.ABOUT, module.check) for module in MODULES]
"""(name, the property it verifies, check)"""
SIMULATED: tuple[Check, ...] = tuple(module.check for module in MODULES if not hasattr(module, "NOT_SIMULATED"))
"""Those that also judge the end of a simulated run."""

OUTSIDE: list[tuple[str, str, Check]] = [
    (module.NAME, module.ABOUT, module.check)
    for module in (whole, set_up, lost_writes, consistency, recovery, availability)
]
"""Those of a run whose program is not ours: by what its clients saw alone."""

OF_MAELSTROM = (protocol.NAME, protocol.ABOUT, protocol.check)
"""Beside those, if the program speaks Maelstrom's protocol."""


def judge(run: RecordedRun, plan: Plan) -> tuple[CheckResult, ...]:
    """What every checker says of a recorded run, from the record alone. Never raises for what is in the record."""
    return judge_case(Case(run, plan))


def judge_case(case: Case) -> tuple[CheckResult, ...]:
    checkers = CHECKERS if case.plan.system is None else OUTSIDE
    if case.plan.cluster.deployment == "maelstrom":
        checkers = [*checkers, OF_MAELSTROM]
    return tuple(guarded(name, about, check, case) for name, about, check in checkers)


def guarded(name: str, about: str, check: Check, case: Case) -> CheckResult:
    """A checker's own exception is ERROR with the traceback in its stats, never a pass."""
    try:
        return check(case)
    except Exception as error:
        return CheckResult(
            name,
            Verdict.ERROR,
            f"the checker broke: {type(error).__name__}: {error}",
            (),
            {"traceback": traceback.format_exc()},
            about,
        )
