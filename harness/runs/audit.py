"""The audit at the end of a black-box run. ``workload.quick_ending`` leaves it out.

The final power cut restarts every node, which cures a hung worker or a stuck key. So lagging reads must become right
before it, and keys that kept failing must take a change. All old keys are changed only after the final reads, because
that would hide a lost write.
"""

from collections.abc import Callable, Mapping
from typing import Any, cast

from harness.backends.contract import BlackBoxBackend
from harness.programs.checks.read_series import EARLY_ROUND
from harness.record import rewrites
from harness.runs.read_back import FINAL_READS_FACTOR, ReadBack
from harness.runs.run import Run
from harness.workloads.workload import Workload, is_specified_class
from nemesis.faults.clients import ClientHost
from nemesis.plan import SECOND
from nemesis.recovery.deadline import Deadline

RESUMED_LOAD_NS = 2 * SECOND


class Audit:
    def __init__(self, run: Run, backend: BlackBoxBackend, reads: ReadBack) -> None:
        self._run = run
        self._backend = backend
        self._host = cast(ClientHost, backend)
        self._reads = reads
        self._has_old_keys = False
        self.needs_complete_last_round = False
        """Whether a check takes the last round of reads for the final state. No change may then follow in the history."""

    def adopt(self, workload: type[Workload], *, may_lag: bool) -> None:
        plan = self._run.plan
        if plan.workload.quick_ending:
            return
        self._has_old_keys = workload.old_keys is not Workload.old_keys and not plan.calls
        has_final_reads = plan.has_final_calls or not plan.calls
        self._reads.asks_model = may_lag and has_final_reads and not workload.final_reads_write
        self.needs_complete_last_round = may_lag
        if is_specified_class(workload):
            self._reads.asks_model &= bool(workload.queries_with(plan.workload.examples))
            self.needs_complete_last_round |= bool(workload.description.history_invariants)

    def before_power_cut(self, convergence_s: float) -> None:
        if self._run.supervisor and not self._reads.asks_model:
            self._run.supervisor.await_stable_processes()
        if self._can_rewrite() and self._host.client_report().get(rewrites.HAS_SUSPECTS):
            self._rewrite("rewrite_suspects")
        if self._reads.asks_model and self._is_healthy():
            self._await_lagging_reads(convergence_s)

    def after_final_reads(self) -> None:
        if self._can_rewrite():
            self._run.note(rewrites.BEGIN, (), {})
            self._rewrite("rewrite_unrecorded" if self.needs_complete_last_round else "rewrite")

    def _is_healthy(self) -> bool:
        """Otherwise another check reports why not, or a fault is still active."""
        scheduler = self._run.scheduler
        if scheduler.active() or scheduler.verification.failed:
            return False
        if not scheduler.nodes.returning.issuperset(scheduler.verification.exited()):
            return False
        is_any_up = any(view.up for view in self._backend.agents())
        return is_any_up and not scheduler.verification.has_hit(self._backend.system.read_only_after)

    def _can_rewrite(self) -> bool:
        return self._has_old_keys and self._is_healthy() and bool(self._changes())

    def _changes(self) -> int:
        return int(self._host.client_report().get("changes", 0))

    def _await_lagging_reads(self, convergence_s: float) -> None:
        run = self._run
        self._backend.send_to_clients("audit hold")
        run.wait_until(run.nothing_in_flight, run.plan.timing.operation_timeout_ns + SECOND)
        if run.supervisor:  # without load, the wait costs little
            run.supervisor.await_stable_processes()
        self._reads.read(convergence_s, note=EARLY_ROUND)
        if self._reads.are_wrong or run.plan.calls:
            # This ends the reads. Without further changes, the next ones show what the restart alone does.
            self._backend.send_to_clients("audit hold")
            return
        # The power cut must closely follow an acknowledged change.
        enough = self._changes() + run.plan.workload.clients
        self._backend.send_to_clients("audit release")
        run.wait_until(lambda: self._changes() >= enough, RESUMED_LOAD_NS)

    def _rewrite(self, step: str) -> None:
        """The clients keep the time for each key."""
        run = self._run
        deadline = Deadline(self._backend, run.plan.settle_ns)
        self._backend.send_to_clients(f"audit {step}")
        round_ns = len(run.names) * run.plan.timing.operation_timeout_ns

        def is_over() -> bool:
            return self._backend.client_totals() is not None and bool(self._host.client_report().get(rewrites.NOTE))

        if run.wait_until(is_over, FINAL_READS_FACTOR * (run.plan.settle_ns + round_ns)):
            outcome = self._host.client_report()[rewrites.NOTE]
            starvation = deadline.heavy_starvation() if outcome["rejections"] else {}
            run.note(rewrites.NOTE, (), outcome | starvation)


def await_end_of_backlog(run: Run, report: Callable[[], Mapping[str, Any]]) -> None:
    """Wait until every consumer of a log or watch has reached the end, for as long as their backlog shrinks."""
    for _ in range(FINAL_READS_FACTOR):
        before = report()["backlog"]
        done, starvation = run.wait_for_recovery(lambda: not report()["behind"], run.plan.settle_ns)
        if done or report()["backlog"] >= before:
            run.note("consumers", (), {"behind": report()["behind"]} | starvation)
            return
    run.note("slow_consumers", (), {"behind": report()["behind"]})
