"""The functions of an ELF file: from its symbols, or if it is stripped from its unwinding table."""

import ctypes
import re
import struct
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cache
from itertools import pairwise

from elftools.elf.elffile import ELFFile

_FUNCTION = 2
_load = cache(ctypes.CDLL)
_USUAL_FRAME_HEADER = b"\x01\x1b\x03\x3b"
_RUST_ESCAPES = {"$LT$": "<", "$GT$": ">", "$RF$": "&", "$C$": ",", "$LP$": "(", "$RP$": ")", "$BP$": "*", "..": "::"}


@dataclass
class Routine:
    name: str
    address: int
    size: int
    is_entry: bool = True
    """False for a part that the compiler has split off its function."""
    lines: dict[tuple[str, int], int] = field(default_factory=dict)
    """The first address of each source line in this routine, keyed by (file, line number) and ordered by address."""


def function_symbols(elf: ELFFile, table: str) -> Iterator[tuple[str, int, int]]:
    """Yield (name, address, size) of each function. pyelftools' own iterator is too slow for large programs."""
    section = elf.get_section_by_name(table)
    if section is not None and section["sh_type"] != "SHT_NOBITS":
        names = elf.get_section(section["sh_link"]).data()
        for name, kind, defined_in, address, size in struct.iter_unpack("<IBxHQQ", section.data()):
            if kind & 15 == _FUNCTION and defined_in and size:
                yield names[name : names.index(0, name)].decode(errors="replace"), address, size


def routines(elf: ELFFile, debug: ELFFile, program: str) -> list[Routine]:
    """Sorted by address. A function without a symbol is named after its address, such as ``server+0x1a2b0``."""
    symbols = [*function_symbols(debug, ".symtab")] or [*function_symbols(elf, ".symtab")]
    found = {}
    if not symbols:
        symbols = [*function_symbols(elf, ".dynsym")]
        found = {
            start: Routine(f"{program}+{start:#x}", start, end - start) for start, end in _ranges_from_unwind_table(elf)
        }
    for symbol, address, size in sorted(symbols, key=lambda one: -len(one[0])):  # the shortest alias wins
        name, suffix = re.split(r"(?=\.(?:cold|part|isra|constprop|lto_priv|llvm)\b)|$", symbol, maxsplit=1)
        found[address] = Routine(demangled(name), address, size, not re.search("cold|part", suffix))
    return [found[address] for address in sorted(found)]


def _ranges_from_unwind_table(elf: ELFFile) -> Iterator[tuple[int, int]]:
    header = elf.get_section_by_name(".eh_frame_hdr")
    text = elf.get_section_by_name(".text")
    if header is None or text is None:
        return
    data = header.data()
    if data.startswith(_USUAL_FRAME_HEADER):
        first = text["sh_addr"]
        end = text["sh_addr"] + text["sh_size"]
        (count,) = struct.unpack_from("<I", data, 8)
        starts = (header["sh_addr"] + start for start, _ in struct.iter_unpack("<ii", data[12 : 12 + 8 * count]))
        yield from pairwise([*(start for start in starts if first <= start < end), end])


def demangled(symbol: str) -> str:
    """Demangle a C++ or Rust symbol to its qualified name, without spaces, parameters or hashes."""
    if symbol.startswith("_R"):
        return "::".join(_identifiers(symbol)) or symbol
    if re.fullmatch(r"_ZN.*17h[0-9a-f]{16}E", symbol):
        name = "::".join(part.removeprefix("_") if part[:2] == "_$" else part for part in _identifiers(symbol)[:-1])
        name = re.sub(r"\$\w\w?\$|\.\.", lambda found: _RUST_ESCAPES.get(found[0], found[0]), name)
        return re.sub(r"\$u([0-9a-f]{2})\$", lambda found: chr(int(found[1], 16)), name).replace(" ", "_")
    if symbol.startswith("_Z"):
        with suppress(OSError):
            name = _demangled_cpp(symbol).replace("(anonymous namespace)::", "").replace("operator ", "operator_")
            while (shorter := re.sub(r"(?<!operator)(<[^<>]*>|\([^()]*\)( const)?|\[abi:\w+\])", "", name)) != name:
                name = shorter
            return name.rstrip(" &").rpartition(" ")[2] or symbol
    return symbol


def _identifiers(symbol: str) -> list[str]:
    """The length-prefixed identifiers in a mangled Rust symbol."""
    token = re.compile(r"[sB][0-9a-zA-Z]*_|([1-9]\d*)_?" if symbol.startswith("_R") else r"([1-9]\d*)")
    names, position = [], 2
    while found := token.search(symbol, position):
        position = found.end() + int(found[1] or 0)
        if found[1]:
            names.append(symbol[found.end() : position])
    return names


def _demangled_cpp(symbol: str) -> str:
    library = _load("libstdc++.so.6")
    demangle = library["__cxa_demangle"]
    demangle.restype = ctypes.POINTER(ctypes.c_char)
    text = demangle(symbol.encode(), None, None, None)
    if not text:
        return symbol
    name = ctypes.string_at(text).decode(errors="replace")
    library.free(text)
    return name
