"""Run campaigns on a Dask cluster, through the interface of ``concurrent.futures``.

Workers need the same version of this package: each batch carries a hash of the code and refuses to run with another. Planted
bugs from a user's file are sent as source text.
"""

from __future__ import annotations

import logging
import re
import threading
import time
from collections.abc import Callable
from concurrent.futures import BrokenExecutor, Executor, Future, InvalidStateError
from contextlib import suppress
from typing import Any, TypeVar

from harness.errors import HarnessFault, UserError

CONNECT_S = 10
CLOSE_S = 5
LOOK_S = 2.0
"""The interval at which workers are polled."""
GONE_S = 20.0
"""A cluster without workers for so long is given up; one worker that comes back sooner goes on."""
Result = TypeVar("Result")


class DaskExecutor(Executor):
    """Runs calls on the workers of the scheduler at ``address``. Raises UserError if there is none, or it has no workers."""

    def __init__(self, address: str) -> None:
        try:
            from distributed import Client
        except ImportError as error:
            raise UserError("--cluster needs Dask: pip install distributed") from error
        # It logs whole tracebacks of what is said here in a sentence.
        logging.getLogger("distributed").setLevel(logging.CRITICAL)
        logging.getLogger("distributed.client").setLevel(logging.CRITICAL)
        if not re.search(r"://|:\d+$", address):  # Dask notices it late, and then waits for what never began
            raise UserError(f"--cluster {address!r} is not a scheduler's address, such as tcp://127.0.0.1:8786")
        try:
            self._client: Any = Client(address, timeout=CONNECT_S, set_as_default=False)
        except (OSError, ValueError, TimeoutError) as error:
            raise UserError(
                f"no Dask scheduler answers at {address}: {error}; start one with `dask scheduler`, workers with "
                f"`dask worker {address}`"
            ) from error
        self.threads: int = sum(self._client.nthreads().values())
        if not self.threads:
            self._client.close()
            raise UserError(f"the Dask scheduler at {address} has no workers; start some with `dask worker {address}`")
        self.address = address
        # Not pure: the same schedule run twice is really run twice.
        self._executor: Executor = self._client.get_executor(pure=False)
        self._calls: set[Future[Any]] = set()
        self._lost = False
        self._closed = threading.Event()
        threading.Thread(target=self._watch, daemon=True).start()

    def submit(self, fn: Callable[..., Result], /, *args: Any, **kwargs: Any) -> Future[Result]:
        """The future fails with BrokenExecutor if the call is lost, and with HarnessFault, unlike Dask, if no worker is
        left."""
        there = self._executor.submit(fn, *args, **kwargs)
        here: Future[Result] = Future()
        self._calls.add(here)
        there.add_done_callback(lambda _: self._pass_on(there, here))
        here.add_done_callback(lambda _: there.cancel() if here.cancelled() else None)
        if self._lost:
            self._give_up(here)
        return here

    def _pass_on(self, there: Future[Result], here: Future[Result]) -> None:
        self._calls.discard(here)
        with suppress(InvalidStateError):  # it was cancelled, or given up, meanwhile
            if there.cancelled():
                here.set_exception(BrokenExecutor(f"the Dask scheduler at {self.address} has lost a schedule"))
            elif (error := there.exception()) is not None:
                here.set_exception(error)
            else:
                here.set_result(there.result())

    def _watch(self) -> None:
        """Give up all calls when there was no worker for ``GONE_S``."""
        seen_s = time.monotonic()
        while not self._closed.wait(LOOK_S):
            try:
                there = sum(self._client.nthreads().values())
            except Exception:  # of many kinds, when the scheduler is gone
                there = 0
            if there:
                seen_s = time.monotonic()
            elif time.monotonic() - seen_s >= GONE_S:
                self._lost = True
                for call in list(self._calls):
                    self._give_up(call)
                return

    def _give_up(self, call: Future[Any]) -> None:
        with suppress(InvalidStateError):  # it has ended meanwhile
            call.set_exception(HarnessFault(f"the Dask cluster at {self.address} has had no workers for {GONE_S:g} s"))

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """What has not been run is cancelled unless it is waited for."""
        self._closed.set()
        self._executor.shutdown(wait=wait and not cancel_futures and not self._lost)
        self._client.close(timeout=CLOSE_S)


def cluster_threads(address: str) -> int:
    """How many schedules the cluster runs at once. Raises UserError as ``DaskExecutor`` does."""
    executor = DaskExecutor(address)
    executor.shutdown()
    return executor.threads
