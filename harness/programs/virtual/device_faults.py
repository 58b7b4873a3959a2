"""The harness's side of the faults of links, disks, clocks and processors in virtual time.

``fault`` is a fault's index in the plan, and ``agents`` are node numbers.
"""

from collections.abc import Collection, Mapping

from harness.programs.virtual.code_sites import CodeSites
from harness.programs.virtual.messages import DiskSetting
from harness.programs.virtual.nodes import MachineControl
from nemesis.backend_interface import Evidence, LinkRule, NotSupported
from nemesis.faults import KINDS, Parameter, beyond_disks
from nemesis.faults.active_links import coverage_of
from nemesis.faults.interleave import INTERLEAVE
lazy from harness.programs.virtual.remote import RemoteSimulation

NO_SUCH_FAULT = "only the built-in Paxos has this fault"


def unsupported_kinds() -> Mapping[str, str]:
    paxos_only = {kind.name: NO_SUCH_FAULT for kind in KINDS.values() if kind.device in ("memory", "members")}
    return paxos_only | beyond_disks([*DiskSetting, "wipe", "corrupt"])


class DeviceFaults:
    def __init__(self, nodes: list[MachineControl], simulation: RemoteSimulation, code: CodeSites) -> None:
        self._nodes = nodes
        self._simulation = simulation
        self._code = code
        self._link_faults: set[int] = set()
        self._injected: set[int] = set()

    def add_links(self, rules: list[LinkRule]) -> Evidence:
        self._link_faults.update(rule.fault for rule in rules)
        self._simulation.network.links.activate(rules)
        return coverage_of(rules)

    def remove_links(self, fault: int) -> Evidence:
        self._link_faults.discard(fault)
        return self._simulation.network.remove_links(fault)

    def disk_fault(self, fault: int, kind: str, agents: list[int], params: dict[str, Parameter], seed: int) -> Evidence:
        if why := unsupported_kinds().get(kind):
            raise NotSupported(why)
        nodes = (self._nodes[number] for number in agents)
        return {node.name: node.disk_fault(fault, kind, params, seed) for node in nodes}

    def heal_disk(self, fault: int, kind: str, agents: list[int]) -> Evidence:
        nodes = (self._nodes[number] for number in agents)
        return {node.name: node.heal_disk(fault) for node in nodes}

    def interfere(
        self, fault: int, operation: str, agents: list[int], params: dict[str, Parameter], seed: int
    ) -> Evidence:
        """Inject one of the faults in ``faults.py``."""
        self._injected.add(fault)
        if operation == INTERLEAVE.name:
            return self._simulation.interleave(fault, agents, params, seed, self._code.to_interleave(params, seed))
        return self._simulation.inject(fault, operation, agents, params, seed)

    def stop_interfering(self, fault: int) -> Evidence:
        self._injected.discard(fault)
        return self._simulation.undo(fault)

    def timing_fault(self, fault: int, kind: str, agents: list[int], params: dict[str, Parameter]) -> Evidence:
        """Slow the nodes down, or disturb their clocks."""
        return self.interfere(fault, kind, agents, params, seed=0)

    def heal_timing(self, fault: int, kind: str, agents: list[int]) -> Evidence:
        return self.stop_interfering(fault)

    def pause_child(self, fault: int, agent: int, pid: int) -> Evidence:
        return self.interfere(fault, "pause_process", [agent], {"process": pid}, seed=0)

    def stutter_process(self, fault: int, agent: int, process: int | str, params: dict[str, Parameter]) -> Evidence:
        return self.interfere(fault, "stutter_process", [agent], params | {"process": process}, seed=0)

    def heal_all(self, kept_link_faults: Collection[int]) -> None:
        for fault in sorted(self._link_faults.difference(kept_link_faults)):
            self.remove_links(fault)
        for fault in sorted(self._injected):
            self.stop_interfering(fault)
        for node in self._nodes:
            for fault in list(node.conditions.faults):
                node.heal_disk(fault)
