"""The backend for Maelstrom nodes and their clients.

Process faults affect a node and all its children. Link faults act on individual messages in the host process
(``host.py``). Nodes use the real disks and clocks, so disk and clock faults are not supported.
"""

import os
import pickle
import subprocess
import tempfile
import time
from collections.abc import Collection
from contextlib import suppress
from multiprocessing.connection import wait as wait_readable
from pathlib import Path
from typing import Any, Self

import msgspec
import psutil

from harness.backends.client_processes import ClientProcesses, Helper
from harness.backends.contract import BackendError, BlackBoxBackend, LimitReached, Note
from harness.backends.link_proxy import ProxyConnection
from harness.backends.memory_limit import MemoryLimit
from harness.backends.observers.watch import Check, Watch
from harness.backends.python_command import python
from harness.backends.real_time import Member, RealTimeBackend
from harness.backends.restored_files import RESTORATION
from harness.foreign.maelstrom.backend import notices
from harness.foreign.maelstrom.backend.host import Setup, init_body
from harness.foreign.maelstrom.backend.program import last_output
from harness.foreign.maelstrom.backend.silence import IdleDetector, why_silent
from harness.foreign.maelstrom.messages import BAD_LINES, HOST, line_of
from harness.foreign.maelstrom.setting import read_setting
from harness.host.children import wait_or_kill
from harness.host.temporary import TemporaryDirectory
from harness.systems.bundled.maelstrom import CLIENTS
from harness.systems.loading.find import call_hook
from harness.systems.loading.from_plan import system_of
from harness.systems.system import Cluster, Node, System, functions_of
from nemesis.backend_interface import Evidence, LinkRule, NotSupported
from nemesis.faults import KindsWhere, Parameter, Trait, kinds_with
from nemesis.plan import Plan, encode_plan, members
from nemesis.processes import Tree
from paxos_impl.ipc.seq_queue import SeqQueue

ANSWER_S = 30.0
DEATH_S = 10.0
STARTED_S = 30.0
POLL_S = 0.25
"""The polling interval for programs that have not answered ``init``."""
IDLE_MAX_S = 10.0
"""How long an idle program may take to answer ``init``.

The original Maelstrom applies this limit even to busy programs.
"""
START_MAX_S = 300.0
"""How long a busy program may take to answer ``init``: 25 JVMs on a small machine need minutes."""
NO_DEVICE_FAULTS = "Maelstrom nodes are ordinary processes: the harness does not control their disks, clocks or memory"
_UNCONTROLLED_DEVICES = ("disk", "clock", "memory", "members", "lifecycle", "simulation")
_DEVICE_FAULTS = KindsWhere(lambda kind: kind.device in _UNCONTROLLED_DEVICES or kind.has(Trait.CUTS_POWER))
NO_BUSY_LOOPS = "in virtual time, a busy loop would stop the whole run; use stutter, or run in real time"
SILENT = "it has not answered init with init_ok"
"""A node's first state in ``clients.nodes``. It changes to "ready", or to the reason why the node cannot get ready."""


def _short_temporary_directory() -> TemporaryDirectory:
    """The path of a socket can have only 107 bytes, so a long TMPDIR is passed over."""
    is_short = len(os.fsencode(tempfile.gettempdir())) <= 65
    return TemporaryDirectory(Path(tempfile.gettempdir() if is_short else "/tmp"))


class ProcessGroup(Tree):
    """A program and its descendants. Unlike in a box, the root is the program itself, so faults affect it too."""

    def members(self) -> list[psutil.Process]:
        return [self.process, *super().members()]

    def kill(self) -> None:
        self.signal(psutil.Process.kill)


class MaelstromBackend(RealTimeBackend[Member]):
    switch_log = "host.log"
    nodes_listen = False

    def __init__(self, plan: Plan, system: System, directory: Path, data: Path, note: Note) -> None:
        self.plan = plan
        self.system = system
        self._socket_directory = _short_temporary_directory()
        # Clients reach every node through the host's socket, so its path serves as the address of all nodes.
        self._address = str(self._socket_directory.path / "clients")
        names = members(plan.cluster)
        nodes = [Member(number, name, role) for number, (name, role) in enumerate(names)]
        self.cluster = Cluster(tuple(Node(node.name, node.id, self._address, data) for node in nodes))
        super().__init__(directory.resolve(), nodes, note)
        setting = read_setting(system.arguments)
        self._ignores_node_after_bad_line = setting.one_mistake
        self.clients = ClientProcesses(system, self.cluster, self.directory, self._wait)
        self.clients.offered = functions_of(CLIENTS[setting.workload])
        self.clients.nodes = {name: SILENT for name, _ in names}
        self._memory = MemoryLimit([node.name for node in nodes], self.processes, plan.virtual.memory_mb)
        self._host: subprocess.Popen[bytes] | None = None

    @classmethod
    def open(cls, plan: Plan, directory: Path, data: Path, note: Note) -> Self:
        return cls(plan, system_of(plan), directory, data, note)

    @staticmethod
    def unsupported_kinds() -> dict[str, str]:
        resets = dict.fromkeys(kinds_with(Trait.RESETS_CLIENTS), "Maelstrom's clients have no connections")
        return resets | dict.fromkeys(_DEVICE_FAULTS, NO_DEVICE_FAULTS)

    def _runs_host_files(self, node: Member) -> bool:
        return True

    def _root_pid(self) -> int | None:
        host = self._host
        return None if host is None else host.pid

    # -- lifecycle ----------------------------------------------------------------------------------------------------

    def start(self) -> None:
        """Start the host and all nodes. Raises BackendError."""
        logs = self.directory / "logs"
        logs.mkdir(parents=True, exist_ok=True)
        (self.directory / "trace").mkdir(exist_ok=True)
        near, far = SeqQueue.pair()
        load, far_load = SeqQueue.pair()
        with (logs / self.switch_log).open("wb") as log:
            fds = (far.fileno(), far_load.fileno())
            command = [*python("harness.foreign.maelstrom.backend.host"), *map(str, fds)]
            self._host = subprocess.Popen(
                command, pass_fds=fds, stdin=subprocess.DEVNULL, stdout=log, stderr=log, process_group=0
            )
        far.close()
        far_load.close()
        self._proxy = ProxyConnection(near)
        self.clients.load = Helper(0, load)
        setup = Setup(
            encode_plan(self.plan), str(self.directory), self._address, self.cluster, self.started_ns, RESTORATION.get()
        )
        near.put(pickle.dumps(setup), timeout=ANSWER_S)
        evidence = self.restart([node.id for node in self._nodes])
        for seen in evidence.values():
            if "error" in seen:
                raise BackendError(seen["error"])
        self._await_init()

    def _await_init(self) -> None:
        """Wait until all nodes are ready or one exits.

        Raises BackendError if a node clearly will never answer ``init``.
        """
        began_s = time.monotonic()
        detector = IdleDetector()
        diagnosed = False
        while not self._wait(self._all_ready_or_exited, POLL_S, for_system=True):
            for name, state in self.clients.nodes.items():
                if state not in ("ready", SILENT):
                    raise BackendError(f"{name}: {state}")
            waited_s = time.monotonic() - began_s
            silent = next(node for node in self._nodes if self.clients.nodes[node.name] != "ready")
            idle = isinstance(silent.victim, ProcessGroup) and detector.poll(silent.name, silent.victim.members())
            if idle and not diagnosed:
                diagnosed = True
                self._diagnose_silence(silent, start_took_s=waited_s - detector.idle_s)
            busy = detector.used_s > self.system.start_timeout_s or waited_s > START_MAX_S
            if busy or detector.idle_s > IDLE_MAX_S:
                does = "is still busy" if busy else "is idle; it may not have flushed its reply"
                raise BackendError(
                    f"{silent.name}: {waited_s:.0f} s after its start {SILENT} and {does}; see "
                    f"{self.directory / 'logs'}"
                )

    def _diagnose_silence(self, silent: Member, start_took_s: float) -> None:
        """Raises BackendError if a second copy of the program shows why it does not answer."""
        command = call_hook(self.system, "command", self.cluster.nodes[silent.id], self.cluster)
        names = [node.name for node in self._nodes]
        init = line_of(0, HOST, silent.name, init_body(silent.name, names))
        why = why_silent(command, init, start_took_s)
        if why:
            raise BackendError(f"{silent.name}: {why}")

    def heal_everything(self, broken: frozenset[int] = frozenset(), faults: Collection[int] = frozenset()) -> Evidence:
        """Heal, then wait for restarted nodes to be ready.

        A node that never gets ready shows up as failed client requests.
        """
        evidence = super().heal_everything(broken, faults)
        with suppress(BackendError):
            self._await_init()
        return evidence

    def _all_ready_or_exited(self) -> bool:
        return set(self.clients.nodes.values()) == {"ready"} or not all(node.alive for node in self._nodes)

    def close(self) -> None:
        """Kill what is left and wait until everything is gone. Idempotent."""
        self._faults.heal()
        for node in self._nodes:
            if node.victim is not None:
                node.victim.kill()
        self._close_proxy()  # this ends the host and its children
        if self.clients.load is not None:
            self.clients.load.queue.close()
            self.clients.load = None
        if self._host is not None:
            wait_or_kill(self._host, DEATH_S)
            self._host = None
        self._socket_directory.remove()

    def start_probe(self) -> None:
        """Nothing to do: the host reports ready nodes itself."""

    def start_clients(self, workload: str) -> None:
        assert self.clients.load is not None
        self.clients.load.queue.put(workload.encode())

    def send_to_clients(self, word: str) -> None:
        self.clients.send(word)

    def client_totals(self) -> dict[str, int] | None:
        return self.clients.totals()

    def client_report(self) -> dict[str, Any]:
        return self.clients.report

    def stop_agents(self) -> None:
        """Kill all nodes. Maelstrom has no graceful shutdown other than closing a program's input."""
        self.kill([node.id for node in self._nodes])

    def _announce_start(self) -> None:
        if self._proxy is not None:
            self._call("began", self.started_ns)

    # -- the host -----------------------------------------------------------------------------------------------------

    def listen(self, timeout_s: float = 0.0) -> None:
        if self._proxy is None:
            return
        if not self._proxy.pending:
            load = [self.clients.load.queue] if self.clients.load else []
            wait_readable([self._proxy.queue.fileno(), *(queue.fileno() for queue in load)], timeout_s)
        try:
            self._proxy.listen()
        except EOFError:
            log = self.directory / "logs" / self.switch_log
            raise BackendError(f"the process that delivers the nodes' messages died; see {log}") from None
        while self._proxy.pending:
            _, _, notice = self._proxy.pending.popleft()
            self._on_notice(msgspec.convert(notice, notices.Notice))
        self._memory.check()
        if self.clients.poll_load():
            self.silent_probes = 0

    def _on_notice(self, notice: notices.Notice) -> None:
        if isinstance(notice, notices.LoadEnded):
            assert self.clients.load is not None
            self.clients.load.exit_code = notice.code
            return
        node = self._nodes[notice.node]
        if notice.incarnation != node.incarnation:
            return
        match notice:
            case notices.Started():
                self._on_started(node, notice.pid)
            case notices.NotStarted():
                node.alive = False
                self.clients.nodes[node.name] = notice.reason
            case notices.Ready():
                self.clients.nodes[node.name] = "ready"
            case notices.Mistake():
                self._on_mistake(node, notice.kind, notice.text)
            case notices.OverLimit():
                raise LimitReached(notice.text)
            case notices.Exited():
                self._on_exited(node, notice.code)

    def _on_started(self, node: Member, pid: int) -> None:
        try:
            node.victim = ProcessGroup(node.name, pid)
        except psutil.NoSuchProcess:
            return  # it exited at once, and its exit notice follows
        self._on_event(node.id, "started", node.incarnation)

    def _on_exited(self, node: Member, code: int) -> None:
        node.alive = False
        node.victim = None
        node.exit_code = code
        self.clients.nodes[node.name] = SILENT
        if not node.expected_to_die:
            output = last_output(self.directory / "logs" / f"{node.name}.{node.incarnation}.log")
            self.note("exit", (node.name,), {"code": code, "said": "\n".join(output)})

    def _on_mistake(self, node: Member, kind: str, text: str) -> None:
        """Record a breach of the protocol. If it keeps the node from getting ready, it becomes the node's state."""
        self.note("mistake", (node.name,), {"kind": kind, "text": text})
        is_ignored_from_now = self._ignores_node_after_bad_line and kind in BAD_LINES
        is_starting = self.clients.nodes[node.name] != "ready"
        if kind == "init" or (is_ignored_from_now and is_starting):
            self.clients.nodes[node.name] = text

    # -- faults -------------------------------------------------------------------------------------------------------

    def leader(self) -> int | None:
        return None

    def restart(self, agents: list[int]) -> Evidence:
        """Each new incarnation starts without state, and gets ``init`` again."""
        down = [node for node in self._select(agents) if not node.alive]
        for node in down:
            node.begin_incarnation()
            self._call("start", node.id, node.incarnation, self.started_ns)
        self._wait(lambda: not any(node.starting for node in down), STARTED_S)
        evidence: Evidence = {}
        for node in down:
            evidence[node.name] = {"incarnation": node.incarnation}
            if node.victim:
                evidence[node.name]["pid"] = node.victim.process.pid
            else:
                evidence[node.name]["error"] = self.clients.nodes[node.name]
        return evidence

    def add_links(self, rules: list[LinkRule]) -> Evidence:
        if rules and (why := self.unsupported_kinds().get(rules[0].kind)):
            raise NotSupported(why)
        return super().add_links(rules)

    def power_cut(self, agents: list[int], unsynced: str, seed: int) -> Evidence:
        raise NotSupported(NO_DEVICE_FAULTS)

    def disk_fault(self, fault: int, kind: str, agents: list[int], params: dict[str, Parameter], seed: int) -> Evidence:
        raise NotSupported(NO_DEVICE_FAULTS)

    def heal_disk(self, fault: int, kind: str, agents: list[int]) -> Evidence:
        return {}

    def clock_fault(self, fault: int, kind: str, agents: list[int], params: dict[str, Parameter]) -> Evidence:
        raise NotSupported(NO_DEVICE_FAULTS)

    # -- diagnosis ----------------------------------------------------------------------------------------------------

    def listening(self, name: str) -> list[tuple[str, int]]:
        return []

    def disk_counts(self, name: str) -> dict[str, int] | None:
        return None


_: type[BlackBoxBackend] = MaelstromBackend  # mypy checks the contract


class NestedMaelstromBackend(MaelstromBackend):
    """The same backend as a traced process, in virtual time (``foreign/maelstrom/nested.py``)."""

    @staticmethod
    def unsupported_kinds() -> dict[str, str]:
        return MaelstromBackend.unsupported_kinds() | dict.fromkeys(kinds_with(Trait.TAKES_PROCESSOR), NO_BUSY_LOOPS)

    def _checks_for(self, watch: Watch) -> list[Check]:
        """The tracer simulates signals, so the real kernel cannot show their effect."""
        return []

    def slow(self, fault: int, kind: str, agents: list[int], params: dict[str, Parameter]) -> Evidence:
        if kind == "hog":
            raise NotSupported(NO_BUSY_LOOPS)
        return super().slow(fault, kind, agents, params)
