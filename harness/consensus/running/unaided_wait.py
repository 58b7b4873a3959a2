"""Waits for the learners without a stream of new values, which could rescue one that an idle cluster leaves behind.

The load is silent first. If a learner is still behind, it gets a few values, because it may notice what it lacks only
from a new decision. If it then makes up for nothing within the recovery time, it is stuck.
"""

from collections.abc import Callable

from harness.consensus.checkers.liveness import AIDED_NOTE, Debt, Liveness
from harness.consensus.checkers.quiet_periods import PROBES_FOR_EACH_NODE
from harness.consensus.running.log_watch import PAUSE_NS, LogWatch
from harness.runs.run import Run
from nemesis.plan import Pace
from nemesis.strategies.consensus.time_scale import TimeScale

ENOUGH_DECISIONS = 2
"""A follower may hear of a decision only with the next one."""


class UnaidedWait:
    def __init__(self, run: Run, log: LogWatch) -> None:
        self._run = run
        self._log = log
        self._probed_ns = 0
        """By then, the few values have been submitted, and have had their time."""

    def finds_stuck_learner(self) -> bool:
        """Otherwise the learners are at least catching up, or the others decide nothing either."""
        run = self._run
        run.backend.send_to_clients("stop")
        self._log.note_tcp()
        patience_ns = min(run.plan.settle_ns, TimeScale(run.plan.pace or Pace()).patience_ns)
        liveness = self._wait_until(lambda seen: seen.has_waited(patience_ns), patience_ns // 2)
        behind = {
            learner: debt for learner, debt in liveness.old_debts().items() if liveness.is_older(debt, patience_ns)
        }
        if not behind:
            return False

        run.note(AIDED_NOTE, (), {"learners": list(behind)})
        self._probed_ns = run.backend.now_ns() + self._log.probing_ns + patience_ns
        run.backend.send_to_clients(f"probe {PROBES_FOR_EACH_NODE * len(liveness.record.declared.takers)}")
        liveness = self._wait_until(lambda seen: self._is_decided(seen, behind), run.plan.settle_ns // 4)
        return bool(_unchanged(liveness, behind)) and liveness.late_values_learned() >= ENOUGH_DECISIONS

    def _is_decided(self, liveness: Liveness, before: dict[str, Debt]) -> bool:
        if liveness.late_values_learned() < ENOUGH_DECISIONS and self._run.backend.now_ns() >= self._probed_ns:
            return True
        return all(map(liveness.is_overdue, _unchanged(liveness, before)))

    def _wait_until(self, is_over: Callable[[Liveness], bool], longest_pause_ns: int) -> Liveness:
        """Or until no learner lacks an instance from before the end of the faults."""
        pause_ns = PAUSE_NS
        while True:
            self._run.sleep(pause_ns)
            pause_ns = min(2 * pause_ns, longest_pause_ns)
            self._log.note_living_nodes()
            with self._run.watchdog.paused():
                liveness = Liveness(self._log.case())
                if not self._run.on_track or not liveness.old_debts() or is_over(liveness):
                    return liveness


def _unchanged(liveness: Liveness, before: dict[str, Debt]) -> list[Debt]:
    debts = liveness.old_debts()
    return [debt for learner, debt in debts.items() if learner in before and debt.since_ns == before[learner].since_ns]
