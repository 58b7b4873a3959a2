"""Resolves which system a plan tests. The code that differs between the built-in Paxos and other systems is named here."""

from __future__ import annotations

from pathlib import Path

import msgspec

from harness.systems.find import load, located
from harness.systems.system import System
from nemesis.plan import Plan, SystemUsed


class Profile(msgspec.Struct, frozen=True):
    """The code that depends on how much the harness knows about a system. Each field is a ``module:name``, so that running one
    system imports nothing of another."""

    procedure: str
    """A ``harness.runs.run.Procedure``."""
    checks: str
    """A function from a ``Case`` to the results of its checkers."""
    counts: str = ""
    """A function from a ``Case`` to further counts for results.json."""
    excused: str = ""
    """A function from a ``Case`` to the indexes of the calls whose wrong answers a fault explains."""
    measure: str = ""
    """A function from a ``Plan`` to the regression gate's ``Measured``, instead of measuring a record."""


BLACK_BOX = Profile(
    procedure="harness.runs.black_box:BlackBoxProcedure",
    checks="harness.checkers.registry:check_black_box",
)
BUILT_IN = Profile(
    procedure="harness.paxos.procedure:PaxosProcedure",
    checks="harness.paxos.checkers.registry:check_all",
    counts="harness.paxos.checkers.registry:counts",
    excused="harness.paxos.checkers.misled:misled",
    measure="harness.paxos.measure:measure_simulated",
)


def profile_of(plan: Plan) -> Profile:
    return BUILT_IN if plan.built_in else BLACK_BOX


def system_name(plan: Plan) -> str:
    """What results call the system; the built-in Paxos goes by its deployment."""
    return plan.cluster.deployment if plan.system is None else plan.system.name


def system_words(plan: Plan) -> str:
    return system_name(plan) if plan.system is None else " ".join((plan.system.name, *plan.system.arguments))


def system_used(plan: Plan) -> SystemUsed:
    """A workload's file that is not here is looked for where the plan was made."""
    assert plan.system is not None, "the built-in Paxos has no system file"
    file, suffix, rest = plan.system.workload.partition(".py")
    if not suffix or Path(file + suffix).exists():
        return plan.system
    return msgspec.structs.replace(plan.system, workload=f"{located(Path(file + suffix), plan.system)}{rest}")


def system_of(plan: Plan) -> System:
    """The system of a black-box plan. Raises SystemMistake."""
    return load(system_used(plan))
