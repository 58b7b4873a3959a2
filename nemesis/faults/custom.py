"""The fault ``custom``: a user's class with ``inject`` and ``heal``. Its code is part of the fault (``Fault.code``)."""

from collections.abc import Iterable
from typing import Protocol, runtime_checkable

from nemesis.backend_interface import Evidence, NotSupported
from nemesis.faults.fault import Fault, ParameterSpec
from nemesis.faults.kind import Kind, Words
from nemesis.faults.steps import Active, Nodes, Steps
from nemesis.faults.traits import Trait

CUSTOM = "custom"
NAME = "custom_name"
"""In the evidence: what reports call the fault."""
NEEDS_REAL_TIME = "your own fault acts on a real process, so it needs a run in real time"
NO_CODE = "to name your own fault, write FILE.py:Class as its kind"
NOT_GENERATED = 'your own fault is not generated; list it with its time, as {"kind": "FILE.py:Class", "at": "1s"}'


@runtime_checkable
class CustomFaultHost(Protocol):
    """A backend whose nodes are ordinary processes in real time."""

    def inject_custom(self, index: int, fault: Fault, agents: list[int]) -> Evidence: ...

    def heal_custom(self, index: int) -> Evidence:
        """Heal each node once, even if the injection or another node's heal has raised. It may be called again."""


class RunUserCode(Steps):
    effect_key = "pids"

    def inject(self, active: Active, nodes: Nodes) -> Evidence:
        if not isinstance(nodes.backend, CustomFaultHost):
            raise NotSupported(NEEDS_REAL_TIME)
        if active.fault.code is None:
            raise NotSupported(NO_CODE)
        alive, evidence = nodes.running(active)
        evidence[NAME] = active.params["name"]
        return evidence | nodes.backend.inject_custom(active.index, active.fault, alive)

    def heal(self, active: Active, nodes: Nodes) -> Evidence:
        return nodes.backend.heal_custom(active.index) if isinstance(nodes.backend, CustomFaultHost) else {}


def has_custom_fault(faults: Iterable[Fault]) -> bool:
    return any(fault.kind == CUSTOM for fault in faults)


KIND = Kind(
    CUSTOM,
    "custom",
    "Your own fault: write `FILE.py:Class` as the kind. It needs real time, and is never generated.",
    "{name} on {targets}",
    {"name": ParameterSpec("", about="its name in reports; by default that of the class")},
    lasts=False,
    steps=RunUserCode(),
    on_process=RunUserCode(),
    traits=Trait.RUNS_ACTION,
    words=Words("{who} had the fault `{action}`", noun="custom fault", shows_parameters=False),
)
