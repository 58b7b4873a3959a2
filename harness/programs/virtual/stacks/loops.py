"""Names the place of a thread that loops, from its stack."""

from collections.abc import Callable
from posixpath import basename

from harness.programs.virtual.kernel.x86_64 import INSTRUCTION, STACK
from harness.programs.virtual.questions import LoopingThread, Stop
from harness.programs.virtual.runtimes.record import printable
from harness.programs.virtual.stacks.stack import Stacks, own_frames
from harness.record.explanation import Frame

MAX_FRAMES = 2
MAX_KNOWN = 1000
_known: dict[tuple[object, ...], str] = {}
"""The places of busy loops. Each run of a campaign has the same loop at the same addresses, and a tool can be slow."""


def name_place(looping: LoopingThread, system: str, read: Callable[[Stop], Stacks]) -> str:
    """Such as ``poll server.py:12``, or else the thread's name. ``system`` tells different systems apart."""
    (thread,) = looping.process.threads
    if not thread.registers:
        return looping.name
    key = (system, looping.node, thread.registers[INSTRUCTION], thread.registers[STACK])
    if key in _known and not looping.is_endless:
        return _known[key]
    found = read(Stop(0, 0, (looping.process,)))
    frames = found.stacks[0].frames() if found.stacks else ()
    shown = (own_frames(frames) or frames)[:MAX_FRAMES]
    place = " < ".join(map(_text, shown)) or looping.name
    if found.problems and not looping.is_endless:
        place += f". {found.problems[0]}"
    if len(_known) < MAX_KNOWN and not looping.is_endless:
        _known[key] = printable(place)
    return printable(place)


def _text(frame: Frame) -> str:
    return f"{frame.function} {basename(frame.file)}:{frame.line}" if frame.file else frame.function
