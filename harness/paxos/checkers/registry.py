"""The checkers of the built-in Paxos, in the order in which they run.

They check recorded runs, and the in-memory record at the end of a simulated run. A checker that does not run in the simulator
gives the reason in ``NOT_SIMULATED``.
"""

from __future__ import annotations

from harness.checkers.recorded import linearizable
from harness.checkers.registry import EVERY_SYSTEM, Check, entries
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
    *EVERY_SYSTEM,
)
CHECKERS = entries(MODULES)
SIMULATED: tuple[Check, ...] = tuple(module.check for module in MODULES if not hasattr(module, "NOT_SIMULATED"))
"""The checkers that also run at the end of a simulated run."""
