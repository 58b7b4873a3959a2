"""Reads what Linux says about processes and threads in /proc.

psutil is no substitute here. It takes a process's state from the main thread alone, finds children by scanning every
process, and has no scheduler statistics. It is also too slow to import for the tracer and the stutterer.
"""

import os
from contextlib import suppress
from typing import NamedTuple

RUNNING = "running"
DISK_SLEEP = "disk-sleep"
SLEEPING = "sleeping"
IDLE = "idle"
STOPPED = "stopped"
TRACING_STOP = "tracing-stop"
GONE = "gone"
"""Dead, whether reaped or not."""
STOPS = (STOPPED, TRACING_STOP)

_STATES = {b"R": RUNNING, b"D": DISK_SLEEP, b"I": IDLE, b"T": STOPPED, b"t": TRACING_STOP, b"Z": GONE, b"X": GONE}
"""The letters of proc_pid_stat(5). Any other one is a kind of sleep."""
_PRECEDENCE = (STOPPED, TRACING_STOP, RUNNING, DISK_SLEEP, SLEEPING, IDLE, GONE)
_ENDED = (FileNotFoundError, ProcessLookupError)
_TICKS_PER_S = os.sysconf("SC_CLK_TCK")


class Stat(NamedTuple):
    """The fields of proc_pid_stat(5) that the harness uses."""

    thread_state: str
    """In a process's file, the state of its main thread. See ``state``."""
    parent_pid: int
    flags: int
    processor_s: float
    ended_children_s: float
    start_ticks: int
    resident_pages: int
    core: int

    @classmethod
    def parse(cls, content: bytes) -> Stat:
        _, _, after_name = content.rpartition(b")")  # "PID (NAME) STATE …", where the name may contain anything
        fields = after_name.split()
        return cls(
            thread_state=_STATES.get(fields[0], SLEEPING),
            parent_pid=int(fields[1]),
            flags=int(fields[6]),
            processor_s=(int(fields[11]) + int(fields[12])) / _TICKS_PER_S,
            ended_children_s=(int(fields[13]) + int(fields[14])) / _TICKS_PER_S,
            start_ticks=int(fields[19]),
            resident_pages=int(fields[21]),
            core=int(fields[36]),
        )


def read(pid: int | str, name: str, tid: int | None = None) -> bytes:
    """A file of a process (which may be "self"), or of one of its threads. Raises OSError if that is gone."""
    folder = f"/proc/{pid}" if tid is None else f"/proc/{pid}/task/{tid}"
    with open(f"{folder}/{name}", "rb", buffering=0) as file:  # noqa: PTH123
        return file.readall()


def stat(pid: int | str, tid: int | None = None) -> Stat:
    return Stat.parse(read(pid, "stat", tid))


def status_field(pid: int, label: str, tid: int | None = None) -> list[bytes]:
    """The words of a line of proc_pid_status(5), such as ``NSpid``."""
    _, _, after_label = read(pid, "status", tid).partition(f"\n{label}:".encode())
    line, _, _ = after_label.partition(b"\n")
    return line.split()


def scheduled_ns(pid: int | str, tid: int | None = None) -> tuple[int, int]:
    """How long a thread (by default the main one) has run, and how long it has waited for a processor.

    Also raises OSError if the kernel keeps no such statistics.
    """
    ran_ns, waited_ns, _turns = read(pid, "schedstat", tid).split()
    return int(ran_ns), int(waited_ns)


def threads(pid: int) -> list[int]:
    """Empty if the process is gone."""
    with suppress(*_ENDED):
        return [int(name) for name in os.listdir(f"/proc/{pid}/task")]  # noqa: PTH208
    return []


def children(pid: int) -> list[int]:
    """The children of all threads. Empty if the process is gone."""
    pids: list[int] = []
    for tid in threads(pid):
        with suppress(*_ENDED):
            pids += map(int, read(pid, "children", tid).split())
    return list(dict.fromkeys(pids))  # a child moves to another thread when its own ends


def descendants(pid: int) -> list[int]:
    pids = children(pid)
    for child in pids:  # the list grows during the iteration
        pids += children(child)
    return pids


def state(pid: int) -> str:
    """The state of a process, from all its threads.

    It is gone only when all of them are: the main thread may have ended with ``pthread_exit``. It is stopped as soon as
    one is, since the others then run no more of its code, though they may wait for a disk. Otherwise it has the state
    of its most active thread.
    """
    states = {GONE}
    seen: set[int] = set()
    while states == {GONE} and (fresh := set(threads(pid)) - seen):  # a thread may start another and end meanwhile
        for tid in fresh:
            with suppress(*_ENDED):
                states.add(stat(pid, tid).thread_state)
        seen |= fresh
    return min(states, key=_PRECEDENCE.index)


def tree_state(states: list[str]) -> str:
    """Combine the states of several processes. They are stopped only if all live ones are, and idle if none is alive."""
    alive = [state for state in states if state != GONE]
    if not alive:
        return IDLE
    return next((state for state in alive if state not in STOPS), alive[0])


def is_busy(pid: int) -> bool:
    """Whether the process runs, or waits for a processor or a disk."""
    return state(pid) in (RUNNING, DISK_SLEEP)
