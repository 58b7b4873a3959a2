"""The pool of workers: what becomes of calls when workers die, the user interrupts, or the machine refuses."""

from __future__ import annotations

import errno
import os
import resource
import signal
import threading
from collections.abc import Callable
from functools import partial
from typing import Any

import pytest

from harness.errors import HarnessFault
from harness.search.pool import WORKER_BYTES, LocalExecutor, Pool, WorkerDied, call_in_new_worker, local_executor


def twice_or_death(number: int) -> int:
    if number == 5:
        os.kill(os.getpid(), signal.SIGKILL)
    return 2 * number


def test_worker_crash_fails_only_a_few_calls_and_the_rest_return_results() -> None:
    answered, lost = {}, []
    with Pool[int](partial(local_executor, 2)) as pool:
        for number, result in pool.run(((number, twice_or_death, number) for number in range(40)), jobs=2):
            try:
                answered[number] = result()
            except WorkerDied as error:
                lost.append(number)
                assert "signal 9" in str(error)
    assert 5 in lost and len(lost) <= 4
    assert answered == {number: 2 * number for number in range(40) if number not in lost}


@pytest.mark.parametrize(
    ("end", "told"),
    [(partial(os._exit, 9), "exit code 9"), (partial(signal.raise_signal, signal.SIGUSR1), "killed by signal 10")],
)
def test_pool_reports_how_a_worker_died(end: Callable[[], Any], told: str) -> None:
    with pytest.raises(WorkerDied, match=told):
        call_in_new_worker(partial(local_executor, 1), end)


def raise_with_a_lock() -> None:
    raise ValueError("the cause", threading.Lock())


def test_exception_that_cannot_be_unpickled_keeps_its_message() -> None:
    with pytest.raises(HarnessFault, match=r"ValueError.*the cause"):
        call_in_new_worker(partial(local_executor, 1), raise_with_a_lock)


def test_a_worker_takes_no_more_memory_than_the_user_allows() -> None:
    def limits() -> tuple[int, int]:
        resource.setrlimit(resource.RLIMIT_AS, (WORKER_BYTES // 2, WORKER_BYTES // 2))
        limit: tuple[int, int] = call_in_new_worker(partial(local_executor, 1), resource.getrlimit, resource.RLIMIT_AS)
        return limit

    assert call_in_new_worker(partial(local_executor, 1), resource.getrlimit, resource.RLIMIT_AS)[0] == WORKER_BYTES
    read, write = os.pipe()
    if (child := os.fork()) == 0:  # a limit that was lowered stays so
        os.write(write, repr(limits()).encode())
        os._exit(0)
    os.waitpid(child, 0)
    assert os.read(read, 100).decode() == repr((WORKER_BYTES // 2, WORKER_BYTES // 2))
    os.close(read)
    os.close(write)


def test_failure_to_start_a_worker_is_a_harness_error(monkeypatch: pytest.MonkeyPatch) -> None:
    def refuse(*_: object) -> None:
        raise OSError(errno.EAGAIN, "Resource temporarily unavailable")

    monkeypatch.setattr(LocalExecutor, "submit", refuse)
    with pytest.raises(HarnessFault, match=r"no worker process can be started: Resource .*; try fewer --jobs"):
        call_in_new_worker(partial(local_executor, 1), int)
