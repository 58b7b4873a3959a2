"""The pool of workers: what becomes of calls when workers die, the user interrupts, or the machine refuses."""

import errno
import os
import resource
import signal
import socket
import subprocess
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any

import psutil
import pytest

from harness.errors import HarnessFault
from harness.host.temporary import TemporaryDirectory
from harness.runs.workers.deadline import OutOfTime, deadline
from harness.runs.workers.pool import (
    WORKER_BYTES,
    LocalExecutor,
    Pool,
    WorkerDied,
    call_in_new_worker,
    local_executor,
)


def twice_or_death(number: int) -> int:
    if number == 5:
        os.kill(os.getpid(), signal.SIGKILL)
    return 2 * number


def test_worker_crash_fails_only_its_own_call() -> None:
    answered, lost = {}, []
    with Pool[int](partial(local_executor, 2)) as pool:
        for number, result in pool.run(((number, twice_or_death, number) for number in range(40)), jobs=2):
            try:
                answered[number] = result()
            except WorkerDied as error:
                lost.append(number)
                assert "signal 9" in str(error)
    assert lost == [5]
    assert answered == {number: 2 * number for number in range(40) if number not in lost}


@pytest.mark.parametrize(
    ("end", "told"),
    [(partial(os._exit, 9), "exit code 9"), (partial(signal.raise_signal, signal.SIGUSR1), "killed by signal 10")],
)
def test_pool_reports_how_a_worker_died(end: Callable[[], Any], told: str) -> None:
    with pytest.raises(WorkerDied, match=told):
        call_in_new_worker(partial(local_executor, 1), end)


def signal_while_answering(number):
    send = socket.socket.send

    def send_half(connection, message):
        send(connection, message[: len(message) // 2])
        os.kill(os.getpid(), number)

    socket.socket.send = send_half
    return bytes(1000)


@pytest.mark.parametrize(("number", "cause"), [(signal.SIGKILL, "signal 9"), (signal.SIGSTOP, "stopped")])
def test_worker_that_is_lost_in_the_middle_of_its_answer_is_replaced(number, cause, monkeypatch):
    monkeypatch.setattr("harness.runs.workers.worker.STOPPED_S", 0.2)
    with local_executor(1) as executor:
        with pytest.raises(WorkerDied, match=cause):
            executor.submit(signal_while_answering, number).result(timeout=60)
        assert executor.submit(abs, -1).result(timeout=60) == 1


def interrupted_run():
    raise KeyboardInterrupt


def test_interrupt_of_one_worker_does_not_interrupt_its_parent():
    with pytest.raises(WorkerDied):
        call_in_new_worker(partial(local_executor, 1), interrupted_run)


def work_for_ever(note):
    with TemporaryDirectory() as directory, subprocess.Popen(["sleep", "600"]) as child:
        (directory / "file").touch()
        note.symlink_to(str(child.pid))
        time.sleep(600)


def test_deadline_leaves_no_descendant_and_no_temporary_directory(tmp_path, monkeypatch):
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    note = tmp_path / "child"
    with pytest.raises(OutOfTime), deadline(lambda: 0 if note.is_symlink() else 0.01):
        call_in_new_worker(partial(local_executor, 1), work_for_ever, note)
    child = int(str(note.readlink()))
    assert list(tmp_path.iterdir()) == [note]
    with suppress(psutil.NoSuchProcess):
        assert psutil.Process(child).status() == psutil.STATUS_ZOMBIE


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
