"""The ``processes`` backend: it runs each node of the built-in Paxos as an operating-system process.

The *launcher* forks all processes, and sends *notices* of their starts and exits. The *switchboard* carries their
messages, the harness's *commands* to them, and their *reports*. ``node.py`` holds the state of each node. As everywhere
in the backend interface, ``agents`` is a list of node numbers.

* A node counts as up, and can be faulted, only after it has sent its first report to the harness.
* Events that arrive while the backend waits for something else stay in ``events`` until they are handled.
* Evidence of a fault's effect comes from ``harness.backends.observers``, ``device_checks.py`` and the observed disk.
* A node that stopped by itself stays down until it is restarted, and its exit is noted in the run's record.
"""

import math
import mmap
import os
import queue
import select
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Any, Self

import psutil

from harness.backends.contract import Backend, BackendError, Note, WatchedEvent
from harness.backends.entry import beyond_built_in_paxos
from harness.backends.exits import check_not_killed
from harness.backends.link_proxy import ProxyConnection
from harness.backends.observers.watch import Check, Watch
from harness.backends.real_time import NO_MEMORY, RealTimeBackend, Step
from harness.host.syscalls import memfd_create
from harness.paxos.backends.processes.agent_monitor import EXIT_MEANINGS, EXIT_RECORD
from harness.paxos.backends.processes.agent_process import client_log, log_path, panel_of
from harness.paxos.backends.processes.device_checks import device_checks, durable_files, present_files
from harness.paxos.backends.processes.messages import Exited, Failed, Setup, Started
from harness.paxos.backends.processes.node import ClockFault, ProcessNode
from harness.paxos.backends.processes.panel import PANEL_BYTES, WATCH_BITS, Word
from harness.paxos.backends.processes.power import lose_unsynced
from harness.paxos.launcher import Launcher
from harness.paxos.system import agent_specs, agents_playing
from nemesis.backend_interface import Evidence, MemberChange, NotSupported
from nemesis.draws import stream
from nemesis.faults import KINDS, Parameter, beyond_disks
from nemesis.plan import Plan, encode_plan
from nemesis.processes import Victim
from nemesis.triggers import SIMULATOR_ONLY
from paxos_impl.messages import FIRST_CLIENT_ADDRESS
from paxos_impl.process.host import EXIT_STOPPED, EXIT_VIOLATION
from paxos_impl.storage.marker import FIRST_MARKER

START_S = 60.0
"""How long a process may take to start and send its first report."""
DEATH_S = RealTimeBackend.death_s
OPERATOR_S = 30.0
"""How long the operator (the client that requests membership changes) may take to acknowledge a command."""
DISK_OPERATIONS = ("set_full", "sync_error", "slow_sync", "wipe", "corrupt")
CLIENT_PROCESSES_MAX = 2
_GROUPS = ("all", "majority", "minority")
CLIENTS_PER_PROCESS = 64


def client_processes(plan: Plan) -> int:
    return min(CLIENT_PROCESSES_MAX, math.ceil(plan.workload.clients / CLIENTS_PER_PROCESS))


class ProcessesBackend(RealTimeBackend[ProcessNode]):
    """Implements ``contract.Backend``.

    ``plan`` is scaled to real time, and ``data`` is where the nodes keep their logs.
    """

    switch_log = "switchboard.log"

    def __init__(self, plan: Plan, directory: Path, data: Path, client_processes: int, note: Note) -> None:
        specs = agent_specs(plan)
        size = PANEL_BYTES * len(specs)
        self._memory_fd = memfd_create("panels")
        os.ftruncate(self._memory_fd, size)
        memory = memoryview(mmap.mmap(self._memory_fd, size))
        nodes = [ProcessNode(spec, panel_of(memory, spec.id), data / spec.name) for spec in specs]
        super().__init__(directory, nodes, note)
        self.plan = plan
        self.data = data
        self.progress: dict[int, dict[str, Any]] = {}
        """The latest progress report of each client process, keyed by its address."""
        self.client_addresses = tuple(FIRST_CLIENT_ADDRESS + index for index in range(client_processes))
        self._operator_reports: dict[int, Evidence] = {}
        """The operator's latest report, keyed by fault index."""
        self._initial_voters = agents_playing(plan, "acceptor")
        self._clients_alive: set[int] = set()
        self._pids: dict[int, str] = {}
        """See ``single_threaded_processes``."""
        self._last_command = 0
        """The serial number of the last command to the clients. Their reports repeat it as ``order``."""
        self._launcher: Launcher | None = None

    @classmethod
    def open(cls, plan: Plan, directory: Path, data: Path, note: Note) -> Self:
        return cls(plan, directory, data, client_processes(plan), note)

    @staticmethod
    def unsupported_kinds() -> dict[str, str]:
        of_memory = {kind.name: NO_MEMORY for kind in KINDS.values() if kind.device == "memory"}
        return beyond_built_in_paxos() | beyond_disks(DISK_OPERATIONS) | of_memory

    def _root_pid(self) -> int | None:
        launcher = self._launcher
        return None if launcher is None else launcher.process.pid

    def single_threaded_processes(self) -> dict[int, str]:
        """See ``contract.ListsProcesses``."""
        return dict(self._pids)

    def _error(self, what: object) -> BackendError:
        return BackendError(f"{what}; see {self.directory / 'logs'}")

    # -- lifecycle -----------------------------------------------------------------------------------------------------

    def start(self) -> None:
        """Start all processes, and wait for every node's first report. Raises BackendError."""
        for node in self._nodes:
            node.folder.mkdir(parents=True, exist_ok=True)
            (node.folder / FIRST_MARKER).touch()
            node.ledger.open()
        for folder in ("history", "decided", "trace", "logs"):
            (self.directory / folder).mkdir(exist_ok=True)
        targets = [fault.target for fault in self.plan.faults if fault.kind == "stutter"]
        self._faults.prepare_stutters(sum(len(self._nodes) if target in _GROUPS else 1 for target in targets))
        setup = Setup(encode_plan(self.plan), str(self.directory), str(self.data), len(self.client_addresses))
        self._launcher = Launcher(setup, self._memory_fd)
        switchboard, switchboard_queue = self._launcher.start_switchboard(START_S)
        self._pids[switchboard.pid] = ""
        self._proxy = ProxyConnection(switchboard_queue)
        for address in self.client_addresses:
            self._launcher.spawn("client", address, incarnation=1)
        evidence = self.restart([node.id for node in self._nodes])
        failed = [name for name, seen in evidence.items() if "exit_code" in seen or "error" in seen]
        if failed:
            raise BackendError(
                f"{failed[0]} did not start: {evidence[failed[0]]}; see its file in {self.directory / 'logs'}"
            )

    def close(self) -> None:
        """Kill what is left and wait until all processes are gone. Idempotent."""
        self._faults.heal()
        if self._proxy is not None:
            self._proxy.queue.close()
        if self._launcher is not None:
            self._launcher.close()
            self._launcher = None
        if self._memory_fd >= 0:
            os.close(self._memory_fd)
            self._memory_fd = -1

    def listen(self, timeout_s: float = 0.0) -> None:
        """Process all reports, waiting up to ``timeout_s`` for the first. Raises BackendError."""
        if self._launcher is None or self._proxy is None:
            return
        if timeout_s > 0:
            _wait_readable((self._launcher.control, self._proxy.queue), timeout_s)
        lost: EOFError | None = None
        try:
            self._proxy.listen()
        except EOFError as error:  # the launcher will report why the switchboard died, unless it died too
            lost = error
            _wait_readable((self._launcher.control,), DEATH_S)
        try:
            self._launcher.listen()
        except EOFError as error:
            raise self._error(error) from error
        while self._launcher.pending:
            notice = self._launcher.pending.popleft()
            if isinstance(notice, Started):
                self._on_started(notice)
            elif isinstance(notice, Exited):
                self._on_exited(notice)
            elif isinstance(notice, Failed):
                raise BackendError(notice.text)
        if lost is not None:
            raise self._error(lost) from lost
        while self._proxy.pending:
            source, incarnation, content = self._proxy.pending.popleft()
            self._on_report(source, incarnation, content)

    def _on_started(self, notice: Started) -> None:
        if notice.role == "client":
            self._clients_alive.add(notice.address)
            self._pids[notice.pid] = ""
            return
        node = self._nodes[notice.address]
        self._pids = {pid: name for pid, name in self._pids.items() if name != node.name} | {notice.pid: node.name}
        if notice.incarnation == node.incarnation:
            try:
                node.victim = Victim(node.name, notice.pid)
            except psutil.NoSuchProcess:
                return  # it died at once, and its exit notice follows

    def _on_exited(self, notice: Exited) -> None:
        if notice.role in ("switchboard", "client"):
            check_not_killed(f"the {notice.role} process", notice.code)
        if notice.role == "switchboard":
            raise self._error(f"the message proxy (switchboard) died ({_meaning(notice.code)})")
        if notice.role == "client":
            self._clients_alive.discard(notice.address)
            if notice.code != EXIT_STOPPED:
                description = _how_it_ended(notice.code, client_log(self.directory, notice.address))
                raise BackendError(f"client process {notice.address} {description}")
            return
        node = self._nodes[notice.address]
        if notice.incarnation != node.incarnation:
            return
        node.alive = node.ready = False
        node.victim = None
        node.exit_code = notice.code
        for check in self._active_checks():
            check.on_exit(node.id)
        if notice.code == EXIT_RECORD:
            path = log_path(self.plan, self.directory, node.id, node.incarnation)
            raise BackendError(f"{node.name} {_how_it_ended(notice.code, path)}")
        if not node.expected_to_die:
            output = self._last_output(node)
            self.note("exit", (node.name,), {"code": notice.code, "meaning": _meaning(notice.code), "said": output})

    def _on_report(self, source: int, incarnation: int, content: list[Any]) -> None:
        name, *details = content
        if name == "progress":
            (counts,) = details
            self.progress[source] = counts
            self.silent_probes = 0
            return
        if name == "operator":
            fault, outcome = details
            self._operator_reports[fault] = outcome
            return
        node = self._nodes[source]
        if incarnation != node.incarnation:
            return
        node.ready = True
        if name == "event":
            kind, slot, number = details
            self.events.append(WatchedEvent(source, kind, slot, number))

    def _last_output(self, node: ProcessNode) -> str:
        return _last_line(log_path(self.plan, self.directory, node.id, node.incarnation))

    # -- clients ------------------------------------------------------------------------------------------------------

    def send_to_clients(self, word: str) -> None:
        self._last_command += 1
        for address in self.client_addresses:
            self._send_command(address, word, self._last_command)
        if word == "finish":
            self._wait(lambda: not self._clients_alive, DEATH_S)

    def _send_command(self, address: int, *content: Any) -> None:
        assert self._proxy is not None
        try:
            self._proxy.order(address, *content)
        except queue.Full, EOFError:
            raise self._error("the message proxy (switchboard) has exited or is stuck") from None

    def client_totals(self) -> dict[str, int] | None:
        """Return the sums over the client processes; None until each has reported since the last command."""
        reports = [self.progress.get(address, {}) for address in self.client_addresses]
        if any(report.get("order") != self._last_command for report in reports):
            return None
        return {name: sum(report[name] for report in reports) for name in reports[0]}

    # -- the nodes' events and state ----------------------------------------------------------------------------------

    def watch(self, kinds: Iterable[str]) -> None:
        """Make nodes wait for ``release_hold`` at exactly these kinds of event.

        ``would_forget`` is not available on this backend.
        """
        bits = sum(WATCH_BITS[kind] for kind in frozenset(kinds) - SIMULATOR_ONLY)
        for node in self._nodes:
            node.panel.words[Word.WATCHED] = bits

    def release_hold(self, event: WatchedEvent) -> None:
        self._nodes[event.agent].panel.words[Word.GO] = event.number

    def applied(self) -> dict[str, int]:
        """Return each learner's applied slot (0 if it is down).

        Omits learners that cannot start on a corrupted disk.
        """
        return {
            node.name: node.panel.words[Word.APPLIED] if node.up else 0
            for node in self._nodes
            if node.role in ("replica", "learner") and not node.is_lost
        }

    def stop_agents(self) -> None:
        for node in self._nodes:
            if node.up:
                node.expected_to_die = True
                self._send_command(node.id, "stop")
        self._wait(lambda: not any(node.up for node in self._nodes), DEATH_S, for_system=True)

    # -- process faults ------------------------------------------------------------------------------------------------

    def _checks_for(self, watch: Watch) -> list[Check]:
        return super()._checks_for(watch) + device_checks(watch, self._select(watch.active.targets))

    def leader(self) -> int | None:
        """The most recently elected node that is still running and has not stepped down."""
        led_ns = {node.id: node.panel.words[Word.LED_NS] for node in self._nodes if node.up}
        have_led = [number for number in led_ns if led_ns[number]]
        return max(have_led, key=lambda number: (led_ns[number], number), default=None)

    def restart(self, agents: list[int]) -> Evidence:
        assert self._launcher is not None
        down = [node for node in self._select(agents) if not node.alive]
        began = time.monotonic()
        for node in down:
            node.begin_incarnation()
            words = node.panel.words
            words[Word.GO] = words[Word.REPORTS]  # release any event at which the last incarnation was held
            self._launcher.spawn("agent", node.id, node.incarnation)
        evidence: Evidence = {}
        waiting = list(down)

        def record_outcomes() -> bool:
            """Note each start or failure as it happens, for its duration. Returns whether all are known."""
            for node in list(waiting):
                if node.up or not node.alive:
                    waiting.remove(node)
                    evidence[node.name] = self._how_it_started(node, began)
            return not waiting

        self._wait(record_outcomes, START_S, for_system=True)
        for node in waiting:
            evidence[node.name] = {"incarnation": node.incarnation, "error": f"not ready within {START_S:g} s"}
        return evidence

    def _how_it_started(self, node: ProcessNode, began: float) -> Evidence:
        seen: Evidence = {"incarnation": node.incarnation, "ms": round((time.monotonic() - began) * 1000, 1)}
        if not node.alive:
            return {**seen, "exit_code": node.exit_code, "said": self._last_output(node)}
        return {**seen, "pid": node.victim.process.pid if node.victim else None}

    def power_cut(self, agents: list[int], unsynced: str, seed: int) -> Evidence:
        self.listen()
        killed = self.kill(agents)
        evidence: Evidence = {}
        for node in self._select(agents):
            draw = stream(f"{seed}/{node.name}")
            expected = durable_files(node.ledger) if unsynced == "lost" else None  # the other modes may keep it all
            lost = lose_unsynced(node.ledger, unsynced, draw)
            if expected is not None and present_files(node.ledger) != expected:
                raise self._error(f"a power cut did not leave {node.name} with exactly its synced data")
            evidence[node.name] = {**killed.get(node.name, {"state": "gone"}), **lost}
        return evidence

    # -- membership ---------------------------------------------------------------------------------------------------

    def _votes(self, node: ProcessNode) -> bool:
        """Whether the node is a voter, according to the one that knows the most recent membership."""
        if node.role != "replica":
            return True
        best_informed = max(self._nodes, key=lambda other: other.panel.words[Word.MEMBERS_SINCE])
        voter_bits = best_informed.panel.words[Word.MEMBERS]
        if not voter_bits:  # no node has published a membership yet
            return node.id in self._initial_voters
        return bool(voter_bits & (1 << node.id))

    def change_members(self, fault: int, changes: list[MemberChange]) -> Evidence:
        return self._ask_operator("change_members", fault, [[change.add, change.remove] for change in changes])

    def end_change(self, fault: int) -> Evidence:
        return self._ask_operator("end_change", fault)

    def _ask_operator(self, word: str, fault: int, *rest: Any) -> Evidence:
        """Send a command to the operator, which runs in the first client process, and wait for its report."""
        self._operator_reports.pop(fault, None)
        self._send_command(self.client_addresses[0], word, self._last_command, fault, *rest)
        if not self._wait(lambda: fault in self._operator_reports, OPERATOR_S):
            raise self._error(f"the operator has not answered within {OPERATOR_S:g} s")
        return self._operator_reports.pop(fault)

    # -- disks --------------------------------------------------------------------------------------------------------

    def disk_fault(self, fault: int, kind: str, agents: list[int], params: dict[str, Parameter], seed: int) -> Evidence:
        if why := beyond_disks(DISK_OPERATIONS).get(kind):
            raise NotSupported(why)
        return {node.name: node.disk_fault(fault, kind, params, seed) for node in self._select(agents)}

    def heal_disk(self, fault: int, kind: str, agents: list[int]) -> Evidence:
        evidence: Evidence = {node.name: node.heal_disk(fault) for node in self._select(agents)}
        self.listen()
        return evidence

    # -- clocks -------------------------------------------------------------------------------------------------------

    def clock_fault(self, fault: int, kind: str, agents: list[int], params: dict[str, Parameter]) -> Evidence:
        change = ClockFault(jump_ns=int(params.get("offset_ns", 0)), rate=float(params.get("rate", 1.0)))
        return {node.name: node.disturb_clock(fault, change) for node in self._select(agents)}

    def heal_clock(self, fault: int, kind: str, agents: list[int]) -> Evidence:
        return {node.name: node.heal_clock(fault) for node in self._select(agents) if fault in node.clock_faults}

    # -- healing ------------------------------------------------------------------------------------------------------

    def _heal_devices(self, step: Step) -> None:
        for node in self._nodes:
            node.heal_devices()

    def _may_restart(self, node: ProcessNode) -> bool:
        """A node that detected a safety violation stays down."""
        return node.exit_code != EXIT_VIOLATION


def _meaning(code: int) -> str:
    if code < 0:
        return f"killed by signal {-code}"
    return EXIT_MEANINGS.get(code, f"exit code {code}")


def _how_it_ended(code: int, path: Path) -> str:
    """Describe an exit, with the process's last output and its log file."""
    output = _last_line(path)
    return f"{_meaning(code)}: {output} ({path})" if output else _meaning(code)


def _last_line(path: Path) -> str:
    lines = path.read_text("utf-8", "replace").strip().splitlines() if path.exists() else []
    return lines[-1] if lines else ""


def _wait_readable(sources: tuple[Any, ...], timeout_s: float) -> None:
    poll = select.poll()
    for source in sources:
        poll.register(source, select.POLLIN)
    poll.poll(timeout_s * 1000)


_: type[Backend] = ProcessesBackend  # mypy checks the contract
