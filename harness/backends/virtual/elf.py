"""Reads the few parts of a 64-bit ELF image that the tracer patches. pyelftools is too slow to import for that."""

import mmap
import struct
from typing import NamedTuple

_ENTRY_POINT = struct.Struct("<24xQ")  # e_entry
_SECTION_TABLE = struct.Struct("<40xQ10x3H")  # e_shoff, e_shentsize, e_shnum, e_shstrndx
_SECTION = struct.Struct("<I12xQQQ")  # sh_name, sh_addr, sh_offset, sh_size
_SYMBOL = struct.Struct("<IB3xQ8x")  # st_name, st_info, st_value
_TYPE_MASK = 0xF
_FUNCTION = 2


class Section(NamedTuple):
    name_offset: int
    address: int
    offset: int
    size: int


def entry_point(image: bytes | mmap.mmap) -> int:
    (address,) = _ENTRY_POINT.unpack_from(image)
    return int(address)


def sections_by_name(image: bytes | mmap.mmap) -> dict[bytes, Section]:
    table, row_size, count, names_index = _SECTION_TABLE.unpack_from(image)
    sections = [Section(*_SECTION.unpack_from(image, table + row_size * number)) for number in range(count)]
    names = sections[names_index].offset if names_index < count else 0
    return {_string_at(image, names + section.name_offset): section for section in sections}


def exported_functions(image: bytes) -> dict[int, str]:
    """Address -> name."""
    sections = sections_by_name(image)
    symbols = sections[b".dynsym"]
    names = sections[b".dynstr"].offset
    functions = {}
    for name_offset, info, address in _SYMBOL.iter_unpack(image[symbols.offset : symbols.offset + symbols.size]):
        if info & _TYPE_MASK == _FUNCTION:
            functions[address] = _string_at(image, names + name_offset).decode()
    return functions


def _string_at(image: bytes | mmap.mmap, offset: int) -> bytes:
    return image[offset : image.find(b"\0", offset)]
