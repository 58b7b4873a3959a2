"""The harness's side of the backend `virtual`.

It implements ``contract.BlackBoxBackend`` by calling a *tracer*, the process that runs all programs. Virtual time
passes only in ``step``.

A *machine* is a node of the cluster, or the host of a job that runs once. The contract calls nodes *agents*.

The clients' reports are read only at multiples of ``GRID_NS``. What the harness knows at a given virtual time is
therefore independent of the step sizes that led there, and a stored plan replays exactly.
"""

import os
import time
from collections import deque
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, Self

import msgspec
import psutil

from harness.backends.contract import (
    BackendError,
    BlackBoxBackend,
    LimitReached,
    Lull,
    Note,
    RunDisturbed,
    WatchedEvent,
)
from harness.backends.isolation.leftovers import sanitize
from harness.backends.isolation.network import node_address
from harness.backends.isolation.written_files import written_files
from harness.backends.logged_leader import LoggedLeader
from harness.backends.needed_lines import patterns_of
from harness.backends.probe.abilities import require_virtual_time
from harness.errors import UserError
from harness.host import procfs
from harness.programs.checks.crashes import LOOP_NOTE
from harness.programs.lines.own_code import OwnCode
from harness.programs.virtual.code_sites import CodeSites, forget_line_tables
from harness.programs.virtual.device_faults import NO_SUCH_FAULT, DeviceFaults, unsupported_kinds
from harness.programs.virtual.fingerprint import file_hashes
from harness.programs.virtual.inspection import INSPECTION, Frozen, describe_frozen
from harness.programs.virtual.messages import (
    BOOT_NS,
    FOLDERS,
    MESSAGES_PER_MARK,
    PROCESS_ENDED,
    SCRATCH,
    TRAFFIC_MARK,
    Ended,
    Reply,
    Request,
    Setup,
)
from harness.programs.virtual.nodes import MachineControl, SavedNode
from harness.programs.virtual.preparer import Preparer
from harness.programs.virtual.process_faults import ProcessFaults
from harness.programs.virtual.questions import Stop
from harness.programs.virtual.stacks.loops import name_place
from harness.programs.virtual.traced_clients import TracedClients
from harness.programs.virtual.tracer_handle import Tracer, remote_simulation
from harness.record import assertions
from harness.system_kind import kind_for
from harness.systems.launching.container import containers, hostnames
from harness.systems.launching.node_command import make_cluster, source_name
from harness.systems.launching.placement import first_to_start, machines_of
from harness.systems.launching.trusted import trust_in
from harness.systems.loading.find import located
from harness.systems.loading.from_plan import system_of, system_used
from harness.systems.loading.hooks import log_files_of
from harness.systems.loading.secret_values import secrets_at_start
from harness.systems.own_code.own_files import file_of
from harness.systems.system import Cluster
from nemesis.backend_interface import AgentView, Evidence, MemberChange, NotSupported
from nemesis.faults import Parameter
from nemesis.faults.messages import CLIENTS
from nemesis.plan import MILLISECOND, SECOND, Plan, members
from nemesis.processes import Tree
from nemesis.triggers import event_of
from nemesis.triggers.printed_steps import ACCEPTED, EACH_STEP, STEP, PrintedStep, StepWait
from nemesis.triggers.sites import operation_of
lazy from harness.programs.virtual.crash_images import DiskImage, Situation
lazy from harness.programs.virtual.stacks.reader import StackReader
lazy from harness.programs.virtual.stacks.stack import Stacks

GRID_NS = 50 * MILLISECOND
LONGEST_LULL_POLLS = 20


class VirtualBackend:
    """Owns the tracer and the clock. ``TracedClients``, ``ProcessFaults`` and ``DeviceFaults`` do the rest."""

    nodes_listen = True
    moments = ("sent",)

    def __init__(self, plan: Plan, directory: Path, data: Path, note: Note) -> None:
        self.plan = plan
        self.system = system_of(plan)
        self.note = note
        self.directory = directory.resolve()
        self.start_date = plan.virtual.start_date
        self._roles = dict(members(plan.cluster))
        self.cluster = make_cluster(self.system, list(self._roles), node_address, FOLDERS)
        self.machines = machines_of(self.system, self.cluster, node_address)
        self.events: deque[WatchedEvent] = deque()
        self._watched: frozenset[str] = frozenset()
        """The kinds of event that triggers wait for."""
        self._printed_steps: list[PrintedStep] = []
        self._step_waits: Callable[[], tuple[StepWait, ...]] = tuple
        self.lull: Callable[[], Lull | None] = lambda: None
        """Set it only if nothing depends on the time at which the clients' reports are read."""
        self.skipped_poll_ns = 0
        """The latest poll that a lull has left out, on the record's clock."""
        self.marked_messages = 0
        """The messages between nodes under load, if the plan limits its cost. A step ends whenever this count grows."""

        self._tracer: Tracer | None = None
        self._simulation = simulation = remote_simulation(self._call)
        self._calls_answered = 0
        self._preparer = Preparer(self.system, self._setup)
        self._controls = [
            MachineControl(machine, self.system, self.cluster, self.directory, simulation) for machine in self.machines
        ]
        """Indexed by the machine's number."""
        self._cluster_nodes = [control for control in self._controls if not control.is_job]
        self._views: dict[tuple[tuple[bool, ...], tuple[int, ...]], list[AgentView]] = {}
        """By which nodes are up, and which lead."""
        self._logged_leader = LoggedLeader(plan, self.system, self._incarnation_of)
        self._has_new_logged_leader = False
        """It is reported at the next poll, whose time does not depend on the size of the steps."""
        self._facts: dict[str, Any] = {}
        self._usage: list[dict[str, int]] = []
        """For the gate's costs: that at the start and at the end of the load, in a run without faults."""

        self._tracer_ns = BOOT_NS
        """The virtual time at the tracer's last reply. ``now_ns`` counts from the start of the load instead."""
        self.started_ns = BOOT_NS
        self._load_started = False
        self._is_resumed = False
        self._frozen = False
        self._inspection = INSPECTION.get()
        self._stack_reader: StackReader | None = None

        self._own_code = OwnCode(self.system.include_code, self.system.exclude_code)
        self._code = CodeSites(self._own_code, simulation.breakpoints)
        self._code.follow(plan.reproducer.lines if plan.reproducer else ())

        # The parts below implement most methods of the contract.
        self._traced_clients = TracedClients(plan, self.system, self.cluster, self.directory, simulation, self._wait)
        self.clients = self._traced_clients.processes
        self.run_in_clients_box = self._traced_clients.start_helper
        self.start_probe = self._traced_clients.start_probe
        self.start_clients = self._traced_clients.start_load
        self.poll_leader = self._traced_clients.poll_leader
        self.client_totals = self.clients.totals

        processes = ProcessFaults(self._controls, simulation, self._traced_clients, self._wait, self._report)
        self.kill = self.kill_process = processes.kill
        self.power_cut = processes.power_cut
        self.terminate = processes.terminate
        self.await_exit = processes.await_exit
        self.restart = processes.restart
        self.restart_process = processes.restart_process
        self.pause = self.pause_process = processes.pause
        self.resume = processes.resume
        self.children = simulation.children
        self.kill_child = processes.kill_child
        self.identity_of = simulation.identity_of
        self.held_locks = simulation.held_locks
        self.awaited_locks = simulation.awaited_locks
        self.follow_pipes = simulation.follow_pipes
        self.vote_getter = simulation.vote_getter

        self._devices = DeviceFaults(self._cluster_nodes, simulation, self._code)
        self.add_links = self._devices.add_links
        self.remove_links = self._devices.remove_links
        self.disk_fault = self._devices.disk_fault
        self.heal_disk = self._devices.heal_disk
        self.interfere = self._devices.interfere
        self.stop_interfering = self._devices.stop_interfering
        self.slow = self.clock_fault = self._devices.timing_fault
        self.unslow = self.heal_clock = self._devices.heal_timing
        self.pause_child = self._devices.pause_child
        self.stutter_process = self._devices.stutter_process
        self.release_processes = self._devices.stop_interfering

        self.links_so_far = simulation.network.links.so_far
        self.space_repeats = simulation.network.space_repeats
        self.network = simulation.traffic
        self.sites_seen = simulation.sites_seen
        self.steps_seen = simulation.steps_seen
        self.reseed = simulation.reseed
        self.services_used_by = simulation.services_used_by
        self.request_has_overlapped = simulation.request_has_overlapped
        self.requests_seen = simulation.requests_seen
        self.previous_step = simulation.previous_step
        self.call_at = simulation.call_at
        self.node_calls = simulation.node_calls
        self.imaging = simulation.imaging
        self.sync_disks = simulation.sync_disks

    @staticmethod
    def unsupported_kinds() -> Mapping[str, str]:
        return unsupported_kinds()

    @classmethod
    def open(cls, plan: Plan, directory: Path, data: Path, note: Note) -> Self:
        return cls(plan, directory, data, note)

    # -- lifecycle ----------------------------------------------------------------------------------------------------

    def start(self) -> None:
        self._start_tracer()
        if self._logged_leader.needs_votes:
            self._simulation.follow_steps({ACCEPTED: self.system.accepted})
        for name, evidence in self.restart(first_to_start(self.system, self.cluster)).items():
            if "error" in evidence:
                raise BackendError(f"{name} did not start: {evidence['error']}")

    def saved_nodes(self) -> list[SavedNode] | None:
        """For a crash image. None while a node awaits its replacement, which needs a running cluster."""
        if any(control.wiped for control in self._controls):
            return None
        return [control.saved() for control in self._controls]

    def resume_from(self, disks: Sequence[DiskImage], nodes: list[SavedNode], *, now_ns: int, started_ns: int) -> None:
        """Instead of ``start``: go on from a crash image, with all nodes down."""
        self._is_resumed = True
        self._tracer_ns = now_ns
        self.started_ns = started_ns
        self._start_tracer()
        self.imaging.load(disks)
        for control, saved in zip(self._controls, nodes, strict=True):
            control.restore(saved)

    def _new_tracer(self) -> Tracer:
        require_virtual_time()
        return Tracer(tuple(self.system.packages))

    def _start_tracer(self) -> None:
        if unknown := set(self._inspection.trace) - {*self._roles, "clients"}:
            raise UserError(f"--trace {unknown.pop()}: no such node; this run has {', '.join(self._roles)} and clients")
        for name in ("logs", assertions.FOLDER):
            (self.directory / name).mkdir(parents=True, exist_ok=True)
        in_images = containers(self.plan, self.system, Cluster(tuple(self.machines)))
        trust = trust_in(self.system, self.cluster)
        for control in self._controls:
            control.container = in_images.get(control.name)
            if control.name in trust and trust[control.name].is_whole:
                control.preparer = self._preparer
        self._tracer = self._new_tracer()
        self._tracer.answer = self._code.offsets_for
        self._tracer.answer_java = self._code.probes_for
        self._tracer.on_stop = self._on_stop
        self._tracer.name_place = partial(name_place, system=repr(system_used(self.plan)), read=self._read_stacks)
        try:
            self._tracer.begin(self._resumed_setup() if self._is_resumed else self._setup())
        except BaseException:
            self._close_tracer()  # it would never answer
            raise

    def _setup(self) -> Setup:
        # The network is gentle during start-up. ``start_clock`` applies the plan's settings.
        until_load = msgspec.structs.replace(self.plan.virtual, split_share=0.0, socket_buffer_bytes=0)
        usual = Setup(
            seed=self.plan.seed,
            directory=str(self.directory),
            working_directory=self._clients_directory(),
            nodes=tuple((machine.name, machine.address) for machine in self.machines),
            log_events=dict(self.system.log_events),
            log_files=log_files_of(self.system),
            line_patterns=patterns_of(self.system),
            environment=dict(os.environ),
            trace=self._inspection.trace,
            trace_all=self._inspection.trace_all,
            watch=self._inspection.watch,
            virtual=until_load,
            roots={control.name: control.container.root for control in self._controls if control.container},
            hostnames={machine.name: hostnames(self.system, machine) for machine in self.machines},
            secrets=secrets_at_start(self.plan),
            sees_reads=self._may_aim_at_reads(),
            roles={node.name: node.role for node in self.cluster.nodes},
            trust=trust_in(self.system, self.cluster),
            shared_localhost=self.plan.cluster.shared_localhost,
            shared_unix_sockets=self.plan.cluster.shared_unix_sockets,
            has_faults=bool(self.plan.faults or self.plan.storm),
        )
        return kind_for(self.plan).virtual_setup(usual)

    def _resumed_setup(self) -> Setup:
        return self._setup()._replace(now_ns=self._tracer_ns)

    def _may_aim_at_reads(self) -> bool:
        events = (event_of(text) for fault in self.plan.faults for text in (fault.trigger, fault.until))
        return self.plan.storm is not None or self._is_resumed or "read" in map(operation_of, events)

    def _clients_directory(self) -> str:
        """The clients' working directory. A replay from another directory keeps that of the original run."""
        used = system_used(self.plan)
        system_file = file_of(used.name)
        is_found_here = located(system_file, used) == system_file.absolute()
        return str(Path.cwd() if is_found_here else used.directory)

    def _call(self, request: Request) -> Any:
        """Forward a method call on ``_simulation`` to the tracer.

        Then process the events and exits that happened during it.
        """
        if self._tracer is None:
            raise BackendError("the tracer has ended")
        try:
            self._tracer.call(request)
        except BaseException as error:
            if isinstance(error, RunDisturbed):
                forget_line_tables()  # a table is read through a process, which may have died meanwhile
            self._close_tracer()
            raise
        reply = self._tracer.reply
        self._tracer_ns = reply.now_ns
        self._calls_answered += 1
        if reply.steps:
            self._printed_steps += reply.steps
            self._report(reply.steps[-1].party.node, STEP)
        for node, kind in reply.events:
            if kind == TRAFFIC_MARK:
                self.marked_messages += MESSAGES_PER_MARK
            elif kind not in (PROCESS_ENDED, STEP):
                self._add_event(node, kind)
        for node, event in reply.logged:
            if self._logged_leader.observe(node, self._controls[node].incarnations, event):
                self._has_new_logged_leader = True
        for step in reply.steps if self._logged_leader.needs_votes else ():
            self._logged_leader.observe_step(step)
        if reply.ended or reply.accidents or reply.ended_children:
            self._note_ends(reply)
        return reply.result

    def _note_ends(self, reply: Reply) -> None:
        for accident in reply.accidents:
            self._controls[accident.node].on_accident(accident, self.note)
        for child in reply.ended_children:
            self._controls[child.node].on_child_end(child, reply.now_ns, self.note)
        for ended in reply.ended:
            if ended.node == CLIENTS:
                self._traced_clients.on_process_end(ended)
            else:
                self._note_loop(ended)
                self._controls[ended.node].on_process_end(ended, self.note)

    def _note_loop(self, ended: Ended) -> None:
        """Raises LimitReached if the loop may be a long computation."""
        node = self._controls[ended.node]
        loop = ended.loop
        if loop is None or node.has_looped:
            return
        source = source_name(node.name, ended.program)
        place = self._code.describe(loop.place) if loop.place else {"last_seen": loop.last_seen}
        self.note(LOOP_NOTE, (source,), {"what": loop.what} | place)
        if not loop.is_certain:
            node.has_looped = True
            function = f" in {place['function']}" if place.get("function") else ""
            line = f" ({place['line']})" if place.get("line") else ""
            raise LimitReached(
                f"{source} may be in an endless loop{function}{line}: a thread {loop.what}. "
                "If it needs longer, set `processor_s` in your system"
            )

    def stop_agents(self) -> None:
        """Nothing is checked after this call, so ``close`` simply kills the nodes."""

    def close(self) -> None:
        try:
            if self._tracer is not None:
                self._code.write_coverage(self.directory)
                data = "" if self._is_resumed else str(self.directory / "data")
                self._facts = self._preparer.add_facts(self._simulation.finish(data))
                if self._usage:
                    self._facts["usage"] = self._usage
                self._facts["source_lines"] = msgspec.to_builtins(self._code.source_lines(self.plan))
        finally:
            self._close_tracer()
            sanitize(self.directory / assertions.FOLDER)
            self._traced_clients.close()

    def _close_tracer(self) -> None:
        tracer, self._tracer = self._tracer, None
        if tracer is not None:
            tracer.close()

    def abort(self) -> None:
        for tracer in (self._preparer.tracer, self._tracer):
            if tracer is not None:
                tracer.kill()

    @property
    def heartbeats(self) -> int:
        """The run's watchdog reports a stall if this number stops changing."""
        if self._frozen or self._code.reading:  # debugging, or reading a large binary, may take any time
            return time.monotonic_ns()
        tracer = self._preparer.tracer or self._tracer  # another thread may close it
        return self._calls_answered + (tracer.heartbeats if tracer else 0)

    def stopped_processes(self) -> set[str]:
        """The tracer itself notices a signal to one of the programs, whose status is a tracing stop instead."""
        if self._tracer is None:
            return set()
        with suppress(OSError, ValueError, psutil.Error):  # it has not started yet, or has ended
            tracer = Tree("tracer", self._tracer.pid)
            if procfs.state(tracer.process.pid) == procfs.STOPPED:
                return {"the tracer"}
            if any(procfs.state(process.pid) == procfs.STOPPED for process in tracer.members()):
                return {"a helper of the tracer"}
        return set()

    def calls_so_far(self) -> int:
        if self._tracer is None:
            raise BackendError("the tracer has ended")
        return self._tracer.reply.calls

    @property
    def calls(self) -> int:
        """The system calls of a run that has ended."""
        return int(self._facts.get("calls", 0))

    def facts(self) -> Mapping[str, Any]:
        if not self._facts:
            return {}
        files = [*self._facts["programs"], *(name for node in self._cluster_nodes for name in node.named_files)]
        return self._facts | {"programs": file_hashes(files), "virtual_s": round((self._tracer_ns - BOOT_NS) / 1e9, 3)}

    # -- time ---------------------------------------------------------------------------------------------------------

    def start_clock(self) -> None:
        if not self._is_resumed:
            self._code.validate_sites(self.plan)
            self.started_ns = self._tracer_ns
        self._simulation.start_clock(self.started_ns)
        self._simulation.network.configure(self.plan.virtual)
        self._load_started = True
        self._note_usage()

    def _note_usage(self) -> None:
        if not self.plan.faults and self.plan.storm is None and len(self._usage) < 2:
            self._usage.append(self._simulation.usage())

    def now_ns(self) -> int:
        return self._tracer_ns - self.started_ns

    def record_ns(self) -> int:
        return self._tracer_ns

    def step(self, longest_ns: int) -> None:
        """Run the programs for at most this long. Returns early after a watched event, an exit, or a poll."""
        lull = self.lull()
        grid_ns = self._grid_ns()
        if lull is None or self._has_new_logged_leader:
            self._step(self._simulation.run, longest_ns)
            return
        lull_ns = min(lull.until_ns - self.now_ns(), LONGEST_LULL_POLLS * grid_ns)
        run = partial(self._simulation.run_past_polls, grid_ns=grid_ns, calls=lull.calls)
        self.skipped_poll_ns = self._step(run, longest_ns, max(0, int(lull_ns) - 1)) or self.skipped_poll_ns

    def _grid_ns(self) -> int:
        return (self._load_started and self.plan.virtual.poll_ns) or GRID_NS

    def step_with_images(self, longest_ns: int) -> list[Situation]:
        """Also returns the new situations; see ``imaging``."""
        return self._step(self._simulation.run_with_images, longest_ns)

    def _step[Result](
        self, run: Callable[[int, frozenset[str], tuple[StepWait, ...]], Result], longest_ns: int, lull_ns: int = 0
    ) -> Result:
        """It need not stop at the polls within ``lull_ns``."""
        grid_ns = self._grid_ns()
        next_poll_ns = (self._tracer_ns // grid_ns + 1) * grid_ns
        until_ns = min(self._tracer_ns + longest_ns, ((self._tracer_ns + lull_ns) // grid_ns + 1) * grid_ns)
        stop_ns = self._inspection.stop_at_ns
        if self._load_started and stop_ns is not None:
            if self.now_ns() >= stop_ns:
                self._freeze()
            until_ns = min(until_ns, self.started_ns + stop_ns)
        watched = self._watched
        step_waits = self._step_waits() if STEP in watched else ()
        if self._printed_steps and STEP in watched:  # they came during a wait, and are reported with the next step
            step_waits += EACH_STEP
        if self._load_started and self.plan.virtual.max_calls:
            watched |= {TRAFFIC_MARK}
        result = run(until_ns, watched, step_waits)
        if self._tracer_ns >= next_poll_ns:
            self._poll_clients()
        return result

    def _wait(self, done: Callable[[], bool], timeout_s: float) -> bool:
        """Let time pass until ``done()`` or the timeout. Triggers do not fire meanwhile."""
        until_ns = self._tracer_ns + int(timeout_s * SECOND)
        watched, self._watched = self._watched, frozenset()
        while not done() and self._tracer_ns < until_ns:
            self._step(self._simulation.run, until_ns - self._tracer_ns)
        self._watched = watched
        return done()

    def _freeze(self) -> None:
        """For ``--stop-at``: hand the stopped processes to the user's debugger, and then end the run."""
        assert self._tracer is not None
        description = describe_frozen(self._tracer.pid, self._simulation.freeze(), self.now_ns())
        self._frozen = True
        try:
            self._inspection.frozen(description)
        finally:
            self._close_tracer()
        raise Frozen

    def _on_stop(self, stop: Stop) -> None:
        if stop.ends_replay:
            raise Frozen
        self._inspection.on_stacks(self._read_stacks(stop))

    def _read_stacks(self, stop: Stop) -> Stacks:
        assert self._tracer is not None
        self._stack_reader = self._stack_reader or StackReader(self._tracer.pid, self._own_code)
        self._frozen = True
        try:
            return self._stack_reader.read(stop)
        finally:
            self._frozen = False

    def watch(self, kinds: Iterable[str]) -> None:
        watched = frozenset(kinds)
        if watched != self._watched:
            self._watched = watched
            self._code.watch(watched)

    def follow_steps(self, patterns: Mapping[str, str], waits: Callable[[], tuple[StepWait, ...]]) -> None:
        self._step_waits = waits
        self._simulation.follow_steps(patterns)

    def take_steps(self) -> list[PrintedStep]:
        steps, self._printed_steps = self._printed_steps, []
        return steps

    def survey_code(self, skip: Collection[str] | None) -> None:
        """Record when each node first runs each line of the system's own code, except those in ``skip``.

        None stops this.
        """
        self._code.survey(skip)

    def code_hits(self) -> list[tuple[int, int, str]]:
        """Return each (time, node, site) that ``survey_code`` has recorded since the last call.

        The times are those of ``now_ns``.
        """
        return [(time_ns - self.started_ns, node, site) for time_ns, node, site in self._code.hits()]

    def meeting_lines(self) -> frozenset[str]:
        """The sites around which the threads of the running programs synchronize."""
        return self._code.meetings()

    def fault_begins(self) -> None:
        self._code.fault_begins()

    def release_hold(self, event: WatchedEvent) -> None:
        """Nothing runs between steps, so no node needs to be held."""

    def _report(self, node: int, kind: str) -> None:
        if kind in self._watched:
            self._add_event(node, kind)

    def _add_event(self, node: int, kind: str) -> None:
        self.events.append(WatchedEvent(node, kind, slot=0, number=0))  # black-box systems have neither

    # -- clients ------------------------------------------------------------------------------------------------------

    def send_to_clients(self, word: str) -> None:
        self.clients.send(word)

    def client_report(self) -> dict[str, Any]:
        return self.clients.report

    def _poll_clients(self) -> None:
        for leader in self.clients.poll_probe():
            if self._controls[leader].up:
                self.note("leader", (self._controls[leader].name,), {"asked_ns": self._tracer_ns})
                self._report(leader, "leader")
        if self._has_new_logged_leader and (elected := self._logged_leader.current()) is not None:
            self._report(elected, "leader")
        self._has_new_logged_leader = False
        if self.clients.probe is not None and not self.clients.probe.alive():
            raise BackendError(f"the process that calls ready() and leader() has died; see {self.directory / 'logs'}")
        self.clients.poll_load()

    # -- nodes --------------------------------------------------------------------------------------------------------

    def agents(self) -> list[AgentView]:
        nodes = self._cluster_nodes
        state = (tuple([node.up for node in nodes]), tuple(self.clients.leaders))
        if state not in self._views:
            views = [AgentView(node.number, node.name, self._roles[node.name], node.up) for node in nodes]
            self._views[state] = self.clients.describe(views)
        return self._views[state].copy()

    def leader(self) -> int | None:
        named = (number for number in self.clients.leaders if self._controls[number].up)
        return next(named, self._logged_leader.current())

    def _incarnation_of(self, number: int) -> int | None:
        node = self._controls[number]
        return node.incarnations if node.up else None

    def processes(self, name: str) -> list[int]:
        """No ids are offered, because only the tracer may touch the processes."""
        return []

    def files_outside_disk(self, name: str) -> dict[str, Path]:
        return written_files(self._tracer.pid if self._tracer else None, SCRATCH / name)

    def redirected_output(self, name: str) -> list[str]:
        return self._simulation.redirected_output([machine.name for machine in self.machines].index(name))

    def listening(self, name: str) -> list[tuple[str, int]]:
        return self._simulation.listening([machine.name for machine in self.machines].index(name))

    def disk_counts(self, name: str) -> dict[str, int] | None:
        return self._simulation.disk_counts(list(self._roles).index(name))

    # -- faults -------------------------------------------------------------------------------------------------------

    def damage_memory(self, agents: list[int], params: dict[str, Parameter], seed: int) -> Evidence:
        raise NotSupported(NO_SUCH_FAULT)

    def change_members(self, fault: int, changes: list[MemberChange]) -> Evidence:
        raise NotSupported(NO_SUCH_FAULT)

    def end_change(self, fault: int) -> Evidence:
        return {}

    def heal_everything(self, broken: frozenset[int] = frozenset(), faults: Collection[int] = frozenset()) -> Evidence:
        self._note_usage()
        self.watch(())
        self.events.clear()
        self._devices.heal_all(kept_link_faults=faults)
        healed = [node.number for node in self._cluster_nodes if node.number not in broken]
        self.resume(healed)
        restarted = self.restart(healed)
        return {"restarted": restarted} if restarted else {}


_: type[BlackBoxBackend] = VirtualBackend  # mypy checks the contract
