"""The tracer's side of a run: a ``Simulation`` whose programs are real processes in namespaces."""

import os
import resource
import signal
from collections.abc import Callable, Mapping, Sequence
from functools import cached_property, partial
from pathlib import Path
from typing import Any

from msgspec.structs import replace

from harness.backends import open_files
from harness.backends.isolation.confinement import confine
from harness.backends.output import open_streams
from harness.errors import Disturbed
from harness.host import python_memory
from harness.programs.unix_relay.places import Place
from harness.programs.unix_relay.relay import UnixRelay
from harness.programs.virtual.calls.signals import send_signal
from harness.programs.virtual.disk.node_disk import Disk
from harness.programs.virtual.kernel import outside_signals
from harness.programs.virtual.kernel.call_log import CallLog
from harness.programs.virtual.kernel.clock import ClockPages
from harness.programs.virtual.kernel.descriptors import Output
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
    Ended,
    LimitExceeded,
    Loop,
    Program,
    Setup,
)
from harness.programs.virtual.network.unix_links import UnixLinks
from harness.programs.virtual.observing.observer import Observer
from harness.programs.virtual.observing.stops import Stops
from harness.programs.virtual.prepared.capture import Capture
from harness.programs.virtual.prepared.contents import Entry, write_contents
from harness.programs.virtual.questions import LoopingThread
from harness.programs.virtual.runtimes.go_idle_threads import monitor_misses
from harness.programs.virtual.tracer import sandbox
from harness.programs.virtual.tracer.base_simulation import RunningProgram, Simulation
from harness.programs.virtual.tracer.breakpoints import Sites
from harness.programs.virtual.tracer.busy_loops import BusyLoops
from harness.programs.virtual.tracer.call_printer import CallPrinter
from harness.programs.virtual.tracer.client_starter import ClientStarter
from harness.programs.virtual.tracer.debugging import freeze
from harness.programs.virtual.tracer.instructions import Instructions
from harness.programs.virtual.tracer.interleaving import interleave
from harness.programs.virtual.tracer.loop_place import describe_looping, locate_loop
from harness.programs.virtual.tracer.node_exec import EXEC_CALL, Execs
from harness.programs.virtual.tracer.operation_calls import OPERATION_CALL, take_announcement
from harness.programs.virtual.tracer.processor_limit import ProcessorLimit
from harness.programs.virtual.tracer.programs import fork_program, give_identity
from harness.programs.virtual.tracer.supervisor import Supervisor, processor_s
from harness.programs.virtual.tracer.watchdog import Looping
from harness.record import assertions
from harness.record.contacts import Contacts
from harness.record.redaction.secret_files import secrets_in_texts
from harness.record.unmasked_logs import private_directories
from nemesis.backend_interface import Evidence, Parameter
from nemesis.faults.interference import AT_REQUEST
from nemesis.faults.messages import CLIENTS
from nemesis.triggers.request_steps import RequestSighting
lazy from harness.programs.servers.applications.connections import Requests

RECENT_CALLS = 300
"""An exit within this many system calls of an unsupported call is attributed to that call, unless the node has used the
network since. Printing does not count."""


class TracedSimulation(Simulation):
    supervisor: Supervisor

    def __init__(self, setup: Setup, starter: ClientStarter) -> None:
        directory = Path(setup.directory)
        sandbox.prepare(directory, setup.virtual.processors, setup.restoration)
        pages = ClockPages(CLOCK)
        instructions = Instructions()
        super().__init__(setup, Supervisor(Scheduler(setup.seed), CallLog(directory), pages, instructions))
        self._starter = starter
        self.supervisor.on_end = self._on_end
        self.supervisor.on_thread_end = self.child_ends.add_thread
        self._is_application = bool(setup.trust)
        if self._is_application:
            self.network.new_tap = self._requests.tap
        clients_place = Place.here()
        self.clients.interfaces = sandbox.set_up_clients_network()
        self.capture = Capture(self.nodes)
        self._limit = ProcessorLimit(setup, [self.clients, *self.nodes], self._place_of)
        self.supervisor.watchdog.each_second = self._limit.check
        self.supervisor.watchdog.on_busy_calls = self._limit.count_busy_calls
        self.breakpoints = self.supervisor.breakpoints
        self.breakpoints.nodes = self.nodes
        homes = [sandbox.make_disk(machine.name) for machine in self.nodes]
        self._boxes = [sandbox.Box(name, address, setup.roots.get(name)) for name, address in setup.nodes]
        self._streams: dict[tuple[Machine, str], dict[tuple[int, int], int]] = {}
        """For each running program: the device and inode of an output stream -> the tracer's end of that stream."""
        self._survived: set[tuple[Machine, str, str]] = set()
        """Node, program and a refused call that an earlier start of it outlived. It explains no later exit."""
        self._loop: Loop | None = None
        """Set while a node is being killed for this loop."""
        self.ask_place: Callable[[LoopingThread], str] = lambda looping: looping.name
        self._busy_loops = BusyLoops(self.supervisor, self._place_of)
        if setup.watch is None:
            self.scheduler.on_polling = self._busy_loops.count_round
        self._execs = Execs()
        for machine, box, home in zip(self.nodes, self._boxes, homes, strict=True):
            sandbox.mount_disk(machine.name)
            machine.disk = Disk(machine, home, FOLDERS / machine.name, monitor_misses)
            machine.interfaces = box.interfaces
        self.stops = Stops(setup.watch.stacks if setup.watch else (), self.scheduler, self.supervisor.log)
        self._observe(self.stops, Observer)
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

    # -- time

    def _run_until(self, until_ns: int) -> None:
        """It checks the nodes' limits now and then."""
        scheduler = self.scheduler
        step_ns = CHECK_EVERY_NS
        while True:
            check_at_ns = scheduler.now - scheduler.now % CHECK_EVERY_NS + step_ns
            try:
                self._run_threads(min(until_ns, check_at_ns))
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
        self._flush_if_due()

    def _has_state_outside_disks(self) -> bool:
        return any(box.has_state_outside_disk() for box in self._boxes)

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

    def follow_pipes(self, vote_pattern: str) -> None:
        super().follow_pipes(vote_pattern)
        assert self._vote_senders is not None
        self.nodes[0].on_call = self._vote_senders.before_call

    def start_clock(self, started_ns: int | None = None) -> None:
        self.supervisor.watchdog.load_has_begun = True
        self._limit.on_load_begins()
        super().start_clock(started_ns)

    # -- programs

    def fill_disk(self, node: int, files: Mapping[str, str], contents: list[Entry]) -> None:
        """Fill an empty disk with the contents that were prepared from these ``files``."""
        mirror = self.disk(node).mirror
        write_contents(contents, mirror.files, self.nodes[node].file_metadata.owners)
        mirror.adopt_all()
        self._add_secrets(secrets_in_texts(files))

    def start(self, node: int, program: Program) -> int:
        """Start the program on the node and return its process id."""
        machine = self.nodes[node]
        box = self._boxes[node]
        self._before_start(machine, program)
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
        """Start a traced process whose output goes to a log."""
        tracer_ends, program_ends = open_streams(terminal)
        log = self._open_log(machine, log_name)
        take = self._output_to(log, machine, log_name)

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
        self._running[machine, name] = RunningProgram(log, process.pid, take)
        self._streams[machine, name] = streams
        return process

    def _send_signal(self, process: Process, number: int) -> None:
        send_signal(process, number)

    def _count_output(self, machine: Machine, data: bytes, log_name: str) -> None:
        self._limit.count_output(machine, data, log_name)

    def _on_end(self, process: Process, code: int) -> None:
        machine = process.machine
        self._execs.process_ended(process, code)
        if self.network.unix_relay is not None and machine.is_node and not machine.processes:
            self.network.unix_relay.leave(machine.number)
        fatal_signal = self.supervisor.fatal_signals.take(process)
        if fatal_signal and machine.is_node and not process.from_hook:
            self.accidents.append(Accident(machine.number, process.program, fatal_signal))
            self.scheduler.events.append((machine.number, PROCESS_ENDED))
        super()._on_end(process, code)

    def _describe_end(self, process: Process, ended: Ended) -> Ended:
        refused = self._suspect_calls(process.machine, process.program, was_killed=ended.code == -signal.SIGKILL)
        return ended._replace(refused=refused, loop=self._loop)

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

    def _close_output(self, machine: Machine, name: str) -> None:
        for key, fd in self._streams.pop((machine, name)).items():
            del machine.known_files[key]
            os.close(fd)
        super()._close_output(machine, name)

    # -- faults

    def _on_power_cut(self, machine: Machine) -> None:
        if self._is_application:
            self._requests.end_connections_to(machine)

    def _reboot(self, node: int) -> None:
        super()._reboot(node)
        self._boxes[node].reboot()

    def inject(
        self, fault: int, operation: str, nodes: list[int], params: Mapping[str, Parameter], seed: int
    ) -> Evidence:
        if AT_REQUEST not in params:
            return super().inject(fault, operation, nodes, params, seed)
        return self._begin(fault, nodes, partial(self._requests.inject, kind=operation, event=str(params[AT_REQUEST])))

    def interleave(
        self, fault: int, nodes: list[int], params: Mapping[str, Parameter], seed: int, sites: Sites
    ) -> Evidence:
        return self._begin(fault, nodes, lambda machine: interleave(machine, params, seed, self.breakpoints, sites))

    # -- queries

    def identity_of(self, pid: int) -> python_memory.Identity | None:
        return python_memory.identity_of(pid)

    def held_locks(self, pid: int) -> list[int]:
        return python_memory.held_locks(pid)

    def awaited_locks(self, pid: int) -> list[int]:
        threads = (thread for node in self.nodes for thread in node.threads() if thread.process.pid == pid)
        return python_memory.locks_at(pid, [thread.futex_address for thread in threads if thread.futex])

    def redirected_output(self, node: int) -> list[str]:
        return open_files.with_redirected_output([one.pid for one in self.nodes[node].processes if not one.from_hook])

    @cached_property
    def _requests(self) -> Requests:
        """Only an application has requests, so other runs never load that code."""
        return Requests(self.network)

    def services_used_by(self, node: str) -> set[str]:
        return self._requests.services[node] if self._is_application else set()

    def contacts_at_exit(self, node: int, program: str) -> Contacts:
        used_by_node = self._requests.services if self._is_application else {}
        services = {name: sorted(used) for name, used in used_by_node.items() if used}
        return replace(super().contacts_at_exit(node, program), services=services)

    def requests_seen(self) -> list[RequestSighting]:
        return self._requests.tally.take() if self._is_application else []

    def request_has_overlapped(self, node: int, event: str) -> bool:
        return self._is_application and self._requests.has_overlapped(node, event)

    def call_at(self, node: int, event: str) -> Evidence:
        on_disk = super().call_at(node, event)
        return self._requests.call_at(node, event) if self._is_application and not on_disk else on_disk

    def usage(self) -> dict[str, int]:
        """Also the memory that the nodes hold now."""
        return super().usage() | {"memory_bytes": sum(map(memory_used, self.nodes))}

    def freeze(self) -> dict[str, list[int]]:
        """Leave all nodes stopped and untraced; returns their processes. The run cannot go on."""
        self.breakpoints.remove_all()
        return {machine.name: freeze(machine) for machine in self.nodes}

    def finish(self, data: str) -> dict[str, Any]:
        runtime_facts = self.supervisor.runtimes.facts()
        if notes := self._busy_loops.notes():
            runtime_facts["runtime_notes"] = [*runtime_facts.get("runtime_notes", ()), *notes]
        return super().finish(data) | {
            "refused_calls": sorted(
                {call for machine in (*self.nodes, self.clients) for call in machine.usage.refused}
            ),
            "processor_s": round(processor_s(resource.RUSAGE_SELF) + processor_s(resource.RUSAGE_CHILDREN), 3),
            "nodes_processor_s": round(sum(machine.usage.processor_s for machine in self.nodes), 3),
            "tracer_megabytes": resource.getrusage(resource.RUSAGE_SELF).ru_maxrss >> 10,
            **runtime_facts,
            "programs": list(self.supervisor.executed),
        }
