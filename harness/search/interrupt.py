"""Ctrl-C or SIGTERM while workers are busy: the first one ends the work, the second one the program.

Workers ignore Ctrl-C, because their campaign decides, and may be in the middle of a long run. An executor that is only shut
down waits for them, also when the interpreter exits, and an interrupt during that wait can make it wait forever.
"""

from __future__ import annotations

import contextlib
import multiprocessing
import os
import signal
import threading
import time
from collections.abc import Iterator
from concurrent.futures import Executor
from types import FrameType

from harness.record.results import EXIT_INTERRUPTED

ENDING = (signal.SIGINT, signal.SIGTERM)
ECHO_S = 1.0
"""Signals this close together count as one: `timeout` and build servers signal both the process and its group."""
_interrupted_s = float("-inf")


@contextlib.contextmanager
def interruptible() -> Iterator[None]:
    """Around work that saves its results after KeyboardInterrupt. An echo of the signal does not disturb that, and the handlers
    that ``stop_workers`` installs end with the block."""
    global _interrupted_s
    _interrupted_s = float("-inf")
    in_main = threading.current_thread() is threading.main_thread()
    before = {number: signal.getsignal(number) for number in ENDING if in_main}

    def once(number: int, frame: FrameType | None) -> None:
        global _interrupted_s
        if not _is_echo() and callable(handler := before[signal.Signals(number)]):
            _interrupted_s = time.monotonic()
            handler(number, frame)

    try:
        for number in before:
            if callable(before[number]):
                signal.signal(number, once)
        yield
    finally:
        for number, handler in before.items():
            if handler is not None:
                signal.signal(number, handler)


def _is_echo() -> bool:
    return time.monotonic() - _interrupted_s < ECHO_S


@contextlib.contextmanager
def held_back() -> Iterator[None]:
    """An interrupt during the block takes effect after it. Needed around a fork: Python ignores exceptions in the hooks
    that run there, so the interrupt would be lost. The forked process must call ``let_through`` to get signals again."""
    before = signal.pthread_sigmask(signal.SIG_BLOCK, ENDING)
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)


def let_through() -> None:
    signal.pthread_sigmask(signal.SIG_UNBLOCK, ENDING)


def stop_workers(executor: Executor) -> None:
    """After an interrupt: wait for nothing that was submitted. From now on another interrupt ends the program at once."""
    if threading.current_thread() is threading.main_thread():
        signal.signal(signal.SIGINT, _leave)
        signal.signal(signal.SIGTERM, _leave)
    executor.shutdown(wait=False, cancel_futures=True)
    for worker in multiprocessing.active_children():
        worker.kill()


def _leave(number: int, frame: FrameType | None) -> None:
    """Worker processes end with this one. What was kept is on disk already."""
    if not _is_echo():
        os._exit(EXIT_INTERRUPTED)
