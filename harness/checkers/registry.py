"""The built-in checkers, in the order in which they run. To add one, write a module and add it to a list below.

A checker module has ``NAME``, ``ABOUT`` and ``check(case)``, which returns a ``CheckResult``, or None if the check does not apply
to the run. Checkers of one particular system belong in its system file instead (``harness.Checker``).
"""

from __future__ import annotations

import traceback
from collections.abc import Callable, Iterable
from importlib import import_module
from types import ModuleType
from typing import Any, TypeVar

from harness.checkers.blackbox import consistency, lost_writes, protocol, recovery, set_up, whole
from harness.checkers.case import Case
from harness.checkers.recorded import (
    availability,
)
from harness.record.results import CheckResult, Verdict
from harness.record.rows import RecordedRun
from nemesis.plan import Plan

Check = Callable[[Case], CheckResult]
Result = TypeVar("Result", bound=CheckResult | None)

EVERY_SYSTEM: tuple[ModuleType, ...] = (
    availability,
)  # fmt: skip
"""Checkers of every run: users' systems, bundled systems and the built-in Paxos."""
BLACK_BOX = (whole, set_up, lost_writes, consistency, recovery)
"""Checkers of every system but the built-in Paxos. The record check is first because it notes what the others would miss."""
_PAXOS = "harness.paxos.checkers.registry"


def entries(modules: Iterable[ModuleType]) -> list[tuple[str, str, Check]]:
    """(name, the property it verifies, check function) of each module."""
    return [(module.NAME, module.ABOUT, module.check) for module in modules]


OUTSIDE = entries((*BLACK_BOX, *EVERY_SYSTEM))
OF_MAELSTROM = (protocol.NAME, protocol.ABOUT, protocol.check)
"""Also runs if the program speaks Maelstrom's protocol."""


def __getattr__(name: str) -> Any:
    """The lists of the built-in Paxos were released in this module."""
    if name in ("MODULES", "CHECKERS", "SIMULATED"):
        return getattr(import_module(_PAXOS), name)
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


def judge(run: RecordedRun, plan: Plan) -> tuple[CheckResult, ...]:
    """Run every checker on a recorded run. Nothing in the record makes this raise."""
    return judge_case(Case(run, plan))


def judge_case(case: Case) -> tuple[CheckResult, ...]:
    checkers = import_module(_PAXOS).CHECKERS if case.plan.system is None else OUTSIDE
    if case.plan.cluster.deployment == "maelstrom":
        checkers = [*checkers, OF_MAELSTROM]
    results = (guarded(name, about, check, case) for name, about, check in checkers)
    return tuple(result for result in results if result is not None)


def guarded(name: str, about: str, check: Callable[[Case], Result], case: Case) -> Result | CheckResult:
    """Run one checker. If it raises, the result is ERROR with the traceback in its stats, never a pass."""
    try:
        return check(case)
    except Exception as error:
        summary = f"the checker raised {type(error).__name__}: {error}"
        return CheckResult(name, Verdict.ERROR, summary, (), {"traceback": traceback.format_exc()}, about)
