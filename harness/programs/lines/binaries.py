"""Reads the line table of an ELF file, and caches it on disk by the file's hash.

Lines come from Go's own table, or else from DWARF. Without either, only the entries of functions are known.
"""

import io
import os
import zlib
from collections.abc import Container
from contextlib import suppress
from functools import cache
from pathlib import Path

from elftools.common.exceptions import ELFError
from elftools.elf.elffile import ELFFile
from elftools.elf.sections import Section

from harness.programs.lines import dwarf
from harness.programs.lines.building import build_table
from harness.programs.lines.cache import load_cached, store_cached, table_key
from harness.programs.lines.go import go_routines
from harness.programs.lines.meetings import mark_meetings, synchronizing, synchronizing_imports
from harness.programs.lines.own_code import GENERIC_NAME, OwnCode
from harness.programs.lines.symbols import Routine, function_symbols, routines
from harness.programs.lines.table import EMPTY, LineTable
from harness.systems.root_files.paths import resolve_in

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
        own_routines = go_routines(image, own)
        if own_routines is None:
            own_routines = _native_routines(elf, image, debug, name, own)
        table = build_table(key, name, own_routines, elf, image)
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


def _native_routines(elf: ELFFile, image: bytes, debug: ELFFile | None, name: str, own: OwnCode) -> list[Routine]:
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
    own_routines = [routine for routine in all_routines if routine.lines]
    with suppress(Exception):
        callees = synchronizing((routine.name, routine.address) for routine in all_routines)
        mark_meetings(own_routines, image, callees | synchronizing_imports(elf))
    return own_routines
