"""The lines and functions of a binary's *own* (non-library) code.

The table has their offsets, and the names that plans use for them.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from functools import cached_property
from typing import NamedTuple

import msgspec

from nemesis.suggest import did_you_mean
from nemesis.triggers.sites import FUNCTION, LINE


class Function(NamedTuple):
    name: str
    size: int
    """Bytes of machine code. 0 for ``(inlined:FILE)``, which stands for a file's functions that are always inlined."""


class Line(NamedTuple):
    file: int
    number: int
    """0 stands for the entry of a function that has no line information. The file is then the binary."""
    function: int


class Outline(msgspec.Struct, frozen=True):
    """A binary's own code, without addresses. ``lines`` are sorted, and refer to files and functions by index."""

    program: str
    files: list[str]
    functions: list[Function]
    lines: list[Line]


class LineTable(msgspec.Struct, frozen=True, dict=True, eq=False):
    """Code is located by its offset in the file, which does not depend on where the binary is loaded."""

    key: str
    """A hash of the binary and of the settings that select its own code."""
    outline: Outline
    lines_at: dict[int, list[int]]
    """The lines that begin at each offset.

    An inlined line has several offsets; in optimized code, lines can share one.
    """
    entries: dict[int, int]
    """The index of the function that begins at each offset."""
    original: dict[int, int]
    """The original byte at each offset, which a breakpoint overwrites."""
    loader: tuple[int, ...] = ()
    """Only for the dynamic loader: the offset of the function that it calls whenever it maps or unmaps a library."""
    meetings: tuple[int, ...] = ()
    """The indexes of the lines at which threads meet (``meetings.py``)."""

    @cached_property
    def sites(self) -> list[str]:
        """For each line, the event name by which a fault trigger refers to it: ``line:FILE:N`` or ``function:NAME``."""
        files = _shortest_suffixes(self.outline.files)
        functions = self.outline.functions
        return [
            f"{LINE}{files[file]}:{number}" if number else FUNCTION + functions[function].name
            for file, number, function in self.outline.lines
        ]

    @cached_property
    def line_of_site(self) -> dict[str, int]:
        return {site: line for line, site in enumerate(self.sites)}

    @cached_property
    def _offsets_of_line(self) -> dict[int, list[int]]:
        offsets = defaultdict(list)
        for offset, lines in self.lines_at.items():
            for line in lines:
                offsets[line].append(offset)
        return offsets

    def offsets(self, site: str) -> list[int]:
        """The offsets of an event such as ``line:FILE:N``.

        A file or function may be named by any suffix; all matches count.
        """
        if site in self.line_of_site:
            return self._offsets_of_line[self.line_of_site[site]]
        if site.startswith(FUNCTION):
            pattern = re.compile(rf"(^|[/.:$]){re.escape(site.removeprefix(FUNCTION))}$")
            return [
                at for at, function in self.entries.items() if pattern.search(self.outline.functions[function].name)
            ]
        name, number = _file_and_number(site)
        files = self.files_named(name)
        lines = (index for index, line in enumerate(self.outline.lines) if line.file in files and line.number == number)
        return [offset for line in lines for offset in self._offsets_of_line[line]]

    def files_named(self, suffix: str) -> list[int]:
        return [index for index, path in enumerate(self.outline.files) if f"/{_one_word(path)}".endswith(f"/{suffix}")]


EMPTY = LineTable("", Outline("", [], [], []), {}, {}, {})


_INCLUDE_ADVICE = "; if it is in a library or an interpreter, add that to the system's `include_code`"


def site_error(site: str, tables: Sequence[LineTable]) -> str:
    """An error message if the line or function ``site`` cannot be used as a fault trigger; otherwise ""."""
    programs = " and ".join(dict.fromkeys(table.outline.program for table in tables if table.lines_at))
    if not programs:
        return f"no node runs a compiled program{_INCLUDE_ADVICE}"
    if site.startswith(FUNCTION):
        return _function_error(site, tables, programs)
    return _line_error(site, tables, programs)


def _function_error(site: str, tables: Sequence[LineTable], programs: str) -> str:
    if any(table.offsets(site) for table in tables):
        return ""
    name = site.removeprefix(FUNCTION)
    qualified = {function.name.split("/")[-1] for table in tables for function in table.outline.functions}
    unqualified = {re.split(r"\.|::", function)[-1] for function in qualified}
    hint = did_you_mean(name, sorted(qualified | unqualified))
    return f"{programs} has no function {name!r}, or it is always inlined{hint or _INCLUDE_ADVICE}"


def _line_error(site: str, tables: Sequence[LineTable], programs: str) -> str:
    name, number = _file_and_number(site)
    if number < 1:
        return "expected line:FILE:NUMBER, such as line:raft.go:120"
    matches = [(table, table.files_named(name)) for table in tables]
    for table, files in matches:
        if len(files) > 1:
            short = _shortest_suffixes(table.outline.files)
            return f"{name} is ambiguous; write one of {', '.join(short[file] for file in files)}"
    numbers = {line.number for table, files in matches for line in table.outline.lines if line.file in files}
    if number in numbers:
        return ""
    if numbers - {0}:
        nearest = sorted(sorted(numbers, key=lambda other: abs(other - number))[:2])
        return f"no code begins at line {number} of {name}; the nearest lines with code: {', '.join(map(str, nearest))}"
    if not any(line.number for table in tables for line in table.outline.lines):
        return f"{programs} has no line information; compile it with -g, install its debug file, or use function:NAME"
    hint = did_you_mean(name, [path for table in tables for path in _shortest_suffixes(table.outline.files)])
    return f"{programs} has no source file {name!r}{hint or _INCLUDE_ADVICE}"


def _file_and_number(site: str) -> tuple[str, int]:
    name, _, number = site.removeprefix(LINE).rpartition(":")
    return name, int(number) if name and re.fullmatch(r"[0-9]{1,9}", number) else -1


def _one_word(path: str) -> str:
    """Replace spaces, because they separate the words of a trigger."""
    return re.sub(r"\s", "_", path)


def _shortest_suffixes(paths: Iterable[str]) -> list[str]:
    """For each path, the shortest suffix of whole components that is unique among the paths."""
    split = [_one_word(path).split("/") for path in paths]
    suffixes = [["/".join(parts[-count:]) for count in range(1, len(parts) + 1)] for parts in split]
    users = Counter(suffix for own in suffixes for suffix in own)
    return [next((suffix for suffix in own if users[suffix] == 1), own[-1]) for own in suffixes]
