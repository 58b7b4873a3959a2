"""The messages between the harness and the tracer process."""

import socket
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from enum import StrEnum
from pathlib import Path
from typing import Any, NamedTuple

from harness.backends.disk_model.copies import VolumeCopy
from harness.backends.lines.java.probes import ProbedClass
from harness.backends.restored_files import Restoration
from harness.record.observations import Watch
from harness.systems.containers.images.root import Root
from nemesis.plan_data import Virtual
from nemesis.trust import Trust

BOOT_NS = 1000 * 10**9
"""The monotonic clock at the start of a run."""
FOLDERS = Path("/run/torture")
"""The parent of the nodes' folders, in every run."""
CLOCK = FOLDERS / ".clock" / "pages"
SCRATCH = FOLDERS / ".scratch"
PROCESS_ENDED = ""
"""The kind of an event that only returns control to the harness, so that it sees ``Reply.ended`` at once."""
BUSY_LOOP = "a busy loop on"
"""How the warning about a busy loop begins."""


class Request(NamedTuple):
    """A call of ``method`` on the part of the tracer's ``Simulation`` that ``locate`` returns. See ``remote.py``."""

    locate: Callable[..., object]
    method: Callable[..., object]
    arguments: tuple[object, ...]
    keywords: dict[str, object]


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


class Setup(NamedTuple):
    """The first message to a new tracer."""

    seed: int
    directory: str
    working_directory: str
    nodes: tuple[tuple[str, str], ...]
    """(name, address) pairs."""
    log_events: dict[str, str]
    environment: dict[str, str]
    trace: tuple[str, ...]
    """Machines whose system calls are printed."""
    virtual: Virtual = Virtual(split_share=0.05, multicast=True)
    """The plan's settings. The default is for programs that run without a plan."""
    roots: dict[str, Root] = {}  # noqa: RUF012
    """Node name -> its root directory, for the nodes that run in an image."""
    hostnames: dict[str, tuple[str, ...]] = {}  # noqa: RUF012
    """Node name -> its other host names."""
    secrets: dict[str, str] = {}  # noqa: RUF012
    """The values to mask in logs -> their names."""
    restoration: Restoration | None = None
    trace_all: bool = False
    watch: Watch | None = None
    """If set, the run is observed."""
    nested_nodes: int = 0
    """How many nodes run on the clients' machine; see ``runs/nested.py``."""
    sees_reads: bool = False
    """Whether reads at an offset reach the tracer, so that faults can hit them."""
    roles: dict[str, str] = {}  # noqa: RUF012
    trust: dict[str, Trust] = {}  # noqa: RUF012
    """Both are keyed by the node's name. Requests are followed only if ``trust`` is not empty."""
    now_ns: int = BOOT_NS
    """A run from a crash image begins at the image's time."""
    shared_localhost: bool = False
    log_files: tuple[str, ...] = ()
    lines_by_process: bool = False
    """Whether each process has lines of its own. Otherwise one can continue another's line, as shell scripts do."""


class DiskImage(NamedTuple):
    volume: VolumeCopy
    owners: dict[int, tuple[int, ...]]
    """The user and group of the model's inodes."""
    boots: int


@dataclass
class ImageOrder:
    """Which situations a run reports, and for which it copies the disks. The tracer updates its own copy."""

    known: set[str] = field(default_factory=set)
    """The keys of the situations to leave out."""
    held: Counter[str] = field(default_factory=Counter)
    """How many images wait for their tests, by ``Situation.shares``."""
    situations_left: int = 0
    bytes_left: int = 0


class Situation(NamedTuple):
    """See ``disk/situations.py``."""

    node: str
    context: str
    step: str
    trigger: str
    time_ns: int
    keys: tuple[str, ...] = ()
    """One for each respect in which it is new."""
    error: str = ""
    """If set, this is instead the first call that this way of failing fits."""
    files: str = ""
    """A hash of the kinds of file that the node has."""
    has_unsynced_data: bool = False
    needs_power_cut: bool = False
    """Whether a kill would leave the same as in the situation before."""
    leaves_new_file: bool = False
    reply_ns: int = 0
    """When the reply that the node has just sent reaches its client."""
    disks: tuple[DiskImage, ...] = ()
    next_reply_ns: int = 0
    """When the first message that was sent after it reaches a client; 0 if none does."""

    @property
    def key(self) -> str:
        return self.keys[0]

    @property
    def shares(self) -> tuple[str, str]:
        """The two shares of the disk space that its image counts towards."""
        return self.files, f"{self.files} {self.step}"


class Program(NamedTuple):
    """A command to start on a node. ``name`` is "" for a node's only program; ``log`` is a file name in logs/."""

    name: str
    command: tuple[str, ...]
    environment: dict[str, str]
    log: str
    user: int
    group: int
    terminal: bool = True


class Loop(NamedTuple):
    """An endless loop, for which the tracer has killed a node."""

    what: str
    """The evidence, such as "computed for 5 s without a system call"."""
    place: "CoverageHit | None"
    last_seen: str = ""
    """Without a ``place``: the top of the thread's stack, which may be in a function that the loop calls."""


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


class Reply(NamedTuple):
    """The answer to a ``Request``, with all that happened while the tracer carried it out."""

    result: Any
    now_ns: int
    events: list[tuple[int, str]]
    """The node and kind of each event that a trigger waits for."""
    ended: list[Ended]
    logged: tuple[tuple[int, str], ...] = ()
    """The node and name of each of the system's ``log_events``, even if no trigger waits for it."""
    accidents: tuple[Accident, ...] = ()


class Binary(NamedTuple):
    """Sent by the tracer when a node maps a new binary. The harness answers with ``BreakpointOffsets | None``."""

    file: str
    root: str
    """``file`` and ``root`` (the node's root directory) are paths as the tracer sees them."""
    path: str
    program: str
    """``path`` (the same file) and ``program`` (the process's executable) are paths as the node sees them."""
    size: int
    changed_ns: int


class BreakpointOffsets(NamedTuple):
    """Breakpoint locations in a binary, as file offsets.

    ``original`` maps every possible location to its original byte; ``loader``, ``cover``, ``survey`` and ``watch`` are
    those needed now. ``table`` is the key of the binary's line table.
    """

    table: str
    original: dict[int, int]
    loader: tuple[int, ...]
    cover: list[int]
    survey: list[int]
    watch: dict[int, tuple[str, ...]]


class CoverageHit(NamedTuple):
    table: str
    offset: int


class SurveyHit(NamedTuple):
    time_ns: int
    node: int
    table: str
    offset: int


class JavaClass(NamedTuple):
    """Sent by the tracer when a JVM loads a new class. The harness answers with ``ClassProbes | None``."""

    name: str
    size: int
    crc32: int
    jars: tuple[str, ...]
    class_file: str
    """``jars`` and ``class_file`` are where it may have come from, as the tracer sees them."""


class ClassProbes(NamedTuple):
    table: str
    probed: ProbedClass
    offsets: BreakpointOffsets | None
    """Sent only with the first class of each library."""


class ThreadState(NamedTuple):
    tid: int
    registers: tuple[int, ...]
    """Empty if they could not be read."""


class ProcessState(NamedTuple):
    """Ids are those in the tracer's namespace."""

    pid: int
    threads: tuple[ThreadState, ...]
    thread_dump: str | None = None
    """What a JVM has printed; None for other programs."""


class Stop(NamedTuple):
    """Sent by the tracer for the harness to read these threads' stacks. Nothing runs until it answers, with None."""

    number: int
    """The number of the observation."""
    calls: int
    """The length of the call log at that observation."""
    processes: tuple[ProcessState, ...]
    is_whole_node: bool = False
    """Whether the goroutines without a thread are wanted too."""
    ends_replay: bool = False
    """This one only says that no more will come."""


class PythonModule(NamedTuple):
    """Sent by the tracer when Python 3.``minor`` imports a module. The harness answers with its bytecode."""

    source: bytes
    minor: int
    optimization: int
    program: str
    """The executable that imports it. Empty in an image."""


class LoopingThread(NamedTuple):
    """Sent by the tracer about a busy or an endless loop. The harness answers with its place, as text."""

    node: str
    name: str
    """The answer if there is no stack."""
    process: ProcessState
    """With only this thread."""
    is_endless: bool


class Unsupported(Exception):
    """The program does something that virtual time cannot simulate."""


class LimitExceeded(Exception):
    """A node has exceeded a limit.

    Only the user can decide whether the limit is too low or the program uses too much.
    """
