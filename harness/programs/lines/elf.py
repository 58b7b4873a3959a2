"""Reads the parts of a 64-bit ELF image that the tracer needs too. pyelftools is too slow to import there."""

import mmap
import struct
from collections.abc import Iterator
from typing import NamedTuple

Bytes = bytes | mmap.mmap
MALFORMED = (ValueError, LookupError, OverflowError, struct.error)
"""The exceptions for a damaged image."""
POINTER = struct.Struct("<Q")

_MAGIC = b"\x7fELF\x02\x01"  # 64 bits, little-endian
_ENTRY_POINT = struct.Struct("<24xQ")  # e_entry
_SEGMENT_TABLE = struct.Struct("<32xQ14x2H")  # e_phoff, e_phentsize, e_phnum
_SEGMENT = struct.Struct("<2I2Q8xQ")  # p_type, p_flags, p_offset, p_vaddr, p_filesz
_SECTION_TABLE = struct.Struct("<40xQ10x3H")  # e_shoff, e_shentsize, e_shnum, e_shstrndx
_SECTION = struct.Struct("<2I8x3Q")  # sh_name, sh_type, sh_addr, sh_offset, sh_size
_SYMBOL = struct.Struct("<IB3xQ8x")  # st_name, st_info, st_value
_RELOCATION = struct.Struct("<3Q")  # r_offset, r_info, r_addend
_TYPE_MASK = 0xF
_FUNCTION = 2  # STT_FUNC
_LOAD = 1  # PT_LOAD
_WRITABLE = 2  # PF_W
_RELOCATIONS = 4  # SHT_RELA
_RELATIVE = 8  # R_X86_64_RELATIVE


class Section(NamedTuple):
    name_offset: int
    kind: int
    address: int
    offset: int
    size: int


class Segment(NamedTuple):
    kind: int
    flags: int
    offset: int
    address: int
    size: int


def is_elf(image: Bytes) -> bool:
    return image[: len(_MAGIC)] == _MAGIC


class Elf:
    """Addresses are those that the linker chose. The constructor and all methods may raise ``MALFORMED``."""

    def __init__(self, image: Bytes) -> None:
        self.image = image
        self.sections = _sections_by_name(image)
        table, row_size, count = _SEGMENT_TABLE.unpack_from(image)
        segments = (Segment(*_SEGMENT.unpack_from(image, table + row_size * number)) for number in range(count))
        self._segments = [segment for segment in segments if segment.kind == _LOAD]
        self._relocations = [section for section in self.sections.values() if section.kind == _RELOCATIONS]

    @property
    def entry_point(self) -> int:
        (address,) = _ENTRY_POINT.unpack_from(self.image)
        return int(address)

    def offset_of(self, address: int) -> int:
        for segment in self._segments:
            if 0 <= address - segment.address < segment.size:
                return segment.offset + address - segment.address
        raise ValueError(f"the address {address:#x} is not in the file")

    def address_of(self, offset: int) -> int:
        for segment in self._segments:
            if 0 <= offset - segment.offset < segment.size:
                return segment.address + offset - segment.offset
        raise ValueError(f"the offset {offset:#x} is not loaded")

    def find_in_data(self, wanted: bytes) -> Iterator[int]:
        """Yield the addresses at which the writable segments hold these bytes."""
        for segment in self._segments:
            if segment.flags & _WRITABLE:
                yield from map(self.address_of, _find_all(self.image, wanted, segment))

    # Some linkers leave the pointers of a position-independent program zero, and store them only as relocations.

    def pointer_at(self, address: int) -> int:
        (value,) = POINTER.unpack_from(self.image, self.offset_of(address))
        if value:
            return int(value)
        relocated = (value for _, _, value in self._find_relocations(struct.pack("<2Q", address, _RELATIVE), 0))
        return next(relocated, 0)

    def pointers_to(self, address: int) -> Iterator[int]:
        """Yield the addresses of the pointers that have this value."""
        yield from self.find_in_data(POINTER.pack(address))
        for place, _, _ in self._find_relocations(struct.pack("<2Q", _RELATIVE, address), POINTER.size):
            yield place

    def relocated(self) -> bytes:
        """A copy of the image with all pointers in place."""
        data = bytearray(self.image)
        for section in self._relocations:
            for place, kind, value in _RELOCATION.iter_unpack(self._content(section)):
                if kind == _RELATIVE:
                    POINTER.pack_into(data, self.offset_of(place), value)
        return bytes(data)

    def _find_relocations(self, fields: bytes, field_offset: int) -> Iterator[tuple[int, ...]]:
        for section in self._relocations:
            for found in _find_all(self.image, fields, section):
                row = found - field_offset
                if (row - section.offset) % _RELOCATION.size == 0:
                    yield _RELOCATION.unpack_from(self.image, row)

    def exported_functions(self) -> dict[int, str]:
        """Address -> name."""
        names = self.sections[b".dynstr"].offset
        functions = {}
        for name_offset, info, address in _SYMBOL.iter_unpack(self._content(self.sections[b".dynsym"])):
            if info & _TYPE_MASK == _FUNCTION:
                functions[address] = string_at(self.image, names + name_offset).decode()
        return functions

    def _content(self, section: Section) -> bytes:
        return self.image[section.offset : section.offset + section.size]


def string_at(image: Bytes, offset: int) -> bytes:
    end = image.find(b"\0", offset)
    if end < 0:
        raise ValueError("a string is cut off")
    return image[offset:end]


def _sections_by_name(image: Bytes) -> dict[bytes, Section]:
    table, row_size, count, names_index = _SECTION_TABLE.unpack_from(image)
    sections = [Section(*_SECTION.unpack_from(image, table + row_size * number)) for number in range(count)]
    names = sections[names_index].offset if names_index < count else 0
    return {string_at(image, names + section.name_offset): section for section in sections}


def _find_all(image: Bytes, wanted: bytes, part: Section | Segment) -> Iterator[int]:
    start = part.offset
    while (found := image.find(wanted, start, part.offset + part.size)) >= 0:
        yield found
        start = found + 1
