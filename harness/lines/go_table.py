"""Reads the table with which Go 1.16 and newer prints stack traces. Stripping does not remove it.

Go's runtime/symtab.go defines the format. A header (``pcHeader``) locates five parts, listed in ``_Parts``. A linker
may put the table into any section, so the header is found by its first bytes.
"""

import re
import struct
from bisect import bisect_right
from collections.abc import Iterator
from functools import cache
from typing import NamedTuple

from elftools.elf.elffile import ELFFile

from harness.lines.dwarf import leb128

_HEADER_START = re.compile(rb"[\xfa\xf0\xf1]\xff\xff\xff\0\0\x01\x08")
"""The magic number of Go 1.16, 1.18 or 1.20, padding, and the instruction and pointer sizes of x86-64."""
_GO_1_16 = 0xFA
_TEXT_IN_MODULE_DATA = 22 * 8
"""The offset of ``moduledata.text``, the address at which the code begins."""
_RELATIVE = 8  # R_X86_64_RELATIVE


class _Layout(NamedTuple):
    """The ``struct`` formats that depend on the version. Fields that are not needed are skipped as padding."""

    header: str
    """The number of functions, and the offsets of the ``_Parts`` from the header."""
    index_entry: str
    """A function's start, the offset of its record, and the start of the next function."""
    index_entry_bytes: int
    """Without that last field, which belongs to the next entry."""
    record: str
    """The fields nameOff, pcfile, pcln and cuOffset of Go's ``_func``."""


_BEFORE_1_18 = _Layout(header="<8x Q 8x 5Q", index_entry="<3Q", index_entry_bytes=16, record="<8x I 12x 2I 4x I")
_SINCE_1_18 = _Layout(header="<8x Q 16x 5Q", index_entry="<3I", index_entry_bytes=8, record="<4x I 12x 2I 4x I")


class _Parts(NamedTuple):
    """Where each part of the table begins."""

    names: int
    units: int
    """For each file of each compilation unit, its offset in ``paths``."""
    paths: int
    pc_values: int
    """For each function, the file and the line at each address; see ``_pc_values``."""
    functions: int
    """An index, sorted by address, followed by a record for each function."""


class _Segment(NamedTuple):
    offset: int
    address: int
    size: int


class GoFunction(NamedTuple):
    name: str
    address: int
    size: int
    first_file: str
    """The source file of its first instruction."""
    file_table: memoryview
    line_table: memoryview
    unit: int
    """The number of its compilation unit's first file, from which those in ``file_table`` count."""


class GoTable:
    """``data`` is the whole binary. The starts of functions count from the address ``text``."""

    def __init__(self, data: bytes, layout: _Layout, parts: _Parts, function_count: int, text: int) -> None:
        self._data = data
        self._layout = layout
        self._parts = parts
        self._function_count = function_count
        self._text = text
        self._path = cache(self._read_path)

    def functions(self) -> Iterator[GoFunction]:
        """The functions that have source lines."""
        layout = self._layout
        parts = self._parts
        pc_values = memoryview(self._data)[parts.pc_values :]
        for number in range(self._function_count):
            entry_at = parts.functions + number * layout.index_entry_bytes
            start, record, end = struct.unpack_from(layout.index_entry, self._data, entry_at)
            name_at, files_at, lines_at, unit = struct.unpack_from(layout.record, self._data, parts.functions + record)
            if not files_at or not lines_at:
                continue
            without_type_arguments = re.sub(r"\[.*\]|\s", "", self._string(parts.names + name_at))
            _, first_file = next(_pc_values(pc_values[files_at:], start))
            yield GoFunction(
                name=without_type_arguments,
                address=self._text + start,
                size=end - start,
                first_file=self._path(unit + first_file),
                file_table=pc_values[files_at:],
                line_table=pc_values[lines_at:],
                unit=unit,
            )

    def lines(self, function: GoFunction) -> Iterator[tuple[int, str, int]]:
        """Yield (address, file, line number) wherever the line changes. Inlined code brings in other files."""
        file_starts, file_numbers = zip(*_pc_values(function.file_table, function.address), strict=True)
        for address, line in _pc_values(function.line_table, function.address):
            file_number = file_numbers[bisect_right(file_starts, address) - 1]
            has_source = line > 0 and file_number >= 0
            if has_source:
                yield address, self._path(function.unit + file_number), line

    def _read_path(self, file_number: int) -> str:
        (offset,) = struct.unpack_from("<I", self._data, self._parts.units + 4 * file_number)
        return self._string(self._parts.paths + offset)

    def _string(self, offset: int) -> str:
        return self._data[offset : self._data.index(b"\0", offset)].decode(errors="replace")


def find_go_table(elf: ELFFile, image: bytes) -> GoTable | None:
    """``image`` is the content of the file. Returns None if it was not built by Go 1.16 or newer."""
    if not (elf.has_section(".go.buildinfo") or elf.has_section(".gopclntab")):
        return None
    segments = [_Segment(load["p_offset"], load["p_vaddr"], load["p_filesz"]) for load in elf.iter_segments("PT_LOAD")]
    data = _relocated(elf, image, segments)
    candidates = (_table_at(match.start(), data, segments) for match in _HEADER_START.finditer(image))
    return next(filter(None, candidates), None)


def _table_at(header_at: int, data: bytes, segments: list[_Segment]) -> GoTable | None:
    """None if the bytes at this offset only look like a header.

    The proof of a real one is the runtime's ``moduledata``, which begins with pointers to it and to its first part.
    """
    layout = _BEFORE_1_18 if data[header_at] == _GO_1_16 else _SINCE_1_18
    function_count, *offsets = struct.unpack_from(layout.header, data, header_at)
    from_header = _Parts(*offsets)
    address = _address_of(header_at, segments)
    if address is None or from_header.names >= len(data):
        return None
    module_at = data.find(struct.pack("<2Q", address, address + from_header.names))
    if module_at < 0:
        return None
    text = 0  # older tables have absolute addresses
    if layout is _SINCE_1_18:
        (text,) = struct.unpack_from("<Q", data, module_at + _TEXT_IN_MODULE_DATA)
    in_file = _Parts(*(header_at + offset for offset in from_header))
    return GoTable(data, layout, in_file, function_count, text)


def _address_of(offset: int, segments: list[_Segment]) -> int | None:
    for segment in segments:
        if 0 <= offset - segment.offset < segment.size:
            return segment.address + offset - segment.offset
    return None


def _relocated(elf: ELFFile, image: bytes, segments: list[_Segment]) -> bytes:
    """Return the image with relocations applied.

    A position-independent program may store its pointers only there.
    """
    if elf["e_type"] != "ET_DYN":
        return image
    data = bytearray(image)
    for section in elf.iter_sections("SHT_RELA"):
        for address, kind, value in struct.iter_unpack("<QQq", section.data()):
            for offset, start, size in segments:
                if kind == _RELATIVE and 0 <= address - start < size:
                    struct.pack_into("<q", data, offset + address - start, value)
    return bytes(data)


def _pc_values(table: memoryview, address: int) -> Iterator[tuple[int, int]]:
    """Decode a pc-value table. Yields (address, new value) wherever the value, a line or file number, changes.

    The table alternates between a change of the value, which starts at -1, and a step of the address. A change of 0
    ends it, except at the first address.
    """
    data = iter(table)
    value = -1
    first = address
    while (change := leb128(data)) or address == first:
        value += ~(change >> 1) if change & 1 else change >> 1  # zigzag encoding: the lowest bit is the sign
        yield address, value
        address += leb128(data)
