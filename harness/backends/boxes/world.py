"""The boxed world: any program, unmodified, behind the nemesis's port.

Rules
* A node is *up* when its program runs. Whether clients can use it yet is for who asks it from the clients' box.
* Kill: the program dies with all that it started; its machine stays, so its connections are closed and new ones refused.
* Power cut: the machine is gone at once, nothing is sent any more; then the disk loses what was not synced; the next program
  gets a new box with the same address, and the same disk.
* Evidence is what was seen: states from /proc, counts from the switch and from the disks.
* What this machine cannot do is in ``unsupported`` and raises NotSupported when it is asked for; all the rest works.
"""

from __future__ import annotations

import os
import pickle
import re
import select
import socket
import sys
import time
from collections.abc import Callable, Iterable
from functools import partial
from pathlib import Path

import msgspec
import psutil

from harness.backends.boxes.disk.control import MOMENTS, DiskControl
from harness.backends.boxes.machine import abilities
from harness.backends.boxes.network import NODES_MAX, node_address
from harness.backends.boxes.node import PROXIES, write_files
from harness.backends.boxes.orders import (
    Began,
    Ended,
    Exited,
    Failed,
    Help,
    Order,
    Place,
    Ready,
    Renew,
    Said,
    Setup,
    Start,
    Started,
)
from harness.backends.boxes.supervisor import Supervisor
from harness.backends.output import last_lines
from harness.backends.process_world import (
    NO_MEMORY,
    NO_OPERATOR,
    Member,
    Note,
    ProcessWorld,
    Step,
    WatchedEvent,
    WorldError,
)
from harness.backends.switchboard import Line
from harness.backends.with_load import Helper
from harness.systems.system import Cluster, Node, System
from nemesis.faults import KINDS, Parameter
from nemesis.plan import Plan, members
from nemesis.port import Evidence, LinkRule, NotSupported
from nemesis.processes import Tree
from paxos_impl.process.mailbox import SeqQueue

NO_CLOCKS = "the clock of a program that is not ours cannot be changed; leave clock faults out of the plan"
_COUNTERS = {"disk_full": "appends_refused", "sync_error": "syncs_failed", "slow_sync": "syncs_slowed"}
START_S = 60.0
DEATH_S = ProcessWorld.death_s
GONE_S = 30.0
"""Longest wait for a killed program and all that it started to be gone: on a full machine that takes seconds."""
SAID_LINES = 5
"""So many last lines of a program's output stand in the evidence of its end."""
BUG_LINES = 100
"""Among so many the system's ``bug_line`` is looked for: a stack trace may follow it."""


class _Member(Member):
    """``node``: where it runs."""

    def __init__(self, id_: int, role: str, node: Node) -> None:
        super().__init__(id_, node.name, role)
        self.node = node
        self.failure = ""
        """Why its program could not be started."""
        self.disk: DiskControl | None = None
        self.disk_faults: dict[int, tuple[str, int]] = {}
        """Fault -> its kind and delay."""
        self.wiped = False
        """Its disk is empty: the system's files are written again before the next start."""


class BoxedWorld(ProcessWorld[_Member]):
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
            raise WorldError(f"{len(names)} nodes: at most {NODES_MAX} fit into the network of the boxes")
        self.cluster = Cluster(
            nodes=tuple(
                Node(name, number, node_address(number), self.data / name) for number, (name, _) in enumerate(names)
            ),
        )
        nodes = [_Member(number, role, self.cluster.nodes[number]) for number, (_, role) in enumerate(names)]
        super().__init__(directory.resolve(), nodes, note)
        self._scratch = self.data / ".scratch"
        self._helpers: list[Helper] = []
        self._watched: frozenset[str] = frozenset()
        self._ready = False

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
        """Make boxes and disks, and start every node's program. Raises WorldError."""
        if missing := abilities().boxes:
            raise WorldError(f"this machine has no boxes: {missing}")
        logs = self.directory / "logs"
        logs.mkdir(parents=True, exist_ok=True)
        self._scratch.mkdir(parents=True, exist_ok=True)
        ends = [SeqQueue.pair()]
        self._line = Line(ends[0][0])
        far_ends: list[SeqQueue | socket.socket] = [ends[0][1]]
        for member in self._members:
            member.node.folder.mkdir(parents=True, exist_ok=True)
            if not abilities().disks:
                near, far = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
                member.disk = DiskControl(near)
                far_ends.append(far)
            write_files(self._kept(member), self.system.files(member.node, self.cluster))
        self._supervisor = Supervisor(logs / "supervisor.log")
        self._supervisor.tell(self._setup(), tuple(end.fileno() for end in far_ends))
        for end in far_ends:
            end.close()
        if not self._wait(lambda: self._ready, START_S):
            raise WorldError(f"the boxes were not ready within {START_S:g} s; see {logs}")
        evidence = self.restart([member.id for member in self._members])
        for member in self._members:
            if "error" in evidence[member.name]:
                raise WorldError(f"{member.name} did not start: {evidence[member.name]['error']}")

    def _setup(self) -> Setup:
        return Setup(
            seed=self.plan.seed,
            directory=str(self.directory),
            nodes=tuple(
                Place(
                    member.name,
                    member.node.address,
                    folder=str(member.node.folder),
                    backing=str(self._kept(member)),
                    scratch=str(self._scratch / member.name),
                )
                for member in self._members
            ),
            scratch=str(self._scratch),
            network=not abilities().network,
            disks=not abilities().disks,
            log_events=dict(self.system.log_events),
            started_ns=self.started_ns,
            paths=tuple(path or os.getcwd() for path in sys.path),  # noqa: PTH109
            user=os.getuid(),
            group=os.getgid(),
        )

    def _kept(self, member: _Member) -> Path:
        """Where the bytes of its disk are: beside the folder that its program sees, or there."""
        return self.data / f".{member.name}" if member.disk is not None else member.node.folder

    def close(self) -> None:
        """Kill what is left and wait until everything is gone; the disks become plain folders. Idempotent."""
        self._faults.heal()
        self._close_disks()
        if self._line is not None:
            self._line.queue.close()
            self._line = None
        for helper in self._helpers:
            helper.queue.close()
        if self._supervisor is not None:
            self._supervisor.close()
            self._supervisor = None
            self._scratch.rmdir()
        for member in self._members:
            kept = self._kept(member)
            if member.disk is not None and kept.exists():
                member.node.folder.rmdir()
                kept.rename(member.node.folder)
                member.disk = None

    def _close_disks(self) -> None:
        if self._supervisor is None:
            return
        for member in self._members:
            if member.victim is not None:
                member.victim.kill()
            if member.disk is not None:
                member.disk.let_go()
        for member in self._members:
            if member.disk is not None:
                member.disk.close()

    def listen(self, timeout_s: float = 0.0) -> None:
        """Take in all that is reported, waiting up to ``timeout_s`` for the first report. Raises WorldError."""
        if self._supervisor is None:
            return
        disks = {member.disk.fileno(): member for member in self._members if member.disk is not None}
        ready, _, _ = select.select([self._supervisor.control.fileno(), *disks], [], [], timeout_s)
        for fd in ready:
            if fd in disks:
                self._on_disk(disks[fd])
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
            elif isinstance(notice, Failed):
                self._on_failed(notice)
            elif isinstance(notice, Ready):
                self._ready = True

    def _on_disk(self, member: _Member) -> None:
        assert member.disk is not None
        self.events += (WatchedEvent(member.id, event.kind, 0, event.number) for event in member.disk.read_events())

    def _on_started(self, pid: int, notice: Started) -> None:
        if notice.role == "helper":
            self._helpers[notice.number].pid = pid
            return
        member = self._members[notice.number]
        if notice.incarnation == member.incarnation:
            try:
                member.victim = Tree(member.name, pid)
            except psutil.NoSuchProcess:
                return  # it died at once; the notice of that follows
            if "started" in self._watched:
                self.events.append(WatchedEvent(member.id, "started", 0, member.incarnation))

    def _on_ended(self, notice: Ended) -> None:
        member = self._members[notice.number]
        if notice.incarnation == member.incarnation:
            member.exit_code = notice.code
            if notice.left:
                self.note("background", (member.name,), {"code": notice.code, "processes_left": notice.left})

    def _on_exited(self, notice: Exited) -> None:
        if notice.role == "helper":
            self._helpers[notice.number].exit_code = notice.code
            return
        if notice.role != "node":
            raise WorldError(f"the {notice.role} died with code {notice.code}; see {self.directory / 'logs'}")
        member = self._members[notice.number]
        if notice.incarnation != member.incarnation:
            return
        member.alive, member.victim = False, None
        member.exit_code = notice.code if member.exit_code is None else member.exit_code
        if not member.expected_to_die and not member.failure:
            self.note("exit", (member.name,), self._how_it_ended(member))

    def _how_it_ended(self, member: _Member) -> Evidence:
        lines = self.last_lines(member.name, BUG_LINES)
        seen: Evidence = {"code": member.exit_code, "said": "\n".join(lines[-SAID_LINES:])}
        admitted = [line for line in lines if self.system.bug_line and re.search(self.system.bug_line, line)]
        return seen | {"bug": admitted[-1]} if admitted else seen

    def _on_failed(self, notice: Failed) -> None:
        if notice.number < 0:
            raise WorldError(notice.text)
        member = self._members[notice.number]
        member.failure = notice.text
        if not notice.incarnation:
            member.alive = False

    def last_lines(self, name: str, count: int = SAID_LINES) -> list[str]:
        """What the node's program said last."""
        member = next(member for member in self._members if member.name == name)
        return last_lines(self.directory / "logs" / f"{name}.{member.incarnation}.log", count)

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
            raise WorldError(f"no process could be started in the clients' box; see {self.directory / 'logs'}")
        return helper

    # -- what nodes tell ----------------------------------------------------------------------------------------------

    def watch(self, kinds: Iterable[str]) -> None:
        """Report these moments, and no others: started, said:NAME; a disk waits at appended and synced until ``go_on``."""
        if self._watched == frozenset(kinds):
            return
        self._watched = frozenset(kinds)
        for member in self._members:
            if member.disk is not None:
                member.disk.watch(self._watched)

    def go_on(self, event: WatchedEvent) -> None:
        """Let the disk answer the operation that it holds; nothing for events at which nobody waits."""
        disk = self._members[event.agent].disk
        if event.kind in MOMENTS and disk is not None:
            disk.go_on()

    def stop_agents(self) -> None:
        """Ask all programs to end (SIGTERM), and kill those that do not."""
        victims = self._victims(range(len(self._members)))
        for member in self._members:
            member.expected_to_die = True
        for victim in victims:
            victim.signal(psutil.Process.terminate)
        if not self._wait(lambda: not any(member.alive for member in self._members), DEATH_S, for_system=True):
            self.kill([member.id for member in self._members])

    def network(self) -> Evidence:
        """What the switch counted so far."""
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
        for member in mortal:
            if member.disk is not None:
                member.disk.watch(())  # who waits for a disk dies only when it is answered, now and until it is gone
                member.disk.let_go()
        evidence = self._faults.kill(victims)
        if not self._wait(lambda: not any(member.alive for member in mortal), GONE_S):
            left = [
                f"{one.name} ({one.victim.state() if one.victim else 'never seen to run'})"
                for one in mortal
                if one.alive
            ]
            raise WorldError(f"killed, but not gone within {GONE_S:g} s: {', '.join(left)}")
        for member in mortal:
            if member.disk is not None:
                member.disk.watch(self._watched)
        return evidence

    def _let_die(self, members: list[_Member]) -> None:
        for member in members:
            if member.disk is not None:
                member.disk.let_go()

    def restart(self, agents: list[int]) -> Evidence:
        """Returns when the programs run; not when they are ready for clients."""
        down = [self._members[one] for one in agents if not self._members[one].alive]
        began = time.monotonic()
        failures = self._replace_lost(down)
        for member in down:
            member.incarnation += 1
            member.alive, member.expected_to_die, member.exit_code, member.failure = True, False, None, ""
            if member.wiped and member.disk is not None:
                member.disk.watch(())  # nobody would answer while the system's files are written
            self._tell(self._start_order(member))
        self._wait(lambda: not any(member.alive and member.victim is None for member in down), START_S)
        for member in down:
            if member.wiped and member.disk is not None:
                member.disk.watch(self._watched)
            member.wiped = False
        return {member.name: self._how_it_started(member, began) | failures.get(member.name, {}) for member in down}

    def _replace_lost(self, members: list[_Member]) -> dict[str, Evidence]:
        """Those whose disk is empty become new nodes of the cluster, if there still is one."""
        lost = [member for member in members if member.wiped]
        anybody_left = not all(member.wiped for member in self._members)
        for member in lost:
            member.node = msgspec.structs.replace(member.node, replaces=anybody_left)
        if not lost or not anybody_left:
            return {}
        for member in self._members:
            if member.disk is not None:
                member.disk.watch(())  # the others must be able to write meanwhile
                member.disk.let_go()
        evidence: dict[str, Evidence] = {}
        for member in lost:
            if failure := self._replace(member.node):
                evidence[member.name] = {"not_replaced": failure}
        for member in self._members:
            if member.disk is not None:
                member.disk.watch(self._watched)
        return evidence

    def _replace(self, node: Node) -> str:
        """Have the cluster take it in; returns why not. Only the system can, from the clients' box."""
        return ""

    def _start_order(self, member: _Member) -> Start:
        node, cluster, system = member.node, self.cluster, self.system
        environment = {name: value for name, value in os.environ.items() if name.lower() not in PROXIES}
        environment |= {"PYTHONUNBUFFERED": "1", **system.environment(node, cluster)}
        files = system.files(node, cluster) if member.wiped else {}
        command = (*system.command(node, cluster), *system.arguments)
        return Start(member.id, member.incarnation, command, environment, files)

    def _how_it_started(self, member: _Member, began: float) -> Evidence:
        seen: Evidence = {"incarnation": member.incarnation, "ms": round((time.monotonic() - began) * 1000, 1)}
        if member.failure:
            return {**seen, "error": member.failure}
        if not member.alive:
            return {**seen, "exit_code": member.exit_code, "said": "\n".join(self.last_lines(member.name))}
        if member.victim is None:
            return {**seen, "error": f"not started within {START_S:g} s"}
        return {**seen, "pid": member.victim.process.pid}

    def power_cut(self, agents: list[int], unsynced: str, seed: int) -> Evidence:
        self._must_support("power")
        members = [self._members[one] for one in agents]
        if not abilities().network:
            self._call("cut_cables", [member.node.address for member in members])
        for member in members:
            if member.victim is not None:
                member.victim.kill()
            self._disk(member).power_off()
        killed = self.kill(agents)
        evidence: Evidence = {}
        for member in members:
            lost = self._disk(member).power_cut(unsynced, f"{seed}/{member.name}")
            evidence[member.name] = {**killed.get(member.name, {"state": "gone"}), **lost}
            self._tell(Renew(member.id))
        return evidence

    def _disk(self, member: _Member) -> DiskControl:
        assert member.disk is not None, "no disk: unsupported says so"
        return member.disk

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
        evidence: Evidence = {}
        for one in agents:
            member = self._members[one]
            disk = self._disk(member)
            if kind == "corrupt":
                evidence[member.name] = disk.corrupt(f"{seed}/{member.name}", newest=params.get("record") == "newest")
            elif kind == "wipe":
                evidence[member.name] = disk.wipe()
                member.wiped = True
            else:
                evidence[member.name] = {"armed": kind, "so_far": disk.counts()[_COUNTERS[kind]]}
                member.disk_faults[fault] = (kind, int(params.get("delay_ns", 0)))
                self._set_disk(member, kind)
        return evidence

    def heal_disk(self, fault: int, kind: str, agents: list[int]) -> Evidence:
        evidence: Evidence = {}
        for one in agents:
            member = self._members[one]
            if member.disk is None:
                continue
            if member.disk_faults.pop(fault, None) is not None:
                self._set_disk(member, kind)
            counts = member.disk.counts()
            evidence[member.name] = {name: counts[name] for name in _COUNTERS.values()}
        return evidence

    def _set_disk(self, member: _Member, kind: str) -> None:
        """What the disk does now that faults of that kind have come or gone."""
        disk = self._disk(member)
        delays_ns = [delay_ns for one, delay_ns in member.disk_faults.values() if one == kind]
        if kind == "disk_full":
            disk.set_full(bool(delays_ns))
        elif kind == "sync_error":
            disk.sync_error(bool(delays_ns))
        else:
            disk.slow_sync(sum(delays_ns))

    def clock_fault(self, fault: int, kind: str, agents: list[int], params: dict[str, Parameter]) -> Evidence:
        raise NotSupported(NO_CLOCKS)

    def heal_clock(self, fault: int, kind: str, agents: list[int]) -> Evidence:
        return {}

    def _must_support(self, kind: str) -> None:
        if why := self.unsupported.get(kind):
            raise NotSupported(why)

    def _heal_devices(self, step: Step) -> None:
        for member in self._members:
            for fault, (kind, _) in list(member.disk_faults.items()):
                step(f"disk of {member.name}", partial(self.heal_disk, fault, kind, [member.id]))


def unsupported() -> dict[str, str]:
    """Kind of fault -> why it cannot be injected into boxed programs on this machine, and what to do."""
    found = abilities()
    missing = {
        "link": found.network,
        "disk": found.disks,
        "clock": NO_CLOCKS,
        "memory": NO_MEMORY,
        "members": NO_OPERATOR,
    }
    kinds = {kind.name: missing.get(kind.device, "") for kind in KINDS.values()} | {"power": found.disks}
    return {kind: why for kind, why in kinds.items() if why}
