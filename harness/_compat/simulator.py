"""Compatibility adapters for the old simulator, which was a single object.
They forward its members to today's components."""

from typing import Any, Unpack

from harness.paxos.backends.simulated.cluster import Options, SimulatedCluster
from harness.paxos.backends.simulated.faults import SimulatedNemesis
from harness.paxos.backends.simulated.process import SimulatedProcess
from harness.paxos.backends.simulated.simulation import Simulation
from nemesis.plan import Plan

RENAMED = {"conductor": "scheduler", "rehearsals": "trial_restarts"}


def in_parts(whole: object, name: str) -> Any:
    """A ``__getattr__`` that looks up an old member in the object's simulation, nemesis, cluster or observer."""
    fields = vars(whole)
    parts = [fields[part] for part in ("simulation", "nemesis", "cluster", "observer") if part in fields]
    for part in parts:
        if hasattr(part, RENAMED.get(name, name)):
            return getattr(part, RENAMED.get(name, name))
    raise AttributeError(f"{type(whole).__name__!r} object has no attribute {name!r}")


class FaultyCluster(SimulatedNemesis):
    __getattr__ = in_parts

    def __init__(self, plan: Plan, **options: Unpack[Options]) -> None:
        super().__init__(SimulatedCluster(plan, **options))


OperatedCluster = FaultyCluster


def _forward(name: str) -> Any:
    return lambda self, *args, **kwargs: getattr(SimulatedNemesis, name)(self.nemesis, *args, **kwargs)


_FAULT_METHODS = {
    name: _forward(name) for name, one in vars(SimulatedNemesis).items() if callable(one) and name[0] != "_"
}


class SimulatedWorld(Simulation):
    """The old simulator class. If a subclass overrides a fault method, the nemesis calls the override."""

    vars().update(_FAULT_METHODS)

    def __init__(self, plan: Plan, **options: Any) -> None:
        super().__init__(plan, make_process=self.make_process, **options)
        for name, method in _FAULT_METHODS.items():
            if getattr(type(self), name) is not method:
                setattr(self.nemesis, name, getattr(self, name))

    def make_process(self, spec: Any, config: Any, parts: Any) -> SimulatedProcess:
        return SimulatedProcess(spec, config, parts, self.plan.seed, self.make_trace)

    def make_trace(self, process: SimulatedProcess, incarnation: int) -> Any:
        return self.cluster.make_trace(process, incarnation)
