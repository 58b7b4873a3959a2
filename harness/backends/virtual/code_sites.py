"""The source lines of a run's programs, in the harness: as events, as a survey for the search, and as coverage.

The tracer (``breakpoints.py``) knows only offsets in binaries. It asks about each binary when a node first maps it.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import lru_cache
from pathlib import Path
from typing import Any

import msgspec

from harness.backends.virtual.messages import Binary, Points
from harness.errors import UserError
from harness.lines import coverage
from harness.lines.coverage import Coverage, ProgramCoverage, from_bits, to_bits
from harness.lines.own_code import OwnCode
from harness.lines.table import EMPTY, LineTable, site_mistake
from nemesis.plan import Plan
from nemesis.sites import CODE
from nemesis.triggers import event_of

TABLES_MAX = 200
_NOTHING = Coverage()
_KNOWN: ContextVar[Coverage | None] = ContextVar("known_coverage", default=_NOTHING)
_tables: dict[object, LineTable | None] = {}


@contextmanager
def known_coverage(known: Coverage | None) -> Iterator[None]:
    """Runs in this block look only for lines that add to ``known``. With None they measure no coverage."""
    token = _KNOWN.set(known)
    try:
        yield
    finally:
        _KNOWN.reset(token)


class CodeSites:
    """``call``: calls a method of the tracer's ``Simulation``."""

    def __init__(self, own: OwnCode, call: Callable[..., Any]) -> None:
        self._own, self._call, self._known = own, call, _KNOWN.get()
        self.reading = False
        """A line table is being read, which can take long."""
        self._tables: list[LineTable] = []
        self._watched: frozenset[str] = frozenset()
        self._skip: frozenset[str] | None = None
        self._surveyed: set[tuple[int, str]] = set()
        self._before_faults: list[tuple[int, int]] | None = None

    def answer(self, binary: Binary, tracer_root: Path) -> Points | None:
        key = (self._own, binary.path, binary.program, binary.size, binary.changed_ns)
        if key not in _tables:
            if len(_tables) >= TABLES_MAX:
                _tables.clear()
            self.reading = True
            try:
                _tables[key] = _read(binary, tracer_root, self._own)
            finally:
                self.reading = False
        if (table := _tables[key]) is None:
            return None
        number = next(
            (number for number, other in enumerate(self._tables) if other.key == table.key), len(self._tables)
        )
        self._tables[number : number + 1] = [table]
        cover = [] if self._known is None else _offsets_except(table, self._known_lines(table))
        return Points(number, table.original, table.loader, cover, self._to_survey(table), self._to_watch(table))

    # -- events

    def watch(self, kinds: Iterable[str]) -> None:
        if (watched := frozenset(kind for kind in kinds if kind.startswith(CODE))) != self._watched:
            self._watched = watched
            self._call("breakpoints.watch", dict(enumerate(map(self._to_watch, self._tables))))

    def _to_watch(self, table: LineTable) -> dict[int, tuple[str, ...]]:
        kinds: dict[int, tuple[str, ...]] = {}
        for kind in sorted(self._watched):
            for offset in _offsets(table, kind):
                kinds[offset] = (*kinds.get(offset, ()), kind)
        return kinds

    def must_know_sites(self, plan: Plan) -> None:
        """Raises UserError if a fault that the user wrote waits for a line that the running programs do not have."""
        if any(fault.kind == "upgrade" for fault in plan.faults):
            return  # it may be in a program that has not started yet
        for index, fault in enumerate(plan.faults):
            for field, kind in (("trigger", event_of(fault.trigger)), ("until", event_of(fault.until))):
                if not fault.scenario and kind.startswith(CODE) and (why := site_mistake(kind, self._tables)):
                    raise UserError(f"faults[{index}].{field}: {why}")

    def function_of(self, site: str) -> str:
        for table in self._tables:
            for offset in _offsets(table, site):
                lines = [table.outline.lines[line] for line in table.lines_at.get(offset, ())]
                function = next(
                    (one.function for one in lines if site.endswith(f":{one.number}")), table.entries.get(offset)
                )
                return "" if function is None else table.outline.functions[function].name
        return ""

    # -- survey

    def survey(self, skip: Collection[str] | None) -> None:
        self._skip = None if skip is None else frozenset(skip)
        self._surveyed.clear()
        self._call("breakpoints.survey", dict(enumerate(map(self._to_survey, self._tables))))

    def _to_survey(self, table: LineTable) -> list[int]:
        if self._skip is None:
            return []
        return _offsets_except(table, {line for line, site in enumerate(table.sites) if site in self._skip})

    def hits(self) -> list[tuple[int, int, str]]:
        found = []
        for time_ns, node, number, offset in self._call("breakpoints.take_surveyed"):
            table = self._tables[number]
            for site in (table.sites[line] for line in table.lines_at[offset]):
                if (node, site) not in self._surveyed and site not in (self._skip or ()):
                    self._surveyed.add((node, site))
                    found.append((time_ns, node, site))
        return found

    # -- coverage

    def _known_lines(self, table: LineTable) -> set[int]:
        """Before the first fault, a line that has so far run only under faults is still news."""
        if self._known is None or (known := self._known.programs.get(table.key)) is None:
            return set()
        return from_bits(known.without_faults if self._before_faults is None else known.reached)

    def fault_begins(self) -> None:
        if self._before_faults is None:
            self._before_faults = []
            unwanted = {
                number: [offset for offset, lines in table.lines_at.items() if known.issuperset(lines)]
                for number, table in enumerate(self._tables)
                if (known := self._known_lines(table))
            }
            self._before_faults = self._call("breakpoints.take_covered", unwanted)

    def write_coverage(self, directory: Path) -> None:
        if self._known is None or not any(table.lines_at for table in self._tables):
            return
        late = self._call("breakpoints.take_covered", {})
        early = late if self._before_faults is None else self._before_faults
        programs = {
            table.key: ProgramCoverage(_packed(table), _bits(table, number, early + late), _bits(table, number, early))
            for number, table in enumerate(self._tables)
            if table.lines_at
        }
        partial = any(key in self._known.programs for key in programs)
        (directory / coverage.FILE).write_bytes(msgspec.json.encode(Coverage(programs, partial)))


def _read(binary: Binary, tracer_root: Path, own: OwnCode) -> LineTable | None:
    """None for a library without own code, and for a program whose libraries do not count either."""
    file, root = (tracer_root / path.lstrip("/") for path in (binary.file, binary.root))
    program = binary.program
    if not own.include and not own.has_program(program):
        return None
    from harness.lines import binaries  # slow to import, and not needed for interpreters

    try:
        if binary.path == binary.program:
            return binaries.read_table(file, binary.path, root, own) if own.has_program(program) else EMPTY
        if re.match(r"ld-.*\.so", Path(binary.path).name):
            return binaries.loader_table(file)
        if (wanted := own.has_library(binary.path, program)) is not False:
            return binaries.read_table(file, binary.path, root, own, needs_debug=wanted is None)
    except OSError:
        pass  # a program may be executable and yet not readable
    return None


@lru_cache(maxsize=4096)
def _offsets(table: LineTable, kind: str) -> list[int]:
    return table.offsets(kind)


@lru_cache(maxsize=16)
def _packed(table: LineTable) -> bytes:
    return coverage.pack_outline(table.outline)


def _offsets_except(table: LineTable, skipped: set[int]) -> list[int]:
    return [offset for offset, lines in table.lines_at.items() if not skipped.issuperset(lines)]


def _bits(table: LineTable, number: int, hits: list[tuple[int, int]]) -> bytes:
    lines = (line for hit, offset in hits if hit == number for line in table.lines_at[offset])
    return to_bits(lines, len(table.outline.lines))
