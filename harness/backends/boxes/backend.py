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
"""

import os
import select
import socket
import sys
import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import AbstractContextManager, suppress
from functools import partial
from pathlib import Path
from typing import Any, Self

import psutil
from msgspec.structs import replace

from harness.backends.boxes.disk.plain_folder import STORE
from harness.backends.boxes.disk.server import OPERATIONS
from harness.backends.boxes.disks import Disks
from harness.backends.boxes.folders import Folders
from harness.backends.boxes.host import BoxHost
from harness.backends.boxes.image_root import written_to_image
from harness.backends.boxes.leftovers import sanitize
from harness.backends.boxes.machine import abilities
from harness.backends.boxes.members import BoxedNode, NamedProcess
from harness.backends.boxes.messages import ClockStarted, ListSites, NodeSetup, Request, ResetNetwork, Setup, Watch
from harness.backends.boxes.network import NODES_MAX, node_address
from harness.backends.boxes.node import write_files
from harness.backends.boxes.starvation import StarvationMeter, ThreadTimes, thread_times
from harness.backends.client_processes import ClientProcesses, Helper, pending_reports
from harness.backends.contract import BackendError, BlackBoxBackend, CannotRun, Note, WatchedEvent
from harness.backends.exits import EXIT_OUTPUT_LINES
from harness.backends.link_proxy import ProxyConnection
from harness.backends.real_time import NO_MEMORY, NO_OPERATOR, Member, RealTimeBackend, Step
from harness.backends.startup import listening
from harness.clients.context import call_in_context
from harness.clients.processes import replace_node, run_load, run_probe
from harness.errors import UserError
from harness.images.signals import signal_name
from harness.ipc.seq_queue import SeqQueue
from harness.record import assertions
from harness.systems.container import containers, hostnames
from harness.systems.find import folder_of
from harness.systems.hooks import images_of
from harness.systems.incarnation import make_cluster
from harness.systems.placement import first_to_start, machines_of
from harness.systems.resolve import system_of
from harness.systems.secret_values import secrets_of
from harness.systems.system import Cluster, Node, System, replaces_nodes
from nemesis.faults import KINDS, Parameter, beyond_disks, steps_as
from nemesis.faults.disks import DiskSteps
from nemesis.faults.interference import NEEDS_VIRTUAL_TIME
from nemesis.plan import Plan, encode_plan, members
from nemesis.port import AgentView, Evidence, LinkRule, NotSupported
from nemesis.processes import Tree
from nemesis.sites import LOG, Sighting

NO_CLOCKS = "boxes cannot change a program's clock; leave clock faults out, or use torture simulate"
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
        self._folders = Folders(self.data, own_disks=not abilities().disks, images=bool(images_of(system)))
        self.cluster = make_cluster(system, [name for name, _ in names], node_address, self._folders.visible)
        self.machines = machines_of(system, self.cluster, node_address)
        roles = dict(names)
        nodes = [
            BoxedNode(roles.get(node.name, ""), node, system, self.cluster, directory.resolve())
            for node in self.machines
        ]
        super().__init__(directory.resolve(), nodes, note)
        self.clients = ClientProcesses(system, self.cluster, self.directory, self._wait)
        self.disks = Disks()
        self._host: BoxHost | None = None
        self.starved_ns = StarvationMeter(self._thread_times).total_ns

    @classmethod
    def open(cls, plan: Plan, directory: Path, data: Path, note: Note) -> Self:
        return cls(plan, system_of(plan), directory, data, note)

    @staticmethod
    def unsupported_kinds() -> dict[str, str]:
        return unsupported()

    # -- lifecycle ----------------------------------------------------------------------------------------------------

    def start(self) -> None:
        """Create the boxes and disks, and start the nodes that wait for no other. Raises BackendError."""
        require_isolation()
        logs = self.directory / "logs"
        logs.mkdir(parents=True, exist_ok=True)
        (self.directory / assertions.FOLDER).mkdir(exist_ok=True)
        self._folders.make([member.name for member in self._members])
        in_images = containers(self.plan, self.system, Cluster(tuple(self.machines)))
        for member in self._members:
            member.container = in_images.get(member.name)
            if member.container:
                member.container.root.fill(self._folders.backing(member.name))
            write_files(self._folders.backing(member.name), member.describe(empty_disk=True).files)
        near, far = SeqQueue.pair()
        self._proxy = ProxyConnection(near)
        far_ends: list[SeqQueue | socket.socket] = [far]
        if not abilities().disks:
            far_ends += [self.disks.connect(member.id) for member in self._members]
        self._host = host = BoxHost(self._members, logs, self.system.bug_line, self.note, self._on_event)
        host.supervisor.tell(self._setup(), tuple(end.fileno() for end in far_ends))
        for end in far_ends:
            end.close()
        if not self._wait(lambda: host.ready, START_S):
            raise BackendError(f"the boxes were not ready within {START_S:g} s; see {logs}")
        self.restart(first_to_start(self.system, self.cluster))

    def _setup(self) -> Setup:
        return Setup(
            seed=self.plan.seed,
            directory=str(self.directory),
            nodes=tuple(
                NodeSetup(
                    member.name,
                    member.node.address,
                    folder=str(member.node.folder),
                    backing=str(self._folders.backing(member.name)),
                    scratch=str(self._folders.scratch / member.name),
                    hostnames=hostnames(self.system, member.node),
                )
                for member in self._members
            ),
            scratch=str(self._folders.scratch),
            network=not abilities().network,
            disks=not abilities().disks,
            log_events=dict(self.system.log_events),
            secrets=secrets_of(self.plan),
            started_ns=self.started_ns,
            paths=tuple(path or os.getcwd() for path in sys.path),  # noqa: PTH109
            shared=(str(self.directory / assertions.FOLDER), *self._shared),
            sync_calls=not abilities().sync_calls,
        )

    def stop_agents(self) -> None:
        """Ask all programs to stop, and kill those that do not exit."""
        everyone = list(range(len(self._members)))
        self.terminate(everyone)
        self.await_exit(everyone, int(STOP_S * 1e9))

    def close(self) -> None:
        """Kill what is left and turn the disks into plain directories.
        Idempotent, and quick even if a process is stuck."""
        host = self._host
        self._host = None
        try:
            for member in self._members:
                member.expected_to_die = True
                if member.victim is not None:
                    member.victim.kill()
            for member in self._select(self.disks.close()):
                self.note("disk_not_closed", (member.name,), {"files_by_number_in": f"data/{member.name}/{STORE}"})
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
        self.events += self.disks.read_events(select.select(sources, [], [], timeout_s)[0])
        host.poll()
        for leader in self._select(self.clients.poll_probe()):
            if leader.up:
                self.note("leader", (leader.name,), {"asked_ns": time.monotonic_ns()})
                self._on_event(leader.id, "leader", 0)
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
        It logs to clients-N.log."""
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
        return next((number for number in self.clients.leaders if self._members[number].up), None)

    def agents(self) -> list[AgentView]:
        return self.clients.describe(super().agents()[: len(self.cluster.nodes)])

    # -- triggers -----------------------------------------------------------------------------------------------------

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

    def sites_seen(self) -> list[Sighting]:
        """See ``nemesis.sites.SiteHost``."""
        host = self._host
        assert host is not None
        host.sightings = None
        self._send(ListSites())
        self._wait(lambda: host.sightings is not None, START_S)
        return [*(host.sightings or ()), *self.disks.sites_seen()]

    # -- starting and killing nodes -----------------------------------------------------------------------------------

    def _unblocked(self, members: Iterable[BoxedNode]) -> AbstractContextManager[None]:
        return self.disks.released(member.id for member in members)

    def restart(self, agents: list[int]) -> Evidence:
        """Start the nodes that are down, without waiting for readiness.
        On a live node, restart its exited named processes."""
        chosen = self._select(agents)
        self.kill([member.id for member in chosen if member.alive and member.expected_to_die])
        down = [member for member in chosen if not member.alive]
        revived = {member.name: self._restart_processes(member) for member in chosen if member.alive}
        evidence = {name: seen for name, seen in revived.items() if seen}
        began = time.monotonic()
        failures = self._replace_wiped(down)
        with self._unblocked(member for member in down if member.wiped):  # the system's files are written again
            for member in down:
                self.disks.program_starts(member.id)
                self._send(member.start_request(self.plan.seed))
            self._await_start(down)
        for member in down:
            self._check_started(member)
            evidence[member.name] = member.start_evidence(began) | failures.get(member.name, {})
            member.stop_if_empty()
        return self.clients.after_restart(evidence)

    def _may_restart(self, member: BoxedNode) -> bool:
        return member.node in self.cluster.nodes  # otherwise it is a job

    def _down(self) -> list[int]:
        incomplete = [
            member.id for member in self._members if not all(part.alive for part in member.processes.values())
        ]
        return sorted({*super()._down(), *incomplete})

    def _replace_wiped(self, members: list[BoxedNode]) -> dict[str, Evidence]:
        """Add the nodes whose disk is empty to the cluster as new members, unless all disks are empty."""
        wiped = [member for member in members if member.wiped]
        cluster_survives = not all(self._members[node.number].wiped for node in self.cluster.nodes)
        for member in wiped:
            member.node = replace(member.node, replaces=cluster_survives)
        if not wiped or not cluster_survives or not replaces_nodes(self.system):
            return {}
        with self._unblocked(self._members):  # the other nodes must be able to write meanwhile
            failures = {member.name: self._replace(member.node) for member in wiped}
        return {name: {"not_replaced": failure} for name, failure in failures.items() if failure}

    def _replace(self, node: Node) -> str:
        """Call the system's ``replace`` hook. Returns an error message, or ""."""
        helper = self.run_in_clients_box(replace_node, encode_plan(self.plan), self.cluster, node, REPLACE_S)
        if not self._wait(lambda: not helper.alive(), REPLACE_S + END_S, for_system=True):
            return f"replace() did not return within {REPLACE_S + END_S:g} s"
        return str(next(pending_reports(helper), f"the process that ran replace() died; see {self.directory / 'logs'}"))

    def _restart_processes(self, member: BoxedNode) -> Evidence:
        requests = member.restart_requests()
        started = [member.processes[request.program.name] for request in requests]
        with self._unblocked([member] if requests else []):
            for request in requests:
                self._send(request)
            self._await_start(started)
        self._check_started(member)
        return {"started": [part.name for part in started]} if started else {}

    def _await_start(self, parts: Sequence[Member]) -> None:
        if not self._wait(lambda: not any(part.alive and part.victim is None for part in parts), START_S):
            late = ", ".join(one.name for one in parts if not one.up)
            raise BackendError(f"these processes did not start within {START_S:g} s: {late}")

    def _check_started(self, member: BoxedNode) -> None:
        """A program that cannot be executed is a mistake in the system's file,
        never a failure of the system to recover."""
        if member.failure and member.incarnation == 1 and not self._clock_runs:
            raise BackendError(f"{member.name} did not start: {member.failure}")
        if member.failure:
            raise CannotRun(f"{member.name} did not start again: {member.failure}")

    def power_cut(self, agents: list[int], unsynced: str, seed: int) -> Evidence:
        self._check_supported("power")
        members = self._select(agents)
        if not abilities().network:
            self._call("cut_cables", [member.node.address for member in members])
        for member in members:
            member.expected_to_die = True
            if member.victim is not None:
                member.victim.signal(psutil.Process.kill)  # kill each process, so that none sees its disk fail
                member.victim.kill()
        for agent in agents:
            self.disks.controls[agent].power_off()
        killed = self.kill(agents)
        evidence: Evidence = {}
        for member in members:
            lost = self.disks.controls[member.id].power_cut(unsynced, f"{seed}/{member.name}")
            evidence[member.name] = {**killed.get(member.name, {"state": "gone"}), **lost}
            member.boots += 1
            self._send(ResetNetwork(member.id))
        return evidence

    # -- graceful stops, and faults of one named process ---------------------------------------------------------------

    def terminate(self, agents: list[int], process: str = "", upgrade: bool = False) -> Evidence:
        evidence: Evidence = {}
        for member, part in self._parts(agents, process):
            member.node = replace(member.node, upgrades=member.node.upgrades + upgrade)
            if isinstance(part, NamedProcess):
                part.kept_down = True
            if part.victim is None:
                continue
            part.expected_to_die = True
            self._faults.resume([part.victim])
            parents: Iterable[Member] = [part] if process or not member.processes else member.processes.values()
            for parent in parents:
                if isinstance(parent.victim, Tree):
                    parent.victim.signal_children(member.ask_to_stop)
            evidence[member.name] = {"signal": signal_name(member.stop_signal)}
            member.stop_if_empty()
        return evidence

    def await_exit(self, agents: list[int], within_ns: int, process: str = "") -> Evidence:
        parts = [(member, part) for member, part in self._parts(agents, process) if part.expected_to_die]
        waiting = any(part.alive for _, part in parts)
        with self._unblocked(self._members if waiting else []):  # a node may need its peers to shut down
            self._wait(lambda: not any(part.alive for _, part in parts), within_ns / 1e9, for_system=True)
        late = [member for member, part in parts if part.alive]
        evidence: Evidence = {
            one.name: {"exit_code": one.part(one.name_or_first(process)).exit_code} for one, _ in parts
        }
        evidence |= {member.name: {"killed_after_grace": True} for member in late}
        if process:
            self.kill_process([member.id for member in late], process)
        else:
            self.kill([member.id for member in late])
        return evidence

    def kill_process(self, agents: list[int], process: str) -> Evidence:
        parts = self._parts(agents, process)
        for member, _ in parts:
            member.processes[process].kept_down = member.processes[process].expected_to_die = True
        running = [(member, part, part.victim) for member, part in parts if part.victim]
        for _, _, victim in running:
            victim.signal(psutil.Process.kill)
            with suppress(psutil.NoSuchProcess):
                victim.process.resume()  # the parent must reap them, even on a paused node
        with self._unblocked(member for member, _, _ in running):
            if not self._wait(lambda: not any(part.alive for _, part, _ in running), self.death_s):
                raise BackendError(f"process {process} was killed but did not exit within {self.death_s:g} s")
        return {member.name: {"state": victim.state(), "process": process} for member, _, victim in running}

    def restart_process(self, agents: list[int], process: str) -> Evidence:
        evidence: Evidence = {}
        for member, _ in self._parts(agents, process):
            member.processes[process].kept_down = False
            if member.up and not member.expected_to_die and (seen := self._restart_processes(member)):
                evidence[member.name] = seen
        return self.clients.after_restart(evidence)

    def pause_process(self, agents: list[int], process: str, on: bool) -> Evidence:
        victims = [part.victim for _, part in self._parts(agents, process) if part.victim is not None]
        return self._faults.pause(victims) if on else self._faults.resume(victims)

    def _parts(self, agents: list[int], process: str) -> list[tuple[BoxedNode, Member]]:
        """Return (node, process) for each node that has the named process. With an empty name, return (node, node)."""
        self.listen()
        return [
            (member, member.part(process))
            for member in self._select(agents)
            if not process or process in member.processes
        ]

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
        return {} if abilities().network else super().network()

    def disk_fault(self, fault: int, kind: str, agents: list[int], params: dict[str, Parameter], seed: int) -> Evidence:
        self._check_supported(kind)
        steps = steps_as(kind, DiskSteps)
        evidence: Evidence = {}
        for member in self._select(agents):
            evidence[member.name] = self.disks.inject(member.id, fault, kind, steps, params, f"{seed}/{member.name}")
            if steps.operation == "wipe":
                member.wiped = True
                member.boots += 1
        return evidence

    def heal_disk(self, fault: int, kind: str, agents: list[int]) -> Evidence:
        return {
            member.name: self.disks.heal(member.id, fault)
            for member in self._select(agents)
            if member.id in self.disks.controls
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
        for node, fault in self.disks.active_faults():
            step(f"disk of {self._members[node].name}", partial(self.heal_disk, fault, "", [node]))

    # -- diagnosis ----------------------------------------------------------------------------------------------------

    def last_lines(self, name: str, count: int = EXIT_OUTPUT_LINES, process: str = "") -> list[str]:
        return self._named(name).last_lines(count, process)

    def _thread_times(self) -> list[ThreadTimes]:
        """A disk server counts as a part of its node, which waits for it in every file operation."""
        servers = self._host.disk_pids if self._host else {}
        return [thread_times([*self.processes(member.name), *servers.get(member.id, ())]) for member in self._members]

    def written_to_image(self, name: str) -> list[str]:
        return written_to_image(self._root_pid(), self._folders.scratch / name)

    def listening(self, name: str) -> list[tuple[str, int]]:
        return next(filter(None, map(listening, self.processes(name))), [])

    def disk_counts(self, name: str) -> dict[str, int] | None:
        disk = self.disks.controls.get(self._named(name).id)
        return None if disk is None else disk.counts()


def require_isolation() -> None:
    """Raises UserError if this host cannot protect its files from being overwritten by the nodes."""
    available = abilities()
    if available.boxes:
        raise BackendError(f"this machine cannot run boxes: {available.boxes}")
    cause = available.private or available.isolation
    if cause:
        raise UserError(f"nothing was started, because nodes could overwrite this machine's files. The cause: {cause}")


def _shared_directories(system: System) -> list[str]:
    """Raises UserError."""
    named: Any = system.shared_directories
    names = [named] if isinstance(named, str | Path) else named
    paths = [(folder_of(system) / Path(name).expanduser()).resolve() for name in names]
    for path in paths:
        if not path.is_dir():
            raise UserError(f"shared_directories names {path}, which is not a directory; create it first")
    return [str(path) for path in paths]


def unsupported() -> dict[str, str]:
    """Kind of fault -> why it cannot be injected into boxed programs on this machine, and what to do."""
    available = abilities()
    missing = {
        "link": available.network,
        "disk": available.disks,
        "clock": NO_CLOCKS,
        "simulation": NEEDS_VIRTUAL_TIME,
        "memory": NO_MEMORY,
        "members": NO_OPERATOR,
    }
    kinds = {kind.name: missing.get(kind.device, "") for kind in KINDS.values()} | {"power": available.disks}
    return beyond_disks(OPERATIONS) | {kind: why for kind, why in kinds.items() if why}


_: type[BlackBoxBackend] = BoxesBackend  # mypy checks the contract
