"""The ``processes`` backend: it runs each agent (node) of the built-in Paxos as an operating-system process.

* An agent counts as up, and can be faulted, only after it has sent its first report to the harness.
* Events that arrive while the backend waits for something else stay in ``events`` until they are handled.
* Evidence of a fault's effect comes from exit codes, /proc,
  and counters in the switchboard (message proxy) and file layer.
* An agent that stopped by itself stays down until it is restarted, and its exit is noted in the run's record.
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
from harness.backends.link_proxy import ProxyConnection
from harness.backends.real_time import NO_MEMORY, Member, RealTimeBackend, Step
from harness.paxos.backends.real.agent_process import client_log, log_path, panel_of
from harness.paxos.backends.real.launcher import Launcher
from harness.paxos.backends.real.messages import Exited, Failed, Setup, Started
from harness.paxos.backends.real.power import cut_power, flip_byte, wipe
from harness.paxos.system import agent_specs, agents_playing
from nemesis.draws import stream
from nemesis.faults import KINDS, Parameter, beyond_disks, steps_as
from nemesis.faults.disks import Conditions, DiskCondition, DiskSteps
from nemesis.plan import Plan, encode_plan
from nemesis.port import Evidence, MemberChange, NotSupported
from nemesis.processes import Victim
from nemesis.triggers import SIMULATOR_ONLY
from paxos_impl.marker import FIRST_MARKER
from paxos_impl.messages import FIRST_CLIENT_ADDRESS
from paxos_impl.process.host import EXIT_MEANINGS, EXIT_RECORD, EXIT_STOPPED, EXIT_STORAGE, EXIT_VIOLATION
from paxos_impl.process.panel import PANEL_BYTES, WATCH_BITS, Word

START_S = 60.0
"""How long a process may take to start and send its first report."""
DEATH_S = RealTimeBackend.death_s
OPERATOR_S = 30.0
"""How long the operator (the client that requests membership changes) may take to acknowledge a command."""
DISK_OPERATIONS = ("set_full", "sync_error", "slow_sync", "wipe", "corrupt")
CLIENT_PROCESSES_MAX = 2
CLIENTS_PER_PROCESS = 64


def client_processes(plan: Plan) -> int:
    return min(CLIENT_PROCESSES_MAX, math.ceil(plan.workload.clients / CLIENTS_PER_PROCESS))


class _Member(Member):
    """One agent. ``ready`` is set when its current incarnation sends its first report."""

    def __init__(self, id_: int, name: str, role: str) -> None:
        super().__init__(id_, name, role)
        self.ready = False
        self.conditions = Conditions()

    @property
    def up(self) -> bool:
        return self.ready and self.alive


class ProcessesBackend(RealTimeBackend[_Member]):
    """Implements ``contract.Backend``.

    ``plan`` is scaled to real time, and ``data`` is where the agents keep their logs.
    """

    switch_log = "switchboard.log"

    def __init__(self, plan: Plan, directory: Path, data: Path, client_processes: int, note: Note) -> None:
        super().__init__(directory, [_Member(spec.id, spec.name, spec.role) for spec in agent_specs(plan)], note)
        self.plan = plan
        self.data = data
        self.progress: dict[int, dict[str, Any]] = {}
        """The latest progress report of each client process, keyed by its address."""
        self.client_addresses = tuple(FIRST_CLIENT_ADDRESS + index for index in range(client_processes))
        self._operator_reports: dict[int, Evidence] = {}
        """The operator's latest report, keyed by fault index."""
        self._initial_voters = agents_playing(plan, "acceptor")
        self._clocks: dict[int, dict[int, tuple[int, float]]] = {}
        """Agent -> active clock fault -> its (jump in nanoseconds, rate)."""
        self._damaged: set[int] = set()
        """Agents whose disk was corrupted."""
        self._clients_alive: set[int] = set()
        self._commands = 0
        """The serial number of the last command to the clients. Their reports repeat it as ``order``."""
        size = PANEL_BYTES * len(self._nodes)
        self._memory_fd = os.memfd_create("panels")
        os.ftruncate(self._memory_fd, size)
        memory = memoryview(mmap.mmap(self._memory_fd, size))
        self._panels = [panel_of(memory, member.id) for member in self._nodes]
        """Each agent's shared memory, where it publishes its progress and reads its disk and clock faults."""
        self._launcher: Launcher | None = None

    @classmethod
    def open(cls, plan: Plan, directory: Path, data: Path, note: Note) -> Self:
        return cls(plan, directory, data, client_processes(plan), note)

    @staticmethod
    def unsupported_kinds() -> dict[str, str]:
        return beyond_disks(DISK_OPERATIONS) | {
            kind.name: NO_MEMORY for kind in KINDS.values() if kind.device == "memory"
        }

    def _root_pid(self) -> int | None:
        launcher = self._launcher
        return None if launcher is None else launcher.process.pid

    def _error(self, what: object) -> BackendError:
        return BackendError(f"{what}; see {self.directory / 'logs'}")

    # -- lifecycle -----------------------------------------------------------------------------------------------------

    def start(self) -> None:
        """Start all processes, and wait for every agent's first report. Raises BackendError."""
        for member in self._nodes:
            (self.data / member.name).mkdir(parents=True, exist_ok=True)
            (self.data / member.name / FIRST_MARKER).touch()
        for folder in ("history", "decided", "trace", "logs"):
            (self.directory / folder).mkdir(exist_ok=True)
        setup = Setup(encode_plan(self.plan), str(self.directory), str(self.data), len(self.client_addresses))
        self._launcher = Launcher(setup, self._memory_fd)
        _, switchboard_queue = self._launcher.start_switchboard(START_S)
        self._proxy = ProxyConnection(switchboard_queue)
        for address in self.client_addresses:
            self._launcher.spawn("client", address, incarnation=1)
        evidence = self.restart([member.id for member in self._nodes])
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
            return
        member = self._nodes[notice.address]
        if notice.incarnation == member.incarnation:
            try:
                member.victim = Victim(member.name, notice.pid)
            except psutil.NoSuchProcess:
                return  # it died at once, and its exit notice follows

    def _on_exited(self, notice: Exited) -> None:
        if notice.role == "switchboard":
            raise self._error(f"the message proxy (switchboard) died ({_meaning(notice.code)})")
        if notice.role == "client":
            self._clients_alive.discard(notice.address)
            if notice.code != EXIT_STOPPED:
                description = _how_it_ended(notice.code, client_log(self.directory, notice.address))
                raise BackendError(f"client process {notice.address} {description}")
            return
        member = self._nodes[notice.address]
        if notice.incarnation != member.incarnation:
            return
        member.alive = member.ready = False
        member.victim = None
        member.exit_code = notice.code
        if notice.code == EXIT_RECORD:
            path = log_path(self.plan, self.directory, member.id, member.incarnation)
            raise BackendError(f"{member.name} {_how_it_ended(notice.code, path)}")
        if not member.expected_to_die:
            words = self._last_output(member)
            self.note("exit", (member.name,), {"code": notice.code, "meaning": _meaning(notice.code), "said": words})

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
        member = self._nodes[source]
        if incarnation != member.incarnation:
            return
        member.ready = True
        if name == "event":
            kind, slot, number = details
            self.events.append(WatchedEvent(source, kind, slot, number))

    def _last_output(self, member: _Member) -> str:
        return _last_line(log_path(self.plan, self.directory, member.id, member.incarnation))

    # -- clients ------------------------------------------------------------------------------------------------------

    def send_to_clients(self, word: str) -> None:
        self._commands += 1
        for address in self.client_addresses:
            self._send_command(address, word, self._commands)
        if word == "finish":
            self._wait(lambda: not self._clients_alive, DEATH_S)

    def _send_command(self, address: int, *content: Any) -> None:
        assert self._proxy is not None
        try:
            self._proxy.order(address, *content)
        except (queue.Full, EOFError):
            raise self._error("the message proxy (switchboard) has exited or is stuck") from None

    def client_totals(self) -> dict[str, int] | None:
        """Return the sums over the client processes; None until each has reported since the last command."""
        reports = [self.progress.get(address, {}) for address in self.client_addresses]
        if any(report.get("order") != self._commands for report in reports):
            return None
        return {name: sum(report[name] for report in reports) for name in reports[0]}

    # -- the agents' events and state ----------------------------------------------------------------------------------

    def watch(self, kinds: Iterable[str]) -> None:
        """Make agents wait for ``release_hold`` at exactly these kinds of event.

        ``would_forget`` is not available on this backend.
        """
        bits = sum(WATCH_BITS[kind] for kind in frozenset(kinds) - SIMULATOR_ONLY)
        for panel in self._panels:
            panel.words[Word.WATCHED] = bits

    def release_hold(self, event: WatchedEvent) -> None:
        self._panels[event.agent].words[Word.GO] = event.number

    def applied(self) -> dict[str, int]:
        """Return each learner's applied slot (0 if it is down).

        Omits learners that cannot start on a corrupted disk.
        """
        return {
            member.name: self._panels[member.id].words[Word.APPLIED] if member.up else 0
            for member in self._nodes
            if member.role in ("replica", "learner") and not self._is_lost(member)
        }

    def _is_lost(self, member: _Member) -> bool:
        return member.id in self._damaged and not member.alive and member.exit_code == EXIT_STORAGE

    def stop_agents(self) -> None:
        for member in self._nodes:
            if member.up:
                member.expected_to_die = True
                self._send_command(member.id, "stop")
        self._wait(lambda: not any(member.up for member in self._nodes), DEATH_S, for_system=True)

    # -- process faults ------------------------------------------------------------------------------------------------

    def leader(self) -> int | None:
        """The running agent that has led most recently."""
        led_ns = {member.id: self._panels[member.id].words[Word.LED_NS] for member in self._nodes if member.up}
        have_led = [agent for agent in led_ns if led_ns[agent]]
        return max(have_led, key=lambda agent: (led_ns[agent], agent), default=None)

    def restart(self, agents: list[int]) -> Evidence:
        assert self._launcher is not None
        down = [self._nodes[agent] for agent in agents if not self._nodes[agent].alive]
        began = time.monotonic()
        for member in down:
            member.begin_incarnation()
            words = self._panels[member.id].words
            words[Word.GO] = words[Word.REPORTS]  # release any event at which the last incarnation was held
            self._launcher.spawn("agent", member.id, member.incarnation)
        evidence: Evidence = {}
        waiting = list(down)

        def settled() -> bool:
            for member in list(waiting):
                if member.up or not member.alive:
                    waiting.remove(member)
                    evidence[member.name] = self._how_it_started(member, began)
            return not waiting

        self._wait(settled, START_S, for_system=True)
        for member in waiting:
            evidence[member.name] = {"incarnation": member.incarnation, "error": f"not ready within {START_S:g} s"}
        return evidence

    def _how_it_started(self, member: _Member, began: float) -> Evidence:
        seen: Evidence = {"incarnation": member.incarnation, "ms": round((time.monotonic() - began) * 1000, 1)}
        if not member.alive:
            return {**seen, "exit_code": member.exit_code, "said": self._last_output(member)}
        return {**seen, "pid": member.victim.process.pid if member.victim else None}

    def power_cut(self, agents: list[int], unsynced: str, seed: int) -> Evidence:
        self.listen()
        killed = self.kill(agents)
        evidence: Evidence = {}
        for agent in agents:
            member = self._nodes[agent]
            draw = stream(f"{seed}/{member.name}")
            lost = cut_power(self.data / member.name, self._panels[agent], unsynced, draw)
            evidence[member.name] = {**killed.get(member.name, {"state": "gone"}), **lost}
        return evidence

    # -- members ------------------------------------------------------------------------------------------------------

    def _votes(self, member: _Member) -> bool:
        """Whether the member is a voter, according to the agent that knows the most recent membership."""
        if member.role != "replica":
            return True
        words = max((panel.words for panel in self._panels), key=lambda words: words[Word.MEMBERS_SINCE])
        known = words[Word.MEMBERS]
        return bool(known >> member.id & 1) if known else member.id in self._initial_voters

    def change_members(self, fault: int, changes: list[MemberChange]) -> Evidence:
        return self._ask_operator("change_members", fault, [[change.add, change.remove] for change in changes])

    def end_change(self, fault: int) -> Evidence:
        return self._ask_operator("end_change", fault)

    def _ask_operator(self, word: str, fault: int, *rest: Any) -> Evidence:
        """Send a command to the operator, which runs in the first client process, and wait for its report."""
        self._operator_reports.pop(fault, None)
        self._send_command(self.client_addresses[0], word, self._commands, fault, *rest)
        if not self._wait(lambda: fault in self._operator_reports, OPERATOR_S):
            raise self._error(f"the operator has not answered within {OPERATOR_S:g} s")
        return self._operator_reports.pop(fault)

    # -- disks --------------------------------------------------------------------------------------------------------

    def disk_fault(self, fault: int, kind: str, agents: list[int], params: dict[str, Parameter], seed: int) -> Evidence:
        if why := beyond_disks(DISK_OPERATIONS).get(kind):
            raise NotSupported(why)
        steps = steps_as(kind, DiskSteps)
        evidence: Evidence = {}
        for agent in agents:
            member = self._nodes[agent]
            panel = self._panels[agent]
            if isinstance(steps, DiskCondition):
                member.conditions.add(fault, steps, params)
                evidence[member.name] = {"armed": kind, "so_far": panel.words[getattr(Word, steps.counter.upper())]}
                if steps.operation == "sync_error":
                    panel.words[Word.FAIL_SYNCS] = panel.words[Word.SYNCS_FAILED] + 1
                self._set_disk(agent)
            elif steps.operation == "wipe":
                evidence[member.name] = wipe(self.data / member.name, panel)
            elif steps.operation == "corrupt":
                self._damaged.add(agent)
                draw = stream(f"{seed}/{member.name}")
                newest = params["record"] == "newest"
                evidence[member.name] = flip_byte(self.data / member.name, panel, draw, newest)
        return evidence

    def heal_disk(self, fault: int, kind: str, agents: list[int]) -> Evidence:
        evidence: Evidence = {}
        for agent in agents:
            words = self._panels[agent].words
            self._nodes[agent].conditions.remove(fault)
            self._set_disk(agent)
            evidence[self._nodes[agent].name] = {
                "appends_refused": words[Word.APPENDS_REFUSED],
                "syncs_failed": words[Word.SYNCS_FAILED],
                "syncs_slowed": words[Word.SYNCS_SLOWED],
            }
        self.listen()
        return evidence

    def _set_disk(self, agent: int) -> None:
        words = self._panels[agent].words
        conditions = self._nodes[agent].conditions
        words[Word.DISK_FULL] = conditions.total("set_full") > 0
        words[Word.SLOW_SYNC_NS] = conditions.total("slow_sync")
        if not conditions.total("sync_error"):
            words[Word.FAIL_SYNCS] = words[Word.SYNCS_FAILED]

    # -- clocks -------------------------------------------------------------------------------------------------------

    def clock_fault(self, fault: int, kind: str, agents: list[int], params: dict[str, Parameter]) -> Evidence:
        jump_ns = int(params.get("offset_ns", 0))
        rate = float(params.get("rate", 1.0))
        evidence: Evidence = {}
        for agent in agents:
            self._clocks.setdefault(agent, {})[fault] = (jump_ns, rate)
            evidence[self._nodes[agent].name] = self._set_clock(agent, jump_ns)
        return evidence

    def heal_clock(self, fault: int, kind: str, agents: list[int]) -> Evidence:
        evidence: Evidence = {}
        for agent in agents:
            known = self._clocks.get(agent, {}).pop(fault, None)
            if known is not None:
                jump_ns, _ = known
                evidence[self._nodes[agent].name] = self._set_clock(agent, -jump_ns)
        return evidence

    def _set_clock(self, agent: int, jump_ns: int) -> Evidence:
        """Shift the clock, and set its rate to the product of the active drifts.

        An ended drift leaves its offset behind.
        """
        rate = math.prod((one for _, one in self._clocks[agent].values()), start=1.0)
        panel = self._panels[agent]
        panel.set_clock(jump_ns=jump_ns, rate=rate)
        return {"ahead_ms": round((panel.now_ns() - time.monotonic_ns()) / 1e6, 3), "rate": rate}

    # -- healing ------------------------------------------------------------------------------------------------------

    def _heal_devices(self, step: Step) -> None:
        for agent in range(len(self._nodes)):
            self._nodes[agent].conditions = Conditions()
            self._set_disk(agent)
            for fault in list(self._clocks.get(agent, {})):
                self.heal_clock(fault, "clock", [agent])

    def _may_restart(self, member: _Member) -> bool:
        """An agent that detected a safety violation stays down."""
        return member.exit_code != EXIT_VIOLATION


def _meaning(code: int) -> str:
    if code < 0:
        return f"killed by signal {-code}"
    return EXIT_MEANINGS.get(code, f"exit code {code}")


def _how_it_ended(code: int, path: Path) -> str:
    """Describe an exit, with the process's last output and its log file."""
    words = _last_line(path)
    return f"{_meaning(code)}: {words} ({path})" if words else _meaning(code)


def _last_line(path: Path) -> str:
    lines = path.read_text("utf-8", "replace").strip().splitlines() if path.exists() else []
    return lines[-1] if lines else ""


def _wait_readable(sources: tuple[Any, ...], timeout_s: float) -> None:
    poll = select.poll()
    for source in sources:
        poll.register(source, select.POLLIN)
    poll.poll(timeout_s * 1000)


_: type[Backend] = ProcessesBackend  # mypy checks the contract
