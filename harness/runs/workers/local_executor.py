"""An executor of forked workers that survives the death of any of them.

``ProcessPoolExecutor`` does not: its workers share a pipe and a lock, so one that dies while it sends a result hangs the
parent for good.
"""

import os
import socket
import threading
from collections import deque
from collections.abc import Callable
from concurrent.futures import Executor, Future
from functools import partial
from typing import Any

from harness.runs.workers.interrupt import deferred_interrupts
from harness.runs.workers.worker import Worker, WorkerDied, encoded_call, flush_output, serve
from paxos_impl.ipc.forking import forking


class LocalExecutor(Executor):
    """A call whose worker dies fails with WorkerDied. So do the waiting calls, if that was the last worker.

    ``submit`` forks the workers that are missing. They die with the thread that called it. ``mp_context`` is ignored.
    """

    def __init__(
        self,
        max_workers: int | None = None,
        mp_context: object = None,
        initializer: Callable[..., object] | None = None,
        initargs: tuple[Any, ...] = (),
    ) -> None:
        self._size = max_workers or os.cpu_count() or 1
        self._prepare = partial(initializer, *initargs) if initializer else lambda: None
        self._changed = threading.Condition()
        self._waiting: deque[tuple[Future[Any], bytes]] = deque()
        self._threads: dict[Worker, threading.Thread] = {}
        self._is_shut_down = False
        self._cause_of_death = ""

    def submit(self, function: Callable[..., Any], /, *args: Any, **options: Any) -> Future[Any]:
        future: Future[Any] = Future()
        try:
            request = encoded_call(function, *args, **options)
        except Exception as error:
            future.set_exception(error)
            return future
        with deferred_interrupts(), self._changed:  # the new threads inherit the blocked signals
            if self._is_shut_down:
                raise RuntimeError("cannot schedule new futures after shutdown")
            self._start_workers()
            self._waiting.append((future, request))
            self._changed.notify()
        return future

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        with self._changed:
            self._is_shut_down = True
            while cancel_futures and self._waiting:
                future, _ = self._waiting.popleft()
                future.cancel()
            self._changed.notify_all()
            threads = list(self._threads.values())
        if wait:
            for thread in threads:
                thread.join()

    def kill_workers(self) -> None:
        """Shut down without waiting for any call. When this returns, the workers and their descendants are gone."""
        with deferred_interrupts():
            self.shutdown(wait=False, cancel_futures=True)
            for worker in list(self._threads):
                worker.kill()

    def _start_workers(self) -> None:
        """All forks come before the first thread, whose locks a child would inherit."""
        started = []
        try:
            for _ in range(self._size - len(self._threads)):
                started.append(self._fork())  # noqa: PERF401
        finally:
            for worker in started:
                self._threads[worker] = threading.Thread(target=self._feed, args=(worker,), daemon=True)
                self._threads[worker].start()

    def _fork(self) -> Worker:
        parent = os.getpid()
        near, far = socket.socketpair()
        far.setblocking(True)
        flush_output()
        with far:
            try:
                with forking():
                    pid = os.fork()
            except OSError:
                near.close()
                raise
            if pid == 0:
                near.close()
                serve(far, parent, self._prepare)
        return Worker(pid, near)

    def _feed(self, worker: Worker) -> None:
        """The thread that passes calls to one worker."""
        while call := self._next_call():
            future, request = call
            try:
                future.set_result(worker.call(request))
            except BaseException as error:
                if worker.is_closed:
                    self._cause_of_death = str(error)
                    self._retire(worker)  # first, so that the caller's next ``submit`` replaces the worker
                    future.set_exception(error)
                    return
                future.set_exception(error)
        worker.close()
        self._retire(worker)

    def _next_call(self) -> tuple[Future[Any], bytes] | None:
        """Wait for a call; None after the shutdown."""
        with self._changed:
            while not (call := self._take_call()) and not self._is_shut_down:
                self._changed.wait()
            return call

    def _take_call(self) -> tuple[Future[Any], bytes] | None:
        while self._waiting:
            future, request = self._waiting.popleft()
            if future.set_running_or_notify_cancel():
                return future, request
        return None

    def _retire(self, worker: Worker) -> None:
        with self._changed:
            del self._threads[worker]
            while not self._threads and (call := self._take_call()):
                future, _ = call
                future.set_exception(WorkerDied(self._cause_of_death))
