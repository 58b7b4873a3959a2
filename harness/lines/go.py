"""Read the table with which Go 1.16 and newer prints stack traces (runtime/symtab.go). Stripping does not remove it."""

import re
import struct
from bisect import bisect_right
from collections import Counter
from collections.abc import Iterator
from functools import cache
from urllib.parse import unquote

from elftools.elf.elffile import ELFFile

from harness.lines.dwarf import leb128
from harness.lines.own_code import OwnCode, own_go_packages
from harness.lines.symbols import Routine

_HEADER = re.compile(rb"[\xfa\xf0\xf1]\xff\xff\xff\0\0\x01\x08")
_GO_1_16 = 0xFA
_BUILD_INFORMATION = re.compile(rb"\xe6\xd6\x18\xe6path\t(\S+)\n(?:mod\t(\S+))?")
_TEXT_IN_MODULE_DATA = 22 * 8
_RELATIVE = 8


def go_routines(elf: ELFFile, image: bytes, own: OwnCode) -> list[Routine] | None:
    """The functions that ``own`` selects, with their lines; None if the binary was not built by Go 1.16 or newer."""
    if not (elf.has_section(".go.buildinfo") or elf.has_section(".gopclntab")):
        return None
    segments = [(one["p_offset"], one["p_vaddr"], one["p_filesz"]) for one in elf.iter_segments("PT_LOAD")]
    data = _relocated(elf, image, segments)
    for header in _HEADER.finditer(image):
        base = header.start()
        old = image[header.start()] == _GO_1_16
        count, *tables = struct.unpack_from("<Q8x5Q" if old else "<Q16x5Q", data, base + 8)
        address = next((start + base - offset for offset, start, size in segments if 0 <= base - offset < size), 0)
        # The runtime's moduledata begins with pointers to the header and to the first table.
        if tables[0] < len(data) and (module := data.find(struct.pack("<2Q", address, address + tables[0]))) >= 0:
            text = 0 if old else struct.unpack_from("<Q", data, module + _TEXT_IN_MODULE_DATA)[0]
            return _own_routines(data, [base + table for table in tables], count, text, own)
    return None


def _relocated(elf: ELFFile, image: bytes, segments: list[tuple[int, int, int]]) -> bytes:
    """Return the image with relocations applied,
    because a position-independent program may store its pointers only there."""
    if elf["e_type"] != "ET_DYN":
        return image
    data = bytearray(image)
    for section in elf.iter_sections("SHT_RELA"):
        for address, kind, value in struct.iter_unpack("<QQq", section.data()):
            for offset, start, size in segments:
                if kind == _RELATIVE and 0 <= address - start < size:
                    struct.pack_into("<q", data, offset + address - start, value)
    return bytes(data)


def _own_routines(data: bytes, tables: list[int], count: int, text: int, own: OwnCode) -> list[Routine]:
    """``text`` is the base address for function offsets.
    It is 0 before Go 1.18, which stored absolute 64-bit addresses."""
    names, units, files, values, functions = tables
    word, view = "I" if text else "Q", memoryview(data)

    def string(offset: int) -> str:
        return data[offset : data.index(0, offset)].decode(errors="replace")

    @cache
    def path(number: int) -> str:
        return string(files + struct.unpack_from("<I", data, units + 4 * number)[0])

    found = []
    index = struct.unpack_from(f"<{2 * count + 1}{word}", data, functions)
    for start, record, end in zip(index[::2], index[1::2], index[2::2], strict=False):
        name, file_table, line_table, unit = struct.unpack_from(f"<{word}I12x2I4xI", data, functions + record)[1:]
        if file_table and line_table:
            routine = Routine(re.sub(r"\[.*\]|\s", "", string(names + name)), text + start, end - start)
            found.append((routine, view[values + file_table :], view[values + line_table :], unit))

    build_info = _BUILD_INFORMATION.search(data)
    main = [one.decode(errors="replace") for one in build_info.groups() if one] if build_info else []
    packages = own_go_packages(Counter(_package(routine.name) for routine, *_ in found), main)
    origins = [
        (_package(routine.name) in packages, path(unit + next(_pc_values(at, 0))[1])) for routine, at, _, unit in found
    ]
    votes: Counter[str] = Counter()  # a function may begin with code that was inlined from elsewhere
    for in_own_package, first_file in origins:
        votes[first_file.rpartition("/")[0]] += 1 if in_own_package else -1
    is_own = cache(lambda file: own.has_file(file, votes[file.rpartition("/")[0]] > 0))
    for (routine, file_table, line_table, unit), (in_own_package, first_file) in zip(found, origins, strict=True):
        if in_own_package or is_own(first_file):
            starts, numbers = zip(*_pc_values(file_table, routine.address), strict=True)
            for address, line in _pc_values(line_table, routine.address):
                number = numbers[bisect_right(starts, address) - 1]
                if line > 0 and number >= 0 and is_own(file := path(unit + number)):
                    routine.lines.setdefault((file, line), address)
    return [routine for routine, *_ in found if routine.lines]


def _package(function: str) -> str:
    """A function's package: go.etcd.io/bbolt for go.etcd.io/bbolt.(*DB).Close;
    "" for generated ones such as type:.eq.T."""
    directory, slash, rest = function.rpartition("/")
    generated = re.match(r"(type|go)[.:]+(eq|hash|itab|struct|\()", function)
    return "" if generated else unquote(directory + slash + rest.partition(".")[0])


def _pc_values(table: memoryview, address: int) -> Iterator[tuple[int, int]]:
    """Decode one of Go's pc-value tables: yield (address,
    new value) wherever the value (a line or file number) changes."""
    data = iter(table)
    value = -1
    first = address
    while (change := leb128(data)) or address == first:
        value += ~(change >> 1) if change & 1 else change >> 1
        yield address, value
        address += leb128(data)
