"""System calls. ``table.py`` classifies them, and each other module models one family."""

from harness.backends.virtual import seccomp
from harness.backends.virtual.calls import (
    aio,
    copying,
    files,
    futexes,
    host,
    io,
    names,
    polling,
    processes,
    signals,
    sockets,
    timers,
)
from harness.backends.virtual.calls.refusal import refuse
from harness.backends.virtual.calls.table import ABSENT, CONDITIONS, HANDLERS, PASSED

FAMILIES = (aio, copying, files, futexes, host, io, names, polling, processes, signals, sockets, timers)
FILTER = seccomp.build_filter(PASSED, ABSENT, CONDITIONS)

__all__ = ["ABSENT", "FILTER", "HANDLERS", "PASSED", "refuse"]
