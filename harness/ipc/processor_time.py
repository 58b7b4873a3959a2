"""The processor time of this thread's work, including that of the processes which have run for it."""

import os
import time
from contextlib import suppress
from contextvars import ContextVar
from pathlib import Path

_TICKS = slice(11, 15)
"""In /proc/PID/stat, after the name: the user and system time of the process, and of its children that have ended."""
_elsewhere_s = ContextVar("elsewhere_s", default=0.0)


def charge(pid: int) -> None:
    """Count a process that is no child of this one, such as a tracer, with its descendants. Call it before they end."""
    _elsewhere_s.set(_elsewhere_s.get() + _ticks(pid) / os.sysconf("SC_CLK_TCK"))


def _ticks(pid: int) -> int:
    ticks = 0
    with suppress(OSError):
        _, _, after_name = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")
        ticks += sum(map(int, after_name.split()[_TICKS]))
        for children in Path(f"/proc/{pid}/task").glob("*/children"):
            ticks += sum(_ticks(int(child)) for child in children.read_text().split())
    return ticks


def used_s() -> float:
    """The total so far. A child counts once it has ended."""
    times = os.times()
    return time.thread_time() + times.children_user + times.children_system + _elsewhere_s.get()
