"""The final reads of a black-box run. The clients make them; this module decides how often, and how long to wait."""

from collections.abc import Collection

from harness.backends.contract import BlackBoxBackend
from harness.programs.checks.read_series import EARLY_ROUND, FINAL_ROUND
from harness.runs.catching_up import CatchingUp
from harness.runs.run import Run
from nemesis.backend_interface import Evidence
from nemesis.plan import SECOND

FINAL_READS_FACTOR = 10
"""The final reads may take this multiple of the recovery time, as long as answers keep coming."""
REREAD_PAUSE_NS = SECOND // 2
"""The first pause between rounds of final reads, for a system that is still converging."""


def successful_operations(backend: BlackBoxBackend) -> int:
    """The number so far, or 0 if it is not known."""
    totals = backend.client_totals() or {}
    return totals.get("ok", 0)


class ReadBack:
    def __init__(self, run: Run, backend: BlackBoxBackend) -> None:
        self._run = run
        self._backend = backend
        self.asks_model = False
        """Whether the reads are also repeated while the workload's model rejects them."""
        self.are_wrong = False
        """Whether the model has rejected the latest reads."""

    def read(self, convergence_s: float, *, only_probed_keys: bool = False, note: str = FINAL_ROUND) -> Evidence:
        """Send the workload's final reads to every node. Repeat them for up to ``convergence_s`` while data is missing.

        With ``only_probed_keys``, read just the keys that the latest verification used. ``note`` tells the
        checkers where each round begins.
        """
        run, backend = self._run, self._backend
        system = backend.system
        converged_by_ns = backend.now_ns() + int(convergence_s * SECOND)
        pause_ns = REREAD_PAUSE_NS
        catching_up = CatchingUp(run, system, is_early=note == EARLY_ROUND) if self.asks_model else None
        if system.final_reads_once:
            run.sleep(int(system.quiet_s * SECOND))
        elif catching_up is not None:
            catching_up.before_first_round()
        while True:
            is_last_round = system.final_reads_once or backend.now_ns() >= converged_by_ns
            run.note(note, run.names, {})
            backend.send_to_clients("read_back probed" if only_probed_keys else "read_back")
            starvation = self._await_answers()
            answered = self._all_answered()
            is_over = is_last_round or backend.clients.nothing_is_missing()
            if catching_up is not None:
                is_over = catching_up.is_over(clients_are_done=is_over)
                self.are_wrong = catching_up.outcome == "wrong"
            if is_over:
                return {"read_back": answered, "last_reads": backend.clients.final_reads()} | starvation
            if catching_up is not None and (is_last_round or backend.clients.nothing_is_missing()):
                catching_up.pause()
            else:
                run.sleep(min(pause_ns, max(0, converged_by_ns - backend.now_ns())))
            pause_ns += pause_ns // 2

    def _await_answers(self) -> Evidence:
        """Wait while answers keep coming: draining a long queue, say, can outlast the recovery time.

        Returns the evidence of ``Deadline.starvation``, which is empty unless the machine was overloaded.
        """
        for _ in range(FINAL_READS_FACTOR):
            before = successful_operations(self._backend)
            finished, starvation = self._run.wait_for_recovery(self._no_answer_is_due, self._run.plan.settle_ns)
            if finished or successful_operations(self._backend) <= before:
                break
        return starvation

    def _no_answer_is_due(self) -> bool:
        if not self._run.ends_early or self._run.scheduler.nodes.returning:
            return self._all_answered()
        # Nothing restarts a node that has exited by now, so waiting for its answer would not change the verdict.
        exited = [view.name for view in self._backend.agents() if not view.up]
        if len(exited) == len(self._run.names):
            return bool(self._backend.clients.final_reads())  # wait only until the clients report on this round
        return self._all_answered() or self._all_answered(apart_from=exited)

    def _all_answered(self, apart_from: Collection[str] = ()) -> bool:
        """Whether some node has answered, and each of the others has either answered or refused to serve reads."""
        states = {state for name, state in self._backend.clients.final_reads().items() if name not in apart_from}
        return "answered" in states and states <= {"answered", "refuses"}
