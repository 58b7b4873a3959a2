"""Read the source lines of C, C++ and Rust from DWARF.

pyelftools parses the sections, units and headers. Line-table rows are decoded here, because pyelftools takes 15 µs per
row and a large server has millions.
"""

import os
import posixpath
from bisect import bisect_right
from collections.abc import Callable, Iterator
from operator import itemgetter
from typing import Any

from elftools.dwarf.compileunit import CompileUnit
from elftools.dwarf.die import DIE
from elftools.dwarf.lineprogram import LineProgram
from elftools.dwarf.ranges import RangeEntry
from elftools.elf.elffile import ELFFile

from harness.programs.lines.leb128 import leb128
from harness.programs.lines.symbols import Routine

Row = tuple[int, int, int]
"""(address, file number, line number). A plain tuple, because there are millions."""

# The standard opcodes of a line program
COPY = 1
ADVANCE_PC = 2
ADVANCE_LINE = 3
SET_FILE = 4
NEGATE_STATEMENT = 6
CONST_ADD_PC = 8
FIXED_ADVANCE_PC = 9
# The prefix of extended opcodes, and those opcodes
EXTENDED = 0
END_SEQUENCE = 1
SET_ADDRESS = 2

INLINED_CALLS_BYTES = 3 << 20
"""How much of a binary's debug information is searched for inlined calls. pyelftools needs seconds per megabyte."""


def add_lines(debug: ELFFile, routines: list[Routine], is_own: Callable[[str], bool]) -> None:
    """Fill in each routine's ``lines``, for the source files that ``is_own`` selects."""
    starts = [routine.address for routine in routines]

    def routine_at(address: int) -> Routine | None:
        routine = routines[bisect_right(starts, address) - 1]
        return routine if 0 <= address - routine.address < routine.size else None

    for address, path, line in sorted(_statements(debug, routine_at, is_own), key=itemgetter(0)):
        routine = routine_at(address)
        if routine is not None:
            routine.lines.setdefault((path, line), address)


def _statements(
    debug: ELFFile, routine_at: Callable[[int], Routine | None], is_own: Callable[[str], bool]
) -> list[tuple[int, str, int]]:
    """(address, path, line number) of each statement in the selected files, from all compilation units."""
    dwarf = debug.get_dwarf_info(relocate_dwarf_sections=False, follow_links=False)
    locations: list[tuple[int, str, int]] = []
    bytes_left = INLINED_CALLS_BYTES
    for unit in dwarf.iter_CUs():
        top = unit.get_top_DIE()
        directory, name, producer = (_text(_value(top, key)) for key in ("comp_dir", "name", "producer"))
        if not is_own(_joined(directory, name)):
            continue
        program = dwarf.line_program_for_CU(unit)
        if program is None:
            continue
        files = {number: path for number, path in _files(program, directory) if is_own(path)}
        # Skip the rows of code that the linker discarded, which it leaves in the table with addresses near 0.
        rows = [row for start, sequence in sequences(program) if routine_at(start) for row in sequence]
        lacks_inlined_calls = not producer.startswith("GNU")
        if files and lacks_inlined_calls and unit.size <= bytes_left:
            bytes_left -= unit.size
            statements = {address for address, _, _ in rows}
            rows += [(address, file, line) for address, file, line in _inlined_calls(unit) if address in statements]
        locations += [(address, files[file], line) for address, file, line in rows if line and file in files]
    return locations


def _inlined_calls(unit: CompileUnit) -> Iterator[Row]:
    """Yield a row for each inlined call site. Unlike GCC, LLVM writes no row for a line that has only inlined calls."""
    lists = unit.dwarfinfo.range_lists()
    unit_base = _value(unit.get_top_DIE(), "low_pc") or 0
    for entry in unit.iter_DIEs():
        if entry.tag != "DW_TAG_inlined_subroutine":
            continue
        address = _value(entry, "low_pc")
        ranges_offset = _value(entry, "ranges")
        if lists is not None and ranges_offset is not None:
            # The call's code is scattered. Take the start of its first range.
            base = unit_base
            for item in lists.get_range_list_at_offset(ranges_offset, unit):
                if isinstance(item, RangeEntry):
                    address = item.begin_offset + (0 if item.is_absolute else base)
                    break
                base = item.base_address
        yield address, _value(entry, "call_file"), _value(entry, "call_line")


def _value(entry: DIE, attribute: str) -> Any:
    return getattr(entry.attributes.get(f"DW_AT_{attribute}"), "value", None)


def _text(value: object) -> str:
    """Decode a string attribute.

    Returns "" if it is only an offset, as for strings that dwz moved to a supplementary file.
    """
    if isinstance(value, bytes):
        return os.fsdecode(value).encode(errors="replace").decode()
    return ""


def _joined(*parts: str) -> str:
    return posixpath.normpath(posixpath.join(*parts))


def _files(program: LineProgram, directory: str) -> Iterator[tuple[int, str]]:
    """Yield the number and the path of each source file. ``directory``: where the unit was compiled."""
    first = 0 if program["version"] >= 5 else 1  # before version 5, number 0 is implicit
    directories = [""] * first + [_text(name) for name in program["include_directory"]]
    for number, entry in enumerate(program["file_entry"], first):
        is_unit_directory = program["version"] >= 5 and entry["dir_index"] == 0
        base = "" if is_unit_directory else directory
        yield number, _joined(base, directories[entry["dir_index"]], _text(entry["name"]))


def sequences(program: LineProgram) -> Iterator[tuple[int, list[Row]]]:
    """For each contiguous range of code, its first address and the rows at which statements begin."""
    program.stream.seek(program.program_start_offset)
    code = iter(program.stream.read(program.program_end_offset - program.program_start_offset))
    machine = _LineMachine(program, code)
    while sequence := machine.next_sequence():
        yield sequence


class _LineMachine:
    """The state machine that runs a line program (DWARF 5, section 6.2)."""

    def __init__(self, program: LineProgram, code: Iterator[int]) -> None:
        self._code = code
        self._first_special = program["opcode_base"]
        self._line_base = program["line_base"]
        self._line_range = program["line_range"]
        self._operands = [0, *program["standard_opcode_lengths"]]
        self._starts_as_statement = program["default_is_stmt"]

    def next_sequence(self) -> tuple[int, list[Row]] | None:
        """Run to the end of the next sequence. None if the program has ended."""
        self.address = 0
        self.file = 1
        self.line = 1
        self.is_statement = self._starts_as_statement
        start = 0
        rows: list[Row] = []
        for opcode in self._code:
            if opcode >= self._first_special or opcode == COPY:
                if opcode != COPY:  # a "special" opcode, which encodes a step of both address and line
                    address_step, line_step = divmod(opcode - self._first_special, self._line_range)
                    self.address += address_step
                    self.line += self._line_base + line_step
                if self.is_statement:
                    rows.append((self.address, self.file, self.line))
            elif opcode != EXTENDED:
                self._run_standard(opcode)
            else:
                extended, *operand = (next(self._code) for _ in range(leb128(self._code)))
                if extended == SET_ADDRESS:
                    self.address = int.from_bytes(operand, "little")
                    start = start or self.address
                elif extended == END_SEQUENCE:
                    # The address is now past the code, so a row there belongs to no instruction.
                    return start, [row for row in rows if row[0] < self.address]
        return None

    def _run_standard(self, opcode: int) -> None:
        code = self._code
        if opcode == ADVANCE_PC:
            self.address += leb128(code)
        elif opcode == ADVANCE_LINE:
            self.line += leb128(code, signed=True)
        elif opcode == SET_FILE:
            self.file = leb128(code)
        elif opcode == NEGATE_STATEMENT:
            self.is_statement = not self.is_statement
        elif opcode == CONST_ADD_PC:  # the address step of the last special opcode
            self.address += (255 - self._first_special) // self._line_range
        elif opcode == FIXED_ADVANCE_PC:
            self.address += next(code) | next(code) << 8
        else:
            for _ in range(self._operands[opcode]):
                leb128(code)
