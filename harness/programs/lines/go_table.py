"""Reads the table with which Go prints stack traces, and the version of Go. Stripping removes neither.

Go's runtime/symtab.go defines the format. A header (``pcHeader``) locates the parts listed in ``_Parts``. A linker may
put the table into any section, so the header is found by its first bytes. Both the line tables (``go.py``) and the
tracer's runtime patches use this parser. On a damaged table, the methods of ``GoTable`` raise ``elf.MALFORMED``.
"""

import re
import struct
from bisect import bisect_right
from collections.abc import Iterator
from contextlib import suppress
from functools import cache
from itertools import islice, takewhile
from typing import NamedTuple

from harness.programs.lines.elf import MALFORMED, POINTER, Bytes, Elf, string_at
from harness.programs.lines.leb128 import leb128

_HEADER_START = re.compile(rb"[\xfb\xfa\xf0\xf1]\xff\xff\xff\0\0\x01\x08")
"""A magic number (see ``_LAYOUTS``), padding, and the instruction and pointer sizes of x86-64."""
_TABLE_SECTIONS = (b".gopclntab", b".data.rel.ro.gopclntab", b".data.rel.ro")
"""Where linkers usually put the table."""
_GO_SECTIONS = (b".go.buildinfo", b".gopclntab", b".data.rel.ro.gopclntab", b".note.go.buildid")

# Offsets in the runtime's ``moduledata``, which begins with a pointer to the table.
_MODULE_INDEX_BEFORE_1_16 = 3 * POINTER.size
_MODULE_NAMES = 1 * POINTER.size
_MODULE_FIRST_FUNCTION = 20 * POINTER.size
_MODULE_TEXT = 22 * POINTER.size

_BUILD_INFO = b"\xff Go buildinf:\x08"
_BUILD_INFO_HEADER = struct.Struct("<15xB16x")  # flags
_VERSION_POINTER = 16
_VERSION_IS_INLINE = 2
"""A flag since Go 1.18: the version follows the header, after its length."""
_MAX_VERSION_BYTES = 100


class _Layout(NamedTuple):
    """The ``struct`` formats that depend on the version. Fields that are not needed are skipped as padding."""

    header: str
    """The number of functions and, since Go 1.16, the offsets of the ``_Parts`` from the header."""
    index_entry: str
    """A function's start, the offset of its record, and the start of the next function."""
    index_entry_bytes: int
    """Without that last field, which belongs to the next entry."""
    record: str
    """The fields nameOff, pcfile, pcln and, since Go 1.16, cuOffset of Go's ``_func``."""
    frame_sizes: str
    """Its field pcsp."""


class _Inlining(NamedTuple):
    """Where to find a function's inlined calls."""

    counts: str
    """The whole ``_func``, with the fields npcdata and nfuncdata. Arrays of those lengths follow it."""
    call: str
    """The whole ``inlinedCall``, with the fields nameOff and parentPc."""
    module_field: int
    """The offset in ``moduledata`` of gofunc, from which the funcdata count."""


_GO_1_2 = _Layout("<8x Q", "<3Q", index_entry_bytes=16, record="<8x I 12x 2I", frame_sizes="<20x I")
_GO_1_16 = _Layout("<8x Q 8x 5Q", "<3Q", index_entry_bytes=16, record="<8x I 12x 2I 4x I", frame_sizes="<20x I")
_GO_1_18 = _Layout("<8x Q 16x 5Q", "<3I", index_entry_bytes=8, record="<4x I 12x 2I 4x I", frame_sizes="<16x I")
_LAYOUTS = {0xFB: _GO_1_2, 0xFA: _GO_1_16, 0xF0: _GO_1_18, 0xF1: _GO_1_18}
"""By the first byte of the header. Go 1.20 (0xF1) changed only what ``_INLINING`` describes."""
_INLINING = {
    0xF0: _Inlining(counts="<28x I 7x B", call="<12x 2i", module_field=38 * POINTER.size),
    0xF1: _Inlining(counts="<28x I 11x B", call="<4x 2i 4x", module_field=40 * POINTER.size),
}
_INLINE_INDEX = 2  # PCDATA_InlTreeIndex
_INLINE_TREE = 3  # FUNCDATA_InlTree
_NO_DATA = 0xFFFFFFFF
_MAX_INLINE_DEPTH = 100


class _Parts(NamedTuple):
    """Where each part of the table begins in the file."""

    names: int
    units: int
    """For each file of each compilation unit, its offset in ``paths``."""
    paths: int
    pc_values: int
    """For each function, the file and the line at each address; see ``_pc_values``."""
    function_index: int
    """Sorted by address."""
    records: int


class GoFunction(NamedTuple):
    symbol: str
    address: int
    size: int
    file_table: int
    line_table: int
    """Both are offsets in ``_Parts.pc_values``, or 0."""
    unit: int = 0
    """The number of its compilation unit's first file, from which those in ``file_table`` count."""

    @property
    def name(self) -> str:
        """The symbol without type arguments."""
        return _without_type_arguments(self.symbol)

    @property
    def has_lines(self) -> bool:
        return bool(self.file_table and self.line_table)


class GoCall(NamedTuple):
    function: str
    file: str
    line: int


class GoTable:
    """``data`` is the whole binary. The starts of functions count from the address ``text``."""

    def __init__(self, data: Bytes, layout: _Layout, parts: _Parts, function_count: int, text: int) -> None:
        self._data = data
        self._layout = layout
        self._parts = parts
        self._function_count = function_count
        self._text = text
        self._path = cache(self._read_path)
        self.inlining: tuple[_Inlining, int] | None = None
        """With the offset of gofunc in the file. Known since Go 1.18."""

    def functions(self) -> Iterator[GoFunction]:
        """In the order of their addresses."""
        return (self._function(number)[0] for number in range(self._function_count))

    def _function(self, number: int) -> tuple[GoFunction, int]:
        """Also returns where its record is."""
        layout = self._layout
        parts = self._parts
        entry_at = parts.function_index + number * layout.index_entry_bytes
        start, record, end = struct.unpack_from(layout.index_entry, self._data, entry_at)
        if end < start:
            raise ValueError("Go's function table is not sorted")
        name_at, *line_fields = struct.unpack_from(layout.record, self._data, parts.records + record)
        function = GoFunction(self._string(parts.names + name_at), self._text + start, end - start, *line_fields)
        return function, parts.records + record

    def _function_at(self, address: int) -> tuple[GoFunction, int] | None:
        after = bisect_right(range(self._function_count), address, key=lambda number: self._function(number)[0].address)
        function, record = self._function(max(0, after - 1))
        return (function, record) if 0 <= address - function.address < function.size and function.has_lines else None

    def frame_size(self, address: int) -> int:
        """The bytes between the stack pointer and the return address at this instruction; 0 outside Go's code."""
        if (found := self._function_at(address)) is None:
            return 0
        function, record = found
        (table,) = struct.unpack_from(self._layout.frame_sizes, self._data, record)
        return max(0, self._value_at(function, table, address))

    def calls_at(self, address: int) -> list[GoCall]:
        """The function at this address, after those that are inlined into it there. Empty outside Go's code."""
        if (found := self._function_at(address)) is None:
            return []
        function, record = found
        calls = []
        for _ in range(_MAX_INLINE_DEPTH):
            file_number = self._value_at(function, function.file_table, address)
            file = self._path(function.unit + file_number) if file_number >= 0 else ""
            line = max(0, self._value_at(function, function.line_table, address))
            name, caller = self._inlined_at(function, record, address) or (function.name, None)
            calls.append(GoCall(name, file, line))
            if caller is None:
                return calls
            address = caller
        raise ValueError(f"the inlined calls of {function.symbol} form a cycle")

    def _inlined_at(self, function: GoFunction, record: int, address: int) -> tuple[str, int] | None:
        """The innermost inlined function at this address, and an address that has the line of its call."""
        if self.inlining is None:
            return None
        inlining, base = self.inlining
        table_count, data_count = struct.unpack_from(inlining.counts, self._data, record)
        if table_count <= _INLINE_INDEX or data_count <= _INLINE_TREE:
            return None
        arrays_at = record + struct.calcsize(inlining.counts)
        arrays = struct.unpack_from(f"<{table_count + data_count}I", self._data, arrays_at)
        index = self._value_at(function, arrays[_INLINE_INDEX], address)
        tree = arrays[table_count + _INLINE_TREE]
        if index < 0 or tree == _NO_DATA:
            return None
        call_at = base + tree + index * struct.calcsize(inlining.call)
        name_at, caller = struct.unpack_from(inlining.call, self._data, call_at)
        if not 0 <= caller < function.size:
            raise ValueError("Go's table of inlined calls has an unknown layout")
        return _without_type_arguments(self._string(self._parts.names + name_at)), function.address + caller

    def _value_at(self, function: GoFunction, table: int, address: int) -> int:
        changes = self._pc_values(function, table) if table else ()
        return [-1, *(value for _, value in takewhile(lambda change: change[0] <= address, changes))][-1]

    def first_file(self, function: GoFunction) -> str:
        """The source file of the first instruction of a function that ``has_lines``."""
        ((_, file_number),) = islice(self._pc_values(function, function.file_table), 1)
        return self._path(function.unit + file_number)

    def lines(self, function: GoFunction) -> Iterator[tuple[int, str, int]]:
        """Yield (address, file, line number) wherever the line changes. Inlined code brings in other files."""
        file_starts, file_numbers = zip(*self._pc_values(function, function.file_table), strict=True)
        for address, line in self._pc_values(function, function.line_table):
            file_number = file_numbers[bisect_right(file_starts, address) - 1]
            has_source = line > 0 and file_number >= 0
            if has_source:
                yield address, self._path(function.unit + file_number), line

    def _pc_values(self, function: GoFunction, table: int) -> Iterator[tuple[int, int]]:
        """Decode a pc-value table. Yields (address, new value) wherever the value, a line or file number, changes.

        The table alternates between a change of the value, which starts at -1, and a step of the address. A change of 0
        ends it, except at the first address.
        """
        data = _bytes_from(self._data, self._parts.pc_values + table)
        value = -1
        address = function.address
        while (change := leb128(data)) or address == function.address:
            if address > function.address + function.size:
                raise ValueError(f"the lines of {function.symbol} lie outside it")
            value += ~(change >> 1) if change & 1 else change >> 1  # zigzag encoding: the lowest bit is the sign
            yield address, value
            address += leb128(data)

    def _read_path(self, file_number: int) -> str:
        (offset,) = struct.unpack_from("<I", self._data, self._parts.units + 4 * file_number)
        return self._string(self._parts.paths + offset)

    def _string(self, offset: int) -> str:
        return string_at(self._data, offset).decode(errors="replace")


def is_go(elf: Elf) -> bool:
    if elf.sections:
        return any(name in elf.sections for name in _GO_SECTIONS)
    return any(elf.find_in_data(_BUILD_INFO))


def go_version(elf: Elf) -> str:
    """As ``go version`` prints it, such as go1.22.3. Empty if the binary does not say, as before Go 1.13."""
    with suppress(*MALFORMED):
        section = elf.sections.get(b".go.buildinfo")
        (address,) = [section.address] if section else islice(elf.find_in_data(_BUILD_INFO), 1)
        start = elf.offset_of(address)
        (flags,) = _BUILD_INFO_HEADER.unpack_from(elf.image, start)
        if flags & _VERSION_IS_INLINE:
            data = _bytes_from(elf.image, start + _BUILD_INFO_HEADER.size)
            length = leb128(data)
        else:
            string = elf.pointer_at(address + _VERSION_POINTER)
            data = _bytes_from(elf.image, elf.offset_of(elf.pointer_at(string)))
            length = elf.pointer_at(string + POINTER.size)
        return bytes(islice(data, min(length, _MAX_VERSION_BYTES))).decode()
    return ""


def find_go_table(elf: Elf) -> GoTable | None:
    """None if the binary has no table in a known format."""
    sections = [elf.sections[name] for name in _TABLE_SECTIONS if name in elf.sections]
    likely = [(section.offset, section.offset + section.size) for section in sections]
    for start, end in (*likely, (0, len(elf.image))):
        with suppress(OverflowError):
            for match in _HEADER_START.finditer(elf.image, start, end):
                with suppress(*MALFORMED):  # other data can look like a header
                    return _table_at(elf, match.start())
    return None


def _table_at(elf: Elf, header_at: int) -> GoTable:
    layout = _LAYOUTS[elf.image[header_at]]
    function_count, parts = _read_header(elf.image, header_at, layout)
    module = _module_data(elf, header_at, layout, parts)
    first_start, _, _ = struct.unpack_from(layout.index_entry, elf.image, parts.function_index)
    if layout is not _GO_1_18:  # the index holds pointers
        data = elf.image if first_start else elf.relocated()
        return GoTable(data, layout, parts, function_count, text=0)
    # Only the module data says where Go's code begins. The header has not since Go 1.26, and with cgo the section
    # .text begins with C.
    text = elf.pointer_at(module + _MODULE_TEXT)
    if text + first_start != elf.pointer_at(module + _MODULE_FIRST_FUNCTION):
        raise ValueError("Go's module data has an unknown layout")
    table = GoTable(elf.image, layout, parts, function_count, text)
    inlining = _INLINING[elf.image[header_at]]
    with suppress(*MALFORMED):
        table.inlining = inlining, elf.offset_of(elf.pointer_at(module + inlining.module_field))
    return table


def _read_header(image: Bytes, header_at: int, layout: _Layout) -> tuple[int, _Parts]:
    """The number of functions, and the parts."""
    function_count, *offsets = struct.unpack_from(layout.header, image, header_at)
    if layout is not _GO_1_2:
        names, units, paths, pc_values, index = (header_at + offset for offset in offsets)
        return function_count, _Parts(names, units, paths, pc_values, index, records=index)
    # All offsets count from the header. The index follows it, and ends with the offset of the only unit.
    index = header_at + struct.calcsize(layout.header)
    (unit,) = struct.unpack_from("<8xI", image, index + function_count * layout.index_entry_bytes)
    return function_count, _Parts(header_at, header_at + unit, header_at, header_at, index, records=header_at)


def _module_data(elf: Elf, header_at: int, layout: _Layout, parts: _Parts) -> int:
    """The address of the runtime's ``moduledata``. It points to the header and to the first part, which proves both."""
    field, part = _MODULE_NAMES, parts.names
    if layout is _GO_1_2:
        field, part = _MODULE_INDEX_BEFORE_1_16, parts.function_index
    for module in elf.pointers_to(elf.address_of(header_at)):
        if elf.pointer_at(module + field) == elf.address_of(part):
            return module
    raise ValueError("Go's runtime does not refer to this table")


def _without_type_arguments(symbol: str) -> str:
    return re.sub(r"\[.*\]|\s", "", symbol)


def _bytes_from(data: Bytes, start: int) -> Iterator[int]:
    """Unlike a memoryview, this does not keep a memory map from being closed."""
    return map(data.__getitem__, range(start, len(data)))
