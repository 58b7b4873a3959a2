"""What a run in virtual time consists of, however its programs are executed: machines, network, disks, logs and faults.

The harness calls these methods through ``remote.py``; nothing happens between two calls. ``simulation.py``
completes the class for real processes, and ``in_process/simulation.py`` for Python programs in one process.
"""

import os
import signal
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from functools import cached_property, partial
from pathlib import Path
from typing import Any, NamedTuple, assert_never

from harness.backends.exits import CRASHES
from harness.backends.isolation.network import CLIENTS_ADDRESS
from harness.backends.log_files import is_log_file
from harness.backends.output import OutputLog
from harness.errors import Disturbed
from harness.programs.virtual.crash_images import Situation
from harness.programs.virtual.disk.node_disk import Disk
from harness.programs.virtual.kernel.descriptors import LogTap
from harness.programs.virtual.kernel.interfaces import SupervisorInterface
from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.kernel.tracee import Process, Thread
from harness.programs.virtual.messages import (
    FOLDERS,
    PROCESS_ENDED,
    Accident,
    DiskSetting,
    Ended,
    Program,
    Reply,
    Setup,
)
from harness.programs.virtual.network.arrivals import Arrivals
from harness.programs.virtual.network.links import Address, Network
from harness.programs.virtual.observing.log import ObservationLog
from harness.programs.virtual.observing.observer import Observer
from harness.programs.virtual.observing.previews import Previews
from harness.programs.virtual.observing.stops import Stops
from harness.programs.virtual.tracer import faults
from harness.programs.virtual.tracer.activity import ActivityRecorder
from harness.programs.virtual.tracer.child_ends import ChildEnds
from harness.programs.virtual.tracer.children import children_of
from harness.programs.virtual.tracer.crash_loops import CrashLoops
from harness.programs.virtual.tracer.imaging import Imaging
from harness.programs.virtual.tracer.printed_steps import StepFinder
from harness.programs.virtual.tracer.vote_senders import VoteSenders
from harness.record.contacts import Contacts
from harness.record.file_operations import write_file_operations
from harness.record.redaction.masking import Mask, secrets_of_program
from harness.record.redaction.secret_files import secrets_in_texts
from nemesis.backend_interface import Evidence, Parameter
from nemesis.faults.messages import CLIENTS
from nemesis.targets.child_processes import Child
from nemesis.triggers.file_names import NUMBER
from nemesis.triggers.printed_steps import StepWait
from nemesis.triggers.single_call import StepSighting
from nemesis.triggers.sites import Sighting

CALLS_PER_TURN = (10**9, 10**9, 40, 5)
"""The mean number of system calls before a thread is preempted. Each run picks one value; 10**9 disables preemption."""

TakeOutput = Callable[[int | str, Thread, bytes], None]
"""Logs what a thread has written to a stream or to a file."""


class RunningProgram(NamedTuple):
    log: OutputLog
    first_pid: int
    take: TakeOutput


class Simulation(ABC):
    """Owns the scheduler, the network and the machines. ``node`` is an index into ``nodes``.

    A node runs one or more *programs*, each with all the processes that it forks. ``name`` selects one, and None all.
    """

    flush_rows = 20_000
    buffers_logs = False
    """Whether the logs are written only before each reply. A run that ends otherwise then loses their last lines."""

    def __init__(self, setup: Setup, supervisor: SupervisorInterface) -> None:
        """The subclass must then give each node its disk."""
        self.setup = setup
        self.directory = Path(setup.directory)
        self.supervisor = supervisor
        self.scheduler = supervisor.scheduler
        self.scheduler.now = setup.now_ns
        self._activity = ActivityRecorder(self.directory, self.scheduler) if setup.lines_by_process else None
        self.scheduler.activity = self._activity
        self.network = Network(self.scheduler, self.directory, setup.shared_localhost)
        self.network.mask = Mask(setup.secrets)
        self.network.has_long_previews = setup.lines_by_process
        self.scheduler.sites.without_secrets = lambda path: self.network.mask.file_pattern(path, NUMBER)
        self._previews: Previews = Previews(Mask(setup.secrets))
        self.network.configure(setup.virtual)
        self.ended: list[Ended] = []
        """Processes whose end the harness has not seen yet."""
        self.accidents: list[Accident] = []
        self.child_ends: ChildEnds = ChildEnds(may_be_agents=setup.lines_by_process)
        self._crash_loops = CrashLoops()
        self.logged: list[tuple[int, str]] = []
        """Log events that the harness has not seen yet, each after its node."""
        self.step_finder: StepFinder | None = None
        self._vote_senders: VoteSenders | None = None
        self.clients: Machine = self._add_machine(CLIENTS, "clients", CLIENTS_ADDRESS)
        self.nodes: list[Machine] = [self._add_machine(number, *node) for number, node in enumerate(setup.nodes)]
        self.scheduler.sites.ignored_nodes = {machine.number for machine in self.nodes if machine.trust.trusted}
        self._running: dict[tuple[Machine, str], RunningProgram] = {}
        self._closed_logs: list[OutputLog] = []
        self._seen_variables: set[tuple[str, str]] = set()
        self._started_ns: int | None = None
        self._injections: dict[int, dict[str, faults.Injection]] = {}
        self._paused: set[Machine] = set()
        calls_per_turn = self.scheduler.stream("preemption").choice(CALLS_PER_TURN)
        for machine in self.nodes:
            machine.calls_per_turn = calls_per_turn
            if setup.log_files:
                machine.tap_for = partial(self._tap_for, machine)

    def _add_machine(self, number: int, name: str, address: str) -> Machine:
        machine = Machine(number, name, address, self.supervisor, self.network, self.setup.virtual)
        machine.image = self.setup.roots.get(name)
        machine.hostnames = self.setup.hostnames.get(name, ())
        machine.role = self.setup.roles.get(name, "")
        machine.trust = self.setup.trust.get(name, machine.trust)
        self.network.machines[address] = machine
        return machine

    def _observe(self, stops: Stops, kind: type[Observer]) -> None:
        if self.setup.watch is None:
            return
        log = ObservationLog(self.directory, self.setup.watch, self.scheduler, self._previews, stops)
        log.add_secrets(self.setup.secrets)
        for machine in (self.clients, *self.nodes):
            observer = kind(machine, log)
            machine.observer = observer
            if machine.disk is not None:
                machine.disk.observer = observer.files

    def disk(self, node: int) -> Disk:
        disk = self.nodes[node].disk
        assert disk is not None
        return disk

    def reply(self, result: Any) -> Reply:
        """The answer to a request, with all that has happened since the last one."""
        self._flush_logs()
        reply = Reply(
            result,
            self.scheduler.now,
            self.scheduler.events[:],
            self.ended[:],
            tuple(self.logged),
            tuple(self.accidents),
            self.child_ends.take(),
            self.calls_so_far(),
            self.step_finder.take() if self.step_finder else (),
        )
        self.scheduler.events.clear()
        self.ended.clear()
        self.accidents.clear()
        self.logged.clear()
        return reply

    def _flush_logs(self) -> None:
        try:
            for program in self._running.values():
                program.log.flush()
            for log in self._closed_logs:
                log.flush()
        except OSError as error:
            raise Disturbed(f"the logs could not be written: {error.strerror}") from error

    # -- what depends on how programs are executed

    @abstractmethod
    def _send_signal(self, process: Process, number: int) -> None: ...

    @abstractmethod
    def _count_output(self, machine: Machine, data: bytes, log_name: str) -> None:
        """Ends the run if the machine prints too much."""

    @abstractmethod
    def _describe_end(self, process: Process, ended: Ended) -> Ended:
        """Add what is known about the cause."""

    def _on_power_cut(self, machine: Machine) -> None:  # noqa: B027
        """Its sockets have lost power, and its processes are about to be killed."""

    def _has_state_outside_disks(self) -> bool:
        return False

    # -- time

    def run(self, until_ns: int, watched: frozenset[str], step_waits: tuple[StepWait, ...] = ()) -> None:
        """Run until that time or a watched event."""
        self.scheduler.watched = watched
        self.scheduler.sites.watch(watched)
        if self.step_finder is not None:
            self.step_finder.wait_for(step_waits)
        self._run_until(until_ns)

    def run_past_polls(
        self, until_ns: int, watched: frozenset[str], step_waits: tuple[StepWait, ...], grid_ns: int, calls: float
    ) -> int:
        """Also stop at a multiple of ``grid_ns`` if there is news, or once there have been so many ``calls``.

        Returns the last multiple at which it has not stopped, or 0.
        """
        scheduler = self.scheduler
        skipped_ns = 0
        poll_ns = scheduler.now - scheduler.now % grid_ns + grid_ns
        self.run(min(until_ns, poll_ns), watched, step_waits)
        while scheduler.now < until_ns and not self._has_news() and self.calls_so_far() < calls:
            skipped_ns = scheduler.now - scheduler.now % grid_ns
            self._run_until(min(until_ns, skipped_ns + grid_ns))
        return skipped_ns

    def _has_news(self) -> bool:
        return bool(self.scheduler.events or self.logged or self.accidents or self.child_ends.has_news)

    @abstractmethod
    def _run_until(self, until_ns: int) -> None: ...

    def run_with_images(
        self, until_ns: int, watched: frozenset[str], step_waits: tuple[StepWait, ...] = ()
    ) -> list[Situation]:
        self.imaging.set_active(True)
        self.run(until_ns, watched, step_waits)
        self.imaging.set_active(False)
        return self.imaging.take()

    @cached_property
    def imaging(self) -> Imaging:
        return Imaging(self.scheduler, [self.disk(node.number) for node in self.nodes], self._has_state_outside_disks)

    def _run_threads(self, until_ns: int) -> None:
        self.scheduler.run(until_ns)
        while self._copy_disks():
            self.scheduler.run(until_ns)

    def _copy_disks(self) -> bool:
        return self.imaging.copy_disks()

    def _flush_if_due(self) -> None:
        if len(self.supervisor.log.rows) > self.flush_rows:
            self.supervisor.log.flush()
            if self._activity is not None:
                self._activity.flush_if_due()
            if self.network.arrivals is None:  # otherwise the time of an arrival may still change
                self.network.flush()

    def reseed(self, seed: int) -> None:
        self.scheduler.reseed(seed)

    def follow_steps(self, patterns: Mapping[str, str]) -> None:
        self.network.arrivals = Arrivals(self.scheduler, self.network.links, by_process=len(self.nodes) == 1)
        self.step_finder = StepFinder(self.scheduler, self.network.arrivals, patterns)

    def follow_pipes(self, vote_pattern: str) -> None:
        """For a single node. Call this after ``follow_steps``, if at all."""
        if self.network.arrivals is None:
            self.network.arrivals = Arrivals(self.scheduler, self.network.links, by_process=True)
        self._vote_senders = VoteSenders(vote_pattern)

    def start_clock(self, started_ns: int | None = None) -> None:
        self._started_ns = started_ns or self.scheduler.now
        open_logs = [program.log for program in self._running.values()]
        for log in self._closed_logs + open_logs:
            log.started_ns = self._started_ns

    # -- programs

    def prepare_disk(self, node: int, files: Mapping[str, str], empty: bool) -> None:
        """Write the files that the system definition provides.

        Also fill the volumes of an empty disk from the node's image.
        """
        if empty and (image := self.nodes[node].image) is not None:
            self.disk(node).mirror.fill_volumes(image)
        self.disk(node).mirror.put_files(files)
        self._add_secrets(secrets_in_texts(files))

    def _add_secrets(self, secrets: Mapping[str, str]) -> None:
        self.network.mask.add(secrets)
        self._previews.learn(secrets)

    def _before_start(self, machine: Machine, program: Program) -> None:
        machine.powered = True
        new = {name: value for name, value in program.environment.items() if (name, value) not in self._seen_variables}
        self._seen_variables.update(new.items())
        self._add_secrets(secrets_of_program(program.command, new))
        self.disk(machine.number).program_starts()
        self.network.contacts.program_starts(machine, program.name)
        if machine.observer is not None and not machine.processes:
            machine.observer.starts()

    def _output_to(self, log: OutputLog, machine: Machine, log_name: str) -> TakeOutput:
        """Each line that goes to the log can trigger a fault."""

        def take(stream: int | str, thread: Thread, data: bytes) -> None:
            pid = thread.process.pid
            if not thread.process.from_hook:
                self.child_ends.printed(thread)
                self._crash_loops.printed(thread.process, data)
            writer = (stream, pid) if self.setup.lines_by_process else stream
            if self._activity is not None:
                self._activity.printed(thread)
            if self._vote_senders is not None:
                self._vote_senders.printed(pid, data)
            if machine.observer is not None:
                machine.observer.printed(thread, data)
            try:
                events = log.take(data, writer, pid)
            except OSError as error:  # it must not become the result of the program's call
                raise Disturbed(f"logs/{log_name} could not be written: {error.strerror}") from error
            self._count_output(machine, data, log_name)
            for event in events:
                self.logged.append((machine.number, event))
                self.scheduler.sites.count(machine.number, f"said:{event}")
                self.scheduler.report(machine.number, f"said:{event}")

        return take

    def _tap_for(self, machine: Machine, path: str) -> LogTap | None:
        def take(thread: Thread, data: bytes) -> None:
            if not thread.process.from_hook:
                self._running[machine, thread.process.program].take(path, thread, data)

        return take if is_log_file(path, self.setup.log_files, str(FOLDERS / machine.name)) else None

    def _open_log(self, machine: Machine, log_name: str) -> OutputLog:
        started_ns = self.scheduler.now if self._started_ns is None else self._started_ns
        events = self.setup.log_events if machine.is_node else {}
        path = self.directory / "logs" / log_name
        now_ns = partial(getattr, self.scheduler, "now")
        patterns = self.setup.line_patterns
        log = OutputLog(path, events, started_ns, now_ns, decimals=6, patterns=patterns, is_buffered=self.buffers_logs)
        log.mask = self.network.mask

        def report_sites(lines: bytes) -> None:
            for site in self.scheduler.sites.log_lines(machine.number, lines):
                self.scheduler.report(machine.number, site)
            if self.step_finder is not None:
                self.step_finder.read(machine.number, lines)

        if machine is not self.clients:
            log.on_lines = report_sites
            self.scheduler.sites.note_start(machine.number)
        return log

    def _on_end(self, process: Process, code: int) -> None:
        """Report the exit to the harness if it matters (see ``Ended``). A program's last exit closes its log."""
        if self._activity is not None:
            self._activity.ended(process, code)
        if process.from_hook:
            return
        machine = process.machine
        name = process.program
        first_pid = self._running[machine, name].first_pid
        others = self._processes(machine, name)
        is_first = process.pid == first_pid
        in_background = process.parent is None and all(other.pid != first_pid for other in others)
        if is_first or not others or (in_background and code in CRASHES):
            ended = Ended(machine.number, name, code, is_first, len(others), refused=[])
            self.ended.append(self._describe_end(process, ended))
            self.scheduler.events.append((machine.number, PROCESS_ENDED))
        elif machine.is_node:
            self.child_ends.add(process, code)
            if self.setup.lines_by_process:
                self._crash_loops.on_end(process, code)
        if machine.observer is not None and machine.is_node and not machine.processes:
            machine.observer.ended(code)
        if not others:
            self._close_output(machine, name)

    def _close_output(self, machine: Machine, name: str) -> None:
        program = self._running.pop((machine, name))
        program.log.end()
        if self._started_ns is None:
            self._closed_logs.append(program.log)  # start_clock must still rewrite its timestamps
        else:
            program.log.close()

    @staticmethod
    def _processes(machine: Machine, name: str | None) -> list[Process]:
        return [process for process in machine.processes if name in (None, process.program)]

    def kill(self, node: int, name: str | None = None) -> None:
        """Kill all processes of the named program, or of the whole node."""
        machine = self.nodes[node]
        while processes := self._processes(machine, name):
            self.supervisor.kill(processes[-1])
        if name is None:
            self.pause(node, name=None, on=False)
        machine.holds.changed()

    def kill_child(self, node: int, pid: int) -> None:
        machine = self.nodes[node]
        self.supervisor.kill(next(process for process in machine.processes if process.pid == pid))
        machine.holds.changed()

    def terminate(self, node: int, name: str | None) -> None:
        """Send the stop signal to the top-level processes, which must not be paused to handle it."""
        self.pause(node, name, on=False)
        image = self.nodes[node].image
        for process in self._processes(self.nodes[node], name):
            if process.parent is None and not process.from_hook:
                self._send_signal(process, image.stop_signal if image else signal.SIGTERM)

    def pause(self, node: int, name: str | None, on: bool) -> None:
        """Pause or resume a program or the whole node. Resuming a node also resumes each of its programs."""
        machine = self.nodes[node]
        if name is not None:
            for process in self._processes(machine, name):
                process.stopped = on
        elif on:
            if machine not in self._paused:
                self._paused.add(machine)
                machine.holds.pause()
        else:
            if machine in self._paused:
                self._paused.remove(machine)
                machine.holds.resume()
            for process in machine.processes:
                process.stopped = False
        machine.holds.changed()

    # -- faults

    def cut_power(self, node: int, unsynced: str, seed: str) -> Evidence:
        machine = self.nodes[node]
        self.network.cut_power(machine)
        self._on_power_cut(machine)
        self.disk(node).evict_closed_files()
        self.kill(node)
        self._reboot(node)
        return self.disk(node).cut_power(unsynced, seed)

    def _reboot(self, node: int) -> None:
        self.nodes[node].boots += 1

    def sync_disks(self) -> None:
        for disk in map(self.disk, range(len(self.nodes))):
            disk.mappings.collect_all()
            disk.volume.all_synced()

    def set_disk_condition(self, node: int, setting: DiskSetting, amount: int) -> None:
        """``amount`` is the sum over the active faults; 0 heals the disk."""
        disk = self.disk(node)
        match setting:
            case DiskSetting.FULL:
                disk.set_full(amount)
            case DiskSetting.SYNC_ERROR:
                disk.sync_error(amount)
            case DiskSetting.IO_ERROR:
                disk.fail_operations(amount)
            case DiskSetting.SLOW_SYNC:
                disk.slow_sync(amount)
            case _:
                assert_never(setting)

    def deny_space(self, node: int, calls: str) -> None:
        """Let only the call that is held run out of space. ``calls`` is the parameter of ``disk_full``."""
        self.disk(node).steps.shortage = calls

    def wipe_disk(self, node: int) -> Evidence:
        self._reboot(node)
        return self.disk(node).wipe()

    def corrupt_disk(self, node: int, seed: str, newest: bool, damage: str = "bit") -> Evidence:
        return self.disk(node).corrupt(seed, newest, damage)

    def inject(
        self, fault: int, operation: str, nodes: list[int], params: Mapping[str, Parameter], seed: int
    ) -> Evidence:
        """Begin one of the faults in ``faults.py``. Each is a generator, whose second step is the ``undo``."""
        return self._begin(fault, nodes, lambda machine: faults.OPERATIONS[operation](machine, params, seed))

    def _begin(self, fault: int, nodes: list[int], operation: Callable[[Machine], faults.Injection]) -> Evidence:
        evidence: Evidence = {}
        for machine in (self.nodes[node] for node in nodes):
            injection = operation(machine)
            self._injections.setdefault(fault, {})[machine.name] = injection
            if seen := next(injection, None):
                evidence[machine.name] = seen
        return evidence

    def undo(self, fault: int) -> Evidence:
        evidence: Evidence = {}
        for name, injection in self._injections.pop(fault, {}).items():
            if seen := next(injection, None):
                evidence[name] = seen
        return evidence

    # -- queries

    def children(self, node: int) -> list[Child]:
        return children_of(self.nodes[node])

    def vote_getter(self) -> int | None:
        return self._vote_senders.leader() if self._vote_senders else None

    def disk_counts(self, node: int) -> dict[str, int]:
        return self.disk(node).count()

    def exhausted_disk_size(self, node: int) -> int:
        """The size of the node's disk if it was too small for a call, and otherwise 0."""
        space = self.disk(node).space
        return space.size if space.ran_out else 0

    def listening(self, node: int) -> list[Address]:
        return [sock.local for sock in self.network.sockets if sock.machine is self.nodes[node] and sock.is_listening()]

    def sites_seen(self) -> list[Sighting]:
        return self.scheduler.sites.sites_seen()

    def steps_seen(self) -> list[StepSighting]:
        tested = (machine.number for machine in self.nodes if not machine.trust.trusted)
        return [sighting for node in tested for sighting in self.disk(node).steps.seen()]

    def previous_step(self, node: int) -> tuple[str, int]:
        return self.disk(node).steps.previous

    def call_at(self, node: int, event: str) -> Evidence:
        call = self.disk(node).steps.causes.get(event)
        return call.evidence() if call else {}

    def contacts_at_exit(self, node: int, program: str) -> Contacts:
        return self.network.contacts.at_exit(self.nodes[node], program, self.scheduler.now)

    def traffic(self) -> Evidence:
        return {
            "messages": self.network.messages,
            "bytes": self.network.bytes,
            "transports": sorted(self.network.transports),
            "loopback_transports": sorted(self.network.loopback_transports),
        }

    def node_calls(self) -> int:
        """How many system calls the living threads of the nodes have made."""
        return sum(thread.calls for node in self.nodes for thread in node.threads())

    def calls_so_far(self) -> int:
        return sum([machine.usage.calls for machine in self.nodes], self.clients.usage.calls)

    def usage(self) -> dict[str, int]:
        """What the nodes have written so far."""
        return {
            "time_ns": self.scheduler.now,
            "written_bytes": sum(self.disk(node).counts["written_bytes"] for node in range(len(self.nodes))),
            "pipe_writes": sum(machine.pipe_writes for machine in self.nodes),
            "pipe_bytes": sum(machine.pipe_bytes for machine in self.nodes),
            "memory_bytes": 0,
            "calls": self.node_calls(),
        }

    def finish(self, data: str) -> dict[str, Any]:
        """Kill everything and write the record; ``data``: where to copy the disks, if anywhere."""
        facts: dict[str, Any] = {"digest": self.supervisor.log.digest(), "calls": self.supervisor.log.count}
        if failed_calls := self.network.failed_calls.sentences():
            facts["failed_calls"] = list(map(self.network.mask.text, failed_calls))
        self.network.flush()
        for machine in (*self.nodes, self.clients):
            while machine.processes:
                self.supervisor.kill(machine.processes[-1])
        if self._activity is not None:
            self._activity.close()
        self.ended.clear()  # these exits are not the programs' fault
        for node, machine in enumerate(self.nodes):
            if data:
                self.disk(node).mirror.copy_to(Path(data, machine.name))
        operations = (operation for node in range(len(self.nodes)) for operation in self.disk(node).operations)
        write_file_operations(self.directory, operations)
        return facts | {"opened": list(map(os.fsdecode, self.supervisor.opened))}
