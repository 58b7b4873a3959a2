"""The pool of workers that run schedules: one for campaigns, the kill matrix and the gate.

Rules
* Whatever has the interface of ``concurrent.futures`` may do the work: processes of this machine, or a Dask cluster.
* A worker that dies breaks its executor. The calls that were under way come back as lost, each once, since it is unknown which
  of them killed it; the next calls go to a new executor.
* After an interrupt the pool does not wait, but finished results can still be collected.
* Running out of memory, processes or open files is a harness error, never a finding about the tested code.
"""

from __future__ import annotations

import concurrent.futures
import os
import resource
import signal
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import BrokenExecutor, Executor, Future, ProcessPoolExecutor
from contextlib import suppress
from itertools import islice
from multiprocessing.context import BaseContext, ForkContext, ForkProcess
from types import TracebackType
from typing import Any, Generic, Self, TypeVar

from harness.errors import HarnessFault
from harness.search.interrupt import held_back, let_through, stop_workers

WORKER_BYTES = 4 << 30
"""Address space of a worker. A schedule needs a few hundred MB; one that grows without bound must end, not the machine."""
REAP_S = 5.0
"""Longest wait for a dead worker to say how it ended."""

PARENT_S = 0.5
"""Between two looks for the parent, on systems that end no process with it."""

Key = TypeVar("Key")


class _Forks(ForkContext):
    """Makes processes and remembers them. One that ends at once is gone before anybody could ask which there are."""

    def __init__(self) -> None:
        super().__init__()
        self.made: list[ForkProcess] = []

    def Process(self, *arguments: Any, **options: Any) -> ForkProcess:  # type: ignore[override]
        """The name that executors call."""
        process = ForkProcess(*arguments, **options)
        self.made.append(process)
        return process


class LocalExecutor(ProcessPoolExecutor):
    """Processes of this machine, forked when the first task is submitted: no interrupt is lost over that."""

    def __init__(
        self,
        max_workers: int | None = None,
        mp_context: BaseContext | None = None,
        initializer: Callable[..., object] | None = None,
        initargs: tuple[Any, ...] = (),
    ) -> None:
        """``mp_context`` is there for callers of earlier releases: processes are always forked."""
        self._forks = _Forks()
        super().__init__(max_workers, self._forks, initializer, initargs)

    def submit(self, function: Callable[..., Any], /, *args: Any, **options: Any) -> Future[Any]:
        with held_back():
            return super().submit(function, *args, **options)

    def cause_of_death(self) -> str:
        """How a worker ended that nobody ended; empty if none did, or it cannot be told."""
        patience = time.monotonic() + REAP_S
        for worker in self._forks.made:
            # A thread of the executor may have reaped it, and not noted its exit code yet. So ``join`` would return too early.
            while (code := worker.exitcode) is None and time.monotonic() < patience:
                time.sleep(0.001)
            if code == -signal.SIGKILL:
                return "killed by signal 9, as the system does when memory runs out"
            if code and code != -signal.SIGTERM:
                return f"killed by signal {-code}" if code < 0 else f"exit code {code}"
        return ""


def local_executor(jobs: int, worker_bytes: int | None = WORKER_BYTES) -> LocalExecutor:
    """Forks, so the caller must have no threads yet. ``worker_bytes`` limits the address space of workers and their
    children."""
    return LocalExecutor(jobs, initializer=_begin_worker, initargs=(os.getpid(), worker_bytes))


def _begin_worker(parent: int, most_bytes: int | None) -> None:
    """A worker dies with its campaign, however that ends, and leaves Ctrl-C to it; SIGTERM ends it, as an executor expects."""
    from harness.ipc.children import die_with_parent

    try:
        die_with_parent(parent)
    except OSError:
        threading.Thread(target=_end_with_parent, args=(parent,), daemon=True).start()
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    let_through()
    if most_bytes is None:
        return
    softest, hardest = resource.getrlimit(resource.RLIMIT_AS)
    allowed = [limit for limit in (most_bytes, softest, hardest) if limit != resource.RLIM_INFINITY]
    with suppress(OSError, ValueError):  # macOS knows the limit and refuses to set it
        resource.setrlimit(resource.RLIMIT_AS, (min(allowed), hardest))


def _end_with_parent(parent: int) -> None:
    """For systems without a parent-death signal."""
    while os.getppid() == parent:
        time.sleep(PARENT_S)
    os._exit(1)


class WorkerDied(Exception):
    """The worker that ran a call died; the text says how, if that is known."""


class Pool(Generic[Key]):
    """Gives calls to the workers and takes what came of them. To be left through ``with``: then no worker stays behind."""

    def __init__(self, make: Callable[[], Executor]) -> None:
        self._make = make
        self._executor: Executor | None = None
        self._pending: dict[Future[Any], tuple[Key, Executor]] = {}

    def __len__(self) -> int:
        """The number of calls whose results have not been taken."""
        return len(self._pending)

    def give(self, key: Key, function: Callable[..., Any], *arguments: Any) -> None:
        """Submit a call, whose result ``take`` returns with ``key``. Raises HarnessFault if no worker can be started."""
        try:
            executor = self._executor = self._executor or self._make()
            future = executor.submit(function, *arguments)
        except BrokenExecutor as error:  # it died since the last call: this one is lost with the others
            future = Future()
            future.set_exception(error)
        except OSError as error:
            raise HarnessFault(f"no worker process can be started: {error.strerror}; try fewer --jobs") from error
        self._pending[future] = key, executor

    def take(self, timeout_s: float | None = None) -> Iterator[tuple[Key, Callable[[], Any]]]:
        """Wait for finished calls: (key, a function that returns the result or raises the error, possibly WorkerDied)."""
        done, _ = concurrent.futures.wait(self._pending, timeout_s, concurrent.futures.FIRST_COMPLETED)
        return self._taken(done)

    def _taken(self, done: Iterable[Future[Any]]) -> Iterator[tuple[Key, Callable[[], Any]]]:
        """One by one, so that an interrupt between two leaves the others where ``finished`` finds them."""
        for future in done:
            key, executor = self._pending.pop(future)
            died = isinstance(future.exception(), BrokenExecutor)
            yield key, self._lost(executor, future) if died else future.result

    def run(
        self, calls: Iterable[tuple[Key, Callable[..., Any], Any]], jobs: int
    ) -> Iterator[tuple[Key, Callable[[], Any]]]:
        """Give all ``calls`` (key, function, its argument), few more than ``jobs`` at once, and take what comes of them."""
        waiting = iter(calls)
        while True:
            for call in islice(waiting, 2 * jobs - len(self)):
                self.give(*call)
            if not len(self):
                return
            yield from self.take()

    def finished(self) -> list[tuple[Key, Any]]:
        """After an interrupt: the results that are there."""
        return [
            (key, future.result())
            for future, (key, _) in self._pending.items()
            if future.done() and not future.cancelled() and future.exception() is None
        ]

    def _lost(self, executor: Executor, future: Future[Any]) -> Callable[[], Any]:
        if executor is self._executor:
            self._executor = None
            executor.shutdown(wait=False)
        cause = executor.cause_of_death() if isinstance(executor, LocalExecutor) else ""

        def result() -> Any:
            raise WorkerDied(cause) from future.exception()

        return result

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        executor, self._executor = self._executor, None
        if executor is None:
            return
        if kind is not None and issubclass(kind, KeyboardInterrupt):
            stop_workers(executor)
            return
        for future in self._pending:
            future.cancel()
        executor.shutdown()


def call_apart(make: Callable[[], Executor], function: Callable[..., Any], *arguments: Any) -> Any:
    """Call it in an executor of its own. Raises what it raises; WorkerDied if the worker died."""
    with Pool[None](make) as pool:
        pool.give(None, function, *arguments)
        ((_, result),) = pool.take()
        return result()
