"""Build the line table of an ELF file, and cache it on disk by the file's hash."""

import io
import os
import re
import zlib
from collections import defaultdict
from collections.abc import Container
from contextlib import suppress
from functools import cache
from pathlib import Path

from elftools.common.exceptions import ELFError
from elftools.elf.constants import P_FLAGS
from elftools.elf.elffile import ELFFile
from elftools.elf.sections import Section

from harness.images.layers import resolve_in
from harness.lines import dwarf
from harness.lines.cache import load_cached, store_cached, table_key
from harness.lines.go import go_routines
from harness.lines.own_code import GENERIC_NAME, OwnCode
from harness.lines.symbols import Routine, function_symbols, routines
from harness.lines.table import EMPTY, Function, Line, LineTable, Outline

UNSAFE = re.compile(rb"[\xcc\xcd\x9c]|\x0f[\x05\x31\xa2\x01\x34]|[\x66]?[\xf2\xf3][\x40-\x4f]?[\xa4-\xaf]")
"""Instructions that cannot be single-stepped.

These are traps, pushf, system calls, REP-prefixed ones and those the tracer emulates.
"""
DEBUG_FILES = "usr/lib/debug"
_NOTE_HEADER_BYTES = 16


class _Elf(ELFFile):
    """An ELFFile that tolerates sections with an invalid link field, which patchelf can produce."""

    def __init__(self, image: bytes) -> None:
        super().__init__(io.BytesIO(image))

    def get_section(self, n: int, type: Container[str] | None = None) -> Section:
        try:
            return super().get_section(n, type)
        except ELFError:
            return Section(self._get_section_header(n), "", self)


def read_table(file: Path, path: str, root: Path, own: OwnCode, needs_debug: bool = False) -> LineTable:
    """The line table of ``file``, which the process sees at ``path`` inside its root directory ``root``.

    Raises OSError.

    The table is empty if the file cannot be parsed, or if ``needs_debug`` and it has no debug information.
    """
    image = file.read_bytes()
    name = "_".join(Path(path).name.split())
    try:
        elf = _Elf(image)
        debug = _debug_file(elf, path, root)
        if elf.elfclass != 64 or (needs_debug and debug is None):
            return EMPTY
        key = table_key(image, name, own, debug is None)
        cached = load_cached(key, LineTable)
        if cached is not None:
            return cached
        own_routines = go_routines(elf, image, own)
        if own_routines is None:
            own_routines = _native_routines(elf, debug, name, own)
        table = _assemble(key, name, own_routines, elf, image)
    except Exception:  # a damaged or unusual binary must still run
        return EMPTY
    store_cached(key, table, len(table.outline.lines))
    return table


def loader_table(file: Path) -> LineTable:
    """A table for the dynamic loader, with one breakpoint at its debugger hook, ``_dl_debug_state``. Raises OSError."""
    image = file.read_bytes()
    with suppress(Exception):
        elf = _Elf(image)
        for name, address, _ in function_symbols(elf, ".dynsym"):
            if name == "_dl_debug_state":
                offset = next(elf.address_offsets(address))
                original = {offset: image[offset]}
                return LineTable(
                    key=f"loader {original}",
                    outline=EMPTY.outline,
                    lines_at={},
                    entries={},
                    original=original,
                    loader=(offset,),
                )
    return EMPTY


def _debug_file(elf: ELFFile, path: str, root: Path) -> ELFFile | None:
    """The file with the debug information: the binary itself, or a separate one where gdb would look for it."""
    if elf.has_dwarf_info(strict=True):
        return elf
    note = elf.get_section_by_name(".note.gnu.build-id")
    if note is not None:
        build = note.data()[_NOTE_HEADER_BYTES:].hex()
        for base in (root, Path("/")):
            with suppress(OSError):
                return _Elf(resolve_in(base, f"{DEBUG_FILES}/.build-id/{build[:2]}/{build[2:]}.debug").read_bytes())
    link = elf.get_dwarf_link()
    if link is not None:
        directory = Path(path.lstrip("/")).parent
        for base in (directory, directory / ".debug", DEBUG_FILES / directory):
            with suppress(OSError):
                data = resolve_in(root, str(base / os.fsdecode(link.filename))).read_bytes()
                if zlib.crc32(data) == link.checksum:
                    return _Elf(data)
    return None


def _native_routines(elf: ELFFile, debug: ELFFile | None, name: str, own: OwnCode) -> list[Routine]:
    """The functions that ``own`` selects, with their lines.

    Without debug information, each has only line 0, its entry.
    """
    all_routines = routines(elf, debug or elf, name)
    if debug is not None:
        with suppress(Exception):
            dwarf.add_lines(debug, all_routines, cache(own.has_file))
    if not any(routine.lines for routine in all_routines) and own.has_file(name, default=True):
        for routine in all_routines:
            if routine.is_entry and own.has_file(routine.name, default=not GENERIC_NAME.match(routine.name)):
                routine.lines[name, 0] = routine.address
    return [routine for routine in all_routines if routine.lines]


def _assemble(key: str, name: str, own_routines: list[Routine], elf: ELFFile, image: bytes) -> LineTable:
    """Number the routines' files, functions and lines, and find the file offsets of their breakpoints."""
    executable = (segment for segment in elf.iter_segments("PT_LOAD") if segment["p_flags"] & P_FLAGS.PF_X)
    code = [(segment["p_vaddr"], segment["p_filesz"], segment["p_offset"]) for segment in executable]

    def offsets(address: int) -> list[int]:
        """The address's file offset; empty if no breakpoint can be set there."""
        inside = (address - start + offset for start, size, offset in code if 0 <= address - start < size)
        return [offset for offset in inside if not UNSAFE.match(image, offset)]

    sizes: dict[str, int] = defaultdict(int)
    # Inlining copies a line to several offsets. The key is (path, line number, function).
    copies: dict[tuple[str, int, str], list[int]] = defaultdict(list)
    enclosing = _enclosing_functions(own_routines)
    for routine in own_routines:
        sizes[routine.name] += routine.size
        for (path, number), address in routine.lines.items():
            function = enclosing.get((path, number), f"(inlined:{Path(path).name})") if number else routine.name
            for offset in offsets(address):
                copies[path, number, function].append(offset)

    files = {path: index for index, path in enumerate(sorted({path for path, _, _ in copies}))}
    function_names = dict.fromkeys([*sizes, *(function for _, _, function in copies)])
    functions = {function: index for index, function in enumerate(function_names)}
    lines = []
    lines_at = defaultdict(list)
    for index, ((path, number, function), line_offsets) in enumerate(sorted(copies.items())):
        lines.append(Line(files[path], number, functions[function]))
        for offset in line_offsets:
            lines_at[offset].append(index)

    callable_routines = (routine for routine in own_routines if routine.is_entry)
    entries = {offset: functions[routine.name] for routine in callable_routines for offset in offsets(routine.address)}
    outline = Outline(name, list(files), [Function(function, sizes[function]) for function in functions], lines)
    original_bytes = {offset: image[offset] for offset in (*lines_at, *entries)}
    return LineTable(key, outline, dict(lines_at), entries, original_bytes)


def _enclosing_functions(own_routines: list[Routine]) -> dict[tuple[str, int], str]:
    """Map each line to the function that defines it.

    Of the functions with code for that line, this is the one starting nearest above.

    Lines of always-inlined functions are left out. Such a line is recognised because its code also appears in a
    function into which the candidate function was not inlined.
    """
    functions_with: dict[tuple[str, int], set[str]] = defaultdict(set)
    for routine in own_routines:
        for line in routine.lines:
            functions_with[line].add(routine.name)
    # A function's first instruction belongs to the line that declares it.
    starts = {routine.name: next(iter(routine.lines)) for routine in own_routines if routine.is_entry}
    enclosing: dict[tuple[str, int], str] = {}
    with_start = (routine for routine in own_routines if routine.name in starts)
    for routine in sorted(with_start, key=lambda routine: starts[routine.name]):
        source_file, first = starts[routine.name]
        body = sorted((file, number) for file, number in routine.lines if file == source_file and number >= first > 0)
        # A function with code for this one's first lines has it inlined. A line that occurs in any other function
        # must have been inlined into both from somewhere else.
        inliners = {routine.name}.union(*(functions_with[line] for line in body[:2]))
        enclosing |= {line: routine.name for line in body if functions_with[line] <= inliners}
    return enclosing
