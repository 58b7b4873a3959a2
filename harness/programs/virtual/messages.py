"""The messages between the harness and the tracer process, and the constants that both need.

    harness                    tracer
       ── Setup ─────────────►   once, at the start
       ── Request ───────────►   such as "start this Program", or "run until then"
       ◄─ questions, if any ──   see ``questions.py``
       ◄─ Reply ──────────────   the result, and what has happened meanwhile

The cluster stands still from a reply to the next request.
"""

import os
import pickle
import socket
from enum import StrEnum
from pathlib import Path
from typing import Any, NamedTuple

import msgspec

from harness.backends.restored_files import Restoration
from harness.programs.virtual.questions import CoverageHit
from harness.record.observations import Watch
from harness.systems.root_files.root import Root
from nemesis.plan.data import Virtual
from nemesis.tolerance.trusted_programs import Trust
from nemesis.triggers.printed_steps import PrintedStep

BOOT_NS = 1000 * 10**9
"""The monotonic clock at the start of a run."""
FOLDERS = Path("/run/torture")
"""The parent of the nodes' folders, in every run."""
DIRECTORY_FD = 4
RUN_DIRECTORY = f"/proc/self/fd/{DIRECTORY_FD}"
"""The path of the run's directory inside a client process. It is the same in every run."""
CLOCK = FOLDERS / ".clock" / "pages"
"""The file behind the memory from which all programs read the virtual time."""
SCRATCH = FOLDERS / ".scratch"
"""Holds what each node writes outside its disk, as in /tmp."""
PROCESS_ENDED = ""
"""The kind of an event that only returns control to the harness, so that it sees ``Reply.ended`` at once."""
TRAFFIC_MARK = "traffic mark"
"""The kind of an event that comes after each ``MESSAGES_PER_MARK`` messages between nodes."""
MESSAGES_PER_MARK = 500
BUSY_LOOP = "a busy loop on"
"""How the warning about a busy loop begins."""
_HEADER_BYTES = 4


def send_message(connection: int, message: object) -> None:
    """Like ``multiprocessing``'s ``Connection.send``, at a third of its cost."""
    pickled = pickle.dumps(message)
    data = len(pickled).to_bytes(_HEADER_BYTES) + pickled
    sent = os.write(connection, data)
    while sent < len(data):
        sent += os.write(connection, memoryview(data)[sent:])


def receive_message(connection: int) -> Any:
    """Raises EOFError. It reads no further than the message, since a descriptor may follow."""
    size = int.from_bytes(_read(connection, _HEADER_BYTES))
    return pickle.loads(_read(connection, size))


def _read(connection: int, size: int) -> bytes:
    parts = []
    while part := os.read(connection, size):
        parts.append(part)
        size -= len(part)
        if not size:
            return b"".join(parts)
    raise EOFError


# -- from the harness


class Setup(NamedTuple):
    """The first message to a new tracer."""

    seed: int
    directory: str
    """The run's directory."""
    working_directory: str
    """That of the clients."""
    nodes: tuple[tuple[str, str], ...]
    """(name, address) pairs."""
    log_events: dict[str, str]
    """Name -> the pattern of a log line that can trigger a fault."""
    environment: dict[str, str]
    """That of the clients."""
    trace: tuple[str, ...]
    """Machines whose system calls are printed."""
    virtual: Virtual = Virtual(split_share=0.05)
    """The plan's settings. The default is for programs that run without a plan."""
    roots: dict[str, Root] = {}  # noqa: RUF012
    """Node name -> its root directory, for the nodes that run in an image."""
    hostnames: dict[str, tuple[str, ...]] = {}  # noqa: RUF012
    """Node name -> its other host names."""
    secrets: dict[str, str] = {}  # noqa: RUF012
    """The values to mask in logs -> their names."""
    restoration: Restoration | None = None
    trace_all: bool = False
    """Whether ``trace`` prints even the calls that it usually leaves out."""
    watch: Watch | None = None
    """If set, the run is observed."""
    nested_nodes: int = 0
    """How many nodes run on the clients' machine; see ``foreign/maelstrom/nested.py``."""
    sees_reads: bool = False
    """Whether reads at an offset reach the tracer, so that faults can hit them."""
    roles: dict[str, str] = {}  # noqa: RUF012
    trust: dict[str, Trust] = {}  # noqa: RUF012
    """Both are keyed by the node's name. Requests are followed only if ``trust`` is not empty."""
    now_ns: int = BOOT_NS
    """A run from a crash image begins at the image's time."""
    shared_localhost: bool = False
    log_files: tuple[str, ...] = ()
    line_patterns: tuple[str, ...] = ()
    """The lines that match these are kept, however long a log is."""
    lines_by_process: bool = False
    """Whether each process has lines of its own. Otherwise one can continue another's line, as shell scripts do."""
    has_faults: bool = True
    shared_unix_sockets: bool = False
    scratch: str = ""
    """An empty directory for the bytes of the disks, if the run cannot mount its own."""


class Request(msgspec.Struct, frozen=True):
    """A call of one of the ``Simulation``'s methods, such as ``network.links.activate``. See ``remote.py``."""

    method: str
    arguments: tuple[object, ...]
    keywords: dict[str, object]
    is_postponed: bool = False


class DiskSetting(StrEnum):
    """The ways in which a disk can misbehave. Each value is the ``operation`` of a fault kind's ``DiskCondition``."""

    FULL = "set_full"
    SYNC_ERROR = "sync_error"
    IO_ERROR = "fail_operations"
    SLOW_SYNC = "slow_sync"


class Descriptor(int):
    """A file descriptor as a positional argument of a request. The tracer receives a duplicate, and must close it."""


def receive_descriptor(channel: socket.socket) -> int:
    _, descriptors, _, _ = socket.recv_fds(channel, bufsize=1, maxfds=1)
    return descriptors[0]


class Program(NamedTuple):
    """A command to start on a node. ``name`` is "" for a node's only program; ``log`` is a file name in logs/."""

    name: str
    command: tuple[str, ...]
    environment: dict[str, str]
    log: str
    user: int
    group: int
    terminal: bool = True


# -- from the tracer


class Loop(NamedTuple):
    """An endless loop, for which the tracer has killed a node."""

    what: str
    """The evidence, such as "computed for 5 s without a system call"."""
    place: CoverageHit | None
    last_seen: str = ""
    """Without a ``place``: the top of the thread's stack, which may be in a function that the loop calls."""
    is_certain: bool = True
    """Otherwise the thread has only computed for long, which depends on the host's speed."""


class Ended(NamedTuple):
    """Reports that a program's initial or last process has exited, or that one of its daemon processes has crashed."""

    node: int
    """The node's number, or ``CLIENTS``."""
    program: str
    code: int
    first: bool
    """Whether it was the initial process."""
    processes_left: int
    """The number of the program's processes that are still running."""
    refused: list[str]
    """The unsupported system calls that the node attempted shortly before the exit."""
    loop: Loop | None = None


class Accident(NamedTuple):
    """Any process of a node has died of a bad pointer or a division by zero; see ``fatal_signals.py``."""

    node: int
    program: str
    signal: int


class ChildEnded(NamedTuple):
    """A forked process of a node has ended by itself, and its program lives on."""

    node: int
    program: str
    pid: int
    code: int
    began_ns: int
    ended_ns: int
    has_received: bool


class ThreadEnded(NamedTuple):
    """A thread of a node that may be an agent has ended, and its process lives on."""

    node: int
    program: str
    ended_ns: int
    printed_ns: tuple[int, ...]
    """When it last printed something, the latest last."""


class Reply(msgspec.Struct, frozen=True):
    """The answer to a ``Request``, with all that happened while the tracer carried it out."""

    result: Any
    now_ns: int
    events: list[tuple[int, str]]
    """The node and kind of each event that a trigger waits for."""
    ended: list[Ended]
    logged: tuple[tuple[int, str], ...] = ()
    """The node and name of each of the system's ``log_events``, even if no trigger waits for it."""
    accidents: tuple[Accident, ...] = ()
    ended_children: tuple[ChildEnded | ThreadEnded, ...] = ()
    calls: int = 0
    """The system calls of all nodes and clients so far."""
    steps: tuple[PrintedStep, ...] = ()

    def packed(self) -> tuple[Any, ...]:
        """Pickle is slow to find a class, and slow with the many steps."""
        return msgspec.structs.astuple(self)[:-1], msgspec.msgpack.encode(self.steps)

    @staticmethod
    def unpacked(fields: tuple[Any, ...]) -> Reply:
        others, steps = fields
        return Reply(*others, steps=_STEPS.decode(steps))  # type: ignore[misc]


_STEPS = msgspec.msgpack.Decoder(tuple[PrintedStep, ...])


# -- errors with which the tracer ends a run


class Unsupported(Exception):
    """The program does something that virtual time cannot simulate."""


class LimitExceeded(Exception):
    """A node has exceeded a limit.

    Only the user can decide whether the limit is too low or the program uses too much.
    """
