"""The tracer's side of a run.

The harness calls its methods through ``remote.py``; nothing happens between two calls.
"""

import os
import resource
import signal
from collections.abc import Callable, Mapping, Sequence
from functools import cached_property, partial
from pathlib import Path
from typing import Any, NamedTuple, assert_never

from msgspec.structs import replace

from harness.backends import open_files
from harness.backends.exits import CRASHES
from harness.backends.isolation.confinement import confine
from harness.backends.isolation.network import CLIENTS_ADDRESS
from harness.backends.log_files import is_log_file
from harness.backends.output import OutputLog, open_streams
from harness.errors import Disturbed
from harness.host import python_memory
from harness.programs.unix_relay.places import Place
from harness.programs.unix_relay.relay import UnixRelay
from harness.programs.virtual.calls.signals import send_signal
from harness.programs.virtual.crash_images import Situation
from harness.programs.virtual.disk.node_disk import Disk
from harness.programs.virtual.kernel import outside_signals
from harness.programs.virtual.kernel.call_log import CallLog
from harness.programs.virtual.kernel.clock import ClockPages
from harness.programs.virtual.kernel.descriptors import LogTap, Output
from harness.programs.virtual.kernel.limits import CHECK_EVERY_NS, check_limits, memory_used
from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.kernel.scheduler import Scheduler
from harness.programs.virtual.kernel.tracee import Process, Thread
from harness.programs.virtual.messages import (
    CLOCK,
    FOLDERS,
    PROCESS_ENDED,
    Accident,
    Descriptor,
    DiskSetting,
    Ended,
    LimitExceeded,
    Loop,
    Program,
    Setup,
)
from harness.programs.virtual.network.arrivals import Arrivals
from harness.programs.virtual.network.links import Address, Network
from harness.programs.virtual.network.unix_links import UnixLinks
from harness.programs.virtual.observing.log import ObservationLog
from harness.programs.virtual.observing.observer import Observer
from harness.programs.virtual.observing.previews import Previews
from harness.programs.virtual.observing.stops import Stops
from harness.programs.virtual.prepared.capture import Capture
from harness.programs.virtual.prepared.contents import Entry, write_contents
from harness.programs.virtual.questions import LoopingThread
from harness.programs.virtual.runtimes.go_idle_threads import monitor_misses
from harness.programs.virtual.tracer import faults, sandbox
from harness.programs.virtual.tracer.activity import ActivityRecorder
from harness.programs.virtual.tracer.breakpoints import Sites
from harness.programs.virtual.tracer.busy_loops import BusyLoops
from harness.programs.virtual.tracer.call_printer import CallPrinter
from harness.programs.virtual.tracer.child_ends import ChildEnds
from harness.programs.virtual.tracer.children import children_of
from harness.programs.virtual.tracer.client_starter import ClientStarter
from harness.programs.virtual.tracer.crash_loops import CrashLoops
from harness.programs.virtual.tracer.debugging import freeze
from harness.programs.virtual.tracer.imaging import Imaging
from harness.programs.virtual.tracer.instructions import Instructions
from harness.programs.virtual.tracer.interleaving import interleave
from harness.programs.virtual.tracer.loop_place import describe_looping, locate_loop
from harness.programs.virtual.tracer.node_exec import EXEC_CALL, Execs
from harness.programs.virtual.tracer.operation_calls import OPERATION_CALL, take_announcement
from harness.programs.virtual.tracer.printed_steps import StepFinder
from harness.programs.virtual.tracer.processor_limit import ProcessorLimit
from harness.programs.virtual.tracer.programs import fork_program, give_identity
from harness.programs.virtual.tracer.supervisor import Supervisor, processor_s
from harness.programs.virtual.tracer.vote_senders import VoteSenders
from harness.programs.virtual.tracer.watchdog import Looping
from harness.record import assertions
from harness.record.contacts import Contacts
from harness.record.file_operations import write_file_operations
from harness.record.redaction.masking import Mask, secrets_of_program
from harness.record.redaction.secret_files import secrets_in_texts
from harness.record.unmasked_logs import private_directories
from nemesis.backend_interface import Evidence, Parameter
from nemesis.faults.interference import AT_REQUEST
from nemesis.faults.messages import CLIENTS
from nemesis.targets.child_processes import Child
from nemesis.triggers.file_names import NUMBER
from nemesis.triggers.request_steps import RequestSighting
from nemesis.triggers.single_call import StepSighting
from nemesis.triggers.sites import Sighting
lazy from harness.programs.servers.applications.connections import Requests

CALLS_PER_TURN = (10**9, 10**9, 40, 5)
"""The mean number of system calls before a thread is preempted. Each run picks one value; 10**9 disables preemption."""
RECENT_CALLS = 300
"""An exit within this many system calls of an unsupported call is attributed to that call, unless the node has used the
network since. Printing does not count."""
FLUSH_ROWS = 20_000


class _RunningProgram(NamedTuple):
    log: OutputLog
    streams: dict[tuple[int, int], int]
    """The device and inode of each output stream -> the tracer's end of that stream."""
    first_pid: int
    take: Callable[[int | str, Thread, bytes], None]
    """Logs what a thread has written to a stream or to a file."""


class Simulation:
    """Owns the scheduler, the network and the machines. ``node`` is an index into ``nodes``.

    A node runs one or more *programs*, each with all the processes that it forks. ``name`` selects one, and None all.
    """

    def __init__(self, setup: Setup, starter: ClientStarter) -> None:
        self.setup = setup
        self._starter = starter
        self.directory = Path(setup.directory)
        sandbox.prepare(self.directory, setup.virtual.processors, setup.restoration)
        pages = ClockPages(CLOCK)
        instructions = Instructions()
        self.scheduler = Scheduler(setup.seed)
        self.scheduler.now = setup.now_ns
        self.supervisor = Supervisor(self.scheduler, CallLog(self.directory), pages, instructions)
        self.supervisor.on_end = self._on_end
        self._activity = ActivityRecorder(self.directory) if setup.lines_by_process else None
        self.scheduler.activity = self._activity
        self.network = Network(self.scheduler, self.directory, setup.shared_localhost)
        self.network.mask = Mask(setup.secrets)
        self.network.has_long_previews = setup.lines_by_process
        self.scheduler.sites.without_secrets = lambda path: self.network.mask.file_pattern(path, NUMBER)
        self._previews = Previews(Mask(setup.secrets))
        self.network.configure(setup.virtual)
        self._is_application = bool(setup.trust)
        if self._is_application:
            self.network.new_tap = self._requests.tap
        self.ended: list[Ended] = []
        """Processes whose end the harness has not seen yet."""
        self.accidents: list[Accident] = []
        self.child_ends = ChildEnds(may_be_agents=setup.lines_by_process)
        self._crash_loops = CrashLoops()
        self.supervisor.on_thread_end = self.child_ends.add_thread
        self.logged: list[tuple[int, str]] = []
        """Log events that the harness has not seen yet, each after its node."""
        self.step_finder: StepFinder | None = None
        self._vote_senders: VoteSenders | None = None
        self.clients = self._add_machine(CLIENTS, "clients", CLIENTS_ADDRESS)
        clients_place = Place.here()
        self.clients.interfaces = sandbox.set_up_clients_network()
        self.nodes = [self._add_machine(number, *node) for number, node in enumerate(setup.nodes)]
        self.scheduler.sites.ignored_nodes = {machine.number for machine in self.nodes if machine.trust.trusted}
        self.capture = Capture(self.nodes)
        self._limit = ProcessorLimit(setup, [self.clients, *self.nodes], self._place_of)
        self.supervisor.watchdog.each_second = self._limit.check
        self.supervisor.watchdog.on_busy_calls = self._limit.count_busy_calls
        self.breakpoints = self.supervisor.breakpoints
        self.breakpoints.nodes = self.nodes
        homes = [sandbox.make_disk(machine.name) for machine in self.nodes]
        self._boxes = [sandbox.Box(name, address, setup.roots.get(name)) for name, address in setup.nodes]
        self._running: dict[tuple[Machine, str], _RunningProgram] = {}
        self._closed_logs: list[OutputLog] = []
        self._survived: set[tuple[Machine, str, str]] = set()
        """Node, program and a refused call that an earlier start of it outlived. It explains no later exit."""
        self._loop: Loop | None = None
        """Set while a node is being killed for this loop."""
        self.ask_place: Callable[[LoopingThread], str] = lambda looping: looping.name
        self._busy_loops = BusyLoops(self.supervisor, self._place_of)
        if setup.watch is None:
            self.scheduler.on_polling = self._busy_loops.count_round
        self._started_ns: int | None = None
        self._injections: dict[int, dict[str, faults.Injection]] = {}
        self._execs = Execs()
        self._paused: set[Machine] = set()
        calls_per_turn = self.scheduler.stream("preemption").choice(CALLS_PER_TURN)
        for machine, box, home in zip(self.nodes, self._boxes, homes, strict=True):
            sandbox.mount_disk(machine.name)
            machine.disk = Disk(machine, home, FOLDERS / machine.name, monitor_misses)
            machine.interfaces = box.interfaces
            machine.calls_per_turn = calls_per_turn
            if setup.log_files:
                machine.tap_for = partial(self._tap_for, machine)
        self.imaging = Imaging(self.scheduler, [self.disk(machine.number) for machine in self.nodes], self._boxes)
        self.stops = Stops(setup.watch.stacks if setup.watch else (), self.scheduler, self.supervisor.log)
        if setup.watch is not None:
            self._observe(ObservationLog(self.directory, setup.watch, self.scheduler, self._previews, self.stops))
        starter.open_directories(self.directory)
        confine([self.directory, FOLDERS, *private_directories(self.directory)])
        if setup.shared_unix_sockets:
            self.network.unix_relay = UnixRelay(UnixLinks(self.network))
            self.network.unix_relay.join(CLIENTS, clients_place)
        if setup.trace:
            self.supervisor.print_call = CallPrinter(
                setup.trace, lambda: self._started_ns, self._previews, everything=setup.trace_all
            )
        pages.map_here(shared=False)
        instructions.enable_traps()

    def _add_machine(self, number: int, name: str, address: str) -> Machine:
        machine = Machine(number, name, address, self.supervisor, self.network, self.setup.virtual)
        machine.image = self.setup.roots.get(name)
        machine.hostnames = self.setup.hostnames.get(name, ())
        machine.role = self.setup.roles.get(name, "")
        machine.trust = self.setup.trust.get(name, machine.trust)
        self.network.machines[address] = machine
        return machine

    def _observe(self, log: ObservationLog) -> None:
        log.add_secrets(self.setup.secrets)
        for machine in (self.clients, *self.nodes):
            observer = Observer(machine, log)
            machine.observer = observer
            if machine.disk is not None:
                machine.disk.observer = observer.files

    def disk(self, node: int) -> Disk:
        disk = self.nodes[node].disk
        assert disk is not None
        return disk

    # -- time

    def run(self, until_ns: int, watched: frozenset[str]) -> None:
        """Run until that time or a watched event, and check the nodes' limits now and then."""
        scheduler = self.scheduler
        step_ns = CHECK_EVERY_NS
        scheduler.watched = watched
        scheduler.sites.watch(watched)
        while True:
            check_at_ns = scheduler.now - scheduler.now % CHECK_EVERY_NS + step_ns
            try:
                scheduler.run(min(until_ns, check_at_ns))
                while self.imaging.copy_disks():
                    scheduler.run(min(until_ns, check_at_ns))
                self.stops.finish_dumps()
            except Looping as looping:
                self._end_loop(looping)
            if scheduler.now >= check_at_ns:
                for machine in self.nodes:
                    check_limits(machine)
                self.supervisor.watchdog.check_each_second()
            if scheduler.events or scheduler.now >= until_ns:
                break
            step_ns *= 2  # a long idle wait stays cheap
        if len(self.supervisor.log.rows) > FLUSH_ROWS:
            self.supervisor.log.flush()
            if self.network.arrivals is None:  # otherwise the time of an arrival may still change
                self.network.flush()

    def run_with_images(self, until_ns: int, watched: frozenset[str]) -> list[Situation]:
        self.imaging.set_active(True)
        self.run(until_ns, watched)
        self.imaging.set_active(False)
        return self.imaging.take()

    def _end_loop(self, looping: Looping) -> None:
        """Kill the node, so that the rest of the cluster can go on, and report the loop with its end.

        Its peers see no connection close, just as if it still hung.
        """
        thread, watchdog = looping.thread, self.supervisor.watchdog
        is_running = watchdog.running is thread
        watchdog.running = None
        is_in_call = not is_running and thread.notification is not None
        place = None if is_in_call else locate_loop(thread, self.breakpoints, is_running=is_running)
        # A running thread is at another instruction in each replay.
        last_seen = "" if place or is_running else self._place_of(thread, is_endless=True)
        self._loop = Loop(looping.what, place, last_seen, looping.is_certain)
        self.network.cut_power(thread.machine)
        self.kill(thread.machine.number, thread.process.program)  # first, because the first end names the program
        self.kill(thread.machine.number)
        self._loop = None

    def _place_of(self, thread: Thread, *, is_endless: bool = False) -> str:
        return self.ask_place(describe_looping(thread, is_endless=is_endless))

    def check_undisturbed(self) -> None:
        """Call this after an unexpected error. Raises Disturbed if a signal from outside explains it."""
        outside_signals.check_alive(process for machine in (*self.nodes, self.clients) for process in machine.processes)
        if self.supervisor.watchdog.was_stopped:
            raise Disturbed("the run's processes were stopped and continued from outside")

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
        self.nodes[0].on_call = self._vote_senders.before_call

    def start_clock(self, started_ns: int | None = None) -> None:
        self.supervisor.watchdog.load_has_begun = True
        self._limit.on_load_begins()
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

    def fill_disk(self, node: int, files: Mapping[str, str], contents: list[Entry]) -> None:
        """Fill an empty disk with the contents that were prepared from these ``files``."""
        mirror = self.disk(node).mirror
        write_contents(contents, mirror.files, self.nodes[node].file_metadata.owners)
        mirror.adopt_all()
        self._add_secrets(secrets_in_texts(files))

    def _add_secrets(self, secrets: Mapping[str, str]) -> None:
        self.network.mask.add(secrets)
        self._previews.learn(secrets)

    def start(self, node: int, program: Program) -> int:
        """Start the program on the node and return its process id."""
        machine = self.nodes[node]
        box = self._boxes[node]
        machine.powered = True
        self._add_secrets(secrets_of_program(program.command, program.environment))
        self.disk(node).program_starts()
        self.network.contacts.program_starts(machine, program.name)
        if machine.observer is not None and not machine.processes:
            machine.observer.starts()
        self._execs.node_started(machine, box, program)
        if self.network.unix_relay is not None:
            self.network.unix_relay.join(node, box.place)
        fork = partial(fork_program, box, program, is_observed=self.setup.sees_reads or machine.observer is not None)
        process = self._spawn(machine, program.name, program.log, fork, program.terminal)
        give_identity(process, box, program)
        return process.pid

    def start_helper(self, name: str, call: bytes, queue: Descriptor) -> int:
        """Start a process on the clients' machine that calls the pickled function with ``queue``. Returns its id."""
        environment = self.setup.environment | {assertions.VARIABLE: str(sandbox.ASSERTIONS / f"{name}.1.jsonl")}
        fork = partial(self._starter.start, self.supervisor.pages, environment, call, queue)
        try:
            process = self._spawn(self.clients, name, f"{name}.log", fork, terminal=False)
        finally:
            os.close(queue)
        process.handlers = process.handlers | {
            EXEC_CALL: self._execs.handle_call,
            OPERATION_CALL: lambda *arguments: take_announcement(self._requests, *arguments),
        }
        return process.pid

    def _spawn(
        self, machine: Machine, name: str, log_name: str, fork: Callable[[Sequence[int]], int], terminal: bool
    ) -> Process:
        """Start a traced process whose output goes to a log, where each line can trigger a fault."""
        tracer_ends, program_ends = open_streams(terminal)
        log = self._open_log(machine, log_name)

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
            self._limit.count_output(machine, data, log_name)
            for event in events:
                self.logged.append((machine.number, event))
                self.scheduler.sites.count(machine.number, f"said:{event}")
                self.scheduler.report(machine.number, f"said:{event}")

        # The tracer intercepts writes to these streams, and recognizes them by their inodes.
        stdin, stdout, stderr = program_ends
        outputs = [stdout, stderr] if terminal else [stderr]  # without a terminal, both are one pipe
        keys = [(status.st_dev, status.st_ino) for status in map(os.fstat, outputs)]
        streams = dict(zip(keys, tracer_ends, strict=True))
        machine.known_files.update({(device, inode): Output(partial(take, inode)) for device, inode in streams})
        if machine.is_node:
            self._execs.keyboards.attach(machine.number, name, stdin)
        process = self.supervisor.spawn(machine, name, lambda wait_for_tracer: fork([wait_for_tracer, *program_ends]))
        for fd in program_ends:
            os.close(fd)
        if process is None:
            printed = os.read(tracer_ends[-1], 4096).decode(errors="replace")
            if machine.image is not None:
                raise LimitExceeded(f"{machine.name} cannot start: {printed.strip()}")
            raise OSError(f"a process for {machine.name} cannot be set up: {printed}")
        self._running[machine, name] = _RunningProgram(log, streams, process.pid, take)
        return process

    def _tap_for(self, machine: Machine, path: str) -> LogTap | None:
        def take(thread: Thread, data: bytes) -> None:
            if not thread.process.from_hook:
                self._running[machine, thread.process.program].take(path, thread, data)

        return take if is_log_file(path, self.setup.log_files, str(FOLDERS / machine.name)) else None

    def _open_log(self, machine: Machine, log_name: str) -> OutputLog:
        started_ns = self.scheduler.now if self._started_ns is None else self._started_ns
        events = self.setup.log_events if machine.is_node else {}
        path = self.directory / "logs" / log_name
        log = OutputLog(
            path, events, started_ns, lambda: self.scheduler.now, decimals=6, patterns=self.setup.line_patterns
        )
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
        self._execs.process_ended(process, code)
        if self._activity is not None:
            self._activity.ended(process, code)
        if self.network.unix_relay is not None and process.machine.is_node and not process.machine.processes:
            self.network.unix_relay.leave(process.machine.number)
        fatal_signal = self.supervisor.fatal_signals.take(process)
        if process.from_hook:
            return
        machine = process.machine
        name = process.program
        if fatal_signal and machine.is_node:
            self.accidents.append(Accident(machine.number, name, fatal_signal))
            self.scheduler.events.append((machine.number, PROCESS_ENDED))
        first_pid = self._running[machine, name].first_pid
        others = self._processes(machine, name)
        is_first = process.pid == first_pid
        in_background = process.parent is None and all(other.pid != first_pid for other in others)
        if is_first or not others or (in_background and code in CRASHES):
            refused = self._suspect_calls(machine, name, was_killed=code == -signal.SIGKILL)
            self.ended.append(Ended(machine.number, name, code, is_first, len(others), refused, self._loop))
            self.scheduler.events.append((machine.number, PROCESS_ENDED))
        elif machine.is_node:
            self.child_ends.add(process, code)
            if self.setup.lines_by_process:
                self._crash_loops.on_end(process, code)
        if machine.observer is not None and machine.is_node and not machine.processes:
            machine.observer.ended(code)
        if not others:
            self._close_output(machine, self._running.pop((machine, name)))

    def _suspect_calls(self, machine: Machine, name: str, *, was_killed: bool) -> list[str]:
        """The refused calls that may have caused the program's exit. Adds the others to ``_survived``."""
        suspects = []
        for call, calls_before in machine.usage.refused.items():
            has_later_cause = was_killed or machine.usage.last_contact > calls_before
            if has_later_cause or machine.usage.non_print_calls - calls_before >= RECENT_CALLS:
                self._survived.add((machine, name, call))
            elif (machine, name, call) not in self._survived:
                suspects.append(call)
        return suspects

    def _close_output(self, machine: Machine, program: _RunningProgram) -> None:
        for key, fd in program.streams.items():
            del machine.known_files[key]
            os.close(fd)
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
                send_signal(process, image.stop_signal if image else signal.SIGTERM)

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
        if self._is_application:
            self._requests.end_connections_to(machine)
        self.disk(node).evict_closed_files()
        self.kill(node)
        self._reboot(node)
        return self.disk(node).cut_power(unsynced, seed)

    def _reboot(self, node: int) -> None:
        self.nodes[node].boots += 1
        self._boxes[node].reboot()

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
        if AT_REQUEST in params:
            return self._begin(
                fault, nodes, partial(self._requests.inject, kind=operation, event=str(params[AT_REQUEST]))
            )
        return self._begin(fault, nodes, lambda machine: faults.OPERATIONS[operation](machine, params, seed))

    def interleave(
        self, fault: int, nodes: list[int], params: Mapping[str, Parameter], seed: int, sites: Sites
    ) -> Evidence:
        return self._begin(fault, nodes, lambda machine: interleave(machine, params, seed, self.breakpoints, sites))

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

    def identity_of(self, pid: int) -> python_memory.Identity | None:
        return python_memory.identity_of(pid)

    def held_locks(self, pid: int) -> list[int]:
        return python_memory.held_locks(pid)

    def awaited_locks(self, pid: int) -> list[int]:
        threads = (thread for node in self.nodes for thread in node.threads() if thread.process.pid == pid)
        return python_memory.locks_at(pid, [thread.futex_address for thread in threads if thread.futex])

    def vote_getter(self) -> int | None:
        return self._vote_senders.leader() if self._vote_senders else None

    def disk_counts(self, node: int) -> dict[str, int]:
        return self.disk(node).count()

    def exhausted_disk_size(self, node: int) -> int:
        """The size of the node's disk if it was too small for a call, and otherwise 0."""
        space = self.disk(node).space
        return space.size if space.ran_out else 0

    def redirected_output(self, node: int) -> list[str]:
        return open_files.with_redirected_output([one.pid for one in self.nodes[node].processes if not one.from_hook])

    def listening(self, node: int) -> list[Address]:
        return [sock.local for sock in self.network.sockets if sock.machine is self.nodes[node] and sock.is_listening()]

    def sites_seen(self) -> list[Sighting]:
        return self.scheduler.sites.sites_seen()

    def steps_seen(self) -> list[StepSighting]:
        tested = (machine.number for machine in self.nodes if not machine.trust.trusted)
        return [sighting for node in tested for sighting in self.disk(node).steps.seen()]

    @cached_property
    def _requests(self) -> Requests:
        """Only an application has requests, so other runs never load that code."""
        return Requests(self.network)

    def services_used_by(self, node: str) -> set[str]:
        return self._requests.services[node] if self._is_application else set()

    def contacts_at_exit(self, node: int, program: str) -> Contacts:
        used_by_node = self._requests.services if self._is_application else {}
        services = {name: sorted(used) for name, used in used_by_node.items() if used}
        return replace(self.network.contacts.at_exit(self.nodes[node], program, self.scheduler.now), services=services)

    def requests_seen(self) -> list[RequestSighting]:
        return self._requests.tally.take() if self._is_application else []

    def request_has_overlapped(self, node: int, event: str) -> bool:
        return self._is_application and self._requests.has_overlapped(node, event)

    def previous_step(self, node: int) -> tuple[str, int]:
        return self.disk(node).steps.previous

    def call_at(self, node: int, event: str) -> Evidence:
        call = self.disk(node).steps.causes.get(event)
        if call:
            return call.evidence()
        return self._requests.call_at(node, event) if self._is_application else {}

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
        return sum(machine.usage.calls for machine in (*self.nodes, self.clients))

    def usage(self) -> dict[str, int]:
        """What the nodes have written so far, and the memory that they hold now."""
        return {
            "time_ns": self.scheduler.now,
            "written_bytes": sum(self.disk(node).counts["written_bytes"] for node in range(len(self.nodes))),
            "pipe_writes": sum(machine.pipe_writes for machine in self.nodes),
            "pipe_bytes": sum(machine.pipe_bytes for machine in self.nodes),
            "memory_bytes": sum(map(memory_used, self.nodes)),
        }

    def freeze(self) -> dict[str, list[int]]:
        """Leave all nodes stopped and untraced; returns their processes. The run cannot go on."""
        self.breakpoints.remove_all()
        return {machine.name: freeze(machine) for machine in self.nodes}

    def finish(self, data: str) -> dict[str, Any]:
        """Kill everything and write the record; ``data``: where to copy the disks, if anywhere."""
        digest = self.supervisor.log.digest()
        calls = self.supervisor.log.count
        runtime_facts = self.supervisor.runtimes.facts()
        if notes := self._busy_loops.notes():
            runtime_facts["runtime_notes"] = [*runtime_facts.get("runtime_notes", ()), *notes]
        if failed_calls := self.network.failed_calls.sentences():
            runtime_facts["failed_calls"] = list(map(self.network.mask.text, failed_calls))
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
        return {
            "digest": digest,
            "calls": calls,
            "refused_calls": sorted(
                {call for machine in (*self.nodes, self.clients) for call in machine.usage.refused}
            ),
            "processor_s": round(processor_s(resource.RUSAGE_SELF) + processor_s(resource.RUSAGE_CHILDREN), 3),
            "nodes_processor_s": round(sum(machine.usage.processor_s for machine in self.nodes), 3),
            "tracer_megabytes": resource.getrusage(resource.RUSAGE_SELF).ru_maxrss >> 10,
            **runtime_facts,
            "programs": list(self.supervisor.executed),
            "opened": list(map(os.fsdecode, self.supervisor.opened)),
        }
