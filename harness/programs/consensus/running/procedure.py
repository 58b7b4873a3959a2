"""The steps of a run whose load only submits values.

After the faults, the load is silent for a while. Then single values are submitted until the agents have made up for
everything, or have had the time to. There are no final reads and no final power cut.
"""

import time
from collections import Counter
from typing import cast

from harness.backends.contract import BlackBoxBackend
from harness.errors import UserError
from harness.programs.checks.facts import FINISHED_NOTE
from harness.programs.consensus.checkers.printed_record import record_of
from harness.programs.consensus.clients.submissions import READY
from harness.programs.consensus.history import history_of
from harness.programs.consensus.running.log_watch import FIRST_POLL_NS, PAUSE_NS, LogWatch, validate_steps
from harness.programs.consensus.running.unaided_wait import UnaidedWait
from harness.programs.consensus.system import KIND_NAME, defines, load_hook
from harness.record.rows import Operation, RowWriter
from harness.runs.forming import Forming
from harness.runs.lifecycle import Lifecycle
from harness.runs.run import Run
from harness.systems.loading.from_plan import system_of
from harness.systems.loading.hooks import undoing_actions
from harness.systems.system import defines_digest
from nemesis.backend_interface import Evidence
from nemesis.faults import KINDS
from nemesis.faults.verify import VERIFY
from nemesis.plan import SECOND, Plan

TOTALS_S = 1.0
TOTALS_SHARE = 0.005
"""The progress display reads all logs, and may take this share of the time."""


class ConsensusProcedure:
    """Implements ``run.SettlingProcedure``."""

    def __init__(self, run: Run) -> None:
        self._run = run
        self._backend = cast(BlackBoxBackend, run.backend)
        self._system = self._backend.system
        self._lifecycle = Lifecycle(run, is_strict=True)
        self._set_up = self._lifecycle.set_up
        self._log = LogWatch(run, self._lifecycle)
        self._next_totals_s = time.monotonic() + TOTALS_S
        run.scheduler.verification.removed.undoes = undoing_actions(self._system)
        run.scheduler.verification.removed.declared = self._system.removes_node

    @staticmethod
    def validate(plan: Plan) -> None:
        validate_steps(plan)
        if plan.storm is not None or plan.calls or plan.final_power_cut or plan.heal != "all":
            raise UserError("storm, calls, heal and final_power_cut need a client; remove them, or define connect()")
        if not plan.workload.rate:
            raise UserError("the rate must be above 0, because a load that submits values waits for no answers")
        usable = {"action", VERIFY} if defines_digest(system_of(plan)) else {"action"}
        for index, fault in enumerate(plan.faults):
            if KINDS[fault.kind].device == "clients" and fault.kind not in usable:
                raise UserError(f"faults[{index}]: {fault.kind} needs a client; define connect() instead of submit()")

    def should_record(self, kind: str, names: tuple[str, ...], evidence: Evidence) -> bool:
        if kind == "exit" and evidence.get("code") == 0 and not evidence.get("bug"):
            self._run.note(FINISHED_NOTE, names, {"said": evidence.get("said", "")})
            ended = (node.number for node in self._backend.cluster.nodes if node.name in names)
            self._run.scheduler.nodes.crash_stop.update(ended)
            return False
        if kind == "background":  # a main() may return once it has started the agents
            return False
        return self._lifecycle.should_record(kind, names, evidence)

    # -- the start

    def start(self) -> None:
        run, lifecycle, log = self._run, self._lifecycle, self._log
        log.note_declaration()
        lifecycle.declare(log.model.serving_quorums())
        lifecycle.start_backend()
        log.follow_steps()
        lifecycle.start_clients(KIND_NAME)
        if run.is_deterministic and not defines_digest(self._system) and not self._system.actions:
            log.skip_idle_polls()
        log.start_roles()
        Forming(run, self._backend, self._set_up).inject_faults()
        # A program that makes its own values begins at once, and so must the faults.
        if load_hook(self._system) or defines(self._system, "setup") or defines(self._system, "ready"):
            log.let_start()
            self._prepare_load()
        lifecycle.nodes_are_ready()
        lifecycle.end_first_boot()
        if run.plan.workload.warms_up and load_hook(self._system) and not self._system.single_decree:
            self._warm_up()
        if run.is_deterministic and run.plan.virtual.poll_ns:
            self._backend.send_to_clients("quiet")
        log.begin_watching()

    def _prepare_load(self) -> None:
        def state() -> str:
            return str(self._lifecycle.client_report()["state"])

        self._backend.send_to_clients("prepare")
        timeout_s = self._system.start_timeout_s
        self._run.wait_until(lambda: state() == READY or bool(self._set_up.ended), int(timeout_s * SECOND))
        self._run.sleep(PAUSE_NS)  # for client programs to start
        if self._set_up.ended:
            self._set_up.must_be_ready()
        if state() != READY:
            raise UserError(f"{self._set_up.name}: not ready within {timeout_s:g} s (start_timeout_s): {state()}")

    def _warm_up(self) -> None:
        """The first election would count as an outage. If nothing is learned, the checks will say so."""
        self._backend.send_to_clients("probe")
        for _ in range((self._run.plan.settle_ns + self._log.probing_ns) // FIRST_POLL_NS):
            self._run.sleep(FIRST_POLL_NS)
            if record_of(self._log.case()).decisions:
                break

    # -- the faults

    def should_end_early(self) -> bool:
        self._log.count_writes()
        return self._log.should_end_early()

    def totals(self) -> dict[str, int] | None:
        began_s = time.monotonic()
        if self._run.phase != "torture" or began_s < self._next_totals_s:
            return None
        types = Counter(str(row.type) for row in self._history())
        self._next_totals_s = began_s + max(TOTALS_S, (time.monotonic() - began_s) / TOTALS_SHARE)
        return {name: types[name] for name in ("invoke", "ok", "fail", "info")}

    # -- the end

    def settle(self) -> None:
        if not self._log.is_worth_settling:
            return
        self._log.early_violation.faults_have_ended()
        self._log.avoid_dead_nodes()
        has_stream = bool(load_hook(self._system)) and not self._system.single_decree
        if not (has_stream and UnaidedWait(self._run, self._log).finds_stuck_learner()):
            self._backend.send_to_clients("probe")
        if not self._log.early_violation.ends_run():
            self._log.await_learners()
        self._backend.send_to_clients("stop")
        self._run.sleep(PAUSE_NS)
        if defines_digest(self._system) and not self._log.has_debts and not self._run.abandoned:
            self._run.verify_all_nodes()

    def _history(self) -> list[Operation]:
        """It is empty for a single decree, where all values but one must lose."""
        if self._system.single_decree:
            return []
        backend = self._backend
        timeout_ns = self._run.plan.timing.operation_timeout_ns
        return history_of(record_of(self._log.case()).requests, timeout_ns, backend.started_ns, backend.record_ns())

    def stop(self) -> None:
        writer = RowWriter(self._run.directory / "history" / "clients.rows")
        with self._run.watchdog.paused():
            writer.write(self._history())
        writer.close()
        self._log.note_redirected_output()
        self._lifecycle.stop()
