"""What the harness and the tracer say to each other."""

from __future__ import annotations

from pathlib import Path
from typing import Any, NamedTuple

from harness.images.root import Root
from nemesis.plan_data import Virtual

BOOT_NS = 1000 * 10**9
"""The monotonic clock at the start of a run."""
FOLDERS = Path("/run/torture")
"""The nodes' folders are directly below it, in every run."""
SCRATCH = FOLDERS / ".scratch"


class Setup(NamedTuple):
    seed: int
    directory: str
    working_directory: str
    nodes: tuple[tuple[str, str], ...]
    """Name and address of each."""
    log_events: dict[str, str]
    environment: dict[str, str]
    trace: tuple[str, ...]
    """Machines whose system calls are printed."""
    virtual: Virtual = Virtual(split_share=0.05)
    """The plan's. The default is for programs that run without a plan."""
    roots: dict[str, Root] = {}  # noqa: RUF012
    """By name, for the nodes that run in an image."""
    hostnames: dict[str, tuple[str, ...]] = {}  # noqa: RUF012
    """Further names of nodes."""


class Program(NamedTuple):
    name: str
    command: tuple[str, ...]
    environment: dict[str, str]
    log: str
    user: int
    group: int
    terminal: bool = True


class Ended(NamedTuple):
    """The first process of a program has ended, or its last one, or one without a parent has crashed."""

    node: int
    program: str
    code: int
    first: bool
    left: int
    """Processes of the program that still run."""
    refused: list[str]
    """Calls that were refused shortly before."""


class Reply(NamedTuple):
    result: Any
    now_ns: int
    events: list[tuple[int, str]]
    ended: list[Ended]


class Binary(NamedTuple):
    """The tracer's question during a call, when a node has mapped a new program or library. The answer is ``Points | None``."""

    file: str
    root: str
    """The file and the node's root directory, as the tracer can reach them."""
    path: str
    program: str
    """The file and the program of the process, as the node names them."""
    size: int
    changed_ns: int


class Points(NamedTuple):
    """Where a binary may get breakpoints, and where it needs them now, as offsets in its file."""

    table: str
    original: dict[int, int]
    loader: tuple[int, ...]
    cover: list[int]
    survey: list[int]
    watch: dict[int, tuple[str, ...]]


class Failure(NamedTuple):
    text: str
    unsupported: bool
    """The cause is the program or the machine, and not a mistake in the tracer."""
    over_limit: bool = False
    """A node has exceeded its memory or disk."""
