"""Chooses the frames that say why an application has sent a request."""

from functools import lru_cache
from pathlib import Path

from msgspec.structs import replace

from harness.programs.virtual.stacks.python import INSTALLED_LIBRARY
from harness.record.explanation import Event, Frame


def with_own_lines(event: Event) -> Event:
    """Show the application's own code, and the library that it has called, unless that is just the driver."""
    frames = [frame for frame in event.stack if frame.is_own]
    if len(frames) < 2 or not any(_library_of(frame.file) for frame in frames):
        return event
    if Path(frames[-1].file).suffix != ".py":  # the script that starts a framework
        frames.pop()
    innermost: dict[str, Frame] = {}
    for frame in frames:
        if not (library := _library_of(frame.file)):
            break
        innermost.setdefault(library, frame)
    callers_of_driver = list(innermost.values())[1:]
    own = [frame for frame in frames if not _library_of(frame.file)]
    shown = [*callers_of_driver[-1:], *own] or frames
    return replace(event, stack=tuple(replace(frame, is_own=frame in shown) for frame in event.stack))


@lru_cache(maxsize=1024)
def _library_of(file: str) -> str:
    """Empty for the application. ``pip install --target`` may have put a library anywhere, even beside it."""
    if found := INSTALLED_LIBRARY.search(file):
        return found[1]
    path = Path(file)
    candidates = (path, *path.parents) if path.is_absolute() else ()
    return next((one.name for one in candidates if one.name in _installed_in(one.parent)), "")


@lru_cache(maxsize=256)
def _installed_in(folder: Path) -> frozenset[str]:
    try:
        records = [record.read_text(errors="replace") for record in folder.glob("*.dist-info/RECORD")]
    except OSError:
        return frozenset()
    return frozenset(line.partition(",")[0].partition("/")[0] for record in records for line in record.splitlines())
