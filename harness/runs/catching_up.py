"""Decides when to stop repeating reads that may lag: when the model accepts them, or the time for recovery is over.

A system that is still working off its backlog gets more time. The outcome is noted for the check ``eventually``.
"""

from contextlib import suppress

import msgspec

from harness.checkers.case import Case
from harness.programs.checks import read_series
from harness.programs.clients.black_box import CHECK_S
from harness.record.rows import RecordedRun
from harness.runs.backlog import Backlog
from harness.runs.run import Run
from harness.systems.loading.hooks import trusted_names
from harness.systems.system import System
from harness.workloads.answers import comparable
from nemesis.plan import SECOND
from nemesis.recovery.deadline import Deadline
lazy from harness.programs.servers.storm.scheduler import StormScheduler

MAX_PERIODS = 5
"""While a backlog shrinks, the time for recovery is granted up to this often."""
MAX_BACKLOG_PERIODS = 500
"""A shrinking backlog gets that time twice for each change of the run, up to this often."""
MIN_PAUSE_NS = SECOND
LAST_JOBS_NS = 2 * SECOND
FLUSH_NS = int(2 * CHECK_S * SECOND)
"""The clients may report the end of a round just before they write its last answer to the record."""


class CatchingUp:
    """Serves one series of rounds."""

    def __init__(self, run: Run, system: System, *, is_early: bool) -> None:
        self._run = run
        self._reads_once = system.final_reads_once
        self._is_early = is_early
        self._is_application = bool(trusted_names(system))
        """Its reads cost far more than waiting does, so it gets fewer rounds."""
        self._limit_ns = max(run.plan.settle_ns, int(system.quiet_s * SECOND))
        self._limit_ns += run.scheduler.verification.retransmission_wait_ns()
        self._began_ns = run.backend.record_ns()
        self._deadline = Deadline(run.backend, self._limit_ns)
        self._periods = 1
        self._is_overdue = False
        """Whether the current round began after the deadline."""
        self._answers: dict[object, object] = {}
        self._backlog = Backlog()
        self._advanced_ns: int | None = None
        """When a round last showed that the backlog had shrunk."""
        self.outcome: read_series.Outcome = "unknown"

    def before_first_round(self) -> None:
        if self._is_application:
            self._run.sleep(min(LAST_JOBS_NS, self._limit_ns))

    def pause(self) -> None:
        """A round reads everything, so the pauses grow quickly: each is twice as long as the series so far."""
        waited_ns = self._run.backend.record_ns() - self._began_ns
        shortest_ns = self._limit_ns // 3 if self._is_application else MIN_PAUSE_NS
        self._run.sleep(min(max(shortest_ns, 2 * waited_ns), max(0, self._deadline.left_ns())))
        self._is_overdue = self._deadline.left_ns() <= FLUSH_NS

    def is_over(self, *, clients_are_done: bool) -> bool:
        """Call this after each round. ``clients_are_done``: whether they see no reason of their own to go on."""
        self._run.sleep(FLUSH_NS)
        self._examine_round(asks_model=clients_are_done)
        if not clients_are_done or self._should_wait():
            return False
        series = read_series.Series(
            began_ns=self._began_ns,
            is_early=self._is_early,
            limit_ns=self._limit_ns,
            outcome=self.outcome,
            is_extended=self._periods > 1,
            is_changing=self._is_changing(),
        )
        starvation = self._deadline.starvation() if self.outcome == "wrong" else {}
        self._run.note(read_series.NOTE, (), msgspec.to_builtins(series) | starvation)
        if series.is_extended and series.outcome == "right":
            self._fit_later_runs(self._backlog.changes)
        return True

    def _fit_later_runs(self, changes: int) -> None:
        if isinstance(scheduler := self._run.scheduler, StormScheduler):
            scheduler.note_backlog(changes * SECOND / self._run.backend.now_ns())

    def _examine_round(self, *, asks_model: bool) -> None:
        run = self._run
        now_ns = run.backend.record_ns()
        previous = self.outcome
        self.outcome = "unknown"
        with run.watchdog.paused(), suppress(Exception):  # the check of the whole record reports a model's error
            part = read_series.ending_with(Case(RecordedRun(run.directory), run.plan), self._began_ns, now_ns)
            reads = read_series.last_round(part)
            answers = {(read.node, read.f, read.key, repr(read.value)): comparable(read.result) for read in reads}
            is_same = answers == self._answers
            self._answers.update(answers.items())
            if is_same and previous in ("wrong", "doubtful"):
                self.outcome = previous
            elif asks_model and reads:
                self.outcome = read_series.examine(part, self._began_ns).outcome
            if self.outcome != "right" and self._backlog.has_advanced(part):
                self._advanced_ns = now_ns

    def _is_changing(self) -> bool:
        advanced_ns = self._advanced_ns
        return advanced_ns is not None and self._run.backend.record_ns() - advanced_ns < self._limit_ns // 2

    def _should_wait(self) -> bool:
        if self._reads_once or self.outcome in ("right", "unknown"):
            return False
        if not self._is_overdue:
            return True
        extension_ns = self._extension_ns()
        if extension_ns <= 0:
            return False
        self._periods += 1
        self._deadline = Deadline(self._run.backend, extension_ns)
        return True

    def _extension_ns(self) -> int:
        """A backlog may stand still for the time for recovery. A long one gets more, which keeps the rounds few."""
        now_ns = self._run.backend.record_ns()
        periods = max(MAX_PERIODS, min(2 * self._backlog.changes, MAX_BACKLOG_PERIODS))
        if self._advanced_ns is None or now_ns - self._began_ns >= periods * self._limit_ns:
            return 0
        patience_ns = max(self._limit_ns, (self._advanced_ns - self._began_ns) // 2)
        due_ns = self._began_ns + self._limit_ns + self._backlog.allowed_ns
        return int(min(self._advanced_ns + patience_ns, due_ns)) - now_ns
