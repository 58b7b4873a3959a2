"""The harness's side of the backend `virtual`. It implements ``contract.BlackBoxBackend`` by calling a tracer process.

The clients' reports are read only at multiples of ``GRID_NS``. What the harness knows at a given virtual time is therefore
independent of the step sizes that led there, and a stored plan replays exactly.
"""

import os
import pickle
import queue
import sys
from collections import deque
from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, Self

import msgspec

from harness.backends.boxes.image_root import written_to_image
from harness.backends.boxes.network import node_address
from harness.backends.client_processes import ClientProcesses, Helper
from harness.backends.contract import BackendError, BlackBoxBackend, Note, WatchedEvent
from harness.backends.virtual.client_starter import RUN_DIRECTORY
from harness.backends.virtual.code_sites import CodeSites
from harness.backends.virtual.fingerprint import file_hashes
from harness.backends.virtual.inspection import INSPECTION, Frozen, describe_frozen
from harness.backends.virtual.launcher import Tracer
from harness.backends.virtual.messages import BOOT_NS, FOLDERS, SCRATCH, Descriptor, Request, Setup
from harness.backends.virtual.nodes import FOR_CLIENTS, VirtualNode, inherited_environment, padded_path
from harness.backends.virtual.remote import remote_simulation
from harness.backends.virtual.support import must_be_supported
from harness.clients.context import call_in_context
from harness.clients.processes import replace_node, run_load, run_probe
from harness.errors import UserError
from harness.ipc.seq_queue import SeqQueue
from harness.lines.own_code import OwnCode
from harness.record import assertions
from harness.systems.container import containers, hostnames
from harness.systems.find import located
from harness.systems.incarnation import make_cluster
from harness.systems.resolve import system_of, system_used
from harness.systems.system import defines_leader, replaces_nodes
from nemesis.faults import KINDS, Parameter, beyond_disks
from nemesis.plan import MILLISECOND, SECOND, Plan, Virtual, encode_plan, members
from nemesis.port import AgentView, Evidence, LinkRule, MemberChange, NotSupported
from nemesis.sites import Sighting

GRID_NS = 50 * MILLISECOND
REPLACE_S = 10.0
"""How long the system's ``replace`` hook is retried."""
NO_SUCH_FAULT = "only the built-in Paxos has this fault"


class VirtualBackend:
    nodes_listen = True
    moments = ("sent",)

    def __init__(self, plan: Plan, directory: Path, data: Path, note: Note) -> None:
        self.plan, self.system, self.note = plan, system_of(plan), note
        self.directory, self._data = directory.resolve(), data.resolve()
        self.start_date = plan.virtual.start_date
        self._roles = dict(members(plan.cluster))
        self.cluster = make_cluster(self.system, list(self._roles), node_address, FOLDERS)
        self._simulation = simulation = remote_simulation(self._call)
        self._nodes = [
            VirtualNode(one, self.system, self.cluster, self.directory, simulation) for one in self.cluster.nodes
        ]
        self.events: deque[WatchedEvent] = deque()
        self.clients = ClientProcesses(self.system, self.cluster, self.directory, self._wait)
        self.started_ns = self._now_ns = BOOT_NS
        self._clock_runs = self._frozen = False
        self._tracer: Tracer | None = None
        self._steps = 0
        self._watched: frozenset[str] = frozenset()
        self._helpers: list[Helper] = []
        self._link_faults: set[int] = set()
        self._injected: set[int] = set()
        self._facts: dict[str, Any] = {}
        self._inspection = INSPECTION.get()
        self._code = CodeSites(OwnCode(self.system.include_code, self.system.exclude_code), simulation.breakpoints)

    @classmethod
    def open(cls, plan: Plan, directory: Path, data: Path, note: Note) -> Self:
        return cls(plan, directory, data, note)

    @staticmethod
    def unsupported_kinds() -> Mapping[str, str]:
        unsupported = {kind.name: NO_SUCH_FAULT for kind in KINDS.values() if kind.device in ("memory", "members")}
        if sys.platform != "linux":
            return unsupported
        from harness.backends.virtual.disk import Disk

        return unsupported | beyond_disks(dir(Disk))

    # -- lifecycle ----------------------------------------------------------------------------------------------------

    def start(self) -> None:
        must_be_supported()
        if unknown := set(self._inspection.trace) - {*self._roles, "clients"}:
            raise UserError(f"--trace {unknown.pop()}: no such node; this run has {', '.join(self._roles)} and clients")
        for name in ("logs", assertions.FOLDER):
            (self.directory / name).mkdir(parents=True, exist_ok=True)
        in_images = containers(self.plan, self.system, self.cluster)
        for node in self._nodes:
            node.container = in_images.get(node.name)
        self._tracer = Tracer(tuple(self.system.packages))
        self._tracer.answer = self._code.offsets_for
        nodes = tuple((node.name, node.address) for node in self.cluster.nodes)
        events, trace = dict(self.system.log_events), self._inspection.trace
        used = system_used(self.plan)  # a replay from another directory keeps the clients' original directory
        file = Path(used.name.partition(".py")[0] + ".py")
        working_directory = Path.cwd() if located(file, used) == file.absolute() else used.directory
        until_load = msgspec.structs.replace(self.plan.virtual, split_share=0.0, socket_buffer_bytes=0)
        roots = {name: container.root for name, container in in_images.items()}
        names = {node.name: hostnames(self.system, node) for node in self.cluster.nodes}
        paths = str(self.directory), str(working_directory)
        self._tracer.begin(
            Setup(self.plan.seed, *paths, nodes, events, dict(os.environ), trace, until_load, roots, names)
        )
        for name, seen in self.restart([node.number for node in self._nodes]).items():
            if "error" in seen:
                raise BackendError(f"{name} did not start: {seen['error']}")

    def _call(self, request: Request) -> Any:
        """Forward a method call on ``_simulation`` to the tracer, and process the events and exits that happened during it."""
        if self._tracer is None:
            raise BackendError("the tracer has ended")
        try:
            self._tracer.call(request)
        except BaseException:
            self._close_tracer()
            raise
        reply = self._tracer.reply
        self._now_ns = reply.now_ns
        self._steps += 1
        self.events += (WatchedEvent(node, kind, 0, 0) for node, kind in reply.events if kind)
        for ended in reply.ended:
            if ended.node >= 0:
                self._nodes[ended.node].on_process_end(ended, self.note)
            elif ended.first:
                self._helpers[int(ended.program.rpartition("-")[2])].exit_code = ended.code
        return reply.result

    def stop_agents(self) -> None:
        """Nothing is checked after this call, so ``close`` simply kills the nodes."""

    def close(self) -> None:
        try:
            if self._tracer is not None:
                self._code.write_coverage(self.directory)
                self._facts = self._simulation.finish(str(self._data))
        finally:
            self._close_tracer()
            for helper in self._helpers:
                helper.queue.close()

    def _close_tracer(self) -> None:
        tracer, self._tracer = self._tracer, None
        if tracer is not None:
            tracer.close()

    def abort(self) -> None:
        if (tracer := self._tracer) is not None:
            tracer.kill()

    @property
    def heartbeats(self) -> int:
        self._steps += self._frozen or self._code.reading  # debugging or reading a large binary is not a stall
        return self._steps + (0 if (tracer := self._tracer) is None else tracer.heartbeats)

    def facts(self) -> Mapping[str, Any]:
        if not self._facts:
            return {}
        files = [*self._facts["programs"], *(name for node in self._nodes for name in node.named_files)]
        return self._facts | {"programs": file_hashes(files), "virtual_s": round((self._now_ns - BOOT_NS) / 1e9, 3)}

    # -- time ---------------------------------------------------------------------------------------------------------

    def start_clock(self) -> None:
        self._code.validate_sites(self.plan)
        self._simulation.start_clock()
        self._simulation.network.configure(self.plan.virtual)
        self.started_ns, self._clock_runs = self._now_ns, True

    def now_ns(self) -> int:
        return self._now_ns - self.started_ns

    def record_ns(self) -> int:
        return self._now_ns

    def step(self, longest_ns: int) -> None:
        grid_ns = self._now_ns - self._now_ns % GRID_NS + GRID_NS
        until_ns = min(self._now_ns + longest_ns, grid_ns)
        if self._clock_runs and (stop_ns := self._inspection.stop_at_ns) is not None:
            if self.now_ns() >= stop_ns:
                self._freeze()
            until_ns = min(until_ns, self.started_ns + stop_ns)
        self._simulation.run(until_ns, self._watched)
        if self._now_ns >= grid_ns:
            self._poll_clients()

    def _wait(self, done: Callable[[], bool], timeout_s: float) -> bool:
        """Let time pass until ``done()`` or the timeout. Triggers do not fire meanwhile."""
        until_ns = self._now_ns + int(timeout_s * SECOND)
        watched, self._watched = self._watched, frozenset()
        while not done() and self._now_ns < until_ns:
            self.step(until_ns - self._now_ns)
        self._watched = watched
        return done()

    def _freeze(self) -> None:
        assert self._tracer is not None
        description = describe_frozen(self._tracer.pid, self._simulation.freeze(), self.now_ns())
        self._frozen = True
        try:
            self._inspection.frozen(description)
        finally:
            self._close_tracer()
        raise Frozen

    def watch(self, kinds: Iterable[str]) -> None:
        self._watched = frozenset(kinds)
        self._code.watch(self._watched)

    def sites_seen(self) -> list[Sighting]:
        return self._simulation.scheduler.sites.sites_seen()

    def survey_code(self, skip: Collection[str] | None) -> None:
        """Record when each node first runs each line of the system's own code, except those in ``skip``. None stops this."""
        self._code.survey(skip)

    def code_hits(self) -> list[tuple[int, int, str]]:
        """Return each (time, node, site) that ``survey_code`` has recorded since the last call, with ``now_ns`` times."""
        return [(time_ns - self.started_ns, node, site) for time_ns, node, site in self._code.hits()]

    def fault_begins(self) -> None:
        self._code.fault_begins()

    def release_hold(self, event: WatchedEvent) -> None:
        """Nothing runs between steps, so no node needs to be held."""

    def _report(self, node: int, kind: str) -> None:
        if kind in self._watched:
            self.events.append(WatchedEvent(node, kind, 0, 0))

    # -- clients ------------------------------------------------------------------------------------------------------

    def run_in_clients_box(self, function: Callable[..., object], *arguments: object) -> Helper:
        """Start a traced process that calls ``function(queue, *arguments)``. Its output goes to logs/clients-N.log."""
        near, far = SeqQueue.pair()
        helper = Helper(len(self._helpers), near)
        self._helpers.append(helper)
        try:
            context = self.clients.context(inherited_environment() | FOR_CLIENTS)
            if "PATH" in context.environment:
                context.environment["PATH"] = padded_path(context.environment["PATH"])
            call = pickle.dumps((call_in_context, (context, function, *arguments)))
            helper.pid = self._simulation.start_helper(f"clients-{helper.number}", call, Descriptor(far.fileno()))
        finally:
            far.close()
        return helper

    def _plan_for_clients(self) -> bytes:
        """The plan without the fields that shrinking and replay change, so that the clients' memory layout stays the same."""
        return encode_plan(
            msgspec.structs.replace(self.plan, faults=(), storm=None, duration_ns=SECOND, name="run", virtual=Virtual())
        )

    def start_probe(self) -> None:
        self.clients.probe = self.run_in_clients_box(run_probe, self._plan_for_clients(), self.cluster)

    def poll_leader(self, lazily: bool) -> None:
        if self.clients.probe is not None and defines_leader(self.system):
            with suppress(queue.Full, EOFError):  # leader() may hang; the death of its process is noticed elsewhere
                self.clients.probe.queue.put(msgspec.msgpack.encode(lazily), block=False)

    def start_clients(self, workload: str) -> None:
        self.clients.load = self.run_in_clients_box(
            run_load, self._plan_for_clients(), self.cluster, workload, RUN_DIRECTORY
        )

    def send_to_clients(self, word: str) -> None:
        self.clients.send(word)

    def client_totals(self) -> dict[str, int] | None:
        return self.clients.totals()

    def client_report(self) -> dict[str, Any]:
        return self.clients.report

    def _poll_clients(self) -> None:
        for leader in self.clients.poll_probe():
            if self._nodes[leader].up:
                self.note("leader", (self._nodes[leader].name,), {"asked_ns": self._now_ns})
                self._report(leader, "leader")
        if self.clients.probe is not None and not self.clients.probe.alive():
            raise BackendError(f"the process that calls ready() and leader() has died; see {self.directory / 'logs'}")
        self.clients.poll_load()

    # -- nodes --------------------------------------------------------------------------------------------------------

    def agents(self) -> list[AgentView]:
        return self.clients.describe(
            [AgentView(node.number, node.name, self._roles[node.name], node.up) for node in self._nodes]
        )

    def leader(self) -> int | None:
        return next((number for number in self.clients.leaders if self._nodes[number].up), None)

    def processes(self, name: str) -> list[int]:
        return []

    def written_to_image(self, name: str) -> list[str]:
        return written_to_image(self._tracer.pid if self._tracer else None, SCRATCH / name)

    def listening(self, name: str) -> list[tuple[str, int]]:
        return self._simulation.listening(list(self._roles).index(name))

    def sync_disks(self) -> None:
        self._simulation.sync_disks()

    def disk_counts(self, name: str) -> dict[str, int] | None:
        return self._simulation.disk_counts(list(self._roles).index(name))

    def _select(self, agents: Iterable[int], process: str = "") -> list[VirtualNode]:
        return [self._nodes[one] for one in agents if not process or process in self._nodes[one].parts]

    def kill(self, agents: list[int]) -> Evidence:
        return self.kill_process(agents, "")

    def kill_process(self, agents: list[int], process: str) -> Evidence:
        nodes = self._select(agents, process)
        evidence = {node.name: {"state": "gone"} for node in nodes if node.runs(process)}
        for node in nodes:
            node.kill(process)
        return evidence

    def restart(self, agents: list[int]) -> Evidence:
        nodes = self._select(agents)
        self.kill([node.number for node in nodes if node.up and node.stopping])
        evidence = {node.name: seen for node in nodes if node.up and (seen := node.revive())}
        down = [node for node in nodes if not node.up]
        failures = {node.name: self._replace(node) for node in down if node.wiped}
        for node in down:
            evidence[node.name] = node.start() | failures.get(node.name, {})
            self._report(node.number, "started")
        return self.clients.after_restart(evidence)

    def _replace(self, lost: VirtualNode) -> Evidence:
        """Add a wiped node to the cluster as a new member, unless all nodes were wiped."""
        lost.node = msgspec.structs.replace(lost.node, replaces=not all(node.wiped for node in self._nodes))
        if not lost.node.replaces or not replaces_nodes(self.system):
            return {}
        helper = self.run_in_clients_box(replace_node, self._plan_for_clients(), self.cluster, lost.node, REPLACE_S)
        self._wait(lambda: not helper.alive(), 2 * REPLACE_S)
        failure = f"replace() has not returned within {2 * REPLACE_S:g} s"
        with suppress(queue.Empty, EOFError):
            failure = msgspec.msgpack.decode(helper.queue.get(block=False))
        return {"not_replaced": failure} if failure else {}

    def restart_process(self, agents: list[int], process: str) -> Evidence:
        evidence: Evidence = {}
        for node in self._select(agents, process):
            up, node.parts[process].kept_down = node.up and not node.stopping, False
            evidence |= {node.name: seen} if up and (seen := node.revive()) else {}
        return self.clients.after_restart(evidence)

    def pause(self, agents: list[int]) -> Evidence:
        return self.pause_process(agents, "", True)

    def resume(self, agents: list[int]) -> Evidence:
        return self.pause_process(agents, "", False)

    def pause_process(self, agents: list[int], process: str, on: bool) -> Evidence:
        nodes = [node for node in self._select(agents, process) if node.runs(process)]
        for node in nodes:
            self._simulation.pause(node.number, process or None, on)
        return {node.name: {"state": "stopped" if on else "running"} for node in nodes}

    def terminate(self, agents: list[int], process: str = "", upgrade: bool = False) -> Evidence:
        nodes = self._select(agents, process)
        return {node.name: {"signal": "SIGTERM"} for node in nodes if node.terminate(process, upgrade)}

    def await_exit(self, agents: list[int], within_ns: int, process: str = "") -> Evidence:
        parts = {
            node: [part for part in node.selected(process) if part.expected_to_die]
            for node in self._select(agents, process)
        }
        self._wait(lambda: not any(part.alive for some in parts.values() for part in some), within_ns / 1e9)
        late = [node for node, some in parts.items() if any(part.alive for part in some)]
        evidence = {node.name: {"exit_code": some[0].exit_code} for node, some in parts.items() if some}
        self.kill_process([node.number for node in late], process)
        return evidence | {node.name: {"killed_after_grace": True} for node in late}

    def power_cut(self, agents: list[int], unsynced: str, seed: int) -> Evidence:
        return {node.name: node.cut_power(unsynced, seed) for node in self._select(agents)}

    # -- links, disks, clocks and scheduling --------------------------------------------------------------------------

    def add_links(self, rules: list[LinkRule]) -> Evidence:
        self._link_faults.update(rule.fault for rule in rules)
        return self._simulation.network.links.add(rules)

    def remove_links(self, fault: int) -> Evidence:
        self._link_faults.discard(fault)
        return self._simulation.network.links.remove(fault)

    def links_so_far(self, fault: int) -> Evidence:
        return self._simulation.network.links.so_far(fault)

    def network(self) -> Evidence:
        return self._simulation.traffic()

    def disk_fault(self, fault: int, kind: str, agents: list[int], params: dict[str, Parameter], seed: int) -> Evidence:
        if why := self.unsupported_kinds().get(kind):
            raise NotSupported(why)
        return {node.name: node.disk_fault(fault, kind, params, seed) for node in self._select(agents)}

    def heal_disk(self, fault: int, kind: str, agents: list[int]) -> Evidence:
        return {node.name: node.heal_disk(fault) for node in self._select(agents)}

    def interfere(
        self, fault: int, operation: str, agents: list[int], params: dict[str, Parameter], seed: int
    ) -> Evidence:
        self._injected.add(fault)
        return self._simulation.inject(fault, operation, agents, params, seed)

    def stop_interfering(self, fault: int) -> Evidence:
        self._injected.discard(fault)
        self._simulation.undo(fault)
        return {}

    def slow(self, fault: int, kind: str, agents: list[int], params: dict[str, Parameter]) -> Evidence:
        return self.interfere(fault, kind, agents, params, 0)

    clock_fault = slow

    def unslow(self, fault: int, kind: str, agents: list[int]) -> Evidence:
        return self.stop_interfering(fault)

    heal_clock = unslow

    def damage_memory(self, agents: list[int], params: dict[str, Parameter], seed: int) -> Evidence:
        raise NotSupported(NO_SUCH_FAULT)

    def change_members(self, fault: int, changes: list[MemberChange]) -> Evidence:
        raise NotSupported(NO_SUCH_FAULT)

    def end_change(self, fault: int) -> Evidence:
        return {}

    def heal_everything(self, broken: frozenset[int] = frozenset(), faults: Collection[int] = frozenset()) -> Evidence:
        self.watch(())
        self.events.clear()
        for fault in sorted(self._link_faults.difference(faults)):
            self.remove_links(fault)
        for fault in sorted(self._injected):
            self.stop_interfering(fault)
        for node in self._nodes:
            for fault in list(node.conditions.faults):
                node.heal_disk(fault)
        healed = [node.number for node in self._nodes if node.number not in broken]
        self.resume(healed)
        return {"restarted": restarted} if (restarted := self.restart(healed)) else {}


_: type[BlackBoxBackend] = VirtualBackend  # mypy checks the contract
