"""Finds the *meeting places* in machine code: the lines around which threads lock, wait, signal or use a queue.

Most races need a thread to be overtaken right before or after such an operation. The code is not disassembled but
searched for atomic instructions, and for calls of functions with telling names. A false match only adds a place.

The fault ``interleave`` draws from these places, so a change to the rules changes the replay of stored plans.
"""

import re
import struct
from bisect import bisect_right
from collections.abc import Iterable, Iterator
from typing import cast

lazy from elftools.elf.elffile import ELFFile  # pyelftools is slow to import, and Go's programs do not need it
lazy from elftools.elf.sections import SymbolTableSection

from harness.programs.lines.elf import Elf
from harness.programs.lines.symbols import Routine

_SYNCHRONIZES = re.compile(
    r"""
      ^(internal/)?sync[./] | ^runtime\.(chan(send|recv)|select|closechan|newproc$)  # Go
    | ^(pthread_(mutex|rwlock|spin|cond)|sem|mtx|cnd)_                               # C
    | (^|::)(mpsc|mpmc|oneshot|broadcast|crossbeam_channel)::                        # Rust's channels
    | Mutex | mutex | RwLock | [Ss]emaphore | Cond[Vv]ar | condition_variable
    | (^|[_.:]|[Uu]n)lock | Lock                                                     # but not "block" or "clock"
    """,
    re.VERBOSE,
)
_ATOMIC = re.compile(rb"\xf0[\x40-\x4f]?\x0f[\xb0\xb1\xc1]")  # lock cmpxchg, lock xadd
_CALL = re.compile(rb"(?=(\xe8|\xff\x15)(....))", re.DOTALL)  # of an address, or through a slot of the GOT
_STUB = re.compile(
    rb"(?:\xf3\x0f\x1e\xfa)?\xf2?\xff\x25(....)", re.DOTALL
)  # an entry of the PLT, which jumps via a slot
_RELOCATION = struct.Struct("<Q4xI8x")  # Elf64_Rela: the slot and the symbol


def synchronizing(functions: Iterable[tuple[str, int]]) -> set[int]:
    """The addresses of those functions whose names suggest that they synchronize threads."""
    return {address for name, address in functions if _SYNCHRONIZES.search(name)}


def synchronizing_imports(elf: ELFFile) -> set[int]:
    """The addresses through which a binary calls such functions of shared libraries: GOT slots and PLT entries."""
    symbols = cast("SymbolTableSection | None", elf.get_section_by_name(".dynsym"))
    if symbols is None:
        return set()
    relocations = (
        relocation
        for section in elf.iter_sections("SHT_RELA")
        for relocation in _RELOCATION.iter_unpack(section.data())
    )
    slots = synchronizing((symbols.get_symbol(symbol).name, slot) for slot, symbol in relocations if symbol)
    stubs = set()
    for section in elf.iter_sections("SHT_PROGBITS"):
        if section.name.startswith(".plt"):
            for stub in _STUB.finditer(section.data()):
                if section["sh_addr"] + stub.end() + _distance(stub[1]) in slots:
                    stubs.add(section["sh_addr"] + stub.start())
    return slots | stubs


def mark_meetings(routines: Iterable[Routine], image: bytes, callees: set[int]) -> None:
    """Fill in ``Routine.meetings``. ``callees`` are the addresses whose calls synchronize."""
    elf = Elf(image)
    for routine in routines:
        start = elf.offset_of(routine.address)
        starts = sorted(routine.lines.values())
        for address in _operations(image[start : start + routine.size], routine.address, callees):
            following = bisect_right(starts, address)
            routine.meetings.update(starts[max(0, following - 1) : following + 1])


def _operations(code: bytes, address: int, callees: set[int]) -> Iterator[int]:
    """Yield the address of each operation that synchronizes. ``address`` is that of the code."""
    for atomic in _ATOMIC.finditer(code):
        yield address + atomic.start()
    for call in _CALL.finditer(code):
        if address + call.end(2) + _distance(call[2]) in callees:
            yield address + call.start()


def _distance(operand: bytes) -> int:
    return int.from_bytes(operand, "little", signed=True)
