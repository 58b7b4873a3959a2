"""Builds a ``LineTable`` from a binary's routines: where the breakpoints go, and which function each line is in."""

import re
from collections import Counter, defaultdict
from pathlib import Path

from elftools.elf.constants import P_FLAGS
from elftools.elf.elffile import ELFFile

from harness.programs.lines.symbols import Routine
from harness.programs.lines.table import Function, Line, LineTable, Outline

UNSAFE = re.compile(
    rb"[\xcc\xcd\x9c]"  # int3, int, pushf
    rb"|\x0f[\x05\x34]"  # syscall, sysenter
    rb"|\x0f[\x31\xa2\x01]"  # rdtsc, cpuid and the group of rdtscp, which the tracer emulates
    rb"|\x66?[\xf2\xf3][\x40-\x4f]?[\xa4-\xaf]"  # string instructions with a REP prefix
)
"""Instructions that cannot be single-stepped, and so get no breakpoint."""

_SourceLine = tuple[str, int]
"""(path, line number)"""


class _Code:
    """The executable segments of a binary."""

    def __init__(self, elf: ELFFile, image: bytes) -> None:
        self._image = image
        executable = (segment for segment in elf.iter_segments("PT_LOAD") if segment["p_flags"] & P_FLAGS.PF_X)
        self._segments = [(segment["p_vaddr"], segment["p_filesz"], segment["p_offset"]) for segment in executable]

    def breakpoint_offset(self, address: int) -> int | None:
        """The address's offset in the file, or None if no breakpoint can be set there."""
        for start, size, start_offset in self._segments:
            if start <= address < start + size:
                offset = start_offset + address - start
                return None if UNSAFE.match(self._image, offset) else offset
        return None


def build_table(key: str, name: str, routines: list[Routine], elf: ELFFile, image: bytes) -> LineTable:
    """Number the routines' files, functions and lines. ``image`` is the content of the binary called ``name``."""
    code = _Code(elf, image)
    offsets_of_line = _offsets_of_lines(routines, code)
    sizes: Counter[str] = Counter()
    for routine in routines:
        sizes[routine.name] += routine.size

    files = sorted({path for path, _, _ in offsets_of_line})
    file_index = {path: index for index, path in enumerate(files)}
    functions = dict.fromkeys([*sizes, *(function for _, _, function in offsets_of_line)])
    function_index = {function: index for index, function in enumerate(functions)}

    lines = []
    lines_at = defaultdict(list)
    for index, (path, number, function) in enumerate(sorted(offsets_of_line)):
        lines.append(Line(file_index[path], number, function_index[function]))
        for offset in offsets_of_line[path, number, function]:
            lines_at[offset].append(index)

    entries = {}
    for routine in routines:
        entry = code.breakpoint_offset(routine.address)
        if routine.is_entry and entry is not None:
            entries[entry] = function_index[routine.name]

    outline = Outline(name, files, [Function(function, sizes[function]) for function in functions], lines)
    original_bytes = {offset: image[offset] for offset in (*lines_at, *entries)}
    meeting_offsets = {code.breakpoint_offset(address) for routine in routines for address in routine.meetings}
    meetings = {line for offset in lines_at if offset in meeting_offsets for line in lines_at[offset]}
    return LineTable(key, outline, dict(lines_at), entries, original_bytes, meetings=tuple(sorted(meetings)))


def _offsets_of_lines(routines: list[Routine], code: _Code) -> dict[tuple[str, int, str], list[int]]:
    """(path, line number, function) -> the line's offsets. Inlining copies a line to several."""
    enclosing = _enclosing_functions(routines)
    offsets = defaultdict(list)
    for routine in routines:
        for (path, number), address in routine.lines.items():
            offset = code.breakpoint_offset(address)
            if offset is None:
                continue
            if number == 0:  # the entry of a function without line information
                function = routine.name
            elif (path, number) in enclosing:
                function = enclosing[path, number]
            else:
                function = f"(inlined:{Path(path).name})"
            offsets[path, number, function].append(offset)
    return offsets


def _enclosing_functions(routines: list[Routine]) -> dict[_SourceLine, str]:
    """Guess in which function's source text each line is. Inlining puts its code into other functions too.

    Of the functions with code for the line, take the one that is declared nearest above it. That would be wrong for
    the line of a helper that is always inlined, and so has no routine. Such a line is left out if it gives itself away:
    it also occurs in a function that contains no copy of the candidate.
    """
    functions_with: dict[_SourceLine, set[str]] = defaultdict(set)
    for routine in routines:
        for line in routine.lines:
            functions_with[line].add(routine.name)
    # A function's first instruction belongs to the line that declares it.
    declared_at = {routine.name: next(iter(routine.lines)) for routine in routines if routine.is_entry}
    candidates = [routine for routine in routines if routine.name in declared_at]
    candidates.sort(key=lambda routine: declared_at[routine.name])  # so that nearer ones overwrite earlier ones

    enclosing: dict[_SourceLine, str] = {}
    for routine in candidates:
        own_path, first = declared_at[routine.name]
        if first == 0:  # no line information
            continue
        body = sorted((path, number) for path, number in routine.lines if path == own_path and number >= first)
        with_copy = {routine.name}
        for line in body[:2]:  # two, because an inlined copy may have no code for the declaration
            with_copy |= functions_with[line]
        enclosing |= {line: routine.name for line in body if functions_with[line] <= with_copy}
    return enclosing
