"""The harness's side of the faults that stop and start processes in virtual time.

``agents`` are node numbers. ``process`` names one process of a node; "" means all of them.
"""

from collections.abc import Callable, Iterable

from msgspec.structs import replace

from harness.programs.virtual.nodes import MachineControl, ProgramState
from harness.programs.virtual.traced_clients import TracedClients, Wait
from nemesis.backend_interface import Evidence
lazy from harness.programs.virtual.remote import RemoteSimulation


class ProcessFaults:
    def __init__(
        self,
        nodes: list[MachineControl],
        simulation: RemoteSimulation,
        clients: TracedClients,
        wait: Wait,
        report: Callable[[int, str], None],
    ) -> None:
        """``report(node, kind)`` passes an event to the triggers."""
        self._nodes = nodes
        self._simulation = simulation
        self._clients = clients
        self._wait = wait
        self._report = report

    def _select(self, agents: Iterable[int], process: str = "") -> list[MachineControl]:
        nodes = (self._nodes[number] for number in agents)
        return [node for node in nodes if not process or process in node.programs]

    def kill(self, agents: list[int], process: str = "") -> Evidence:
        nodes = self._select(agents, process)
        evidence = {node.name: {"state": "gone"} for node in nodes if node.runs(process)}
        for node in nodes:
            node.kill(process)
        return evidence

    def kill_child(self, agent: int, pid: int) -> Evidence:
        self._simulation.kill_child(agent, pid)
        return {self._nodes[agent].name: {"state": "gone"}}

    def power_cut(self, agents: list[int], unsynced: str, seed: int) -> Evidence:
        return {node.name: node.cut_power(unsynced, seed) for node in self._select(agents)}

    def terminate(self, agents: list[int], process: str = "", upgrade: bool = False) -> Evidence:
        evidence: Evidence = {}
        for node in self._select(agents, process):
            if node.terminate(process, upgrade):
                evidence[node.name] = {"signal": node.stop_signal}
        return evidence

    def await_exit(self, agents: list[int], within_ns: int, process: str = "") -> Evidence:
        """Wait for terminated processes to exit, and kill those that take too long."""
        exiting: dict[MachineControl, list[ProgramState]] = {}
        for node in self._select(agents, process):
            programs = [program for program in node.selected(process) if program.expected_to_die]
            if programs:
                exiting[node] = programs

        def still_running() -> list[MachineControl]:
            return [node for node, programs in exiting.items() if any(program.alive for program in programs)]

        self._wait(lambda: not still_running(), within_ns / 1e9)
        evidence: Evidence = {node.name: {"exit_code": programs[0].exit_code} for node, programs in exiting.items()}
        for node in still_running():
            node.kill(process)
            evidence[node.name] = {"killed_after_grace": True}
        return evidence

    def restart(self, agents: list[int]) -> Evidence:
        """Bring the nodes up fully: finish any shutdown, start missing programs, and boot the nodes that are down."""
        nodes = self._select(agents)
        self.kill([node.number for node in nodes if node.up and node.stopping])
        evidence: Evidence = {}
        for node in nodes:
            if node.up and (revived := node.revive()):
                evidence[node.name] = revived
        down = [node for node in nodes if not node.up and not node.has_looped]
        replacements = {node.name: self._replace(node) for node in down if node.wiped}
        for node in down:
            evidence[node.name] = node.start() | replacements.get(node.name, {})
            self._report(node.number, "started")
        return self._clients.processes.after_restart(evidence)

    def _replace(self, lost: MachineControl) -> Evidence:
        """Add a wiped node to the cluster as a new member, unless all nodes were wiped."""
        cluster_survives = not all(node.wiped for node in self._nodes if not node.is_job)
        lost.node = replace(lost.node, replaces=cluster_survives)
        return self._clients.replace_node(lost.node) if cluster_survives else {}

    def restart_process(self, agents: list[int], process: str) -> Evidence:
        evidence: Evidence = {}
        for node in self._select(agents, process):
            node_runs = node.up and not node.stopping
            node.programs[process].kept_down = False
            if node_runs and (revived := node.revive()):
                evidence[node.name] = revived
        return self._clients.processes.after_restart(evidence)

    def pause(self, agents: list[int], process: str = "", on: bool = True) -> Evidence:
        nodes = [node for node in self._select(agents, process) if node.runs(process)]
        for node in nodes:
            self._simulation.pause(node.number, process or None, on)
        return {node.name: {"state": "stopped" if on else "running"} for node in nodes}

    def resume(self, agents: list[int]) -> Evidence:
        return self.pause(agents, on=False)
