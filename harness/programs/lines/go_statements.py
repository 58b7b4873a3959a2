"""Finds the instruction at which a line of a Go program begins its work.

Go's table does not mark statements. A line's lowest address is often in another branch, such as the slow path of a
lock, which ends by restoring the registers that the line will need. That code may never run, although the line does.
So a line begins at its first instruction that is not such a *shuffle*.
"""

import re

from harness.programs.lines.elf import Elf
from harness.programs.lines.symbols import Routine

_SHUFFLES = re.compile(
    rb"""(?:
        (?: [\x40\x44\x48\x4c]? (?:[\x88-\x8b] | \x0f[\xb6\xb7])  # mov or movzx, between a register and
          | \x66\x44?\x89
          | [\xf2\xf3]\x44?\x0f[\x10\x11]                          # (movsd or movss)
        )
        (?: [\x04\x0c\x14\x1c\x24\x2c\x34\x3c]\x24                # (SP),
          | [\x44\x4c\x54\x5c\x64\x6c\x74\x7c]\x24.               # a near slot of the stack,
          | [\x84\x8c\x94\x9c\xa4\xac\xb4\xbc]\x24....            # or a far one
        )
      | [\x40-\x4f]? [\x89\x8b] [\xc0-\xff]                       # mov between registers
      | \x41? [\xb8-\xbf].... | [\x48\x49]\xc7[\xc0-\xc7]....      # mov of a constant, which is cheaper to make again
      | \x45? \x31 [\xc0-\xff]                                   # xor, which does that for zero
      | [\x48\x49] \xff [\xc0-\xc7]                               # inc, at the end of a loop
      | \x66? (?: \x90 | \x0f\x1f (?:\x00 | \x40. | \x44.. | \x80.... | \x84.....) )  # nop
      | \xeb. | \xe9....                                         # jmp
    )*""",
    re.VERBOSE | re.DOTALL,
)
"""The instructions with which Go's register allocator saves and restores values, and joins branches."""


def statement_addresses(routine: Routine, changes: list[tuple[int, str, int]], elf: Elf) -> dict[tuple[str, int], int]:
    """(file, line) -> its first address, for those of the routine's lines that have more than shuffles.

    ``changes``: each address at which the routine's code moves to another file or line.
    """
    address_to_offset = elf.offset_of(routine.address) - routine.address
    starts = [address for address, _, _ in changes]
    ends = [*starts[1:], routine.address + routine.size]
    statements: dict[tuple[str, int], int] = {}
    for (start, file, line), end in zip(changes, ends, strict=False):
        if (file, line) not in routine.lines or (file, line) in statements:
            continue
        shuffles = _SHUFFLES.match(elf.image, start + address_to_offset, end + address_to_offset)
        assert shuffles is not None  # the pattern also matches no bytes
        after_shuffles = shuffles.end() - address_to_offset
        if after_shuffles < end:
            statements[file, line] = after_shuffles
    return statements
