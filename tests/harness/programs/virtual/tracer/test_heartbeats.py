"""The tracer's heartbeats tell the harness that it is slow, and not hung."""

import os
import select
import signal

import pytest

from harness.programs.virtual.runtimes.record import Runtimes
from harness.programs.virtual.tracer.watchdog import Watchdog
from harness.runs.watchdog import STALL_S


@pytest.mark.parametrize("is_thread_running", [False, True])
def test_one_tick_a_second_is_enough_to_show_that_a_thread_runs(monkeypatch, is_thread_running):
    handlers = {}
    monkeypatch.setattr(signal, "signal", handlers.__setitem__)
    monkeypatch.setattr(signal, "setitimer", lambda *_: None)
    reader, writer = os.pipe()
    try:
        watchdog = Watchdog(Runtimes())
        watchdog.start(writer, now_ns=lambda: 0)
        watchdog.running = object() if is_thread_running else None
        for _ in range(int(STALL_S) - 1):
            handlers[signal.SIGALRM]()
        readable, _, _ = select.select([reader], [], [], 0)
        assert bool(readable) == is_thread_running
    finally:
        monkeypatch.undo()  # the time limit of the test needs these functions
        os.close(reader)
        os.close(writer)
