"""Runs candidates and variations of a plan side by side, for shrinking and retesting."""

import functools
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import Executor
from pathlib import Path
from typing import Self

from msgspec.structs import replace

from harness.errors import Disturbed, UserError
from harness.failures.reproducing.runner import Attempt, Runner, Tactics
from harness.host.temporary import TemporaryDirectory
from harness.record.archives import archived, extracted
from harness.record.results import Verdict
from harness.runs.failure_inbox import deliver
from harness.runs.workers.dask_cluster import DaskExecutor
from harness.runs.workers.own_process import call_in_own_process
from harness.runs.workers.pool import Pool, WorkerDied, local_executor
from harness.runs.workers.transfer import code_hash, must_have_code
from nemesis.plan import Plan

MAX_REPEATS = 3
"""How often a run is repeated whose worker died, or that was disturbed from outside."""
WAIT_S = 1.0


class Trials:
    """Use it as a context manager. Runs are recorded below ``scratch``. ``cluster``: a Dask scheduler's address.

    ``isolated``: even a single job runs in a worker, which a deadline can end. ``on_wait`` is called about once a
    second while workers run.
    """

    def __init__(
        self,
        runner: Runner,
        tactics: Tactics,
        jobs: int,
        scratch: Path,
        cluster: str | None = None,
        *,
        isolated: bool = False,
        on_wait: Callable[[], None] = lambda: None,
    ) -> None:
        self._isolated = isolated
        self._on_wait = on_wait
        self.jobs = 1 if runner.in_memory and cluster is None else jobs
        self._cluster = cluster
        self._runner = runner
        self._tactics = tactics
        self._scratch = scratch
        self._pool: Pool[int] = Pool(self._executor)

    def _executor(self) -> Executor:
        return local_executor(self.jobs, worker_bytes=None) if self._cluster is None else DaskExecutor(self._cluster)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self._pool.__exit__(kind)

    def run(self, plans: Sequence[Plan], *, forgiving: bool = False) -> list[Attempt]:
        """Return the attempts in order. If ``forgiving``, a plan that cannot be run gets the verdict ERROR."""
        results = self._start(plans)
        repeated = [functools.partial(self._repeating, *pair) for pair in zip(plans, results, strict=True)]
        attempts = [_outcome(result, forgiving) for result in repeated]
        if self._runner.in_memory or self._cluster is not None:  # ``execute`` has not delivered these
            for plan, attempt in zip(plans, attempts, strict=True):
                _deliver(plan, attempt)
        return attempts

    def _start(self, plans: Sequence[Plan]) -> Sequence[Callable[[], Attempt]]:
        """A function for each plan that returns its attempt. Without workers, that function runs the plan."""
        if self._cluster is not None:
            return self._on_cluster(plans)
        calls = [functools.partial(self._tactics.attempt, self._runner, plan, self._scratch) for plan in plans]
        return self._in_workers(calls) if self.jobs > 1 or self._isolated else calls

    def _repeating(self, plan: Plan, result: Callable[[], Attempt]) -> Attempt:
        for _ in range(MAX_REPEATS):
            try:
                return result()
            except WorkerDied, Disturbed:
                (result,) = self._start([plan])
        return result()

    def _on_cluster(self, plans: Sequence[Plan]) -> Sequence[Callable[[], Attempt]]:
        calls = [functools.partial(_remote_attempt, self._runner, self._tactics, plan, code_hash()) for plan in plans]
        return [functools.partial(self._fetched, result) for result in self._in_workers(calls)]

    def _in_workers[T](self, calls: Sequence[Callable[[], T]]) -> Sequence[Callable[[], T]]:
        """Run all calls in the pool. Returns a function for each, which returns its result or raises its error."""
        for index, call in enumerate(calls):
            self._pool.submit(index, call)
        results: dict[int, Callable[[], T]] = {}
        while len(self._pool):
            results.update(self._pool.collect(WAIT_S))
            self._on_wait()
        return [results[index] for index in range(len(calls))]

    def _fetched(self, result: Callable[[], tuple[Attempt, bytes]]) -> Attempt:
        attempt, archive = result()
        return replace(attempt, directory=extracted(archive, self._scratch) if archive else "")


def _remote_attempt(runner: Runner, tactics: Tactics, plan: Plan, code: str) -> tuple[Attempt, bytes]:
    """Run a plan on a Dask worker. Returns the record too, if the run failed."""
    must_have_code(code)
    if not runner.in_memory and threading.current_thread() is not threading.main_thread():
        outcome: tuple[Attempt, bytes] = call_in_own_process(_remote_attempt, runner, tactics, plan, code)
        return outcome
    with TemporaryDirectory() as scratch:
        attempt = tactics.attempt(runner, plan, scratch)
        return attempt, archived(Path(attempt.directory)) if attempt.rule and attempt.directory else b""


def _deliver(plan: Plan, attempt: Attempt) -> None:
    """A planted bug is the cause of all that its plans break. The rules ``harness/`` depend on the caller's time limit."""
    if plan.mutant is None and not attempt.rule.startswith("harness/"):
        deliver(attempt.plan or plan, attempt.failures, Path(attempt.directory) if attempt.directory else None)


def _outcome(result: Callable[[], Attempt], forgiving: bool) -> Attempt:
    try:
        return result()
    except (WorkerDied, UserError) as error:
        if isinstance(error, UserError) and not forgiving:
            raise
        return Attempt("", str(error) or "a worker process died", verdict=Verdict.ERROR)
