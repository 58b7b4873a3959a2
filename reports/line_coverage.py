"""Line coverage of a run or a campaign: its section of the page, its line in the terminal, and its LCOV file."""

import posixpath
import re
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import groupby
from pathlib import Path

from harness.files import write_atomically
from harness.lines.coverage import Coverage, from_bits, read_coverage
from harness.lines.table import Outline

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
        runs = groupby(enumerate(self.fault_only), lambda item: item[1][0] - item[0])
        spans = ([number for _, (_, number) in run] for _, run in runs)
        return ", ".join(f"{span[0]}–{span[-1]}" if len(span) > 1 else str(span[0]) for span in spans)


@dataclass
class Program:
    total: Scope
    unit: str
    """What is counted: "line", or without line information "function"."""
    packages: list[Scope]
    files: list[Scope]
    never_ran: list[Scope]
    fault_only: list[Scope]
    """The functions with lines that ran only under faults, those with the most such lines first."""


def programs(coverage: Coverage) -> list[Program]:
    found = [
        _program(one.outline(), from_bits(one.reached), from_bits(one.without_faults))
        for one in coverage.programs.values()
    ]
    return sorted(found, key=lambda one: (one.unit != "line", -one.total.lines))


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
        for part in (total, packages[package_of[file]], files[file], functions[function, file]):
            part.lines += 1
            part.reached += index in reached
            if index in reached and index not in without_faults:
                part.fault_only.append((index, number))
    never_ran = (part for (function, _), part in functions.items() if function not in ran and part.size)
    fault_only = (part for part in functions.values() if part.fault_only)
    return Program(
        total,
        "line" if outline.lines[0].number else "function",
        sorted(packages.values(), key=lambda one: -one.lines),
        sorted(files, key=lambda one: -one.lines),
        sorted(never_ran, key=lambda one: (-one.lines, -one.size)),
        sorted(fault_only, key=lambda one: (-len(one.fault_only), -one.size)),
    )


def _packages(outline: Outline) -> list[str]:
    """The directory of each file, without the part that only says where the program was built."""
    directories = [_DEPENDENCY.sub("", posixpath.dirname(path)) for path in outline.files]
    root = posixpath.dirname(posixpath.commonpath([one for one in directories if one.startswith("/")] or ["/"]))
    return [one.removeprefix(root).lstrip("/") or outline.program for one in directories]


def summary_line(directory: Path) -> str:
    """Such as "9,914 of 30,693 lines of etcd (32%), 1,530 only under faults"; empty if nothing was measured."""
    coverage = read_coverage(directory)
    totals = [] if coverage.partial else [(one.total, one.unit) for one in programs(coverage)]
    texts = [
        f"{total.reached:,} of {total.lines:,} {unit}s of {total.name} ({total.share:.0%})"
        + (f", {len(total.fault_only):,} only under faults" if total.fault_only else "")
        for total, unit in totals
    ]
    return "; ".join(texts[:2]) + (f"; {len(texts) - 2} more in the report" if len(texts) > 2 else "")


def section(directory: Path) -> dict[str, object] | None:
    """What ``_line_coverage.html.j2`` shows. It also writes the LCOV file that the section links to."""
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
        for file, indexes in groupby(range(len(outline.lines)), lambda index: outline.lines[index].file):  # noqa: B023
            counts = {outline.lines[index]: int(index in reached) for index in indexes if outline.lines[index].number}
            functions: dict[str, list[tuple[int, int]]] = defaultdict(list)
            for line, count in counts.items():
                function = outline.functions[line.function]
                if function.size:
                    functions[function.name.replace(",", ";")].append((line.number, count))
            ran = {name: max(count for _, count in lines) for name, lines in functions.items()}
            if counts:
                yield from ("TN:", f"SF:{' '.join(outline.files[file].splitlines())}")
                yield from (f"FN:{lines[0][0]},{name}" for name, lines in functions.items())
                yield from (f"FNDA:{count},{name}" for name, count in ran.items())
                yield from (f"FNF:{len(ran)}", f"FNH:{sum(ran.values())}")
                yield from (f"DA:{line.number},{count}" for line, count in counts.items())
                yield from (f"LF:{len(counts)}", f"LH:{sum(counts.values())}", "end_of_record")
