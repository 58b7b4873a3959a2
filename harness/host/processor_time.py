"""The processor time of this thread's work, including that of the processes which have run for it."""

import os
import time
from contextlib import suppress
from contextvars import ContextVar

from harness.host import procfs

_elsewhere_s = ContextVar("elsewhere_s", default=0.0)


def charge(pid: int) -> None:
    """Count a process that is no child of this one, such as a tracer, with its descendants. Call it before they end."""
    _elsewhere_s.set(_elsewhere_s.get() + sum(map(spent_s, [pid, *procfs.descendants(pid)])))


def spent_s(pid: int) -> float:
    """The processor time of a process and of its children that have ended; 0 if it is gone."""
    with suppress(OSError):
        stat = procfs.stat(pid)
        return stat.processor_s + stat.ended_children_s
    return 0.0


def used_s() -> float:
    """The total so far. A child counts once it has ended."""
    times = os.times()
    return time.thread_time() + times.children_user + times.children_system + _elsewhere_s.get()
