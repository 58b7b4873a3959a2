"""The checkers of the built-in Paxos, in the order in which they run.

They check recorded runs, and the in-memory record at the end of a simulated run. A checker that does not run in the
simulator gives the reason in ``NOT_SIMULATED``.
"""

from collections import Counter
from typing import Any

from harness.checkers.case import Case
from harness.checkers.recorded import linearizable
from harness.checkers.registry import EVERY_SYSTEM, Check, entries, run_all
from harness.paxos.checkers import (
    applied_order,
    completeness,
    crashes,
    durability,
    exactly_once,
    invariants,
    learned_slots,
    liveness,
    local_reads,
    sessions,
    validity,
    witness,
)
from harness.record.results import CheckResult

MODULES = (
    completeness,
    crashes,
    learned_slots,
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
    *EVERY_SYSTEM,
)
CHECKERS = entries(MODULES)
SIMULATED: tuple[Check, ...] = tuple(module.check for module in MODULES if not hasattr(module, "NOT_SIMULATED"))
"""The checkers that also run at the end of a simulated run."""


def check_all(case: Case) -> list[CheckResult]:
    return run_all(CHECKERS, case)


def counts(case: Case) -> dict[str, Any]:
    return {
        "slots": len(case.log),
        "commands": sum(len(chosen.value) for chosen in case.log.values()),
        "no_ops": sum(not chosen.value for chosen in case.log.values()),
        "executed": len(case.executions),
        "incarnations": dict(sorted(Counter(name for name, _ in case.decided).items())),
        "leaders": sum(rows.counts["leader"] for rows in case.trace.values()),
    }
