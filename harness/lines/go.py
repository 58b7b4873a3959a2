"""Read the table with which Go 1.16 and newer prints stack traces (runtime/symtab.go). Stripping does not remove it."""

import re
import struct
from bisect import bisect_right
from collections import Counter
from collections.abc import Callable, Iterator
from functools import cache
from typing import NamedTuple
from urllib.parse import unquote

from elftools.elf.elffile import ELFFile

from harness.lines.dwarf import leb128
from harness.lines.own_code import OwnCode, own_go_packages
from harness.lines.symbols import Routine

_HEADER = re.compile(rb"[\xfa\xf0\xf1]\xff\xff\xff\0\0\x01\x08")
_GO_1_16 = 0xFA
_BUILD_INFORMATION = re.compile(rb"\xe6\xd6\x18\xe6path\t(\S+)\n(?:mod\t(\S+))?")
_TEXT_IN_MODULE_DATA = 22 * 8
_RELATIVE = 8  # R_X86_64_RELATIVE


class _Segment(NamedTuple):
    offset: int
    address: int
    size: int


class _Tables(NamedTuple):
    """The offsets of the tables that follow Go's ``pcHeader``."""

    names: int
    units: int
    """For each file of each compilation unit, its offset in ``paths``."""
    paths: int
    pc_values: int
    functions: int


def go_routines(elf: ELFFile, image: bytes, own: OwnCode) -> list[Routine] | None:
    """The functions that ``own`` selects, with their lines; None if the binary was not built by Go 1.16 or newer."""
    if not (elf.has_section(".go.buildinfo") or elf.has_section(".gopclntab")):
        return None
    segments = [_Segment(load["p_offset"], load["p_vaddr"], load["p_filesz"]) for load in elf.iter_segments("PT_LOAD")]
    data = _relocated(elf, image, segments)
    for header in _HEADER.finditer(image):
        base = header.start()
        before_1_18 = image[base] == _GO_1_16
        # The number of functions, and the offsets of five tables from the header.
        count, *offsets = struct.unpack_from("<Q8x5Q" if before_1_18 else "<Q16x5Q", data, base + 8)
        from_header = _Tables(*offsets)
        if from_header.names >= len(data):
            continue  # other bytes that look like a header
        address = next((start + base - offset for offset, start, size in segments if 0 <= base - offset < size), 0)
        # The runtime's moduledata begins with pointers to the header and to the first table.
        module = data.find(struct.pack("<2Q", address, address + from_header.names))
        if module >= 0:
            text = 0 if before_1_18 else struct.unpack_from("<Q", data, module + _TEXT_IN_MODULE_DATA)[0]
            tables = _Tables(*(base + offset for offset in from_header))
            return _own_routines(data, tables, count, text, own)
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


class _Function(NamedTuple):
    routine: Routine
    file_table: memoryview
    line_table: memoryview
    unit: int
    """The number of the first file of its compilation unit."""
    first_file: str


def _main_names(data: bytes) -> list[str]:
    """The paths that the build information gives for the program itself."""
    build_info = _BUILD_INFORMATION.search(data)
    if build_info is None:
        return []
    return [name.decode(errors="replace") for name in build_info.groups() if name]


def _add_own_lines(function: _Function, path: Callable[[int], str], is_own: Callable[[str], bool]) -> None:
    routine = function.routine
    starts, numbers = zip(*_pc_values(function.file_table, routine.address), strict=True)
    for address, line in _pc_values(function.line_table, routine.address):
        number = numbers[bisect_right(starts, address) - 1]
        if line > 0 and number >= 0:
            file = path(function.unit + number)
            if is_own(file):
                routine.lines.setdefault((file, line), address)


def _string(data: bytes, offset: int) -> str:
    return data[offset : data.index(0, offset)].decode(errors="replace")


def _read_functions(data: bytes, tables: _Tables, count: int, text: int, path: Callable[[int], str]) -> list[_Function]:
    """``text`` is the base address for function offsets.

    It is 0 before Go 1.18, which stored absolute 64-bit addresses.
    """
    word = "I" if text else "Q"
    view = memoryview(data)
    functions = []
    # The index alternates between a function's address and the offset of its record, and ends with an address.
    index = struct.unpack_from(f"<{2 * count + 1}{word}", data, tables.functions)
    for start, record, end in zip(index[::2], index[1::2], index[2::2], strict=False):
        # The fields entry, nameOff, pcfile, pcln and cuOffset of Go's `_func`
        _, name, files_at, lines_at, unit = struct.unpack_from(f"<{word}I12x2I4xI", data, tables.functions + record)
        if files_at and lines_at:
            without_type_arguments = re.sub(r"\[.*\]|\s", "", _string(data, tables.names + name))
            routine = Routine(without_type_arguments, text + start, end - start)
            file_table = view[tables.pc_values + files_at :]
            _, first_number = next(_pc_values(file_table, 0))
            functions.append(
                _Function(routine, file_table, view[tables.pc_values + lines_at :], unit, path(unit + first_number))
            )
    return functions


def _own_routines(data: bytes, tables: _Tables, count: int, text: int, own: OwnCode) -> list[Routine]:
    @cache
    def path(file_number: int) -> str:
        (offset,) = struct.unpack_from("<I", data, tables.units + 4 * file_number)
        return _string(data, tables.paths + offset)

    functions = _read_functions(data, tables, count, text, path)
    package_of = [_package(function.routine.name) for function in functions]
    own_packages = own_go_packages(Counter(package_of), _main_names(data))
    # A function may begin with code that was inlined from elsewhere, so the majority decides about a directory.
    votes: Counter[str] = Counter()
    for function, package in zip(functions, package_of, strict=True):
        directory, _, _ = function.first_file.rpartition("/")
        votes[directory] += 1 if package in own_packages else -1

    @cache
    def is_own(file: str) -> bool:
        directory, _, _ = file.rpartition("/")
        return own.has_file(file, votes[directory] > 0)

    for function, package in zip(functions, package_of, strict=True):
        if package in own_packages or is_own(function.first_file):
            _add_own_lines(function, path, is_own)
    return [function.routine for function in functions if function.routine.lines]


def _package(function: str) -> str:
    """A function's package: go.etcd.io/bbolt for go.etcd.io/bbolt.(*DB).Close.

    Returns "" for generated ones such as type:.eq.T.
    """
    directory, slash, rest = function.rpartition("/")
    generated = re.match(r"(type|go)[.:]+(eq|hash|itab|struct|\()", function)
    return "" if generated else unquote(directory + slash + rest.partition(".")[0])


def _pc_values(table: memoryview, address: int) -> Iterator[tuple[int, int]]:
    """Decode a pc-value table. Yields (address, new value) wherever the value, a line or file number, changes."""
    data = iter(table)
    value = -1
    first = address
    while (change := leb128(data)) or address == first:
        value += ~(change >> 1) if change & 1 else change >> 1  # zigzag encoding: the lowest bit is the sign
        yield address, value
        address += leb128(data)
