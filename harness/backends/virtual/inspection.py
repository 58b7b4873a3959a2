"""The options ``torture replay --trace`` and ``--stop-at``, as the backend receives them."""

import shlex
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from pathlib import Path
from typing import NamedTuple

import psutil


class Inspection(NamedTuple):
    trace: tuple[str, ...] = ()
    """Nodes, or "clients", whose system calls are printed."""
    stop_at_ns: int | None = None
    """When to freeze the cluster, counted from the start of the load."""
    frozen: Callable[[str], None] = print
    """Called with a description of the frozen processes. When it returns, they are killed and ``Frozen`` is raised."""


class Frozen(BaseException):
    """The run has ended at ``stop_at_ns``, without a verdict."""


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
    by_inner_pid = {}
    for process in psutil.Process(tracer).children(recursive=True):
        ids = Path(f"/proc/{process.pid}/status").read_text().partition("NSpid:")[2].partition("\n")[0].split()
        by_inner_pid[int(ids[-1])] = process
    lines = [
        f"The cluster is frozen at {now_ns / 1e9:.6f} s. Use gdb -p PID, dlv attach PID or py-spy dump --nonblocking "
        "-p PID."
    ]
    for name, pids in processes.items():
        commands = {by_inner_pid[pid].pid: shlex.join(by_inner_pid[pid].cmdline()) for pid in pids}
        lines += [f"  {name}  {pid:>7}  {command[:100]}" for pid, command in commands.items()] or [f"  {name}  is down"]
    return "\n".join(lines)
