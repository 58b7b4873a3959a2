"""The options ``torture replay --trace`` and ``--stop-at``, and the wishes of ``explain``, as the backend receives them."""

import shlex
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from typing import NamedTuple

import psutil

from harness.programs.virtual.stacks.process import host_pids
from harness.programs.virtual.stacks.stack import Stacks
from harness.record.observations import Watch
from harness.text.times import exact_instant


class Inspection(NamedTuple):
    trace: tuple[str, ...] = ()
    """Nodes, or "clients", whose system calls are printed."""
    stop_at_ns: int | None = None
    """When to freeze the cluster, counted from the start of the load."""
    frozen: Callable[[str], None] = print
    """Called with a description of the frozen processes. When it returns, they are killed and ``Frozen`` is raised."""
    trace_all: bool = False
    """Whether idle calls are printed too."""
    watch: Watch | None = None
    """What `torture explain` wants to observe."""
    on_stacks: Callable[[Stacks], None] = lambda stacks: None
    """Called at each of ``watch.stacks``. After the last, ``Frozen`` is raised."""


class Frozen(BaseException):
    """The run has ended at ``stop_at_ns`` or after its last stack, without a verdict."""


INSPECTION: ContextVar[Inspection] = ContextVar("inspection", default=Inspection())  # noqa: B039 (immutable)


@contextmanager
def inspecting(inspection: Inspection) -> Iterator[None]:
    token = INSPECTION.set(inspection)
    try:
        yield
    finally:
        INSPECTION.reset(token)


def describe_frozen(tracer: int, processes: dict[str, list[int]], now_ns: int) -> str:
    """``processes``: node -> the ids of its processes in the tracer's namespace."""
    rows = {}  # by the id in the tracer's namespace
    for inner_pid, pid in host_pids(tracer).items():
        with suppress(OSError, psutil.NoSuchProcess):  # it has just exited
            rows[inner_pid] = f"{pid:>7}  {shlex.join(psutil.Process(pid).cmdline())[:100]}"
    lines = [
        f"The cluster is frozen at {exact_instant(now_ns)}. Use gdb -p PID, dlv attach PID or py-spy dump --nonblocking "
        "-p PID."
    ]
    for name, pids in processes.items():
        own_rows = [rows[pid] for pid in pids if pid in rows]
        lines += [f"  {name}  {row}" for row in own_rows or ["is down"]]
    return "\n".join(lines)
