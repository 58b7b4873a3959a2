"""The step ``verify``: a health check between the faults of a plan. ``nemesis/recovery/verification.py`` runs it."""

from collections.abc import Iterable

from nemesis.backend_interface import Evidence, NotSupported
from nemesis.faults.clients import ClientHost
from nemesis.faults.fault import Fault
from nemesis.faults.kind import Kind, Words
from nemesis.faults.steps import Active, Nodes, Steps
from nemesis.faults.traits import Trait

VERIFY = "verify"


def without_verifications(steps: Iterable[Fault]) -> list[Fault]:
    """The steps of a plan that are faults."""
    return [step for step in steps if step.kind != VERIFY]


def count_faults(steps: Iterable[Fault]) -> int:
    return len(without_verifications(steps))


class Verify(Steps):
    def inject(self, active: Active, nodes: Nodes) -> Evidence:
        if not isinstance(nodes.backend, ClientHost):
            raise NotSupported("this step needs the clients of a system file; use --system")
        return {}


KIND = Kind(
    VERIFY,
    "clients",
    "Not a fault. Once no fault is active, it restarts the nodes that have exited, and waits until every kind of "
    "operation succeeds again at the targets and the state digests agree. If either takes longer than its duration "
    "(by default `recovery_s` plus `quiet_s`), the run fails. A fault that starts meanwhile cancels it. With "
    "`--system` only.",
    "verify that the system works at {targets}",
    lasts=False,
    steps=Verify(),
    traits=Trait.ADDS_REQUESTS | Trait.ONLY_TIMING,
    words=Words("{who} {was} checked for recovery"),
)
