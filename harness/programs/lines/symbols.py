"""The functions of an ELF file: from its symbols, or if it is stripped from its unwinding table."""

import re
import struct
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import pairwise

lazy from elftools.elf.elffile import (
    ELFFile,  # pyelftools takes a tenth of a second to import, and most runs never need it
)

from harness.programs.lines.demangling import demangled

_FUNCTION = 2  # STT_FUNC
_TYPE_MASK = 0xF
_SYMBOL_FORMAT = "<IBxHQQ"  # Elf64_Sym
_USUAL_FRAME_HEADER = b"\x01\x1b\x03\x3b"
"""The start of an .eh_frame_hdr whose table has pairs of 32-bit offsets: to a function, and to its unwinding entry."""
_FRAME_COUNT_OFFSET = 8
_FRAME_TABLE_OFFSET = 12
_FRAME_ENTRY = struct.Struct("<ii")
_BEFORE_COMPILER_SUFFIX = re.compile(r"(?=\.(?:cold|part|isra|constprop|lto_priv|llvm)\b)|$")
"""Splits ``append.part.0``, a compiler's copy or piece of ``append``. A plain name gets an empty suffix."""


@dataclass
class Routine:
    """A contiguous range of machine code: a function, or a part of one."""

    name: str
    address: int
    size: int
    is_entry: bool = True
    """False for a part that the compiler has split off its function."""
    lines: dict[tuple[str, int], int] = field(default_factory=dict)
    """The first address of each source line in this routine, keyed by (file, line number) and ordered by address."""
    meetings: set[int] = field(default_factory=set)
    """Those of these addresses that are next to an operation that synchronizes threads (``meetings.py``)."""


def function_symbols(elf: ELFFile, table: str) -> Iterator[tuple[str, int, int]]:
    """Yield (name, address, size) of each function. pyelftools' own iterator is too slow for large programs."""
    section = elf.get_section_by_name(table)
    if section is None or section["sh_type"] == "SHT_NOBITS":
        return
    names = elf.get_section(section["sh_link"]).data()
    for name_start, info, defined_in, address, size in struct.iter_unpack(_SYMBOL_FORMAT, section.data()):
        if info & _TYPE_MASK == _FUNCTION and defined_in and size:
            name_end = names.index(0, name_start)
            yield names[name_start:name_end].decode(errors="replace"), address, size


def routines(elf: ELFFile, debug: ELFFile, program: str) -> list[Routine]:
    """Sorted by address. A function without a symbol is named after its address, such as ``server+0x1a2b0``."""
    symbols = [*function_symbols(debug, ".symtab")] or [*function_symbols(elf, ".symtab")]
    by_address = {}
    if not symbols:
        symbols = [*function_symbols(elf, ".dynsym")]
        for start, end in _ranges_from_unwind_table(elf):
            by_address[start] = Routine(f"{program}+{start:#x}", start, end - start)
    for symbol, address, size in sorted(symbols, key=lambda entry: -len(entry[0])):  # the shortest alias wins
        name, suffix = _BEFORE_COMPILER_SUFFIX.split(symbol, maxsplit=1)
        by_address[address] = Routine(demangled(name), address, size, is_entry=not re.search("cold|part", suffix))
    return [by_address[address] for address in sorted(by_address)]


def _ranges_from_unwind_table(elf: ELFFile) -> Iterator[tuple[int, int]]:
    """Yield (start, end) of each function. The table has only the starts, so each ends where the next begins."""
    header = elf.get_section_by_name(".eh_frame_hdr")
    text = elf.get_section_by_name(".text")
    if header is None or text is None:
        return
    data = header.data()
    if data.startswith(_USUAL_FRAME_HEADER):
        first = text["sh_addr"]
        end = text["sh_addr"] + text["sh_size"]
        (count,) = struct.unpack_from("<I", data, _FRAME_COUNT_OFFSET)
        table = data[_FRAME_TABLE_OFFSET : _FRAME_TABLE_OFFSET + count * _FRAME_ENTRY.size]
        starts = (header["sh_addr"] + offset for offset, _ in _FRAME_ENTRY.iter_unpack(table))
        starts_in_text = [start for start in starts if first <= start < end]
        yield from pairwise([*starts_in_text, end])
