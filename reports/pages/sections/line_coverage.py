"""Line coverage of a run or a campaign: its section of the page, its line in the terminal, and its LCOV file."""

import posixpath
import re
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import groupby
from pathlib import Path

from harness.host.files import write_atomically
from harness.programs.lines.coverage import Coverage, from_bits, read_coverage
from harness.programs.lines.table import Outline

LCOV = "coverage.lcov"
_DEPENDENCY = re.compile(r"^.*/(pkg/mod|vendor|registry/src/[^/]+)/|@v[^/]+")


@dataclass
class Scope:
    """A package, a file, a function or a whole program."""

    name: str
    place: str = ""
    """The file and first line of a function."""
    size: int = 0
    lines: int = 0
    reached: int = 0
    fault_only: list[tuple[int, int]] = field(default_factory=list)
    """The lines that ran only under faults: (index in ``Outline.lines``, line number)."""

    @property
    def share(self) -> float:
        return self.reached / self.lines

    @property
    def fault_only_ranges(self) -> str:
        """The line ranges that ran only under faults. A range continues across lines without code."""
        spans: list[list[int]] = []
        previous_index = None
        for index, number in self.fault_only:
            if previous_index != index - 1:
                spans.append([])
            spans[-1].append(number)
            previous_index = index
        return ", ".join(map(_range_text, spans))


def _range_text(numbers: list[int]) -> str:
    return f"{numbers[0]}–{numbers[-1]}" if len(numbers) > 1 else str(numbers[0])


@dataclass
class Program:
    total: Scope
    unit: str
    """The counted unit: "line", or without line information "function"."""
    packages: list[Scope]
    files: list[Scope]
    never_ran: list[Scope]
    fault_only: list[Scope]
    """The functions with lines that ran only under faults, those with the most such lines first."""


def programs(coverage: Coverage) -> list[Program]:
    summaries = [
        _program(program.outline(), from_bits(program.reached), from_bits(program.without_faults))
        for program in coverage.programs.values()
    ]
    return sorted(summaries, key=lambda program: (program.unit != "line", -program.total.lines))


def _program(outline: Outline, reached: set[int], without_faults: set[int]) -> Program:
    total = Scope(outline.program)
    package_of = _packages(outline)
    packages = {name: Scope(name) for name in package_of}
    files = [
        Scope(f"{package}/{posixpath.basename(path)}") for package, path in zip(package_of, outline.files, strict=True)
    ]
    functions: dict[tuple[int, int], Scope] = {}
    ran = {outline.lines[index].function for index in reached}
    for index, (file, number, function) in enumerate(outline.lines):
        if (function, file) not in functions:
            name, size = outline.functions[function]
            place = f"{posixpath.basename(outline.files[file])}:{number}" if number else ""
            functions[function, file] = Scope(name.rpartition("/")[2], place, size)
        for scope in (total, packages[package_of[file]], files[file], functions[function, file]):
            scope.lines += 1
            if index in reached:
                scope.reached += 1
                if index not in without_faults:
                    scope.fault_only.append((index, number))
    never_ran = (scope for (function, _), scope in functions.items() if function not in ran and scope.size)
    fault_only = (scope for scope in functions.values() if scope.fault_only)
    return Program(
        total=total,
        unit="line" if outline.lines[0].number else "function",
        packages=sorted(packages.values(), key=lambda scope: -scope.lines),
        files=sorted(files, key=lambda scope: -scope.lines),
        never_ran=sorted(never_ran, key=lambda scope: (-scope.lines, -scope.size)),
        fault_only=sorted(fault_only, key=lambda scope: (-len(scope.fault_only), -scope.size)),
    )


def _packages(outline: Outline) -> list[str]:
    """The directory of each file, without the part that only says where the program was built."""
    directories = [_DEPENDENCY.sub("", posixpath.dirname(path)) for path in outline.files]
    absolute = [directory for directory in directories if directory.startswith("/")]
    root = posixpath.dirname(posixpath.commonpath(absolute)) if absolute else "/"
    return [directory.removeprefix(root).lstrip("/") or outline.program for directory in directories]


def summary_line(directory: Path) -> str:
    """Such as "9,914 of 30,693 lines of etcd (32%), 1,530 only under faults"; empty if nothing was measured."""
    coverage = read_coverage(directory)
    if coverage.partial:
        return ""
    texts = []
    for program in programs(coverage):
        total = program.total
        text = f"{total.reached:,} of {total.lines:,} {program.unit}s of {total.name} ({total.share:.0%})"
        if total.fault_only:
            text += f", {len(total.fault_only):,} only under faults"
        texts.append(text)
    if len(texts) > 2:
        texts[2:] = [f"{len(texts) - 2} more in the report"]
    return "; ".join(texts)


def section(directory: Path) -> dict[str, object] | None:
    """The data for ``_line_coverage.html.j2``. It also writes the LCOV file that the section links to."""
    coverage = read_coverage(directory)
    if not coverage.programs:
        return None
    if coverage.partial:
        return {"programs": [], "lcov": ""}
    text = "".join(f"{line}\n" for line in lcov(coverage))
    if text:
        write_atomically(directory / LCOV, text.encode())
    return {"programs": programs(coverage), "lcov": LCOV if text else ""}


def lcov(coverage: Coverage) -> Iterator[str]:
    """The lines of an LCOV file. Hit counts are 1 or 0, because coverage is measured with one-shot breakpoints."""
    for program in coverage.programs.values():
        outline = program.outline()
        reached = from_bits(program.reached)
        files = [line.file for line in outline.lines]
        for file, indexes in groupby(range(len(files)), key=files.__getitem__):
            numbered = [index for index in indexes if outline.lines[index].number]
            if numbered:
                yield from _lcov_record(outline, outline.files[file], numbered, reached)


def _lcov_record(outline: Outline, path: str, indexes: list[int], reached: set[int]) -> Iterator[str]:
    """The record of one source file, whose lines are at these indexes of the outline."""
    line_hits = {outline.lines[index]: int(index in reached) for index in indexes}
    first_lines: dict[str, int] = {}
    function_hits: dict[str, int] = defaultdict(int)
    for line, hits in line_hits.items():
        function = outline.functions[line.function]
        if function.size:
            name = function.name.replace(",", ";")
            first_lines.setdefault(name, line.number)
            function_hits[name] |= hits
    yield "TN:"
    yield f"SF:{' '.join(path.splitlines())}"
    yield from (f"FN:{number},{name}" for name, number in first_lines.items())
    yield from (f"FNDA:{hits},{name}" for name, hits in function_hits.items())
    yield f"FNF:{len(function_hits)}"
    yield f"FNH:{sum(function_hits.values())}"
    yield from (f"DA:{line.number},{hits}" for line, hits in line_hits.items())
    yield f"LF:{len(line_hits)}"
    yield f"LH:{sum(line_hits.values())}"
    yield "end_of_record"
