"""Interrupts: Ctrl-C, SIGTERM, a hangup, or the loss of the output.

The first one stops the work, which then saves its results. A further Ctrl-C or SIGTERM exits the program at once. A
further hangup does not, because nobody is waiting then. A signal that is ignored, as SIGHUP under `nohup`, stays ignored.

Workers may be in the middle of a long run, so they are killed.
"""

import contextlib
import math
import os
import signal
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import Executor
from types import FrameType

from harness.record.results import EXIT_INTERRUPTED
from harness.runs.workers.dropped_interrupts import raising_dropped_interrupts

INTERRUPTS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
DUPLICATE_S = 1.0
"""Signals this close together count as one: `timeout` and build servers signal both the process and its group."""
_interrupted_s = -math.inf


@contextlib.contextmanager
def interruptible() -> Iterator[None]:
    """Wrap work that saves its results after KeyboardInterrupt. A signal that would end the process raises that instead,
    and duplicates are ignored. All handlers are restored after the block. Do not nest it."""
    global _interrupted_s
    _interrupted_s = -math.inf
    in_main = threading.current_thread() is threading.main_thread()
    before = {number: signal.getsignal(number) for number in INTERRUPTS if in_main}

    def once(number: int, frame: FrameType | None) -> None:
        if number in signal.pthread_sigmask(signal.SIG_BLOCK, ()):  # it is deferred, but a library's thread took it
            signal.pthread_kill(threading.get_ident(), number)
            return
        if _is_duplicate() or (number == signal.SIGHUP and _was_interrupted()):
            return
        note_interrupt()
        handler = before[signal.Signals(number)]
        if not callable(handler):
            raise KeyboardInterrupt
        handler(number, frame)

    try:
        for number, handler in before.items():
            if callable(handler) or handler == signal.SIG_DFL:
                signal.signal(number, once)
        with raising_dropped_interrupts() if in_main else contextlib.nullcontext():
            yield
    finally:
        for number, handler in before.items():
            if handler is not None:
                signal.signal(number, handler)
        _interrupted_s = -math.inf


def interrupt_once() -> None:
    """Raise KeyboardInterrupt, unless the work is already saving its results."""
    if not _was_interrupted():
        note_interrupt()
        raise KeyboardInterrupt


def note_interrupt() -> None:
    """Call this for an interrupt that another handler may have taken, such as the watchdog of a run."""
    global _interrupted_s
    _interrupted_s = time.monotonic()


def _was_interrupted() -> bool:
    return _interrupted_s > -math.inf


def _is_duplicate() -> bool:
    return time.monotonic() - _interrupted_s < DUPLICATE_S


@contextlib.contextmanager
def deferred_interrupts() -> Iterator[None]:
    """Defer interrupts until the block ends. A fork needs this: Python ignores exceptions in fork hooks, so an
    interrupt there would be lost. The forked process must call ``unblock_interrupts``."""
    before = signal.pthread_sigmask(signal.SIG_BLOCK, INTERRUPTS)
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)


def unblock_interrupts() -> None:
    signal.pthread_sigmask(signal.SIG_UNBLOCK, INTERRUPTS)


def stop_workers(executor: Executor) -> None:
    """Kill the workers after an interrupt, without waiting for their tasks.

    Another Ctrl-C or SIGTERM then ends the program at once.
    """
    if threading.current_thread() is threading.main_thread():
        signal.signal(signal.SIGINT, _exit_now)
        signal.signal(signal.SIGTERM, _exit_now)
    kill_workers(executor)


def kill_workers(executor: Executor) -> None:
    """Only some executors can end a call in progress. The others just stop waiting for it."""
    if kill := getattr(executor, "kill_workers", None):
        kill()
    else:
        executor.shutdown(wait=False, cancel_futures=True)


def _exit_now(number: int, frame: FrameType | None) -> None:
    """Exit at once. The workers die with this process, and the results are already on disk."""
    if not _is_duplicate():
        with contextlib.suppress(Exception):  # the signal may have interrupted another write
            print("interrupted", file=sys.stderr, flush=True)
        os._exit(EXIT_INTERRUPTED)
