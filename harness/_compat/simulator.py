"""The Paxos simulator as earlier releases offered it: one object, whose methods a subclass could override.

Today a ``Simulation`` consists of parts: a cluster, a nemesis that injects faults, and an observer. The classes here
forward the old members to those parts.
"""

from typing import Any, Unpack

from harness.paxos.backends.simulated.cluster import Options, SimulatedCluster
from harness.paxos.backends.simulated.faults import SimulatedNemesis
from harness.paxos.backends.simulated.process import SimulatedProcess
from harness.paxos.backends.simulated.simulation import Simulation
from nemesis.backend_interface import AgentView, Evidence, LinkRule, MemberChange, Parameter
from nemesis.plan import Plan

PARTS = ("simulation", "nemesis", "cluster", "observer")
"""The attributes that may hold a part, in the order in which they are searched."""
RENAMED = {"conductor": "scheduler", "rehearsals": "trial_restarts"}


def in_parts(whole: object, name: str) -> Any:
    """A ``__getattr__`` that finds an old member in the object's parts. ``old_members.py`` installs it too."""
    current_name = RENAMED.get(name, name)
    fields = vars(whole)  # `getattr` would call this function again for a part that the object lacks
    for part in PARTS:
        if part in fields and hasattr(fields[part], current_name):
            return getattr(fields[part], current_name)
    raise AttributeError(f"{type(whole).__name__!r} object has no attribute {name!r}")


class FaultyCluster(SimulatedNemesis):
    """The old class of a cluster with fault methods."""

    __getattr__ = in_parts

    def __init__(self, plan: Plan, **options: Unpack[Options]) -> None:
        super().__init__(SimulatedCluster(plan, **options))


OperatedCluster = FaultyCluster


class _FaultMethods:
    """The methods that have moved from the simulator to its nemesis.

    They name the class ``SimulatedNemesis``, because on the object ``self.nemesis`` a method may have been replaced by
    a user's override. If that override calls ``super()``, it must not come back to itself.
    """

    nemesis: SimulatedNemesis

    def schedule(self) -> None:
        SimulatedNemesis.schedule(self.nemesis)

    def record(self, edge: Any, fault: int, kind: str, targets: tuple[str, ...], evidence: Evidence) -> None:
        SimulatedNemesis.record(self.nemesis, edge, fault, kind, targets, evidence)

    def now_ns(self) -> int:
        return SimulatedNemesis.now_ns(self.nemesis)

    def agents(self) -> list[AgentView]:
        return SimulatedNemesis.agents(self.nemesis)

    def leader(self) -> int | None:
        return SimulatedNemesis.leader(self.nemesis)

    def kill(self, agents: list[int]) -> Evidence:
        return SimulatedNemesis.kill(self.nemesis, agents)

    def restart(self, agents: list[int]) -> Evidence:
        return SimulatedNemesis.restart(self.nemesis, agents)

    def pause(self, agents: list[int]) -> Evidence:
        return SimulatedNemesis.pause(self.nemesis, agents)

    def resume(self, agents: list[int]) -> Evidence:
        return SimulatedNemesis.resume(self.nemesis, agents)

    def slow(self, fault: int, kind: str, agents: list[int], params: dict[str, Parameter]) -> Evidence:
        return SimulatedNemesis.slow(self.nemesis, fault, kind, agents, params)

    def unslow(self, fault: int, kind: str, agents: list[int]) -> Evidence:
        return SimulatedNemesis.unslow(self.nemesis, fault, kind, agents)

    def power_cut(self, agents: list[int], unsynced: str, seed: int) -> Evidence:
        return SimulatedNemesis.power_cut(self.nemesis, agents, unsynced, seed)

    def add_links(self, rules: list[LinkRule]) -> Evidence:
        return SimulatedNemesis.add_links(self.nemesis, rules)

    def remove_links(self, fault: int) -> Evidence:
        return SimulatedNemesis.remove_links(self.nemesis, fault)

    def links_so_far(self, fault: int) -> Evidence:
        return SimulatedNemesis.links_so_far(self.nemesis, fault)

    def change_members(self, fault: int, changes: list[MemberChange]) -> Evidence:
        return SimulatedNemesis.change_members(self.nemesis, fault, changes)

    def end_change(self, fault: int) -> Evidence:
        return SimulatedNemesis.end_change(self.nemesis, fault)

    def disk_fault(self, fault: int, kind: str, agents: list[int], params: dict[str, Parameter], seed: int) -> Evidence:
        return SimulatedNemesis.disk_fault(self.nemesis, fault, kind, agents, params, seed)

    def heal_disk(self, fault: int, kind: str, agents: list[int]) -> Evidence:
        return SimulatedNemesis.heal_disk(self.nemesis, fault, kind, agents)

    def clock_fault(self, fault: int, kind: str, agents: list[int], params: dict[str, Parameter]) -> Evidence:
        return SimulatedNemesis.clock_fault(self.nemesis, fault, kind, agents, params)

    def damage_memory(self, agents: list[int], params: dict[str, Parameter], seed: int) -> Evidence:
        return SimulatedNemesis.damage_memory(self.nemesis, agents, params, seed)

    def heal_clock(self, fault: int, kind: str, agents: list[int]) -> Evidence:
        return SimulatedNemesis.heal_clock(self.nemesis, fault, kind, agents)


class SimulatedWorld(_FaultMethods, Simulation):
    """The old simulator class. If a subclass overrides a fault method, the nemesis calls the override."""

    def __init__(self, plan: Plan, **options: Any) -> None:
        super().__init__(plan, make_process=self.make_process, **options)
        for name, method in vars(_FaultMethods).items():
            is_overridden = not name.startswith("_") and getattr(type(self), name) is not method
            if is_overridden:
                setattr(self.nemesis, name, getattr(self, name))

    def make_process(self, spec: Any, config: Any, parts: Any) -> SimulatedProcess:
        return SimulatedProcess(spec, config, parts, self.plan.seed, self.make_trace)

    def make_trace(self, process: SimulatedProcess, incarnation: int) -> Any:
        return self.cluster.make_trace(process, incarnation)
