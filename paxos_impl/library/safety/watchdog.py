"""Names a command that does not end. It cannot be aborted, because replicas would abort it at different points.

A thread looks at the node's stack twice a second, so commands pay nothing for it. Its ticks also tell a command that
waits from a process that is paused.
"""

import reprlib
import signal
import sys
import threading
import time
import traceback
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from types import FrameType

from paxos_impl.library.stores import CallStore, TypedStore
from paxos_impl.library.values import unpack
from paxos_impl.runtime.context import Trace

INTERVAL_S = 0.5
TICKS_PER_INTERVAL = 5
PATIENCE_INTERVALS = 3
_EXECUTING = (CallStore.execute.__code__, TypedStore.execute.__code__)


class RunningTime:
    """A clock that stands still while the process is paused, except for one tick. Otherwise it may run too fast."""

    def __init__(self) -> None:
        self._ticked_ns = 0

    def read_ns(self) -> int:
        """Processor time counts too, because a command in C code can keep the watchdog from ticking."""
        return self._ticked_ns + time.thread_time_ns()

    def tick_for_an_interval(self, stop: threading.Event) -> bool:
        """Returns False if it was told to stop."""
        tick_s = INTERVAL_S / TICKS_PER_INTERVAL
        for _ in range(TICKS_PER_INTERVAL):
            if stop.wait(tick_s):
                return False
            self._ticked_ns += int(tick_s * 1e9)
        return True


running_time = RunningTime()


@contextmanager
def watching_commands(trace: Trace) -> Iterator[None]:
    """Watch the commands that this thread executes."""
    stop = threading.Event()
    thread = threading.Thread(target=_watch, args=(threading.get_ident(), stop, trace), name="watchdog", daemon=True)
    thread.start()
    try:
        yield
    finally:
        stop.set()


def _watch(thread: int, stop: threading.Event, trace: Trace) -> None:
    signal.pthread_sigmask(signal.SIG_BLOCK, (signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGALRM))
    previous = None
    intervals = 0
    while running_time.tick_for_an_interval(stop):
        frames = frames_of_command(thread)
        current = frames[0] if frames else None
        intervals = intervals + 1 if current is previous else 0
        previous = current
        if not frames or not intervals:
            trace("not_stuck")
        elif intervals == PATIENCE_INTERVALS:
            trace("command_hangs", None, 0, None, _describe(frames))


def frames_of_command(thread: int) -> list[FrameType]:
    """The store's frame and those that it has called. Empty between commands."""
    frames = []
    for frame, _ in traceback.walk_stack(sys._current_frames().get(thread, sys._getframe())):
        frames.append(frame)
        if frame.f_code in _EXECUTING:
            return frames[::-1]
    return []


def _describe(frames: list[FrameType]) -> str:
    command = frames[0].f_locals["command"]
    text = repr(command.key)
    with suppress(Exception):
        text += f" with the arguments {reprlib.repr(unpack(command.value))}"
    method = frames[:2][-1]
    return f"{text}, at {Path(method.f_code.co_filename).name}:{method.f_lineno}"
