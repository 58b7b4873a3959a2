"""The nodes of the backend ``boxes``: unmodified programs, and the faults that can hit them.

* A node is *up* when its program runs. The clients' box probes whether it is ready.
* Kill: the program dies with all its descendants. Its machine stays, so connections are closed and new ones refused.
* Power cut: the machine sends nothing more, and its disk loses what was not synced. The next incarnation boots a new machine
  with the same address and disk.
* No wait depends on a disk that is held for a trigger: a starting node touches no other node's disk, and every wait for a
  node releases its own (``_disks_released``). As a last resort a hold expires (``disk/server.py``).
* The evidence of a fault is observed: process states from /proc, and counters from the switch and from the disks.
* Faults that this machine cannot inject are listed in ``unsupported``, and raise NotSupported.
"""

from __future__ import annotations

import os
import pickle
import select
import socket
import sys
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path

import msgspec
import psutil

from harness.backends.boxes.disk.control import CLOSE_S, MOMENTS, DiskControl
from harness.backends.boxes.disk.plain_folder import STORE
from harness.backends.boxes.disk.server import OPERATIONS
from harness.backends.boxes.folders import Folders
from harness.backends.boxes.machine import abilities
from harness.backends.boxes.members import BoxedNode, NamedProcess
from harness.backends.boxes.network import NODES_MAX, node_address
from harness.backends.boxes.node import write_files
from harness.backends.boxes.orders import (
    Began,
    Ended,
    Exited,
    Failed,
    Help,
    Order,
    Place,
    Reached,
    Ready,
    Renew,
    Said,
    Setup,
    Started,
    Survey,
    Surveyed,
    Watch,
)
from harness.backends.boxes.supervisor import Supervisor
from harness.backends.contract import BackendError, CannotRun, Note, WatchedEvent
from harness.backends.endings import BUG_LINES, SAID_LINES, exit_evidence
from harness.backends.link_proxy import Line
from harness.backends.real_time import NO_MEMORY, NO_OPERATOR, Member, RealTimeBackend, Step
from harness.backends.with_load import Helper
from harness.errors import UserError
from harness.ipc.seq_queue import SeqQueue
from harness.record import assertions
from harness.record.log_lines import last_lines
from harness.systems.container import containers, hostnames
from harness.systems.hooks import images_of
from harness.systems.incarnation import make_cluster, source_name
from harness.systems.system import Node, System
from nemesis.faults import DISK_COUNTERS, KINDS, Parameter, beyond_disks, steps_as
from nemesis.faults.disks import DiskCondition, DiskSteps
from nemesis.faults.interference import NEEDS_VIRTUAL_TIME
from nemesis.plan import Plan, members
from nemesis.port import Evidence, LinkRule, NotSupported
from nemesis.processes import Tree
from nemesis.sites import FILE, LOG, Sighting

NO_CLOCKS = "boxes cannot change a program's clock; leave clock faults out, or use torture simulate"
START_S = 60.0
DEATH_S = RealTimeBackend.death_s
STOP_S = 2.0
"""How long programs get to shut down at the end of a run, when everything has been checked."""
GONE_S = 30.0
"""Longest wait for a killed program and all that it started to be gone: on a full machine that takes seconds."""


class BoxedCluster(RealTimeBackend[BoxedNode]):
    """Implements ``nemesis.port.World``. ``plan``: in real time; ``data``: where the disks are kept."""

    death_s = GONE_S
    switch_log = "switch.log"
    _supervisor: Supervisor | None = None

    def __init__(self, plan: Plan, system: System, directory: Path, data: Path, note: Note) -> None:
        self.plan = plan
        self.system = system
        self.data = data.resolve()
        self.unsupported = unsupported()
        names = members(plan.cluster)
        if len(names) > NODES_MAX:
            raise BackendError(f"{len(names)} nodes are too many: boxes support at most {NODES_MAX}")
        self._folders = Folders(self.data, own_disks=not abilities().disks, images=bool(images_of(system)))
        self.cluster = make_cluster(system, [name for name, _ in names], node_address, self._folders.seen)
        nodes = [
            BoxedNode(role, node, system, self.cluster, directory.resolve())
            for (_, role), node in zip(names, self.cluster.nodes, strict=True)
        ]
        super().__init__(directory.resolve(), nodes, note)
        self._helpers: list[Helper] = []
        self._watched: frozenset[str] = frozenset()
        self._ready = False
        self._surveyed: list[Sighting] | None = None

    @property
    def started_ns(self) -> int:
        """When the time of the run began, by the monotonic clock."""
        return self._started_ns

    @started_ns.setter
    def started_ns(self, value: int) -> None:
        self._started_ns = value
        if self._supervisor is not None:
            self._tell(Began(value))

    # -- life of the run ----------------------------------------------------------------------------------------------

    def start(self) -> None:
        """Make boxes and disks, and start every node's program. Raises BackendError."""
        must_protect_host(self.system)
        logs = self.directory / "logs"
        logs.mkdir(parents=True, exist_ok=True)
        (self.directory / assertions.FOLDER).mkdir(exist_ok=True)
        self._folders.make([member.name for member in self._members])
        in_images = containers(self.plan, self.system, self.cluster)
        for member in self._members:
            member.container = in_images.get(member.name)
            if member.container:
                member.container.root.fill(self._folders.backing(member.name))
            write_files(self._folders.backing(member.name), member.describe(empty_disk=True).files)
        ends = [SeqQueue.pair()]
        self._line = Line(ends[0][0])
        far_ends: list[SeqQueue | socket.socket] = [ends[0][1]]
        for member in self._members:
            if not abilities().disks:
                near, far = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
                member.disk = DiskControl(near)
                far_ends.append(far)
        self._supervisor = Supervisor(logs / "supervisor.log")
        self._supervisor.tell(self._setup(), tuple(end.fileno() for end in far_ends))
        for end in far_ends:
            end.close()
        if not self._wait(lambda: self._ready, START_S):
            raise BackendError(f"the boxes were not ready within {START_S:g} s; see {logs}")
        self.restart([member.id for member in self._members])

    def _setup(self) -> Setup:
        return Setup(
            seed=self.plan.seed,
            directory=str(self.directory),
            nodes=tuple(
                Place(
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
            started_ns=self.started_ns,
            paths=tuple(path or os.getcwd() for path in sys.path),  # noqa: PTH109
            shared=(str(self.directory / assertions.FOLDER),),
            sync_calls=not abilities().sync_calls,
        )

    def close(self) -> None:
        """Kill what is left and turn the disks into plain folders. Idempotent, and quick whatever is stuck or gone."""
        supervisor, self._supervisor = self._supervisor, None
        try:
            for member in self._members:
                member.expected_to_die = True
                if member.victim is not None:
                    member.victim.kill()
            self._close_disks()
        finally:
            if self._line is not None:
                self._line.queue.close()
                self._line = None
            for helper in self._helpers:
                helper.queue.close()
            if supervisor is not None:
                supervisor.close()
            self._faults.heal()
            self._folders.finish()

    def _close_disks(self) -> None:
        """A closed disk fails all requests that wait for it, so killed programs can die."""
        until = time.monotonic() + CLOSE_S
        for member in self._members:
            disk, member.disk = member.disk, None
            if disk is not None and not disk.close(max(CLOSE_S / 10, until - time.monotonic())):
                self.note("disk_not_closed", (member.name,), {"files_by_number_in": f"data/{member.name}/{STORE}"})

    def listen(self, timeout_s: float = 0.0) -> None:
        """Take in all that is reported, waiting up to ``timeout_s`` for the first report. Raises BackendError."""
        if self._supervisor is None:
            return
        disks = {member.disk.fileno(): member for member in self._members if member.disk is not None}
        waiting = [fd for fd, member in disks.items() if self._disk(member).has_events()]
        patience_s = 0.0 if waiting or self._supervisor.heard else timeout_s
        ready, _, _ = select.select([self._supervisor.control.fileno(), *disks], [], [], patience_s)
        for fd, member in disks.items():
            if fd in ready or fd in waiting:
                self._on_disk(member)
        self._supervisor.listen()
        while self._supervisor.heard:
            pid, notice = self._supervisor.heard.popleft()
            if isinstance(notice, Started):
                self._on_started(pid, notice)
            elif isinstance(notice, Exited):
                self._on_exited(notice)
            elif isinstance(notice, Ended):
                self._on_ended(notice)
            elif isinstance(notice, Said):
                if f"said:{notice.event}" in self._watched:
                    self.events.append(WatchedEvent(notice.number, f"said:{notice.event}", 0, 0))
            elif isinstance(notice, Reached):
                self.events += [WatchedEvent(notice.number, notice.site, 0, 0)] if notice.site in self._watched else []
            elif isinstance(notice, Surveyed):
                self._surveyed = notice.sightings
            elif isinstance(notice, Failed):
                self._on_failed(notice)
            elif isinstance(notice, Ready):
                self._ready = True

    def _on_disk(self, member: BoxedNode) -> None:
        assert member.disk is not None
        self.events += (WatchedEvent(member.id, event.kind, 0, event.number) for event in member.disk.read_events())

    def _on_started(self, pid: int, notice: Started) -> None:
        if notice.role == "helper":
            self._helpers[notice.number].pid = pid
            return
        member = self._members[notice.number]
        if notice.incarnation == member.incarnation:
            try:
                member.part(notice.process).victim = Tree(member.name, pid)
            except psutil.NoSuchProcess:
                return  # it died at once; the notice of that follows
            if "started" in self._watched and not notice.process:
                self.events.append(WatchedEvent(member.id, "started", 0, member.incarnation))

    def _on_ended(self, notice: Ended) -> None:
        member = self._members[notice.number]
        if notice.incarnation != member.incarnation:
            return
        part = member.part(notice.process)
        part.exit_code = notice.code
        unexpected = not part.expected_to_die and not member.expected_to_die
        if notice.left and unexpected and not notice.code:
            seen = {"code": notice.code, "processes_left": notice.left}
            self.note("background", (member.name,), self._how_it_ended(member, notice.process) | seen)
        elif notice.left and part.victim is not None:
            part.victim.signal(psutil.Process.kill if unexpected else psutil.Process.terminate)

    def _on_exited(self, notice: Exited) -> None:
        if notice.role == "helper":
            self._helpers[notice.number].exit_code = notice.code
            return
        if notice.role not in ("node", "process"):
            raise BackendError(f"the {notice.role} died with code {notice.code}; see {self.directory / 'logs'}")
        member = self._members[notice.number]
        if notice.incarnation != member.incarnation or not member.alive:
            return
        part = member.part(notice.process)
        for gone in (part,) if notice.process else (member, *member.processes.values()):
            gone.alive, gone.victim = False, None
        part.exit_code = notice.code if part.exit_code is None else part.exit_code
        if not part.expected_to_die and not member.expected_to_die and not member.failure:
            self.note("exit", (source_name(member.name, notice.process),), self._how_it_ended(member, notice.process))
        self._end_if_empty(member)

    def _end_if_empty(self, member: BoxedNode) -> None:
        """A node whose named processes have all ended is down, unless a fault is going to start one again."""
        if member.victim is not None and member.is_empty():
            member.expected_to_die = True
            member.victim.kill()

    def _how_it_ended(self, member: BoxedNode, process: str) -> Evidence:
        lines = self.last_lines(member.name, BUG_LINES, process)
        return exit_evidence(member.part(process).exit_code, lines, self.system.bug_line, process)

    def _on_failed(self, notice: Failed) -> None:
        if notice.number < 0:
            raise BackendError(notice.text)
        self._members[notice.number].failure = notice.text

    def last_lines(self, name: str, count: int = SAID_LINES, process: str = "") -> list[str]:
        """What the node's program printed last; by default its first process."""
        member = next(member for member in self._members if member.name == name)
        return last_lines(member.log(member.or_first(process)), count)

    # -- clients ------------------------------------------------------------------------------------------------------

    def run_in_clients_box(self, function: Callable[..., object], *arguments: object) -> Helper:
        """A process there that does ``function(queue, *arguments)``, by reference as ``multiprocessing`` does when it spawns.
        Returns when it runs. What it prints is in logs/clients-N.log."""
        assert self._supervisor is not None
        near, far = SeqQueue.pair()
        helper = Helper(len(self._helpers), near)
        self._helpers.append(helper)
        self._supervisor.tell(Help(helper.number, pickle.dumps((function, arguments))), (far.fileno(),))
        far.close()
        if not self._wait(lambda: helper.pid is not None or not helper.alive(), START_S) or not helper.alive():
            raise BackendError(f"no process could be started in the clients' box; see {self.directory / 'logs'}")
        return helper

    # -- what nodes tell ----------------------------------------------------------------------------------------------

    def watch(self, kinds: Iterable[str]) -> None:
        """Report these events and no others. A disk waits at a watched file operation until ``go_on``."""
        if self._watched == frozenset(kinds):
            return
        self._watched = frozenset(kinds)
        if self._supervisor is not None:
            self._supervisor.tell(Watch(sorted(kind for kind in self._watched if kind.startswith(LOG))))
        for member in self._members:
            if member.disk is not None:
                member.disk.watch(self._watched)

    def sites_seen(self) -> list[Sighting]:
        """See ``nemesis.sites.SiteHost``. A plain folder shows no file operations."""
        assert self._supervisor is not None
        self._surveyed = None
        self._supervisor.tell(Survey())
        self._wait(lambda: self._surveyed is not None, START_S)
        disks = ((member.id, member.disk) for member in self._members if member.disk is not None)
        return [*(self._surveyed or ()), *(Sighting(node, *one) for node, disk in disks for one in disk.sites_seen())]

    def go_on(self, event: WatchedEvent) -> None:
        """Let the disk answer the operation that it holds; nothing for events at which nobody waits."""
        disk = self._members[event.agent].disk
        if (event.kind in MOMENTS or event.kind.startswith(FILE)) and disk is not None:
            disk.go_on(event.kind, event.number)

    def stop_agents(self) -> None:
        """Ask all programs to end (SIGTERM), and kill those that do not."""
        everyone = list(range(len(self._members)))
        self.terminate(everyone)
        self.await_exit(everyone, int(STOP_S * 1e9))

    def network(self) -> Evidence:
        return {} if abilities().network else super().network()

    # -- the port -----------------------------------------------------------------------------------------------------

    def leader(self) -> int | None:
        """Unknown here: only the system can be asked, from the clients' box."""
        return None

    def kill(self, agents: list[int]) -> Evidence:
        mortal = [self._members[one] for one in agents if self._members[one].alive]
        self._wait(lambda: all(member.victim or not member.alive for member in mortal), DEATH_S)
        for member in mortal:
            member.expected_to_die = True
        victims = [member.victim for member in mortal if member.victim is not None]
        for victim in victims:
            victim.kill()
        with self._disks_released(mortal):
            evidence = self._faults.kill(victims)
            gone = self._wait(lambda: not any(member.alive for member in mortal), GONE_S)
        if not gone:
            left = [
                f"{one.name} ({one.victim.state() if one.victim else 'never seen to run'})"
                for one in mortal
                if one.alive
            ]
            raise BackendError(f"these processes were killed but did not exit within {GONE_S:g} s: {', '.join(left)}")
        return evidence

    @contextmanager
    def _disks_released(self, members: list[BoxedNode]) -> Iterator[None]:
        """Lift these nodes' disk holds during a wait. Even a killed process dies only after its disk has answered."""
        disks = [member.disk for member in members if member.disk is not None]
        for disk in disks:
            disk.watch(())
            disk.let_go()
        yield
        for disk in disks:
            disk.watch(self._watched)

    def restart(self, agents: list[int]) -> Evidence:
        """Returns when the programs run, perhaps before they are ready. On a live node, restarts named processes that
        exited."""
        asked = [self._members[one] for one in agents]
        self.kill([member.id for member in asked if member.alive and member.expected_to_die])
        down = [member for member in asked if not member.alive]
        evidence = {member.name: seen for member in asked if member.alive and (seen := self._revive(member))}
        began = time.monotonic()
        failures = self._replace_lost(down)
        with self._disks_released([member for member in down if member.wiped]):  # the system's files are written
            for member in down:
                self._tell(member.start_order(self.plan.seed))
            self._await_start(down)
        for member in down:
            self._must_run(member)
            evidence[member.name] = self._how_it_started(member, began) | failures.get(member.name, {})
            self._end_if_empty(member)
        return evidence

    def _down(self) -> list[int]:
        incomplete = [one.id for one in self._members if not all(part.alive for part in one.processes.values())]
        return sorted({*super()._down(), *incomplete})

    def _replace_lost(self, members: list[BoxedNode]) -> dict[str, Evidence]:
        """Those whose disk is empty become new nodes of the cluster, if there still is one."""
        lost = [member for member in members if member.wiped]
        anybody_left = not all(member.wiped for member in self._members)
        for member in lost:
            member.node = msgspec.structs.replace(member.node, replaces=anybody_left)
        if not lost or not anybody_left:
            return {}
        with self._disks_released(self._members):  # the others must be able to write meanwhile
            failures = {member.name: self._replace(member.node) for member in lost}
        return {name: {"not_replaced": failure} for name, failure in failures.items() if failure}

    def _replace(self, node: Node) -> str:
        """Have the cluster take it in; returns why not. Only the system can, from the clients' box."""
        return ""

    def _revive(self, member: BoxedNode) -> Evidence:
        orders = member.revive_orders()
        started = [member.processes[order.program.name] for order in orders]
        with self._disks_released([member] if orders else []):
            for order in orders:
                self._tell(order)
            self._await_start(started)
        self._must_run(member)
        return {"started": [one.name for one in started]} if started else {}

    def _await_start(self, parts: Sequence[Member]) -> None:
        if not self._wait(lambda: not any(part.alive and part.victim is None for part in parts), START_S):
            raise BackendError(
                f"these processes did not start within {START_S:g} s: "
                f"{', '.join(one.name for one in parts if not one.up)}"
            )

    def _must_run(self, member: BoxedNode) -> None:
        """A program that cannot be executed is a mistake in the system's file, never a failure of the system to recover."""
        if member.failure and member.incarnation == 1 and not self._clock_runs:
            raise BackendError(f"{member.name} did not start: {member.failure}")
        if member.failure:
            raise CannotRun(f"{member.name} did not start again: {member.failure}")

    def _how_it_started(self, member: BoxedNode, began: float) -> Evidence:
        seen: Evidence = {"incarnation": member.incarnation, "ms": round((time.monotonic() - began) * 1000, 1)}
        if member.victim is None:
            return {**seen, "exit_code": member.exit_code, "said": "\n".join(self.last_lines(member.name))}
        return {**seen, "pid": member.victim.process.pid}

    def power_cut(self, agents: list[int], unsynced: str, seed: int) -> Evidence:
        self._must_support("power")
        members = [self._members[one] for one in agents]
        if not abilities().network:
            self._call("cut_cables", [member.node.address for member in members])
        for member in members:
            member.expected_to_die = True
            if member.victim is not None:
                member.victim.signal(psutil.Process.kill)  # each by itself, so that none lives to see its disk fail
                member.victim.kill()
        for member in members:
            self._disk(member).power_off()
        killed = self.kill(agents)
        evidence: Evidence = {}
        for member in members:
            lost = self._disk(member).power_cut(unsynced, f"{seed}/{member.name}")
            evidence[member.name] = {**killed.get(member.name, {"state": "gone"}), **lost}
            member.boots += 1
            self._tell(Renew(member.id))
        return evidence

    def _disk(self, member: BoxedNode) -> DiskControl:
        assert member.disk is not None, "no disk: unsupported says so"
        return member.disk

    # -- graceful stops, and faults of one named process ---------------------------------------------------------------

    def terminate(self, agents: list[int], process: str = "", upgrade: bool = False) -> Evidence:
        self.listen()
        evidence: Evidence = {}
        for member, part in self._parts(agents, process):
            member.node = msgspec.structs.replace(member.node, upgrades=member.node.upgrades + upgrade)
            if isinstance(part, NamedProcess):
                part.kept_down = True
            if part.victim is None:
                continue
            part.expected_to_die = True
            self._faults.resume([part.victim])
            for parent in (part,) if process or not member.processes else member.processes.values():
                if isinstance(parent.victim, Tree):
                    parent.victim.signal_children(psutil.Process.terminate)
            evidence[member.name] = {"signal": "SIGTERM"}
            self._end_if_empty(member)
        return evidence

    def await_exit(self, agents: list[int], within_ns: int, process: str = "") -> Evidence:
        self.listen()
        parts = [(member, part) for member, part in self._parts(agents, process) if part.expected_to_die]
        waiting = any(part.alive for _, part in parts)
        with self._disks_released(self._members if waiting else []):  # it may need its peers
            self._wait(lambda: not any(part.alive for _, part in parts), within_ns / 1e9, for_system=True)
        late = [member.id for member, part in parts if part.alive]
        evidence: Evidence = {
            member.name: {"killed_after_grace": True}
            if part.alive
            else {"exit_code": member.part(member.or_first(process)).exit_code}
            for member, part in parts
        }
        if process:
            self.kill_process(late, process)
        else:
            self.kill(late)
        return evidence

    def kill_process(self, agents: list[int], process: str) -> Evidence:
        self.listen()
        for member, _ in self._parts(agents, process):
            member.processes[process].kept_down = member.processes[process].expected_to_die = True
        mortal = [(member, part, part.victim) for member, part in self._parts(agents, process) if part.victim]
        for _, _, victim in mortal:
            victim.signal(psutil.Process.kill)
            with suppress(psutil.NoSuchProcess):
                victim.process.resume()  # their parent must reap them, also on a paused node
        with self._disks_released([member for member, _, _ in mortal]):
            if not self._wait(lambda: not any(part.alive for _, part, _ in mortal), GONE_S):
                raise BackendError(f"process {process} was killed but did not exit within {GONE_S:g} s")
        return {member.name: {"state": victim.state(), "process": process} for member, _, victim in mortal}

    def restart_process(self, agents: list[int], process: str) -> Evidence:
        self.listen()
        evidence: Evidence = {}
        for member, _ in self._parts(agents, process):
            member.processes[process].kept_down = False
            if member.up and not member.expected_to_die and (seen := self._revive(member)):
                evidence[member.name] = seen
        return evidence

    def pause_process(self, agents: list[int], process: str, on: bool) -> Evidence:
        self.listen()
        victims = [part.victim for _, part in self._parts(agents, process) if part.victim is not None]
        return self._faults.pause(victims) if on else self._faults.resume(victims)

    def _parts(self, agents: list[int], process: str) -> list[tuple[BoxedNode, Member]]:
        """Of those nodes that have a process of that name."""
        members = [self._members[one] for one in agents]
        return [(member, member.part(process)) for member in members if not process or process in member.processes]

    # -- links --------------------------------------------------------------------------------------------------------

    def add_links(self, rules: list[LinkRule]) -> Evidence:
        if rules:
            self._must_support(rules[0].kind)
        return super().add_links(rules)

    def remove_links(self, fault: int) -> Evidence:
        return super().remove_links(fault) if fault in self._links_on else {}

    def links_so_far(self, fault: int) -> Evidence:
        return super().links_so_far(fault) if fault in self._links_on else {}

    def _tell(self, order: Order) -> None:
        assert self._supervisor is not None
        self._supervisor.tell(order)

    # -- disks and clocks ---------------------------------------------------------------------------------------------

    def disk_fault(self, fault: int, kind: str, agents: list[int], params: dict[str, Parameter], seed: int) -> Evidence:
        self._must_support(kind)
        steps = steps_as(kind, DiskSteps)
        evidence: Evidence = {}
        for member in (self._members[one] for one in agents):
            disk = self._disk(member)
            if isinstance(steps, DiskCondition):
                evidence[member.name] = {"armed": kind, "so_far": disk.counts()[steps.counter]}
                member.conditions.add(fault, steps, params)
                disk.ask(steps.operation, member.conditions.total(steps.operation))
            elif steps.operation == "wipe":
                evidence[member.name] = disk.wipe()
                member.wiped = True
                member.boots += 1
            else:
                evidence[member.name] = disk.ask(
                    steps.operation, f"{seed}/{member.name}", params.get("record") == "newest"
                )
        return evidence

    def heal_disk(self, fault: int, kind: str, agents: list[int]) -> Evidence:
        evidence: Evidence = {}
        for member in (self._members[one] for one in agents):
            if member.disk is None:
                continue
            if operation := member.conditions.remove(fault):
                member.disk.ask(operation, member.conditions.total(operation))
            counts = member.disk.counts()
            evidence[member.name] = {name: counts[name] for name in DISK_COUNTERS if name in counts}
        return evidence

    def clock_fault(self, fault: int, kind: str, agents: list[int], params: dict[str, Parameter]) -> Evidence:
        raise NotSupported(NO_CLOCKS)

    def heal_clock(self, fault: int, kind: str, agents: list[int]) -> Evidence:
        return {}

    def _must_support(self, kind: str) -> None:
        if why := self.unsupported.get(kind):
            raise NotSupported(why)

    def _heal_devices(self, step: Step) -> None:
        for member in self._members:
            for fault in list(member.conditions.faults):
                step(f"disk of {member.name}", partial(self.heal_disk, fault, "", [member.id]))


def must_protect_host(system: System) -> None:
    """Raises UserError if this machine cannot keep the system's nodes away from its own files."""
    found = abilities()
    if found.boxes:
        raise BackendError(f"this machine cannot run boxes: {found.boxes}")
    if found.private:
        raise UserError(
            f"nothing was started, because nodes could overwrite this machine's files. The cause: {found.private}"
        )
    if system.isolated is True and found.isolation:
        raise UserError(f"nothing was started, because this machine cannot give full isolation: {found.isolation}")


def unsupported() -> dict[str, str]:
    """Kind of fault -> why it cannot be injected into boxed programs on this machine, and what to do."""
    found = abilities()
    missing = {
        "link": found.network,
        "disk": found.disks,
        "clock": NO_CLOCKS,
        "simulation": NEEDS_VIRTUAL_TIME,
        "memory": NO_MEMORY,
        "members": NO_OPERATOR,
    }
    kinds = {kind.name: missing.get(kind.device, "") for kind in KINDS.values()} | {"power": found.disks}
    return beyond_disks(OPERATIONS) | {kind: why for kind, why in kinds.items() if why}
