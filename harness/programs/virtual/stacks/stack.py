"""A stack, and which of its frames are the system's own."""

from collections.abc import Iterable
from enum import IntEnum
from typing import NamedTuple

from harness.programs.lines.own_code import STORAGE
from harness.record.explanation import Frame


class Origin(IntEnum):
    GENERIC = 0
    """A runtime, a standard library or a general-purpose library."""
    STORAGE = 1
    """A storage engine. Every write passes through the same few of its lines, so their callers say more."""
    SYSTEM = 2


class Call(NamedTuple):
    """A frame as a tool reports it."""

    function: str
    """Qualified, such as ``sync.(*Mutex).Lock``."""
    short_name: str
    file: str
    line: int
    origin: Origin
    built_ns: int | None = None
    """When the running code was made from ``file``. None if that is unknown."""


class Stack(NamedTuple):
    calls: tuple[Call, ...]
    """The innermost comes first."""
    thread: int = 0
    """The thread's id in its node; 0 for a goroutine that has no thread."""
    is_goroutine: bool = False

    def frames(self) -> tuple[Frame, ...]:
        """A storage engine counts as own code only in a stack that has nothing better."""
        own = max([Origin.STORAGE, *(call.origin for call in self.calls)])
        return tuple(
            Frame(call.short_name if call.origin == own else call.function, call.file, call.line, call.origin == own)
            for call in self.calls
        )


class Stacks(NamedTuple):
    """What was read at one stop."""

    number: int
    calls: int
    """Both as in ``Stop``."""
    stacks: tuple[Stack, ...]
    problems: tuple[str, ...]
    """Why stacks are missing, each as a sentence."""
    unread: tuple[str, ...] = ()
    """The names of the programs whose stacks say nothing, such as shells and interpreters other than Python."""


def origin_of(is_own: bool, library: str) -> Origin:
    """``library``: the name of the library that has the code, or "" if it is the program's."""
    if not is_own:
        return Origin.GENERIC
    return Origin.STORAGE if STORAGE.search(library) else Origin.SYSTEM


def own_frames(frames: Iterable[Frame]) -> tuple[Frame, ...]:
    return tuple(frame for frame in frames if frame.is_own)
