"""Follows a source line that an edit has moved, without the source.

The lines of the old and the new function are aligned by the size of their compiled code, as a diff aligns lines by
their text.
"""

from collections import defaultdict
from collections.abc import Iterable
from difflib import SequenceMatcher
from functools import lru_cache
from itertools import pairwise

from harness.programs.lines.table import LineTable, Outline
from nemesis.plan.reproducer import SourceLine

LARGEST_SIZE = 255
"""The distance to the next line's code says nothing once it leaves the function."""


@lru_cache(maxsize=256)
def locate(table: LineTable, site: str) -> SourceLine | None:
    """Return the position of a ``line:`` site within its function; None if the program has no such line."""
    file, number = _split(site)
    files = table.files_named(file)
    for line in table.outline.lines:
        if line.number == number and line.file in files:
            function = table.outline.functions[line.function].name
            sizes = _sizes(table, file, function)
            return SourceLine(site, function, " ".join(f"{number}:{size}" for number, size in sizes.items()))
    return None


@lru_cache(maxsize=256)
def follow(table: LineTable, old: SourceLine) -> str:
    """Return the site at which the line is now; "" if it or its function has been removed."""
    file, number = _split(old.site)
    pairs = (pair.split(":") for pair in old.layout.split())  # such as "120:14 121:9"
    before = {int(line): int(size) for line, size in pairs}
    moved = moved_line(before, _sizes(table, file, old.function), number)
    return "" if moved is None else f"line:{file}:{moved}"


def moved_line(before: dict[int, int], after: dict[int, int], number: int) -> int | None:
    """Map a line number from one layout of a function to another. A layout maps line numbers to sizes, in order."""
    if number not in before:
        return None
    position = list(before).index(number)
    numbers = list(after)
    if _gaps(before) == _gaps(after) and numbers:
        return numbers[position]  # the function has moved as a whole
    matcher = SequenceMatcher(None, list(before.values()), list(after.values()), autojunk=False)
    for change, old_start, old_end, new_start, new_end in matcher.get_opcodes():
        if old_start <= position < old_end and change != "delete":
            size = before[number]
            if old_end - old_start == new_end - new_start:
                return numbers[new_start + position - old_start]
            return min(numbers[new_start:new_end], key=lambda line: abs(after[line] - size))
    return None


def surviving_sites(before: Iterable[Outline], after: Iterable[Outline]) -> dict[str, str]:
    """Old site -> new site, for the functions that have kept their layout. They may have moved as a whole."""
    new_functions = _sites_by_function(after)
    sites: dict[str, str] = {}
    for function, old in _sites_by_function(before).items():
        new = new_functions.get(function)
        if new and _gaps(old) == _gaps(new):
            sites.update(zip(old.values(), new.values(), strict=True))
    return sites


def _sites_by_function(outlines: Iterable[Outline]) -> dict[tuple[str, str], dict[int, str]]:
    """(file, function) -> line number -> site, in the order of the numbers."""
    functions: dict[tuple[str, str], dict[int, str]] = defaultdict(dict)
    for outline in outlines:
        sites = LineTable("", outline, {}, {}, {}).sites
        for line, site in zip(outline.lines, sites, strict=True):
            file, _ = _split(site)
            functions[file, outline.functions[line.function].name][line.number] = site
    return {function: dict(sorted(lines.items())) for function, lines in functions.items()}


def _gaps(layout: Iterable[int]) -> list[int]:
    return [later - earlier for earlier, later in pairwise(layout)]


def _split(site: str) -> tuple[str, int]:
    """``line:raft.go:120`` gives ("raft.go", 120). An invalid number becomes -1, which matches no line."""
    file, _, number = site.partition(":")[2].rpartition(":")
    return file, int(number) if number.isdecimal() else -1


def _sizes(table: LineTable, file: str, function: str) -> dict[int, int]:
    """Line number -> the size of its first piece of code, for the lines of one function."""
    files = table.files_named(file)
    outline = table.outline
    numbers = {
        index: line.number
        for index, line in enumerate(outline.lines)
        if line.file in files and outline.functions[line.function].name == function
    }
    sizes = dict.fromkeys(sorted(numbers.values()), 0)
    # Go backwards, so that a line's first piece overwrites its later ones.
    for following, offset in pairwise(sorted(table.lines_at, reverse=True)):
        for index in table.lines_at[offset]:
            if index in numbers:
                sizes[numbers[index]] = min(following - offset, LARGEST_SIZE)
    return sizes
