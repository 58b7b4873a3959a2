"""Selects the functions and lines of a Go program that are the system's own code (see ``own_code.py``)."""

import re
from collections import Counter
from functools import cache
from posixpath import dirname
from urllib.parse import unquote

from harness.backends.lines.elf import Bytes, Elf
from harness.backends.lines.go_table import find_go_table, is_go
from harness.backends.lines.meetings import mark_meetings, synchronizing
from harness.backends.lines.own_code import OwnCode, own_go_packages
from harness.backends.lines.symbols import Routine

_BUILD_INFORMATION = re.compile(rb"\xe6\xd6\x18\xe6path\t(?P<package>\S+)\n(?:mod\t(?P<module>\S+))?")
"""The end of Go's marker, and the first lines of what ``go version -m`` prints."""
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


def go_routines(image: bytes, own: OwnCode, *, at_statements: bool = True) -> list[Routine] | None:
    """The functions that ``own`` selects, with their lines; None if the binary has no Go table.

    Without ``at_statements``, a line begins at its lowest address.
    """
    elf = Elf(image)
    table = find_go_table(elf) if is_go(elf) else None
    if table is None:
        return None
    functions = [function for function in table.functions() if function.has_lines]
    packages = [package_of(function.name) for function in functions]
    own_packages = own_go_packages(Counter(packages), main_names(image))

    # Own code is chosen by package, but a line names only its file. So each function votes on the directory in which
    # it begins. The majority decides, because a function may begin with code that was inlined from elsewhere.
    votes: Counter[str] = Counter()
    for function, package in zip(functions, packages, strict=True):
        votes[dirname(table.first_file(function))] += 1 if package in own_packages else -1

    @cache
    def is_own(file: str) -> bool:
        return own.has_file(file, default=votes[dirname(file)] > 0)

    routines = []
    for function, package in zip(functions, packages, strict=True):
        if package not in own_packages and not is_own(table.first_file(function)):
            continue
        routine = Routine(function.name, function.address, function.size)
        changes = list(table.lines(function))
        for address, file, line in changes:
            if is_own(file):
                routine.lines.setdefault((file, line), address)
        if at_statements:
            routine.lines |= _statements(routine, changes, elf)
        if routine.lines:
            routines.append(routine)
    mark_meetings(routines, image, synchronizing((function.symbol, function.address) for function in functions))
    return routines


def _statements(routine: Routine, changes: list[tuple[int, str, int]], elf: Elf) -> dict[tuple[str, int], int]:
    """The first instruction of each line that does some of its work. ``changes`` are from ``GoTable.lines``.

    Go's table does not mark statements. A line's lowest address is often in another branch, such as the slow path of a
    lock, which ends by restoring the registers that the line will need. That code may never run, although the line does.
    """
    bias = elf.offset_of(routine.address) - routine.address
    ends = [*(address for address, _, _ in changes[1:]), routine.address + routine.size]
    statements: dict[tuple[str, int], int] = {}
    for (start, file, line), end in zip(changes, ends, strict=False):
        if (file, line) in routine.lines and (file, line) not in statements:
            shuffles = _SHUFFLES.match(elf.image, start + bias, end + bias)
            assert shuffles is not None
            if shuffles.end() < end + bias:
                statements[file, line] = shuffles.end() - bias
    return statements


def main_names(data: Bytes) -> list[str]:
    """The paths that the build information gives for the program itself."""
    build_info = _BUILD_INFORMATION.search(data)
    if build_info is None:
        return []
    return [name.decode(errors="replace") for name in build_info.groups() if name]


def package_of(function: str) -> str:
    """A function's package: go.etcd.io/bbolt for go.etcd.io/bbolt.(*DB).Close.

    Returns "" for generated ones such as type:.eq.T.
    """
    directory, slash, rest = function.rpartition("/")
    generated = re.match(r"(type|go)[.:]+(eq|hash|itab|struct|\()", function)
    return "" if generated else unquote(directory + slash + rest.partition(".")[0])
