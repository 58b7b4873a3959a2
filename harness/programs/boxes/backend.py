"""The ``boxes`` backend: it runs unmodified programs, and injects faults into them.

* A node is *up* when its program runs. A probe in the clients' box finds out whether it is ready.
* Kill: the program dies with all its descendants. Its machine stays up, so connections are closed and new ones refused.
* Power cut: the machine sends nothing more, and its disk loses what was not synced. The next incarnation boots a new
  machine with the same address and disk.
* A trigger can block (*hold*) a disk. To avoid deadlock, a starting node touches no other node's disk, and every wait
  for a node first releases that node's disk (``Disks.released``). As a last resort, a hold times out
  (``disk/server.py``).
* The evidence that a fault took effect is measured: process states from /proc,
  and counters from the switch and the disks.
* Faults that this machine cannot inject are listed in ``unsupported``, and raise NotSupported.

``members.py`` holds the state of each node. As everywhere in the backend interface, ``agents`` is a list of node
numbers, and ``process`` names one of a node's several programs, or is "" for the whole node.
"""

import os
import socket
import sys
import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import AbstractContextManager
from functools import cached_property, partial
from multiprocessing.connection import wait as wait_readable
from pathlib import Path
from typing import Any, Self

from msgspec.structs import replace

from harness.backends.client_processes import ClientProcesses, Helper, pending_reports
from harness.backends.contract import BackendError, BlackBoxBackend, CannotRun, Note, WatchedEvent
from harness.backends.exits import EXIT_OUTPUT_LINES
from harness.backends.isolation.leftovers import sanitize
from harness.backends.isolation.network import NODES_MAX, node_address
from harness.backends.isolation.written_files import written_files
from harness.backends.link_proxy import ProxyConnection
from harness.backends.logged_leader import LoggedLeader
from harness.backends.memory_limit import MemoryLimit
from harness.backends.needed_lines import patterns_of
from harness.backends.open_files import listening
from harness.backends.probe.abilities import abilities, require_boxes, why_no_virtual_time
from harness.backends.probe.advice import on_one_line
from harness.backends.real_time import NO_MEMORY, NO_OPERATOR, Member, RealTimeBackend, Step
from harness.backends.restored_files import RESTORATION
from harness.errors import HarnessFault, UserError
from harness.host import python_memory
from harness.programs.boxes.children import ChildFaults, awaited_locks
from harness.programs.boxes.disk.plain_folder import STORE
from harness.programs.boxes.disk.server import OPERATIONS
from harness.programs.boxes.disk.size_limit import PlainFolders
from harness.programs.boxes.disks import Disks
from harness.programs.boxes.folders import Folders
from harness.programs.boxes.group_traffic import relies_on_ipv6_loopback, undelivered_kinds
from harness.programs.boxes.host import BoxHost
from harness.programs.boxes.log_tap import why_untapped
from harness.programs.boxes.members import BoxedNode
from harness.programs.boxes.messages import ClockStarted, ListSites, NodeSetup, Request, ResetNetwork, Setup, Watch
from harness.programs.boxes.node import write_files
from harness.programs.boxes.starvation import StarvationMeter, ThreadTimes, thread_times, waits_for_disk
from harness.programs.clients.context import call_in_context
from harness.programs.clients.processes import replace_node, run_load, run_probe
from harness.record import assertions
from harness.record.redaction.masking import PLACEHOLDER, Mask
from harness.system_kind import kind_for
from harness.systems.launching.container import containers, hostnames
from harness.systems.launching.node_command import make_cluster
from harness.systems.launching.placement import first_to_start, machines_of
from harness.systems.loading.find import folder_of
from harness.systems.loading.from_plan import system_of
from harness.systems.loading.hooks import images_of, log_files_of
from harness.systems.loading.secret_values import secrets_of
from harness.systems.root_files.signals import signal_name
from harness.systems.system import Cluster, Node, System, replaces_nodes
from nemesis.backend_interface import AgentView, Evidence, LinkRule, NotSupported
from nemesis.faults import KINDS, Parameter, beyond_disks, steps_as
from nemesis.faults.disks import DiskSteps
from nemesis.faults.interference import NEEDS_VIRTUAL_TIME
from nemesis.plan import Plan, encode_plan, members
from nemesis.processes import Victim
from nemesis.tolerance.damaged_nodes import replacement_evidence
from nemesis.triggers import SAID
from nemesis.triggers.sites import LOG, Sighting
from paxos_impl.ipc.seq_queue import SeqQueue

NO_CLOCKS = "boxes cannot change a program's clock; leave clock faults out, or use torture simulate"
NO_VIRTUAL_TIME = "this fault needs virtual time, which this machine lacks; leave it out, or see torture doctor"
START_S = 60.0
STOP_S = 2.0
"""How long programs get to shut down at the end of a run, when everything has been checked."""
REPLACE_S = 10.0
"""How long the system's ``replace`` hook is retried."""
END_S = 5.0
"""The extra time, after ``REPLACE_S``, that the process which calls the hook may take to exit."""


class BoxesBackend(RealTimeBackend[BoxedNode]):
    """Implements ``contract.BlackBoxBackend``. The nodes' disks are stored in ``data``."""

    switch_log = "switch.log"
    nodes_listen = True

    def __init__(self, plan: Plan, system: System, directory: Path, data: Path, note: Note) -> None:
        self.plan = plan
        self.system = system
        self.data = data.resolve()
        self.unsupported = unsupported()
        self._shared = _shared_directories(system)
        names = members(plan.cluster)
        if len(names) > NODES_MAX:
            raise BackendError(f"{len(names)} nodes are too many: boxes support at most {NODES_MAX}")
        self._folders = Folders(self.data, own_disks=abilities().has_disks, images=bool(images_of(system)))
        self.cluster = make_cluster(system, [name for name, _ in names], node_address, self._folders.visible)
        self.machines = machines_of(system, self.cluster, node_address)
        """The cluster's nodes, followed by the *jobs*: services that run once, before the load."""
        roles = dict(names)
        nodes = [
            BoxedNode(roles.get(spec.name, ""), spec, system, self.cluster, directory.resolve())
            for spec in self.machines
        ]
        super().__init__(directory.resolve(), nodes, note)
        self.clients = ClientProcesses(system, self.cluster, self.directory, self._wait)
        self._logged_leader = LoggedLeader(plan, system, self._incarnation_of)
        self.disks = Disks()
        plain = {} if abilities().has_disks else {node.name: self._folders.backing(node.name) for node in nodes}
        self._plain_folders = PlainFolders(plain, plan.virtual.disk_mb << 20)
        self._memory = MemoryLimit([node.name for node in nodes], self.processes, plan.virtual.memory_mb)
        self._host: BoxHost | None = None
        self.starved_ns = StarvationMeter(self._thread_times, self._waits_for_host_disk).total_ns

        forked = ChildFaults(self._nodes, self._faults, self.listen, self._unblocked, self.note)
        self.children = forked.children
        self.kill_child = forked.kill_child
        self.pause_child = forked.pause_child
        self.stutter_process = forked.stutter_process
        self.release_processes = forked.release_processes
        self.identity_of = python_memory.identity_of
        self.held_locks = python_memory.held_locks
        self.awaited_locks = awaited_locks

    @classmethod
    def open(cls, plan: Plan, directory: Path, data: Path, note: Note) -> Self:
        return cls(plan, system_of(plan), directory, data, note)

    @staticmethod
    def unsupported_kinds() -> dict[str, str]:
        return unsupported()

    # -- lifecycle ----------------------------------------------------------------------------------------------------

    def start(self) -> None:
        """Create the boxes and disks, and start the nodes that wait for no other. Raises BackendError."""
        require_boxes()
        if why := why_untapped(log_files_of(self.system), has_disks=abilities().has_disks):
            raise UserError(why)
        logs = self.directory / "logs"
        logs.mkdir(parents=True, exist_ok=True)
        (self.directory / assertions.FOLDER).mkdir(exist_ok=True)
        self._folders.make([node.name for node in self._nodes])
        in_images = containers(self.plan, self.system, Cluster(tuple(self.machines)))
        for node in self._nodes:
            node.container = in_images.get(node.name)
            if node.container:
                node.container.root.fill(self._folders.backing(node.name))
            write_files(self._folders.backing(node.name), node.describe(empty_disk=True).files)
        near, far = SeqQueue.pair()
        self._proxy = ProxyConnection(near)
        far_ends: list[SeqQueue | socket.socket] = [far]
        if abilities().has_disks:
            far_ends += [self.disks.connect(node.id) for node in self._nodes]
        self._host = host = BoxHost(self._nodes, self.disks, logs, self.system.bug_line, self.note, self._on_event)
        host.supervisor.tell(self._setup(), tuple(end.fileno() for end in far_ends))
        for end in far_ends:
            end.close()
        if not self._wait(lambda: host.ready, START_S):
            raise BackendError(f"the boxes were not ready within {START_S:g} s; see {logs}")
        self.disks.ask_all("set_size", self.plan.virtual.disk_mb << 20)
        self.restart(first_to_start(self.system, self.cluster))

    def _setup(self) -> Setup:
        return Setup(
            seed=self.plan.seed,
            directory=str(self.directory),
            nodes=tuple(
                NodeSetup(
                    node.name,
                    node.spec.address,
                    folder=str(node.spec.folder),
                    backing=str(self._folders.backing(node.name)),
                    scratch=str(self._folders.scratch / node.name),
                    hostnames=hostnames(self.system, node.spec),
                )
                for node in self._nodes
            ),
            scratch=str(self._folders.scratch),
            network=abilities().has_network,
            disks=abilities().has_disks,
            log_events=dict(self.system.log_events),
            log_files=log_files_of(self.system),
            line_patterns=patterns_of(self.system),
            stamp_decimals=kind_for(self.plan).stamp_decimals,
            limits_output=not self.plan.virtual.processor_s,
            secrets=secrets_of(self.plan),
            started_ns=self.started_ns,
            paths=tuple(path or os.getcwd() for path in sys.path),  # noqa: PTH109
            shared=(str(self.directory / assertions.FOLDER), *self._shared),
            sync_calls=abilities().has_sync_calls,
            restoration=RESTORATION.get(),
            shared_localhost=self.plan.cluster.shared_localhost,
            shared_unix_sockets=self.plan.cluster.shared_unix_sockets and abilities().has_sync_calls,
        )

    def _runs_host_files(self, node: BoxedNode) -> bool:
        return not node.container

    def stop_agents(self) -> None:
        """Ask all programs to stop, and kill those that do not exit."""
        everyone = list(range(len(self._nodes)))
        self.terminate(everyone)
        self.await_exit(everyone, int(STOP_S * 1e9))

    def close(self) -> None:
        """Kill what is left and turn the disks into plain directories.

        Idempotent, and quick even if a process is stuck.
        """
        host = self._host
        self._host = None
        try:
            for node in self._nodes:
                node.kill()
            for node in self._select(self.disks.close()):
                self.note("disk_not_closed", (node.name,), {"files_by_number_in": f"data/{node.name}/{STORE}"})
        finally:
            self._close_proxy()
            if host is not None:
                host.close()
            self._faults.heal()
            sanitize(self.directory / assertions.FOLDER)
            self._folders.finish()

    def listen(self, timeout_s: float = 0.0) -> None:
        host = self._host
        if host is None:
            return
        timeout_s = 0.0 if self.disks.has_events() or host.supervisor.pending else timeout_s
        sources: list[Any] = [host.supervisor.control, *self.disks.controls.values()]
        readable = wait_readable(sources, timeout_s)
        try:
            self.events += self.disks.read_events(readable)
        except HarnessFault:  # a disk server has ended, and the supervisor is about to say how
            wait_readable([host.supervisor.control], STOP_S)
            host.poll()
            raise
        host.poll()
        self._plain_folders.check()
        self._memory.check()
        for leader in self._select(self.clients.poll_probe()):
            if leader.up:
                self.note("leader", (leader.name,), {"asked_ns": time.monotonic_ns()})
                self._on_event(leader.id, "leader")
        if self.clients.poll_load():
            self.silent_probes = 0

    def _send(self, request: Request) -> None:
        assert self._host is not None
        self._host.supervisor.tell(request)

    def _root_pid(self) -> int | None:
        host = self._host
        return None if host is None else host.supervisor.process.pid

    def _probe(self) -> None:
        super()._probe()
        self.disks.ask_all("ping")

    def _announce_start(self) -> None:
        if self._host is not None:
            self._send(ClockStarted(self.started_ns))

    # -- clients ------------------------------------------------------------------------------------------------------

    def run_in_clients_box(self, function: Callable[..., object], *arguments: object) -> Helper:
        """Start a process that calls ``function(queue, *arguments)``, which must be picklable.

        It logs to clients-N.log.
        """
        assert self._host is not None
        helper = self._host.start_helper(call_in_context, (self.clients.context(os.environ), function, *arguments))
        if not self._wait(lambda: helper.pid is not None or not helper.alive(), START_S) or not helper.alive():
            raise BackendError(f"no process could be started in the clients' box; see {self.directory / 'logs'}")
        return helper

    def start_probe(self) -> None:
        self.clients.probe = self.run_in_clients_box(run_probe, encode_plan(self.plan), self.cluster)

    def start_clients(self, workload: str) -> None:
        arguments = (encode_plan(self.plan), self.cluster, workload, str(self.directory))
        self.clients.load = self.run_in_clients_box(run_load, *arguments)

    def send_to_clients(self, word: str) -> None:
        self.clients.send(word)

    def client_totals(self) -> dict[str, int] | None:
        return self.clients.totals()

    def client_report(self) -> dict[str, Any]:
        return self.clients.report

    def leader(self) -> int | None:
        named = (number for number in self.clients.leaders if self._nodes[number].up)
        return next(named, self._logged_leader.current())

    def _incarnation_of(self, number: int) -> int | None:
        node = self._nodes[number]
        return node.incarnation if node.up else None

    def agents(self) -> list[AgentView]:
        without_jobs = super().agents()[: len(self.cluster.nodes)]
        return self.clients.describe(without_jobs)

    # -- triggers -----------------------------------------------------------------------------------------------------

    def _on_event(self, agent: int, kind: str, number: int = 0) -> None:
        super()._on_event(agent, kind, number)
        if kind.startswith(SAID):
            event = kind.removeprefix(SAID)
            if self._logged_leader.observe(agent, self._nodes[agent].incarnation, event):
                super()._on_event(agent, "leader")

    def watch(self, kinds: Iterable[str]) -> None:
        """Report these kinds of event. A disk blocks a watched file operation until ``release_hold`` is called."""
        watched = frozenset(kinds)
        if self._watched == watched:
            return
        self._watched = watched
        if self._host is not None:
            self._send(Watch(sorted(kind for kind in watched if kind.startswith(LOG))))
        self.disks.watch(watched)

    def release_hold(self, event: WatchedEvent) -> None:
        self.disks.release(event)

    @cached_property
    def _mask(self) -> Mask:
        return Mask(secrets_of(self.plan))

    def sites_seen(self) -> list[Sighting]:
        """See ``nemesis.triggers.sites.SiteHost``."""
        host = self._host
        assert host is not None
        host.sightings = None
        self._send(ListSites())
        self._wait(lambda: host.sightings is not None, START_S)
        ignored = {view.id for view in self.agents() if view.trust.trusted}
        on_disks = (
            seen._replace(site=PLACEHOLDER.sub("*", self._mask.text(seen.site))) for seen in self.disks.sites_seen()
        )
        return [seen for seen in (*(host.sightings or ()), *on_disks) if seen.node not in ignored]

    # -- starting and killing nodes -----------------------------------------------------------------------------------

    def _unblocked(self, nodes: Iterable[BoxedNode]) -> AbstractContextManager[None]:
        return self.disks.released(node.id for node in nodes)

    def restart(self, agents: list[int]) -> Evidence:
        """Start the nodes that are down, without waiting for readiness.

        On a live node, restart its exited named processes.
        """
        chosen = self._select(agents)
        still_stopping = [node.id for node in chosen if node.alive and node.expected_to_die]
        self.kill(still_stopping)
        down = [node for node in chosen if not node.alive]
        evidence: Evidence = {}
        for node in chosen:
            if node.alive:
                evidence |= self._start_exited_processes(node)
        evidence |= self._start_nodes(down)
        return self.clients.after_restart(evidence)

    def _start_nodes(self, down: list[BoxedNode]) -> Evidence:
        evidence: Evidence = {}
        began = time.monotonic()
        replacements = self._replace_wiped(down)
        with self._unblocked(node for node in down if node.wiped):  # the system's files are written again
            for node in down:
                self.disks.program_starts(node.id)
                self._send(node.prepare_start(self.plan.seed))
            self._await_start(down)
        for node in down:
            self._check_started(node)
            evidence[node.name] = node.start_evidence(began) | replacements.get(node.name, {})
            node.stop_if_empty()
        return evidence

    def _may_restart(self, node: BoxedNode) -> bool:
        return node.spec in self.cluster.nodes  # otherwise it is a job

    def _down(self) -> list[int]:
        incomplete = [node.id for node in self._nodes if not all(process.alive for process in node.processes.values())]
        return sorted({*super()._down(), *incomplete})

    def _replace_wiped(self, nodes: list[BoxedNode]) -> dict[str, Evidence]:
        """Add the nodes whose disk is empty to the cluster as new members, unless all disks are empty."""
        wiped = [node for node in nodes if node.wiped]
        cluster_survives = not all(self._nodes[spec.number].wiped for spec in self.cluster.nodes)
        for node in wiped:
            node.spec = replace(node.spec, replaces=cluster_survives)
        if not wiped or not cluster_survives or not replaces_nodes(self.system):
            return {}
        with self._unblocked(self._nodes):  # the other nodes must be able to write meanwhile
            failures = {node.name: self._replace(node.spec) for node in wiped}
        return {name: replacement_evidence(failure) for name, failure in failures.items()}

    def _replace(self, spec: Node) -> str:
        """Call the system's ``replace`` hook. Returns an error message, or ""."""
        helper = self.run_in_clients_box(replace_node, encode_plan(self.plan), self.cluster, spec, REPLACE_S)
        if not self._wait(lambda: not helper.alive(), REPLACE_S + END_S, for_system=True):
            return f"replace() did not return within {REPLACE_S + END_S:g} s"
        return str(next(pending_reports(helper), f"the process that ran replace() died; see {self.directory / 'logs'}"))

    def _start_exited_processes(self, node: BoxedNode) -> Evidence:
        requests = node.prepare_process_restarts()
        started = [node.processes[request.program.name] for request in requests]
        with self._unblocked([node] if requests else []):
            for request in requests:
                self.disks.process_starts(node.id, request.program.name)
                self._send(request)
            self._await_start(started)
        self._check_started(node)
        return {node.name: {"started": [process.name for process in started]}} if started else {}

    def _await_start(self, targets: Sequence[Member]) -> None:
        if not self._wait(lambda: not any(target.starting for target in targets), START_S):
            late = ", ".join(target.name for target in targets if not target.up)
            raise BackendError(f"these processes did not start within {START_S:g} s: {late}")

    def _check_started(self, node: BoxedNode) -> None:
        """A program that cannot be executed is a mistake in the system's file.

        It is never a failure of the system to recover.
        """
        if node.failure and node.incarnation == 1 and not self._clock_runs:
            raise BackendError(f"{node.name} did not start: {node.failure}")
        if node.failure:
            raise CannotRun(f"{node.name} did not start again: {node.failure}")

    def power_cut(self, agents: list[int], unsynced: str, seed: int) -> Evidence:
        """Cut the cables first, so that peers see no connection close. ``disk/control.py`` explains the later steps."""
        self._check_supported("power")
        nodes = self._select(agents)
        if abilities().has_network:
            self._call("cut_cables", [node.spec.address for node in nodes])
        for node in nodes:
            node.kill_before_power_cut()
        for agent in agents:
            self.disks.controls[agent].power_off()
        killed = self.kill(agents)
        evidence: Evidence = {}
        for node in nodes:
            lost = self.disks.controls[node.id].power_cut(unsynced, f"{seed}/{node.name}")
            evidence[node.name] = {**killed.get(node.name, {"state": "gone"}), **lost}
            node.boots += 1
            self._send(ResetNetwork(node.id))
        return evidence

    # -- graceful stops, and faults of one named process ---------------------------------------------------------------

    def terminate(self, agents: list[int], process: str = "", upgrade: bool = False) -> Evidence:
        """Send the stop signal. With ``upgrade``, the system's hooks start the next version afterwards."""
        evidence: Evidence = {}
        for node in self._nodes_with(process, agents):
            if upgrade:
                node.spec = replace(node.spec, upgrades=node.spec.upgrades + 1)
            if node.terminate(process, self._faults):
                evidence[node.name] = {"signal": signal_name(node.stop_signal)}
        return evidence

    def await_exit(self, agents: list[int], within_ns: int, process: str = "") -> Evidence:
        """Wait for what ``terminate`` has signalled, and kill whatever takes too long."""
        stopping = [node for node in self._nodes_with(process, agents) if node.target(process).expected_to_die]

        def still_alive() -> list[BoxedNode]:
            return [node for node in stopping if node.target(process).alive]

        if still_alive():
            with self._unblocked(self._nodes):  # a node may need its peers to shut down
                self._wait(lambda: not still_alive(), within_ns / 1e9, for_system=True)
        late = still_alive()
        evidence: Evidence = {node.name: {"exit_code": node.exit_code_of(process)} for node in stopping}
        evidence |= {node.name: {"killed_after_grace": True} for node in late}
        if process:
            self.kill_process([node.id for node in late], process)
        else:
            self.kill([node.id for node in late])
        return evidence

    def kill_process(self, agents: list[int], process: str) -> Evidence:
        nodes = self._nodes_with(process, agents)
        running = [node for node in nodes if node.processes[process].up]
        victims = _victims_of(running, process)
        for node in nodes:
            node.processes[process].kill_and_keep_down()
        with self._unblocked(running):
            if not self._wait(lambda: not any(node.processes[process].alive for node in running), self.death_s):
                raise BackendError(f"process {process} was killed but did not exit within {self.death_s:g} s")
        return {victim.name: {"state": victim.state(), "process": process} for victim in victims}

    def restart_process(self, agents: list[int], process: str) -> Evidence:
        evidence: Evidence = {}
        for node in self._nodes_with(process, agents):
            node.processes[process].kept_down = False
            if node.up and not node.expected_to_die:
                evidence |= self._start_exited_processes(node)
        return self.clients.after_restart(evidence)

    def pause_process(self, agents: list[int], process: str, on: bool) -> Evidence:
        victims = _victims_of(self._nodes_with(process, agents), process)
        return self._faults.pause(victims) if on else self._faults.resume(victims)

    def _victim_of(self, node: BoxedNode, process: str) -> Victim | None:
        return node.target(process).victim if not process or process in node.processes else None

    def _nodes_with(self, process: str, agents: list[int]) -> list[BoxedNode]:
        """Read the pending notices, and return those of the nodes that have this process."""
        self.listen()
        return [node for node in self._select(agents) if not process or process in node.processes]

    # -- links, disks and clocks --------------------------------------------------------------------------------------

    def add_links(self, rules: list[LinkRule]) -> Evidence:
        if rules:
            self._check_supported(rules[0].kind)
        return super().add_links(rules)

    def remove_links(self, fault: int) -> Evidence:
        return super().remove_links(fault) if fault in self._links_on else {}

    def links_so_far(self, fault: int) -> Evidence:
        return super().links_so_far(fault) if fault in self._links_on else {}

    def network(self) -> Evidence:
        if not abilities().has_network:
            return {}
        traffic = super().network()
        pids = [node.victim.process.pid for node in self._nodes if node.victim is not None]
        has_cables = "packets_to_groups" in traffic
        undelivered = [] if has_cables else undelivered_kinds(pids)
        if self.plan.cluster.shared_localhost:
            if not has_cables:
                undelivered.append("shared localhost")
            elif any(map(relies_on_ipv6_loopback, pids)):
                undelivered.append("shared ::1")
        return traffic | ({"refused_calls": undelivered} if undelivered else {})

    def disk_fault(self, fault: int, kind: str, agents: list[int], params: dict[str, Parameter], seed: int) -> Evidence:
        self._check_supported(kind)
        steps = steps_as(kind, DiskSteps)
        evidence: Evidence = {}
        for node in self._select(agents):
            evidence[node.name] = self.disks.inject(node.id, fault, kind, steps, params, f"{seed}/{node.name}")
            if steps.operation == "wipe":
                node.wiped = True
                node.boots += 1
        return evidence

    def heal_disk(self, fault: int, kind: str, agents: list[int]) -> Evidence:
        return {
            node.name: self.disks.heal(node.id, fault)
            for node in self._select(agents)
            if node.id in self.disks.controls
        }

    def sync_disks(self) -> None:
        self.disks.ask_all("sync_all")

    def clock_fault(self, fault: int, kind: str, agents: list[int], params: dict[str, Parameter]) -> Evidence:
        raise NotSupported(NO_CLOCKS)

    def _check_supported(self, kind: str) -> None:
        why = self.unsupported.get(kind)
        if why:
            raise NotSupported(why)

    def _heal_devices(self, step: Step) -> None:
        for number, fault in self.disks.active_faults():
            step(f"disk of {self._nodes[number].name}", partial(self.heal_disk, fault, kind="", agents=[number]))

    # -- diagnosis ----------------------------------------------------------------------------------------------------

    def last_lines(self, name: str, count: int = EXIT_OUTPUT_LINES, process: str = "") -> list[str]:
        return self._named(name).last_lines(count, process)

    def _thread_times(self) -> list[ThreadTimes]:
        """A disk server counts as a process of its node, which waits for it in every file operation."""
        servers = self._host.disk_pids if self._host else {}
        return [thread_times([*self.processes(node.name), *servers.get(node.id, ())]) for node in self._nodes]

    def _waits_for_host_disk(self) -> bool:
        """A node with a disk server also waits for injected delays, so only that server counts."""
        servers = self._host.disk_pids if self._host else {}
        return any(waits_for_disk(servers.get(node.id) or self.processes(node.name)) for node in self._nodes)

    def files_outside_disk(self, name: str) -> dict[str, Path]:
        return written_files(self._root_pid(), self._folders.scratch / name)

    def listening(self, name: str) -> list[tuple[str, int]]:
        """A node's processes share one network namespace, so any that is still alive can show all its listeners."""
        return next(filter(None, map(listening, self.processes(name))), [])

    def disk_counts(self, name: str) -> dict[str, int] | None:
        disk = self.disks.controls.get(self._named(name).id)
        return None if disk is None else disk.counts()


def _victims_of(nodes: list[BoxedNode], process: str) -> list[Victim]:
    """The handles for signalling this process, on the nodes where it is up. Each has the name of its node."""
    targets = [node.target(process) for node in nodes]
    return [target.victim for target in targets if target.victim is not None]


def _shared_directories(system: System) -> list[str]:
    """Raises UserError."""
    named: Any = system.shared_directories or ()
    names = [named] if isinstance(named, str | Path) else named
    paths = [(folder_of(system) / Path(name).expanduser()).resolve() for name in names]
    for path in paths:
        if not path.is_dir():
            raise UserError(f"shared_directories names {path}, which is not a directory; create it first")
    return [str(path) for path in paths]


def unsupported() -> dict[str, str]:
    """Kind of fault -> why it cannot be injected into boxed programs on this machine, and what to do."""
    why_missing = abilities()
    no_disks = on_one_line(why_missing.disks)
    has_virtual_time = not why_no_virtual_time()
    missing = {
        "link": on_one_line(why_missing.network),
        "disk": no_disks,
        "clock": NO_CLOCKS if has_virtual_time else NO_VIRTUAL_TIME,
        "simulation": NEEDS_VIRTUAL_TIME if has_virtual_time else NO_VIRTUAL_TIME,
        "memory": NO_MEMORY,
        "members": NO_OPERATOR,
    }
    kinds = {kind.name: missing.get(kind.device, "") for kind in KINDS.values()} | {"power": no_disks}
    return beyond_disks(OPERATIONS) | {kind: why for kind, why in kinds.items() if why}


_: type[BlackBoxBackend] = BoxesBackend  # mypy checks the contract
