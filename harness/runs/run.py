"""One run of any system on any backend: start, inject faults, heal, settle, final reads, stop. It only records.

Rules
* All time comes from the backend. What depends on the kind of system is in a ``Procedure``.
* Whatever happens (Ctrl-C, an exception, a failed heal, a stall), every process is stopped and the record is kept.
* plan.json is the plan that actually ran. The adaptive scheduler may change a generated plan until each fault has taken
  effect; a user's plan stays as it is.
* Interrupts and failures of the harness are rows of the record (the kinds ``interrupted``, ``error`` and
  ``aborted``), so that a later ``torture check`` reaches the same verdict. So are a limit that the run has met
  and interference from outside, which both end it at once.
"""

import shutil
import traceback
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from contextvars import ContextVar
from functools import partial
from pathlib import Path
from typing import Protocol, runtime_checkable

import msgspec
from msgspec.structs import replace

from harness.backends.contract import (
    Backend,
    CannotRun,
    LimitReached,
    ListsProcesses,
    MeasuresCoverage,
    NeedsTracer,
    Reseeds,
)
from harness.backends.custom_faults import CustomFaultError
from harness.backends.entry import BackendEntry
from harness.backends.memory import memory_directory
from harness.backends.probe.abilities import require_linux
from harness.backends.registry import BACKENDS, EITHER, IN_PROCESS, TRACER, find_backend, why_not_in_process
from harness.checkers.case import Case
from harness.errors import Disturbed, HarnessFault, UserError, writing_to
from harness.record.outage_causes import HOST_STALLS
from harness.record.redaction.masking import Mask
from harness.record.results import Results
from harness.record.rows import FaultEvent, RecordedRun, RowWriter
from harness.record.store import environment, link_latest, new_run_directory, write_environment, write_plan
from harness.runs import early_end
from harness.runs.disturbances import NO_SPACE, Disturbances, blames_full_disk
from harness.runs.fault_phase import FaultPhase
from harness.runs.opened_files import with_opened_files
from harness.runs.progress import OccasionalProgress, Progress, ServedDuringFaults, Status
from harness.runs.run_secrets import scrub_keeping_verdict, scrub_opened_files
from harness.runs.scheduling import check_supported, scheduler_for
from harness.runs.stall_detector import StallDetector, StarvationLog
from harness.runs.stored_code import remember_code
from harness.runs.tracer_fallback import WHY_TRACER, must_allow_tracer
from harness.runs.variables import with_variables
from harness.runs.watchdog import Aborted, Watchdog
from harness.system_kind import kind_for
from harness.systems.loading.secret_values import collecting_given_secrets, secrets_at_start
from nemesis.backend_interface import UNPLANNED, Evidence
from nemesis.faults.clients import ClientHost
from nemesis.faults.custom import CustomFaultHost
from nemesis.faults.verify import VERIFY
from nemesis.plan import MILLISECOND, SECOND, Plan, longest_operation_ns, scaled, validate
from nemesis.recovery.deadline import Deadline
from nemesis.scheduling.chained_scheduler import GRID_NS
from nemesis.scheduling.scheduler import Edge
lazy from harness.runs.supervisor import Supervisor

PROGRESS_NS = 100 * MILLISECOND
INTERRUPTED_WAIT_NS = 400 * MILLISECOND
SETTLE_TIMEOUTS = 20
"""The minimum time, in election timeouts, that a system gets after the heal.

It is twice what leadership may take to settle.
"""
STEPPER: ContextVar[Callable[[Run], Callable[[int], None]] | None] = ContextVar("stepper", default=None)
"""Makes a substitute for the ``step`` of a run's backend; see ``crash_images/taking.py``."""


class RunOutcome(msgspec.Struct, frozen=True):
    directory: Path
    interrupted: bool
    errors: tuple[str, ...]
    """What went wrong in the harness itself."""
    interrupted_s: float | None = None
    """``time.monotonic()`` at the interrupt."""
    disturbance: str = ""
    """A sign that something outside has interfered with the run."""
    is_void: bool = False
    """Whether that is certain. The record then says so too."""
    results: Results | None = None
    """If the backend has already checked the record."""


class BaseProcedure(Protocol):
    """The steps of a run that depend on what the harness knows about the system."""

    def __init__(self, run: Run) -> None: ...

    @staticmethod
    def validate(plan: Plan) -> None:
        """Raises an error for the user if the plan's system cannot be loaded."""

    def start(self) -> None:
        """Start the nodes and the clients. Raises UserError if the system does not come up as described."""

    def should_record(self, kind: str, names: tuple[str, ...], evidence: Evidence) -> bool:
        """Called for every note. Returns whether to record it."""

    def should_end_early(self) -> bool:
        """Called after each step of fault injection.

        Returns True to end that phase, if more faults would reveal nothing.
        """

    def stop(self) -> None:
        """Stop the nodes. The clients have finished."""


@runtime_checkable
class SettlingProcedure(BaseProcedure, Protocol):
    """For a system whose clients get no answers, so that only the procedure sees its progress."""

    def totals(self) -> dict[str, int] | None:
        """Replaces ``Backend.client_totals`` in the progress display. None if there is nothing new."""

    def settle(self) -> None:
        """Wait until the healed system has recovered, or has failed to, and stop the load."""


class Procedure(BaseProcedure, Protocol):
    """For a system that has recovered when its clients are served."""

    def verify(self) -> bool:
        """Wait until the healed system works again. Returns False if it has failed to."""

    def before_load_stops(self) -> None:
        """Act while the load is still running.

        Called just before it stops, when every client has had time to make progress.
        """

    def converged(self) -> bool:
        """Whether all nodes have caught up, as far as can be seen."""

    def read_back(self) -> None:
        """Read the final state, after a power cut of all nodes if the plan has one."""


class ProcedureClass(Protocol):
    def __call__(self, run: Run, /) -> Procedure | SettlingProcedure: ...

    def validate(self, plan: Plan, /) -> None:
        """Raises UserError if the plan does not fit its system."""


@collecting_given_secrets()
def record_run(
    plan: Plan,
    store: Path,
    *,
    backend: str | None = None,
    directory: Path | None = None,
    progress: Progress | None = None,
    adaptive: bool = False,
    prepare: Callable[[Path], None] | None = None,
) -> RunOutcome:
    """Execute ``plan`` and record it in ``directory``, or else in a new directory of ``store``.

    ``adaptive``: the plan was generated, so it may be changed until every fault takes effect. ``prepare`` gets the
    directory of the nodes' disks before they start. Raises PlanError, MutantError or UserError if the plan cannot be
    run or recorded; failures of the harness are in the outcome. If there are signs of interference, the UserError's cause
    is a ``Disturbed``. With the choice ``EITHER``, a run that turns out to need the tracer is discarded and made again.
    """
    validate(plan)
    entry = find_backend(plan, backend)
    kind_for(plan).procedure().validate(plan)
    is_known_to_fit = backend == EITHER and entry.name == IN_PROCESS
    why_tracer = why_not_in_process(plan) if backend in (IN_PROCESS, EITHER) and not is_known_to_fit else ""
    if why_tracer:
        must_allow_tracer(backend, why_tracer)
    check_supported(plan, entry.unsupported_kinds())
    if not entry.own_loop:
        require_linux()
        plan = with_time_to_settle(plan)
    if directory is None:
        directory = new_run_directory(store, plan.name, plan.seed)
        link_latest(store, directory)
    older_files = set(directory.glob("*"))
    record_on = partial(
        _record_on, plan=plan, directory=directory, progress=progress, adaptive=adaptive, prepare=prepare
    )
    try:
        return record_on(entry, why_tracer)
    except NeedsTracer as error:
        why_tracer = str(error)
    must_allow_tracer(backend, why_tracer)
    remove_files_except(directory, older_files)
    return record_on(BACKENDS[TRACER], why_tracer)


def remove_files_except(directory: Path, older_files: set[Path]) -> None:
    """Discard a run that was recorded in a directory which had these files before."""
    for path in set(directory.glob("*")) - older_files:
        if path.is_dir():
            shutil.rmtree(path)
        else:
            path.unlink()


def _record_on(
    entry: BackendEntry,
    why_tracer: str,
    *,
    plan: Plan,
    directory: Path,
    progress: Progress | None,
    adaptive: bool,
    prepare: Callable[[Path], None] | None,
) -> RunOutcome:
    procedure = kind_for(plan).procedure()
    facts = environment() | {"backend": entry.name}
    if why_tracer:
        facts[WHY_TRACER] = why_tracer
    mask = Mask(secrets_at_start(plan))
    remember_code(plan)
    with writing_to(directory):
        directory.mkdir(parents=True, exist_ok=True)
        write_plan(directory, plan)
        write_environment(directory, facts)
    if entry.wraps:  # the whole `Run` happens inside virtual time: see nested.py
        errors, backend_facts = entry.wraps(plan, entry.name, directory, adaptive)
        backend_facts = with_opened_files(backend_facts, plan, directory, is_complete=True)
        write_environment(directory, with_variables(facts | backend_facts, plan))
        scrub(plan, directory, mask)
        return RunOutcome(directory, interrupted=False, errors=errors)
    if entry.own_loop:  # a simulator, which needs no `Run`
        return RunOutcome(directory, interrupted=False, errors=(), results=entry.own_loop(plan, directory))
    with writing_to(directory):
        faults = RowWriter(directory / "faults" / "nemesis.rows")
    is_complete = False
    with kind_for(plan).keeping_unmasked_logs(directory):
        try:
            with _disks_directory(plan, directory) as data:
                if prepare is not None:
                    prepare(data)
                run = Run(plan, entry, procedure, directory, data, faults, progress, adaptive)
                run.watchdog.on_tick = lambda: run.disturbances.look_around(run.backend)
                run.execute()
                if plan.disk.kind == "memory":
                    run.save_disks(data)
            backend_facts = with_opened_files(run.backend.facts(), plan, directory, is_complete=entry.deterministic)
            if backend_facts:
                write_environment(directory, with_variables(facts | backend_facts, plan))
            is_complete = not run.interrupted and run.refusal is None
        finally:
            faults.close()
            scrub(plan, directory, mask, may_check=is_complete)
    return _outcome(run, mask)


def scrub(plan: Plan, directory: Path, mask: Mask, *, may_check: bool = True) -> None:
    """Add the secrets that only the run has shown to the mask, and remove all of them from its record."""
    mask.add(kind_for(plan).secrets_of_run(plan, directory))
    try:
        scrub_keeping_verdict(plan, directory, mask, may_check=may_check)
    finally:
        if mask:
            scrub_opened_files(directory, mask)


def _outcome(run: Run, mask: Mask) -> RunOutcome:
    sign = run.disturbances.sign
    if isinstance(run.refusal, NeedsTracer) or (run.refusal is not None and not run.is_void):
        run.refusal.args = tuple(mask.nested(run.refusal.args))
        if sign:
            raise run.refusal from Disturbed(sign)
        raise run.refusal
    errors = tuple(map(mask.text, run.errors))
    return RunOutcome(run.directory, run.interrupted, errors, run.watchdog.interrupted_s, sign, run.is_void)


def _disks_directory(plan: Plan, run_directory: Path) -> AbstractContextManager[Path]:
    if plan.disk.kind == "disk":
        return nullcontext(run_directory / "data")
    return memory_directory()


def with_time_to_settle(plan: Plan) -> Plan:
    """Return the plan at its time scale, with enough time after the heal. Plans shrunk in the simulator have none."""
    plan = scaled(plan, plan.timing.scale)
    least_ns = SETTLE_TIMEOUTS * plan.timing.election_timeout_ns
    return replace(plan, settle_ns=max(plan.settle_ns, least_ns))


def _stall_detector(backend: Backend) -> StallDetector:
    return StallDetector(backend.single_threaded_processes) if isinstance(backend, ListsProcesses) else StallDetector()


class _Interrupted(Exception):
    """The user asked to stop: leave the current phase."""


class Abandoned(Exception):
    """The run's verdict is known: leave the current phase, even in the middle of a wait."""


class Run:
    """One run, phase by phase. Its procedure uses ``wait_until``, ``sleep``, ``record`` and ``note``."""

    def __init__(
        self,
        plan: Plan,
        backend: BackendEntry,
        procedure: Callable[[Run], Procedure | SettlingProcedure],
        directory: Path,
        data: Path,
        faults: RowWriter,
        progress: Progress | None,
        adaptive: bool,
    ) -> None:
        self.plan = plan
        self.directory = directory
        self.adaptive = adaptive
        self.phase = "start"
        self.abandoned = False
        """Set by the procedure if the load, or waiting for the system to settle, would be pointless."""
        self.supervisor: Supervisor | None = None
        """Set by the procedure."""
        self.fault_listeners: list[Callable[[FaultEvent], None]] = []
        """Added by the procedure. They are called when a planned fault has begun or ended."""
        self.step_listeners: list[Callable[[], None]] = []
        """Likewise, whenever time has passed."""
        self.errors: list[str] = []
        self.refusal: UserError | None = None
        """Why the system did not come up, or why the backend cannot run it."""
        self.disturbances = Disturbances(directory, deterministic=backend.deterministic)
        self.is_void = False
        """Whether something outside has certainly interfered with the run."""
        self._is_over = False
        """Whether the backend can do no more, so that the remaining phases are skipped."""
        self.is_sleeping = False
        """Whether it waits only for time to pass."""
        self._fault_rows = faults
        self._case: Case | None = None
        self._case_ns = 0
        self._progress = progress
        self._next_progress_ns = 0
        self._totals: dict[str, int] = {}
        self._left_broken: frozenset[int] = frozenset()
        """Nodes that stay broken while the others must make progress."""
        self._interrupt_seen = False
        """An interrupt ends only the phase in which it arrives. Later phases clean up, with short waits."""
        self._served = ServedDuringFaults()
        self.backend_name = backend.name
        self.is_deterministic = backend.deterministic
        self.ends_early = plan.virtual.end_early and backend.deterministic
        """Whether to skip what can no longer change the verdict; see ``Virtual.end_early``."""
        self.backend = backend.load().open(plan, directory, data, self.note)
        self.names = tuple(view.name for view in self.backend.agents())
        self.watchdog = Watchdog(self.backend)
        self._starvation = StarvationLog(self.backend)
        self._stall_detector = None if backend.deterministic else _stall_detector(self.backend)
        self.scheduler = scheduler_for(plan, self.backend, self.record, adaptive, lambda: self._served.seen, directory)
        self._procedure = procedure(self)
        settling = self._procedure if isinstance(self._procedure, SettlingProcedure) else None
        self._current_totals = settling.totals if settling else self.backend.client_totals
        stepper = STEPPER.get()
        self.step_backend = stepper(self) if stepper else self.backend.step

    @property
    def interrupted(self) -> bool:
        return self.watchdog.interrupts > 0

    @property
    def on_track(self) -> bool:
        """Whether the run still follows its plan. Otherwise it only cleans up."""
        return not self.errors and not self.interrupted and not self._is_over

    def execute(self) -> None:
        """Run all phases. Failures go into ``errors`` and the record, and all resources are released."""
        with self.watchdog, self._stall_detector or nullcontext():
            try:
                self._run_phase(self._procedure.start)
                if self.abandoned:
                    self._run_phase(self.scheduler.heal_all)
                    self._run_phase(self._stop)
                elif self.on_track:
                    self._run_phase(self._inject_faults)
                    self._run_phase(self._heal)
                    if not self.errors and not self.abandoned:
                        self._run_phase(self._settle)
                    if self._left_broken:
                        self._run_phase(self._heal_rest)
                    self._run_phase(self._stop)
            finally:
                try:
                    self._heal_custom_faults()
                finally:
                    self._close()
        self._note_interrupt()
        if self.disturbances.disk_was_full:
            self._fail(f"{NO_SPACE[0]}: {self.directory}; free some disk space in the store")
        if self.watchdog.aborted:
            self._note_abort()
        else:
            for error in self.scheduler.errors:
                self._fail(error)

    def save_disks(self, data: Path) -> None:
        """Copy disks that lived in memory into the run directory."""
        try:
            shutil.copytree(data, self.directory / "data", dirs_exist_ok=True)
        except (OSError, shutil.Error) as error:
            self._fail(f"the nodes' disks could not be kept: {error}")

    def _run_phase(self, phase: Callable[[], None]) -> None:
        """Run one phase. An error or an interrupt is recorded and ends only this phase, so later ones can clean up."""
        if self._is_over:
            return
        try:
            with self.watchdog.abortable():
                phase()
        except Abandoned:
            self.abandoned = True
        except _Interrupted:
            self._note_interrupt()
            if self.phase not in ("torture", "stop"):
                self.note("cut_short", (), {"error": f"interrupted in phase {self.phase!r}"})
        except KeyboardInterrupt:  # a repeated Ctrl-C, which may have hit the backend in the middle of a step
            self.watchdog.interrupt()
            self._note_interrupt()
            self._end_without_verdict("the run was killed after the interrupt", {})
        except (Aborted, Exception) as error:
            if not self.watchdog.aborted:  # after an abort, errors are its consequences
                self._note_error(error)

    def _heal_custom_faults(self) -> None:
        """A run that was cut short has skipped its heal. Unlike other faults, a user's may outlast the nodes."""
        if not isinstance(self.backend, CustomFaultHost):
            return
        for index in reversed(self.scheduler.active()):
            try:
                self.backend.heal_custom(index)
            except CustomFaultError as error:
                self._note_error(error)

    def _close(self) -> None:
        try:
            self.backend.close()
        except Disturbed as error:
            if not self.watchdog.aborted:
                self._note_error(error)
        except (HarnessFault, OSError) as error:
            if not self.watchdog.aborted:
                self._fail(f"close: {error}")

    def _note_error(self, error: BaseException) -> None:
        if isinstance(error, Disturbed):
            self.is_void = True
            self.disturbances.sign = str(error)
            self._end_without_verdict(str(error), {"disturbed": True})
        elif isinstance(error, LimitReached) and self.phase != "start":
            self._end_without_verdict(str(error), {})
        elif isinstance(error, UserError):
            self.refusal = error
            self._fail(str(error))
            if isinstance(error, CannotRun):
                self._is_over = True
                self.note("aborted", (), {"why": "the backend cannot run this program"})
        elif isinstance(error, HarnessFault):
            self._fail(f"{self.phase}: {error}")
        else:
            self._fail(f"{self.phase}: {type(error).__name__}: {error}")
            if not blames_full_disk([str(error)]):
                traceback.print_exception(error)

    def _end_without_verdict(self, why: str, evidence: Evidence) -> None:
        self._is_over = True
        self.note("cut_short", (), {"error": f"it was ended in phase {self.phase!r}"})
        self.note("aborted", (), {"why": why.rstrip(".")} | evidence)

    def _note_interrupt(self) -> None:
        if self.interrupted and not self._interrupt_seen:
            self._interrupt_seen = True
            self.note("interrupted", (), {"phase": self.phase})

    def _note_abort(self) -> None:
        if where := self.watchdog.stalled_at:
            self._fail(f"it hung for {self.watchdog.stall_s:g} s in phase {self.phase!r}, in {where}")
            self.note("aborted", (), {"why": "the harness hung"})
        else:
            self.note("cut_short", (), {"error": f"interrupted in phase {self.phase!r}"})
            self.note("aborted", (), {"why": "the run was killed after the interrupt"})

    def _fail(self, text: str) -> None:
        self.errors.append(text)
        self.note("error", (), {"error": text})

    # -- phases -------------------------------------------------------------------------------------------------------

    def _inject_faults(self) -> None:
        backend, scheduler = self.backend, self.scheduler
        self.phase = "torture"
        self.watchdog.load_begins()
        backend.watch(scheduler.watched_kinds)
        backend.start_clock()
        self.note("load", (), {"began_ns": backend.started_ns})
        backend.send_to_clients("start")
        scheduler.start()
        checks_early = self.ends_early or self.plan.virtual.check_after_verify
        fault_phase = FaultPhase(
            original_plan=self.plan,
            backend=backend,
            scheduler=scheduler,
            watchdog=self.watchdog,
            served=self._served,
            early_checks=early_end.EarlyChecks(self.directory) if checks_early else None,
            note=self.note,
        )
        try:
            fault_phase.run(self.step, self._procedure.should_end_early)
        finally:
            scheduler.drop_unreached_episodes()
            self._save_plan(fault_phase.executed_plan())

    def _save_plan(self, executed: Plan) -> None:
        """Replace the stored plan with what really ran, if that differs."""
        if executed is not self.plan:
            self.plan = executed
            self._case = None
            write_plan(self.directory, executed)

    def _heal(self) -> None:
        """Heal everything, or only a majority: the rest stays broken until the clients have made progress."""
        self.phase = "heal"
        if self.plan.heal == "majority" and self.on_track:
            self._left_broken = self.scheduler.minority()
        self.scheduler.heal_all(self._left_broken)
        never_restarted = self.scheduler.nodes.crash_stop
        evidence = self.backend.heal_everything(self._left_broken | never_restarted, self.scheduler.active())
        if self._left_broken:
            evidence["left_broken"] = [self.names[node] for node in sorted(self._left_broken)]
        if self.on_track:
            self.record("end", UNPLANNED, "heal", self.names, evidence)

    def _heal_rest(self) -> None:
        self.phase = "heal"
        self._left_broken = frozenset()
        self.scheduler.heal_all()
        self.note("healed_rest", self.names, self.backend.heal_everything())

    def _settle(self) -> None:
        """Wait for every client to make progress, then for convergence, then read the final state.

        After an interrupt, wait only for convergence, so that acknowledged writes do not appear lost.
        """
        self.phase = "settle"
        if isinstance(self._procedure, SettlingProcedure):
            self._procedure.settle()
            return
        if self.on_track:
            self._await_client_progress(self._procedure)
            self._procedure.before_load_stops()
        self.backend.send_to_clients("stop")
        if self.abandoned:
            return
        self.wait_until(self.nothing_in_flight, longest_operation_ns(self.plan) + SECOND)
        if self._left_broken:
            self._heal_rest()
            self.phase = "settle"
        converged = self.wait_until(self._procedure.converged, self.plan.settle_ns)
        if self.on_track:
            if not converged:
                self.note("not_converged", (), {})
            self._procedure.read_back()
        elif not converged:
            self.note("cut_short", (), {"error": "interrupted before the nodes had caught up"})

    def _await_client_progress(self, procedure: Procedure) -> None:
        works = procedure.verify()
        if self.abandoned:
            return
        self.backend.send_to_clients("mark")  # each client's progress counts from here
        if works:
            progressed, starvation = self.wait_for_recovery(self._all_clients_progressed, self.plan.settle_ns)
            self.note("settled", (), {"every_client_progressed": progressed} | starvation)
        else:  # the failed verification has already used up the time to recover
            self.wait_for_recovery(self._all_clients_progressed, 2 * self.plan.timing.operation_timeout_ns)

    def _stop(self) -> None:
        self.phase = "stop"
        self.backend.send_to_clients("finish")
        if self._stall_detector is not None and (self._stall_detector.stalls or self._starvation.increases):
            evidence = {"stalls": list(self._stall_detector.stalls), "starved": self._starvation.increases}
            self.note(HOST_STALLS, (), evidence)
        self.note("network", (), self.backend.network())
        self._procedure.stop()

    # -- waiting ------------------------------------------------------------------------------------------------------

    def wait_until(self, done: Callable[[], bool], bound_ns: int) -> bool:
        """Let time pass until ``done()``, for at most ``bound_ns``. Returns whether ``done()`` became true."""
        if self._interrupt_seen:
            bound_ns = min(bound_ns, INTERRUPTED_WAIT_NS)
        until_ns = self.backend.now_ns() + bound_ns
        while not done():
            left_ns = until_ns - self.backend.now_ns()
            if left_ns <= 0:
                return False
            self.step(left_ns)
        return True

    def wait_for_recovery(self, done: Callable[[], bool], limit_ns: int) -> tuple[bool, Evidence]:
        """Like ``wait_until``, but wait longer while nodes are starved.

        Also returns ``Deadline.starvation`` at a timeout.
        """
        deadline = Deadline(self.backend, limit_ns)
        while not done():
            left_ns = deadline.left_ns()
            if left_ns <= 0:
                return False, deadline.starvation()
            self.step(left_ns)
        return True, {}

    def verify_all_nodes(self, spent_ns: int = 0, gives_up: Callable[[], bool] = lambda: False) -> bool:
        """Wait for a verification, unless one has failed or a fault is active. Returns False if any has failed.

        ``spent_ns``: for how long the system has already failed to serve requests without faults.
        """
        verification = self.scheduler.verification
        if not verification.failed and not self.scheduler.active() and isinstance(self.backend, ClientHost):
            verification.start(range(len(self.names)), spent_ns=spent_ns)
            while (evidence := verification.poll()) is None:
                if gives_up():
                    evidence = verification.cancel("the run had already failed")
                    break
                self.sleep(GRID_NS)
            self.note(VERIFY, self.names, evidence)
        return not verification.failed

    def sleep(self, duration_ns: int) -> None:
        self.is_sleeping = True
        try:
            self.wait_until(lambda: False, duration_ns)
        finally:
            self.is_sleeping = False

    def step(self, longest_ns: int) -> None:
        """Let time pass until the next event, for at most ``longest_ns``."""
        step = self.supervisor.step if self.supervisor else self.step_backend
        step(max(0, longest_ns))
        self.watchdog.beat()
        self._starvation.sample()
        for listener in self.step_listeners:
            listener()
        if self.interrupted and not self._interrupt_seen:
            raise _Interrupted
        if isinstance(self._progress, OccasionalProgress) and not self._progress.is_due():
            return
        if self._progress is not None and (now_ns := self.backend.record_ns()) >= self._next_progress_ns:
            self._next_progress_ns = now_ns + PROGRESS_NS
            try:
                self._progress(self._status())
            except KeyboardInterrupt:  # the listener has lost its output
                self.watchdog.interrupt()

    def _status(self) -> Status:
        scheduler = self.scheduler
        views = self.backend.agents()
        leader = self.backend.leader()
        self._totals = self._current_totals() or self._totals
        return Status(
            phase=self.phase,
            elapsed_ns=self.backend.now_ns(),
            duration_ns=self.plan.duration_ns,
            operations=self._totals,
            active=tuple(scheduler.plan.faults[index].kind for index in scheduler.active()),
            up=tuple(view.name for view in views if view.up),
            down=tuple(view.name for view in views if not view.up),
            leader=None if leader is None else self.names[leader],
            interrupted=self.interrupted,
            directory=self.directory,
            nodes=tuple(view.name for view in views),
            targets=tuple(scheduler.agents_of(index) or scheduler.targets_of(index) for index in scheduler.active()),
        )

    def _all_clients_progressed(self) -> bool:
        totals = self.backend.client_totals()
        if totals is None:
            return False
        exhausted = self.plan.workload.operations and totals["in_flight"] == 0
        return totals["progressed"] >= totals["clients"] or bool(exhausted)

    def nothing_in_flight(self) -> bool:
        totals = self.backend.client_totals()
        return totals is not None and totals["in_flight"] == 0

    # -- record -------------------------------------------------------------------------------------------------------

    def case(self) -> Case:
        """The record so far. In virtual time, all who look at it in one moment share the work of reading it."""
        now_ns = self.backend.record_ns()
        if self._case is None or self._case_ns != now_ns or not self.is_deterministic:
            self._case = Case(RecordedRun(self.directory), self.plan)
            self._case_ns = now_ns
        return self._case

    def record(self, edge: Edge, fault: int, kind: str, targets: tuple[str, ...], evidence: Evidence) -> None:
        """Record a fault event.

        ``fault`` is the fault's index in the plan, or ``UNPLANNED`` for an event of the harness itself.
        """
        row = FaultEvent(self.backend.record_ns(), edge, fault, kind, targets, evidence)
        self._case = None
        self._fault_rows.write([self.supervisor.observe(row) if self.supervisor else row])
        if edge != "note":
            self.watchdog.beat()
        if edge != "note" and row.is_planned:
            for listener in self.fault_listeners:
                listener(row)
        if edge == "begin" and isinstance(self.backend, MeasuresCoverage):
            self.backend.fault_begins()
        if edge == "begin" and row.is_planned and self.plan.virtual.reseeds:
            seed = self.plan.virtual.reseeds.get(self.scheduler.plan.faults[fault].name)
            if seed is not None and isinstance(self.backend, Reseeds):
                self.backend.reseed(seed)

    def note(self, kind: str, names: tuple[str, ...], evidence: Evidence) -> None:
        """Record an event that is not a fault of the plan. A full disk must not prevent the run from stopping."""
        is_slow_start = kind == "stopped" and self.phase == "start"  # it only looks like a suspension
        if not is_slow_start and not self.watchdog.aborted:
            self.disturbances.take_note(kind, names, evidence)
        if not self._procedure.should_record(kind, names, evidence):
            return
        try:
            self.record("note", UNPLANNED, kind, names, evidence)
        except OSError as error:
            self.errors.append(f"the record of faults cannot be written: {error}; free some disk space in the store")
