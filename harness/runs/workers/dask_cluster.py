"""Run campaigns on a Dask cluster, through the interface of ``concurrent.futures``.

The scheduler and the workers need the same version of this package. Each batch carries a hash of the code,
and refuses to run with another.
Planted bugs from a user's file are sent as source text.
"""

import concurrent.futures
import importlib
import logging
import re
import threading
import time
from collections.abc import Callable
from concurrent.futures import BrokenExecutor, Executor, Future, InvalidStateError
from contextlib import suppress
from typing import Any

lazy from distributed import KilledWorker

from harness.errors import UserError, WorkersUnusable
from harness.runs.workers.deadline import seconds_left
from harness.runs.workers.worker import WorkerDied

CONNECT_S = 10
CLOSE_S = 2
POLL_S = 2.0
"""The interval at which workers are polled."""
NO_WORKERS_S = 20.0
"""The campaign ends if the cluster has had no workers for this long."""


class DaskExecutor(Executor):
    """Runs calls on the workers of the scheduler at ``address``.

    Raises UserError if there is none, or it has no workers.
    """

    def __init__(self, address: str) -> None:
        try:
            from distributed import Client  # noqa: PLC0415 (it is optional, and its absence gets a message)
        except ImportError as error:
            raise UserError("--cluster needs Dask: pip install distributed") from error
        # Dask logs whole tracebacks for errors that are reported here in one sentence.
        logging.getLogger("distributed").setLevel(logging.CRITICAL)
        logging.getLogger("distributed.client").setLevel(logging.CRITICAL)
        if not re.search(r"://|:\d+$", address):  # Dask would notice only after a long timeout
            raise UserError(f"--cluster {address!r} is not a scheduler's address, such as tcp://127.0.0.1:8786")
        timeout_s = min(CONNECT_S, max(1, seconds_left()))
        try:
            self._client: Any = Client(address, timeout=timeout_s, set_as_default=False)
        except (OSError, ValueError, TimeoutError) as error:
            raise UserError(
                f"no Dask scheduler answers at {address}: {error}; start one with `dask scheduler`, workers with "
                f"`dask worker {address}`"
            ) from error
        self.threads = self._count_threads()
        if not self.threads:
            self._disconnect()
            raise UserError(f"the Dask scheduler at {address} has no workers; start some with `dask worker {address}`")
        self.address = address
        self._expect_harness_on_scheduler()
        # Not pure, so that Dask runs a repeated task again instead of caching its result.
        self._executor: Executor = self._client.get_executor(pure=False)
        self._calls: set[Future[Any]] = set()
        self._lost = False
        self._closed = threading.Event()
        threading.Thread(target=self._watch, daemon=True).start()

    def _expect_harness_on_scheduler(self) -> None:
        """The scheduler unpickles each task, and drops one whose modules it cannot import."""

        def import_error(module: str) -> str:
            """A local function travels by value. It returns the error, because Dask may fail to send a raised one."""
            try:
                importlib.import_module(module)
            except Exception as error:
                return f"{type(error).__name__}: {error}"
            return ""

        try:
            error = self._client.run_on_scheduler(import_error, __name__)
        except Exception as refusal:  # such as a scheduler with another version of Python
            error = f"{type(refusal).__name__}: {refusal}"
        if error:
            self._disconnect()
            raise UserError(
                f"the Dask scheduler at {self.address} cannot import the harness ({error}); install the same versions "
                "of Python and paxos-torture for the scheduler as for the workers, and restart it"
            )

    def submit[Result](self, fn: Callable[..., Result], /, *args: Any, **kwargs: Any) -> Future[Result]:
        """The future fails with WorkerDied if the call's workers keep dying, with BrokenExecutor if the scheduler loses
        it, and with WorkersUnusable if no worker is left."""
        try:
            remote = self._executor.submit(fn, *args, **kwargs)
        except Exception as error:
            if self._client.status == "running":
                raise
            raise BrokenExecutor(f"the connection to the Dask scheduler at {self.address} is lost") from error
        local: Future[Result] = Future()
        local.set_running_or_notify_cancel()  # cancelling it would wait for the scheduler
        self._calls.add(local)
        remote.add_done_callback(lambda _: self._copy_outcome(remote, local))
        if self._lost:
            self._fail_without_workers(local)
        return local

    def _copy_outcome[Result](self, remote: Future[Result], local: Future[Result]) -> None:
        self._calls.discard(local)
        with suppress(InvalidStateError):  # it has failed meanwhile
            if remote.cancelled():
                local.set_exception(BrokenExecutor(f"the Dask scheduler at {self.address} has lost a schedule"))
            elif isinstance(error := remote.exception(), KilledWorker):
                local.set_exception(WorkerDied(f"several workers of the Dask cluster at {self.address} died during it"))
            elif error is not None:
                local.set_exception(error)
            else:
                local.set_result(remote.result())

    def _watch(self) -> None:
        """Fail all calls once there has been no worker for ``NO_WORKERS_S``."""
        seen_s = time.monotonic()
        while not self._closed.wait(POLL_S):
            if self._count_threads():
                seen_s = time.monotonic()
            elif time.monotonic() - seen_s >= NO_WORKERS_S:
                self._lost = True
                for call in list(self._calls):
                    self._fail_without_workers(call)
                return

    def _count_threads(self) -> int:
        try:
            return sum(self._client.nthreads(callback_timeout=CONNECT_S).values())
        except Exception:  # Dask raises many kinds when the scheduler is gone
            return 0

    def _fail_without_workers(self, call: Future[Any]) -> None:
        with suppress(InvalidStateError):  # it has ended meanwhile
            call.set_exception(
                WorkersUnusable(f"the Dask cluster at {self.address} has had no workers for {NO_WORKERS_S:g} s")
            )

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """Calls that have not started are cancelled, unless the caller waits for them."""
        if wait and not cancel_futures:
            concurrent.futures.wait(list(self._calls))
        self._closed.set()
        self._disconnect()

    def _disconnect(self) -> None:
        """The scheduler cancels the calls of a client that leaves. One that does not answer must not hold us up."""

        def close() -> None:
            with suppress(Exception):
                self._client.close(timeout=CLOSE_S)

        closing = threading.Thread(target=close, daemon=True)
        closing.start()
        closing.join(CLOSE_S)


def cluster_threads(address: str) -> int:
    """How many tasks the cluster runs at once. Raises UserError as ``DaskExecutor`` does."""
    executor = DaskExecutor(address)
    executor.shutdown()
    return executor.threads
