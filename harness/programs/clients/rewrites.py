"""Changes old keys once more, to test that they are still writable.

The load keeps moving on to fresh keys, so it would never notice. A few workers share the keys. Each offers its key to
the nodes in turn, until one accepts a change or the recovery time is over.

* It tries up to 300 keys, and starts no further one after `recovery_s`.
* Keys that kept failing while others worked come first. They are also tried before the final power cut, which could
  free them.
* Each change is read back. If reads may lag, or an invariant checks the history, only its acceptance is checked, and it
  is left out of the history.
* The step is skipped after a fault in `read_only_after`, and for registers with `writes=N`.
"""

import threading
import time
from collections import Counter, deque
from dataclasses import dataclass, field
from typing import Any

from harness.programs.clients.black_box import BlackBoxClients
from harness.programs.clients.client import Outcome
from harness.programs.clients.courier import Courier
from harness.record.rewrites import Rejection, Rewritten
from harness.record.rows import NO_CONNECTION, TIMED_OUT
from harness.workloads.workload import Request
from nemesis.plan import SECOND

WORKERS = 3
MAX_KEYS = 300
MIN_ATTEMPTS_PER_NODE = 2
RETRY_NS = SECOND // 10


@dataclass
class _Trial:
    key: Any
    began_ns: int
    function: str = ""
    failures: list[Outcome] = field(default_factory=list)
    sent_ns: int = 0
    """When the latest round of attempts, one at each node, began."""


@dataclass(eq=False)
class _Worker:
    courier: Courier
    trial: _Trial | None = None


class Rewrites:
    def __init__(self, clients: BlackBoxClients, *, only_suspects: bool, is_recorded: bool) -> None:
        """``is_recorded``: whether the changes join the history. If so, each is also read back."""
        self._clients = clients
        self._is_recorded = is_recorded
        with clients.lock:
            keys = clients.workload.old_keys()
            suspects = set(clients.ledger.suspects.keys)
        if only_suspects:
            keys = [key for key in keys if str(key) in suspects]
        keys.sort(key=lambda key: str(key) not in suspects)
        self._total = len(keys)
        self._waiting = deque(keys[:MAX_KEYS])
        self._accepted = 0
        self._rejections: list[Rejection] = []
        self._limit_ns = clients.plan.settle_ns
        self._until_ns = time.monotonic_ns() + self._limit_ns
        self._workers: list[_Worker] = []
        for _ in range(min(WORKERS, clients.plan.workload.clients, len(keys))):
            self._start_worker(position=0)

    def outcome(self) -> Rewritten | None:
        """None until all workers have finished."""
        if self._workers:
            return None
        return Rewritten(self._total, self._accepted, tuple(self._rejections))

    def poll(self) -> None:
        """Replace each worker whose call has timed out, because that call may never return."""
        for worker in list(self._workers):
            if not worker.courier.has_timed_out:
                continue
            self._workers.remove(worker)
            if worker.trial is not None:
                worker.trial.failures.append(Outcome("info", TIMED_OUT))
            self._start_worker(worker.courier.latest_position + 1, worker.trial)

    def _start_worker(self, position: int, trial: _Trial | None = None) -> None:
        worker = _Worker(Courier(self._clients, is_recorded=self._is_recorded), trial)
        worker.courier.position = position % len(self._clients.numbers)
        self._workers.append(worker)
        threading.Thread(target=self._work, args=(worker,), name="rewrites", daemon=True).start()

    def _work(self, worker: _Worker) -> None:
        while not worker.courier.has_timed_out:
            worker.trial = worker.trial or self._next_trial()
            if worker.trial is None:
                self._workers.remove(worker)
                break
            if self._should_go_on(worker.trial):
                self._attempt(worker, worker.trial)
            else:
                self._rejections.append(self._rejection(worker.trial))
                worker.trial = None
        worker.courier.close()

    def _next_trial(self) -> _Trial | None:
        now_ns = time.monotonic_ns()
        with self._clients.lock:
            if self._waiting and now_ns < self._until_ns:
                return _Trial(self._waiting.popleft(), now_ns)
        return None

    def _should_go_on(self, trial: _Trial) -> bool:
        """After each round of attempts, this pauses for twice as long as the key has taken so far."""
        rounds, rest = divmod(len(trial.failures), len(self._clients.numbers))
        if rest or not rounds:
            return True
        is_overdue = trial.sent_ns - trial.began_ns >= self._limit_ns
        if rounds >= MIN_ATTEMPTS_PER_NODE and (is_overdue or self._may_be_answer(trial)):
            return False
        waited_ns = time.monotonic_ns() - trial.began_ns
        pause_ns = min(2 * waited_ns, self._limit_ns - waited_ns)
        time.sleep(max(RETRY_NS, pause_ns) / SECOND)
        trial.sent_ns = time.monotonic_ns()
        return True

    def _attempt(self, worker: _Worker, trial: _Trial) -> None:
        with self._clients.lock:
            request = self._clients.workload.change_of(trial.key)
        if request is None:
            worker.trial = None
            return
        trial.function = request.function
        outcome = worker.courier.ask_once(request)
        if worker.courier.has_timed_out:  # its successor goes on
            return
        if outcome.type != "ok":
            trial.failures.append(outcome)
            if outcome.type == "info":
                worker.courier.close()  # the connection may be broken
            return
        worker.trial = None
        with self._clients.lock:
            self._accepted += 1
        if self._is_recorded:
            self._read_back(worker.courier, request, outcome.answer)

    def _read_back(self, courier: Courier, change: Request, answer: Any) -> None:
        with self._clients.lock:
            reads = self._clients.workload.reads_after(change, answer)
        for read in reads:
            if courier.ask(read).type != "ok":
                return

    def _may_be_answer(self, trial: _Trial) -> bool:
        return self._clients.workload.may_refuse_changes and all(one.type == "fail" for one in trial.failures)

    def _rejection(self, trial: _Trial) -> Rejection:
        """Quote the most telling error: followers refuse every key, so theirs is the commonest."""
        counts: Counter[tuple[str, str]] = Counter((one.type, one.error) for one in trial.failures)

        def rank(failure: tuple[str, str]) -> tuple[bool, bool, int]:
            type_, error = failure
            return error.startswith(NO_CONNECTION), type_ == "fail", counts[failure]

        _, error = min(counts, key=rank)
        waited_ns = time.monotonic_ns() - trial.began_ns
        attempts = len(trial.failures)
        return Rejection(str(trial.key), trial.function, attempts, waited_ns, error, self._may_be_answer(trial))
