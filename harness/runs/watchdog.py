"""Ends a run that stalls, or that does not react to Ctrl-C.

The watchdog reads the wall clock, even in virtual time. It has no effect on a run unless it aborts it.

* A run that makes no progress for ``STALL_S`` is killed. Its verdict is ERROR and names the call that hung; nothing in
  its record counts against the system under test. Waiting for that system, during a slow start or a graceful stop, is
  not a stall. Nor is a call into the user's code, which has a limit of its own.
* A backend probes its proxy and its disks once a second, so a frozen helper process also shows up as a stall.
* After Ctrl-C or SIGTERM, the run has ``GRACE_S`` to heal and stop before it is killed.
* Ctrl-Z is not a stall. In real time,
  the remaining faults are postponed by the time for which the harness was suspended.
"""

import signal
import sys
import threading
import time
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from types import FrameType
from typing import Any, Self

from harness.backends.contract import Backend
from harness.errors import Interruption
from harness.systems.own_code.calls import has_time_limit

STALL_S = 10.0
"""A run that makes no progress for this long has stalled."""
START_STALL_S = 60.0
"""The limit before the load begins. On a busy machine, starting a backend's processes can take that long."""
GRACE_S = 1.5
"""After Ctrl-C a run has this long to stop in an orderly way."""
DEADLINE_S = 2.3
"""Checks and reports must finish this long after Ctrl-C, so that the program can exit within 3 s."""
TICK_S = 0.1
RETRY_S = 0.02
FRAMES_SHOWN = 4


class Aborted(Interruption):
    """Unwinds a run that the watchdog has ended. Not an ``Exception``, so that no handler on the way swallows it."""


class Watchdog:
    """A context manager for the thread that carries out a run.

    While it is active, interrupts only ask the run to stop; the third SIGINT or SIGTERM raises KeyboardInterrupt.
    """

    def __init__(self, backend: Backend) -> None:
        self.interrupts = 0
        self.interrupted_s: float | None = None
        """``time.monotonic()`` at the first interrupt."""
        self.aborted = False
        self.stall_s = START_STALL_S
        self.stalled_at = ""
        """Where the run was when it stalled; empty if it did not."""
        self.on_tick: Callable[[], None] = lambda: None
        """Called in the watchdog's thread."""
        self._backend = backend
        self._beats = 0
        self._paused = False
        self._is_abortable = False
        self._abort_signal_pending = False
        """Whether the next SIGINT comes from ``_abort``, and not from the user."""
        self._run_thread = threading.get_ident()
        self._previous_handlers: dict[int, Any] = {}
        """Empty outside the main thread, where Python cannot handle signals."""
        self._done = threading.Event()
        self._thread = threading.Thread(target=self._watch, name="watchdog", daemon=True)

    def __enter__(self) -> Self:
        if threading.current_thread() is threading.main_thread():
            for number in (signal.SIGINT, signal.SIGTERM):
                self._previous_handlers[number] = signal.signal(number, self._on_signal)
            if signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:  # as under `nohup`
                self._previous_handlers[signal.SIGHUP] = signal.signal(signal.SIGHUP, self._on_signal)
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._done.set()
        self._thread.join()
        for number, handler in self._previous_handlers.items():
            signal.signal(number, handler)

    def load_begins(self) -> None:
        self._beats += 1
        self.stall_s = STALL_S

    def interrupt(self) -> None:
        """Ask the run to stop, as Ctrl-C does."""
        self.interrupts += 1
        self.interrupted_s = self.interrupted_s or time.monotonic()

    def beat(self) -> None:
        """Record progress. Raises Aborted if the run has already been aborted."""
        self._beats += 1
        if self.aborted:
            raise Aborted

    @contextmanager
    def abortable(self) -> Iterator[None]:
        """In the main thread, an abort raises Aborted anywhere in this block, even in a blocking call."""
        self._is_abortable = True
        try:
            self.beat()
            yield
        finally:
            self._is_abortable = False

    @contextmanager
    def paused(self) -> Iterator[None]:
        """The time in this block is not a stall. An interrupt still ends it."""
        self._paused = True
        try:
            yield
        finally:
            self._paused = False

    def _on_signal(self, number: int, frame: FrameType | None) -> None:
        if self._abort_signal_pending:
            self._abort_signal_pending = False
            if self._is_abortable:
                raise Aborted
            return
        self.interrupt()
        if self.interrupts >= 3 and number != signal.SIGHUP:
            raise KeyboardInterrupt

    def _watch(self) -> None:
        """Counts ticks instead of reading the clock, so the time in which the process is suspended is not a stall."""
        seen, idle_ticks = None, 0
        while not self._done.wait(TICK_S):
            self.on_tick()
            stall_s = self.stall_s  # read before the beats: ``load_begins`` beats, then lowers the limit
            progress = (self._beats, self._backend.heartbeats)
            idle = progress == seen and not self._paused and not has_time_limit(self._run_thread)
            idle_ticks = idle_ticks + 1 if idle else 0
            seen = progress
            if idle_ticks * TICK_S >= stall_s:
                self.stalled_at = _describe(sys._current_frames()[self._run_thread])
            overdue = self.interrupted_s is not None and time.monotonic() - self.interrupted_s > GRACE_S
            if self.stalled_at or overdue:
                self._abort()
                return

    def _abort(self) -> None:
        """Kill the backend's processes, and signal the run's thread, because only that ends a blocking call."""
        self.aborted = True
        self._backend.abort()
        if self._previous_handlers:
            self._abort_signal_pending = True
            signal.pthread_kill(self._run_thread, signal.SIGINT)


@contextmanager
def deadline_after(interrupted_s: float | None) -> Iterator[None]:
    """In the main thread, raises Aborted in the block ``DEADLINE_S`` after an interrupt.

    No effect if there was none.
    """
    if interrupted_s is None or threading.current_thread() is not threading.main_thread():
        yield
        return

    def expire(number: int, frame: FrameType | None) -> None:
        raise Aborted

    def retry(unraisable: sys.UnraisableHookArgs) -> None:
        """Python would print and drop an exception that hits a finalizer or a weak reference's callback."""
        if unraisable.exc_type is Aborted:
            signal.setitimer(signal.ITIMER_REAL, RETRY_S)
        else:
            usual_hook(unraisable)

    usual_hook, sys.unraisablehook = sys.unraisablehook, retry
    handler = signal.signal(signal.SIGALRM, expire)
    timer = signal.setitimer(signal.ITIMER_REAL, max(0.001, interrupted_s + DEADLINE_S - time.monotonic()))
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, *timer)
        signal.signal(signal.SIGALRM, handler)
        sys.unraisablehook = usual_hook


def _describe(frame: FrameType) -> str:
    """The innermost calls: "get (queue.py:12) < call (switch.py:80) < ..."."""
    calls = reversed(traceback.extract_stack(frame, limit=FRAMES_SHOWN))
    return " < ".join(f"{call.name} ({Path(call.filename).name}:{call.lineno})" for call in calls)
