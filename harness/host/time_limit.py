"""A time limit on work that should terminate, so that a run that loops forever becomes a finding."""

import contextlib
import ctypes
import signal
import threading
import time
from collections.abc import Iterator
from types import FrameType

from harness.errors import Interruption, UserError
from harness.host import procfs

LONGEST_TICK_S = 1.0
LOAD_S = 10.0


class Hang(Interruption):
    """The block did not end in time. It is not an Exception, because backends treat those as crashes of a node."""


class _Allowance:
    """The time that is left to the thread which creates this object."""

    def __init__(self, seconds: float) -> None:
        self.tick_s = min(LONGEST_TICK_S, seconds / 10)
        self._left_s = seconds
        self._thread_id = threading.get_native_id()
        self._at_last_tick = (time.monotonic(), self._queued_s())

    def is_spent_after_tick(self) -> bool:
        """Charge one tick, less the share of it in which the thread has waited for a processor."""
        before_s, queued_before_s = self._at_last_tick
        now_s, queued_s = self._at_last_tick = (time.monotonic(), self._queued_s())
        if now_s > before_s:
            queued_share = (queued_s - queued_before_s) / (now_s - before_s)
            self._left_s -= self.tick_s * max(0.0, 1 - queued_share)
        return self._left_s <= 0

    def _queued_s(self) -> float:
        """How long the thread has waited for a processor; 0 if the kernel does not say."""
        with contextlib.suppress(OSError):
            _, queued_ns = procfs.scheduled_ns("self", self._thread_id)
            return queued_ns / 1e9
        return 0.0


@contextlib.contextmanager
def time_limit(seconds: float) -> Iterator[None]:
    """Raise Hang in the block once it has computed or slept for ``seconds``. Waiting for a processor does not count.

    In the main thread this uses a signal, which also interrupts blocking calls. In other threads, such as a Dask
    worker's, it uses an asynchronous exception, which interrupts only Python code. Time is counted in short ticks, so
    the time for which the process is stopped (Ctrl-Z, a sleeping laptop) counts as one tick.
    """
    is_main_thread = threading.current_thread() is threading.main_thread()
    limit = _limit_by_signal if is_main_thread else _limit_by_watcher
    with limit(_Allowance(seconds)):
        yield


@contextlib.contextmanager
def _limit_by_signal(allowance: _Allowance) -> Iterator[None]:
    """A process has one timer. If it is in use, for example by pytest-timeout, it stands still during the block."""

    def on_tick(signum: int, frame: FrameType | None) -> None:
        if allowance.is_spent_after_tick():
            signal.setitimer(signal.ITIMER_REAL, 0)
            raise Hang

    outer_timer = signal.setitimer(signal.ITIMER_REAL, 0)
    outer_handler = signal.signal(signal.SIGALRM, on_tick)
    signal.setitimer(signal.ITIMER_REAL, allowance.tick_s, allowance.tick_s)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, outer_handler)
        signal.setitimer(signal.ITIMER_REAL, *outer_timer)


@contextlib.contextmanager
def _limit_by_watcher(allowance: _Allowance) -> Iterator[None]:
    thread = ctypes.c_ulong(threading.get_ident())
    throw = ctypes.pythonapi.PyThreadState_SetAsyncExc
    ended = threading.Event()

    def watch() -> None:
        while not ended.wait(allowance.tick_s):
            if allowance.is_spent_after_tick():
                throw(thread, ctypes.py_object(Hang))
                return

    watcher = threading.Thread(target=watch, daemon=True)
    watcher.start()
    try:
        yield
    finally:
        ended.set()
        # A late Hang is raised in here. Do not withdraw it with ``throw(thread, None)``: Python 3.11 then loops forever
        # as soon as any code is traced.
        watcher.join()


@contextlib.contextmanager
def loading(what: str) -> Iterator[None]:
    """Wrap the loading of a user's file, so that an endless loop in it becomes a UserError."""
    try:
        with time_limit(LOAD_S):
            yield
    except Hang as hang:
        raise UserError(f"{what} could not be loaded within {LOAD_S:g} s; its top-level code must finish") from hang
