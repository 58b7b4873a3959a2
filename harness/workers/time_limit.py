"""A real-time limit on work that should terminate, so that a run that loops forever becomes a finding."""

import contextlib
import ctypes
import math
import signal
import threading
from collections.abc import Iterator
from types import FrameType

from harness.errors import UserError

LONGEST_TICK_S = 1.0
LOAD_S = 10.0


class Hang(BaseException):
    """The block did not end in time. It is not an Exception, because backends treat those as crashes of a node."""


@contextlib.contextmanager
def time_limit(seconds: float) -> Iterator[None]:
    """Raise Hang in the block after ``seconds`` of real time.

    In the main thread this uses a signal, which also interrupts blocking calls. In other threads, such as a Dask
    worker's, it uses an asynchronous exception, which interrupts only Python code. Time is counted in short ticks, so
    the time for which the process is stopped (Ctrl-Z, a sleeping laptop) counts as one tick.
    """
    tick_s = min(LONGEST_TICK_S, seconds / 10)
    ticks = math.ceil(seconds / tick_s)
    is_main_thread = threading.current_thread() is threading.main_thread()
    limit = _limit_by_signal if is_main_thread else _limit_by_watcher
    with limit(ticks, tick_s):
        yield


@contextlib.contextmanager
def _limit_by_signal(ticks: int, tick_s: float) -> Iterator[None]:
    """A process has one timer. If it is in use, for example by pytest-timeout, it stands still during the block."""

    def on_tick(signum: int, frame: FrameType | None) -> None:
        nonlocal ticks
        ticks -= 1
        if ticks <= 0:
            signal.setitimer(signal.ITIMER_REAL, 0)
            raise Hang

    outer_timer = signal.setitimer(signal.ITIMER_REAL, 0)
    outer_handler = signal.signal(signal.SIGALRM, on_tick)
    signal.setitimer(signal.ITIMER_REAL, tick_s, tick_s)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, outer_handler)
        signal.setitimer(signal.ITIMER_REAL, *outer_timer)


@contextlib.contextmanager
def _limit_by_watcher(ticks: int, tick_s: float) -> Iterator[None]:
    thread = ctypes.c_ulong(threading.get_ident())
    throw = ctypes.pythonapi.PyThreadState_SetAsyncExc
    ended = threading.Event()

    def watch() -> None:
        if not any(ended.wait(tick_s) for _ in range(ticks)):
            throw(thread, ctypes.py_object(Hang))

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
