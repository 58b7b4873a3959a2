"""Maps a change to the source lines of a compiled program, in any language."""

import codecs
import re
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping
from pathlib import PurePosixPath
from typing import NamedTuple

from harness.programs.lines.coverage import Coverage, ProgramCoverage, from_bits, to_bits
from harness.programs.lines.table import LineTable, Outline
from harness.regression.change import Change
from harness.regression.changed_lines import Line
from harness.regression.repository import Repository

_HUNK = re.compile(r"@@ -\S+ \+(\d+)(?:,(\d+))? @@")
ChangedNumbers = Mapping[str, Collection[int]]
"""The path of each changed file -> the numbers of its changed lines."""


class Aimed(NamedTuple):
    """A line of a changed function."""

    line: Line
    program: str
    """The key of its binary in a ``Coverage``."""
    position: int
    """Its index in that binary's outline."""
    site: str


def changed_numbers(repository: Repository, change: Change) -> ChangedNumbers:
    """Removed lines count as a change of both their neighbours."""
    if change.base is None:
        return {}
    commits = [commit.hash for commit in (change.base, change.newer) if commit]
    options = ("--unified=0", "--no-color", "--no-ext-diff", "--no-textconv", "--no-prefix", "--ignore-all-space")
    numbers: defaultdict[str, set[int]] = defaultdict(set)
    for section in re.split(r"^diff --git ", repository.git("diff", *options, *commits, "--"), flags=re.MULTILINE):
        header = re.search(r"^\+\+\+ (.*?)\t?$", section, re.MULTILINE)
        hunks = filter(None, map(_HUNK.match, section.split("\n")))
        for hunk in hunks if header else ():
            assert header is not None
            first = int(hunk[1])
            length = int(hunk[2] or 1)
            numbers[_unquoted(header[1])].update(range(first, first + (length or 2)))
    if change.in_working_tree:
        for path in set(change.files).intersection(repository.untracked_files()):
            numbers[path].update(range(1, repository.text(None, path).count("\n") + 2))
    return numbers


def _unquoted(path: str) -> str:
    """Git writes unusual names as C strings."""
    if not path.startswith('"'):
        return path
    unescaped = codecs.decode(path[1:-1].encode(errors="surrogateescape"), "unicode_escape")
    return unescaped.encode("latin-1").decode(errors="surrogateescape")


def lines_to_aim_at(coverage: Coverage, changed: ChangedNumbers) -> list[Aimed]:
    """All lines of the functions that have a changed line."""
    return [one for key, program in coverage.programs.items() for one in _aimed_in(key, program.outline(), changed)]


def _aimed_in(key: str, outline: Outline, changed: ChangedNumbers) -> Iterator[Aimed]:
    paths = _changed_files(outline, changed)

    def is_changed(file: int, number: int) -> bool:
        return file in paths and number in changed[paths[file]]

    functions = {line.function for line in outline.lines if is_changed(line.file, line.number)}
    sites = LineTable(key, outline, {}, {}, {}).sites if functions else []
    for position, (file, number, function) in enumerate(outline.lines):
        if function in functions and file in paths:
            line = Line(paths[file], number, outline.functions[function].name, is_changed(file, number))
            yield Aimed(line, key, position, sites[position])


def _changed_files(outline: Outline, changed: ChangedNumbers) -> dict[int, str]:
    """The index of a file in the outline -> its path in the repository.

    A compiler may record a longer path (the build directory, a Go module) or a shorter one (a Java package). Of several
    matches, the one whose length is closest wins.
    """
    by_name: defaultdict[str, list[int]] = defaultdict(list)
    for index, file in enumerate(outline.files):
        by_name[PurePosixPath(file).name].append(index)
    paths = {}
    for path in changed:
        candidates = [one for one in by_name[PurePosixPath(path).name] if _is_same_file(outline.files[one], path)]
        if candidates:
            paths[min(candidates, key=lambda one: abs(len(outline.files[one]) - len(path)))] = path
    return paths


def _is_same_file(recorded: str, path: str) -> bool:
    recorded = re.sub(r"^(\.\.?/)+", "", recorded)
    return f"/{recorded}".endswith(f"/{path}") or path.endswith(f"/{recorded}")


def without_aimed(coverage: Coverage, aimed: Collection[Aimed]) -> Coverage:
    """A run that knows only this coverage reports the aimed lines even if earlier runs have reached them."""
    programs = {}
    for key, program in coverage.programs.items():
        positions = {one.position for one in aimed if one.program == key}
        bit_sets = (program.reached, program.without_faults)
        others = (to_bits(from_bits(bits) - positions, 8 * len(bits)) for bits in bit_sets)
        programs[key] = ProgramCoverage(program.packed_outline, *others) if positions else program
    return Coverage(programs)


def executed_lines(coverage: Coverage, aimed: Collection[Aimed]) -> set[Line]:
    reached = {key: from_bits(program.reached) for key, program in coverage.programs.items()}
    return {one.line for one in aimed if one.position in reached.get(one.program, ())}
