"""An interrupt is never lost, and workers are left able to be ended."""

import signal
import subprocess
import sys

import pytest

from harness.runs.workers.interrupt import interruptible
from harness.runs.workers.pool import local_executor

DURING_A_FORK = """
import os, signal
from harness.runs.workers.pool import local_executor

os.register_at_fork(after_in_parent=lambda: os.kill(os.getpid(), signal.SIGINT))
try:
    with local_executor(1) as executor:
        executor.submit(int)
except KeyboardInterrupt:
    print("heard")
"""


@pytest.mark.slow
def test_interrupt_during_a_fork_is_deferred_until_after_it() -> None:
    run = subprocess.run([sys.executable, "-c", DURING_A_FORK], capture_output=True, text=True, timeout=60, check=False)
    assert (run.stdout, run.stderr) == ("heard\n", "")


def test_workers_have_no_blocked_signals() -> None:
    with local_executor(1) as executor:
        assert executor.submit(signal.pthread_sigmask, signal.SIG_BLOCK, ()).result() == set()


def test_a_signal_that_arrives_twice_interrupts_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("harness.runs.workers.interrupt.DUPLICATE_S", 600.0)
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        with interruptible():
            with pytest.raises(KeyboardInterrupt):
                signal.raise_signal(signal.SIGINT)
            signal.raise_signal(signal.SIGINT)
        assert signal.getsignal(signal.SIGINT) is signal.default_int_handler
    finally:
        signal.signal(signal.SIGINT, before)


class _SignalsWhenDeleted:
    def __init__(self, number: int) -> None:
        self._number = number

    def __del__(self) -> None:
        signal.raise_signal(self._number)


class _Finalized:
    def __del__(self) -> None:
        pass


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP])
@pytest.mark.parametrize("further_finalizers", [0, 3])
def test_signal_in_a_finalizer_is_not_lost(number: int, further_finalizers: int) -> None:
    went_on = []
    before = signal.signal(number, signal.SIG_DFL)
    try:
        with pytest.raises(KeyboardInterrupt), interruptible():
            objects = [*(_Finalized() for _ in range(further_finalizers)), _SignalsWhenDeleted(number)]
            del objects
            went_on.append(True)
    finally:
        signal.signal(number, before)
    assert not went_on
