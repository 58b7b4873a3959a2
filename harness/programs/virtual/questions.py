"""What the tracer asks the harness in the middle of a request (``messages.py``). Nothing runs until the answer comes.

    question        asked when                       answer
    Binary          a node maps a new binary         BreakpointOffsets, or None
    JavaClass       a JVM loads a new class          ClassProbes, or None
    PythonModule    Python imports a module          its bytecode
    Stop            an observed replay wants stacks  None, once they have been read
    LoopingThread   a thread loops                   the loop's place, as text

A *table* is the key of a binary's line table, which maps offsets in its file to source lines.
"""

from typing import NamedTuple

from harness.programs.lines.java.probes import ProbedClass

MAX_DEPTH = 64
"""How many frames of a stack are read."""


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
    frames: tuple[tuple[str, str, int], ...] = ()
    """For a thread of the backend `in-process`: each function, file and line, the innermost first."""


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
