"""The source lines around the own frames of an explanation, where the files are at hand."""

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path, PurePosixPath

from harness.programs.virtual.stacks.stack import Call, Stack, own_frames
from harness.record.explanation import Event, Source
from harness.record.redaction.masking import Mask
from harness.systems.loading.find import located
from harness.systems.loading.from_plan import system_used
from harness.systems.loading.secret_values import secrets_of
from harness.systems.own_code.own_files import file_of
from nemesis.plan import Plan

AROUND_LINES = 5
MAX_SOURCES = 60
MAX_LINE_CHARACTERS = 200
MAX_FILE_BYTES = 4 << 20
_SOURCE_FILE = re.compile(r".*\.(go|py|rs|c|cc|cpp|cxx|h|hh|hpp|hxx|inc|zig|java|kt|scala)")
"""A binary can name any file, and the report is meant to be shared."""


def find_sources(plan: Plan, events: Iterable[Event], stacks: Iterable[Stack], notes: list[str]) -> tuple[Source, ...]:
    """Adds a note if a file is newer than its program."""
    calls = {(call.file, call.line): call for stack in stacks for call in stack.calls}
    depths = sorted(
        (depth, frame.file, frame.line) for event in events for depth, frame in enumerate(own_frames(event.stack))
    )
    used = system_used(plan)
    roots = list(dict.fromkeys([located(file_of(used.name), used).parent, Path.cwd()]))
    mask = Mask(secrets_of(plan))
    sources = []
    newer = []
    for place in list(dict.fromkeys((file, line) for _, file, line in depths))[:MAX_SOURCES]:
        call = calls[place]
        if call.built_ns is None or not call.line or not _SOURCE_FILE.fullmatch(call.file):
            continue
        with suppress(OSError):
            if path := _find(call, roots):
                if path.stat().st_mtime_ns > call.built_ns:
                    newer.append(path.name)
                else:
                    sources.append(_excerpt(call, mask.text(path.read_text(errors="replace"))))
    if newer:
        notes.append(f"{newer[0]} is newer than the program, so the report does not show its lines.")
    return tuple(source for source in sources if source.lines)


def _find(call: Call, roots: list[Path]) -> Path | None:
    """A build may have recorded another directory, as with -trimpath. Then the file must name the function."""
    if Path(call.file).is_absolute() and _is_small_file(Path(call.file)):
        return Path(call.file)
    name = re.split(r"\.(?:func|gowrap|deferwrap)?\d", call.short_name)[0].rpartition("::")[2]
    for candidates in _candidates(PurePosixPath(call.file), roots):
        matching = {path.resolve() for path in candidates if _is_small_file(path) and _names(path, name, call.line)}
        if matching:
            return matching.pop() if len(matching) == 1 else None
    return None


def _candidates(file: PurePosixPath, roots: list[Path]) -> Iterator[list[Path]]:
    """The longest suffixes come first."""
    parts = file.parts[1:] if file.is_absolute() else file.parts
    for start in range(len(parts)):
        yield [root.joinpath(*parts[start:]) for root in roots]
    yield [directory / file.name for root in roots for directory in root.iterdir()]


def _is_small_file(path: Path) -> bool:
    with suppress(OSError):
        return path.is_file() and path.stat().st_size <= MAX_FILE_BYTES
    return False


def _names(path: Path, function: str, line: int) -> bool:
    lines = path.read_text(errors="replace").split("\n")
    return line <= len(lines) and any(re.search(rf"\b{re.escape(function)}\b", one) for one in lines[:line])


def _excerpt(call: Call, text: str) -> Source:
    first = max(1, call.line - AROUND_LINES)
    lines = text.removesuffix("\n").split("\n")[first - 1 : call.line + AROUND_LINES]
    return Source(call.file, call.line, first, tuple(line[:MAX_LINE_CHARACTERS] for line in lines))
