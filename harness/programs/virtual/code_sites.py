"""The harness's side of breakpoints on source lines.

They are used for triggers, coverage and *surveys* (finding candidate triggers).

The tracer (``breakpoints.py``) knows only offsets in binaries. It asks about each binary when a node first maps it, and
about each Java class when a JVM first loads it.

A *site* is the name of a line or function in a trigger, such as ``line:raft.go:120``. It is also the kind of the event.
"""

import math
import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from functools import lru_cache
from pathlib import Path
from random import Random

import msgspec

from harness.errors import UserError
from harness.programs.lines import coverage, moved
from harness.programs.lines.coverage import Coverage, ProgramCoverage, from_bits, to_bits
from harness.programs.lines.java.libraries import LibraryFinder, fingerprint
from harness.programs.lines.own_code import OwnCode
from harness.programs.lines.table import EMPTY, LineTable, site_error
from harness.programs.virtual.questions import Binary, BreakpointOffsets, ClassProbes, CoverageHit, JavaClass
from nemesis.faults import Fault, Parameter
from nemesis.faults.interleave import named_places
from nemesis.plan import Plan
from nemesis.plan.reproducer import SourceLine
from nemesis.triggers import event_of
from nemesis.triggers.sites import CODE, LINE
lazy from harness.programs.lines import binaries
lazy from harness.programs.virtual.remote import RemoteBreakpoints

MAX_TABLES = 200
OTHER_LINES = 0.1
"""How likely ``interleave`` is to choose any line, relative to one at which threads meet."""
_NOTHING = Coverage()
_KNOWN: ContextVar[Coverage | None] = ContextVar("known_coverage", default=_NOTHING)
_table_cache: dict[object, LineTable | None] = {}
_cached_offsets = lru_cache(maxsize=4096)(LineTable.offsets)


@contextmanager
def known_coverage(known: Coverage | None) -> Iterator[None]:
    """Within this context, runs measure coverage only for lines that are not in ``known``. None disables coverage."""
    token = _KNOWN.set(known)
    try:
        yield
    finally:
        _KNOWN.reset(token)


def forget_line_tables() -> None:
    _table_cache.clear()


class CodeSites:
    """``breakpoints`` is a proxy (``remote.py``) for the ``Breakpoints`` object in the tracer process."""

    def __init__(self, own: OwnCode, breakpoints: RemoteBreakpoints) -> None:
        self._own = own
        self._breakpoints = breakpoints
        self._known = _KNOWN.get()
        self._java_libraries = LibraryFinder(own)
        self.reading = False
        """Whether a line table is being read, which can take a long time."""
        self._tables: dict[str, LineTable] = {}
        self._followed: dict[str, SourceLine] = {}
        self._watched: frozenset[str] = frozenset()
        self._skip: frozenset[str] | None = None
        """The sites that the survey leaves out; None while there is no survey."""
        self._faults_began = False
        self._hits_before_faults: list[CoverageHit] = []

    def offsets_for(self, binary: Binary, tracer_root: Path) -> BreakpointOffsets | None:
        """Answer the tracer's question about a new binary. None means that it gets no breakpoints."""
        key = (self._own, binary.path, binary.program, binary.size, binary.changed_ns)
        if key not in _table_cache:
            if len(_table_cache) >= MAX_TABLES:
                _table_cache.clear()
            self.reading = True
            _table_cache[key] = _read(binary, tracer_root, self._own)
            self.reading = False
        table = _table_cache[key]
        return None if table is None else self._add_table(table)

    def probes_for(self, loaded: JavaClass, tracer_root: Path) -> ClassProbes | None:
        """Answer the tracer's question about a new Java class. None means that it stays unchanged."""
        wanted = fingerprint(loaded.size, loaded.crc32)
        jars = (f"{tracer_root}{jar}" for jar in loaded.jars)
        self.reading = True
        library = self._java_libraries.find(loaded.name, wanted, jars, f"{tracer_root}{loaded.class_file}")
        self.reading = False
        if library is None:
            return None
        offsets = None if library.table.key in self._tables else self._add_table(library.table)
        return ClassProbes(library.table.key, library.classes[wanted], offsets)

    def _add_table(self, table: LineTable) -> BreakpointOffsets:
        self._tables[table.key] = table
        return BreakpointOffsets(
            table.key,
            table.original,
            table.loader,
            cover=self._to_cover(table),
            survey=self._to_survey(table),
            watch=self._to_watch(table),
        )

    # -- events

    def watch(self, kinds: Iterable[str]) -> None:
        watched = frozenset(kind for kind in kinds if kind.startswith(CODE))
        if watched != self._watched:
            self._watched = watched
            self._breakpoints.watch({key: self._to_watch(table) for key, table in self._tables.items()})

    def _to_watch(self, table: LineTable) -> dict[int, tuple[str, ...]]:
        kinds: dict[int, tuple[str, ...]] = {}
        for kind in sorted(self._watched):
            for offset in self._offsets(table, kind):
                kinds[offset] = (*kinds.get(offset, ()), kind)
        return kinds

    def _offsets(self, table: LineTable, site: str) -> list[int]:
        current = moved.follow(table, self._followed[site]) if site in self._followed else site
        return _cached_offsets(table, current) if current else []

    def to_interleave(self, params: Mapping[str, Parameter], seed: int) -> dict[str, dict[int, str]]:
        """The lines at which the fault ``interleave`` may hold threads. For each binary: offset -> site."""
        named = named_places(params)
        random = Random(seed)
        found = {}
        for key, table in self._tables.items():
            if named:
                found[key] = {at: site for site in named if site.startswith(CODE) for at in self._offsets(table, site)}
            else:
                sites = _sample(table, float(params["share"]), random)
                found[key] = {at: site for site in sites for at in table.offsets(site)}
        return found

    def follow(self, lines: Iterable[SourceLine]) -> None:
        """Let these sites stand for their lines wherever an edit has moved them."""
        self._followed = {line.site: line for line in lines}

    def source_lines(self, plan: Plan) -> list[SourceLine]:
        """The positions of the lines that the plan waits for, for ``follow`` in a later build."""
        events = {site for fault in plan.faults for _, site in _named_sites(fault)}
        lines = []
        for site in sorted(event for event in events if event.startswith(LINE)):
            located = (moved.locate(table, site) for table in self._tables.values())
            if line := self._followed.get(site) or next(filter(None, located), None):
                lines.append(line)
        return lines

    def validate_sites(self, plan: Plan) -> None:
        """Raises UserError if a user-written fault is triggered by a source line that no running program has."""
        if any(fault.kind == "upgrade" for fault in plan.faults):
            return  # the line may be in the upgraded program, which has not started yet
        tables = list(self._tables.values())
        for index, fault in enumerate(plan.faults):
            for field, kind in _named_sites(fault):
                if kind in self._followed or fault.scenario or not kind.startswith(CODE):
                    continue
                if why := site_error(kind, tables):
                    raise UserError(f"faults[{index}].{field}: {why}")

    def describe(self, place: CoverageHit) -> dict[str, str]:
        """The ``function`` and ``line`` at this place, as far as they are known."""
        table = self._tables[place.table]
        entry = max((offset for offset in table.entries if offset <= place.offset), default=None)
        if entry is None:
            return {}
        function = table.outline.functions[table.entries[entry]]
        if place.offset >= entry + function.size:
            return {}
        start = max((offset for offset in table.lines_at if entry <= offset <= place.offset), default=None)
        site = "" if start is None else table.sites[table.lines_at[start][-1]]
        return {"function": function.name, "line": site.removeprefix(LINE) if site.startswith(LINE) else ""}

    # -- survey

    def survey(self, skip: Collection[str] | None) -> None:
        self._skip = None if skip is None else frozenset(skip)
        self._breakpoints.survey({key: self._to_survey(table) for key, table in self._tables.items()})

    def _to_survey(self, table: LineTable) -> list[int]:
        if self._skip is None:
            return []
        return _offsets_except(table, {line for line, site in enumerate(table.sites) if site in self._skip})

    def meetings(self) -> frozenset[str]:
        return frozenset(table.sites[line] for table in self._tables.values() for line in table.meetings)

    def hits(self) -> list[tuple[int, int, str]]:
        """The time, node and site of each hit of the survey since the last call."""
        skipped = self._skip or ()
        found = []
        for time_ns, node, key, offset in self._breakpoints.take_surveyed():
            table = self._tables[key]
            for line in table.lines_at[offset]:
                site = table.sites[line]
                if site not in skipped:
                    found.append((time_ns, node, site))
        return found

    # -- coverage

    def _to_cover(self, table: LineTable) -> list[int]:
        """Return the offsets that need coverage breakpoints.

        Before the first fault, include lines seen only under faults.
        """
        if self._known is None:
            return []
        known = self._known.programs.get(table.key, ProgramCoverage(b""))
        return _offsets_except(table, from_bits(known.reached if self._faults_began else known.without_faults))

    def fault_begins(self) -> None:
        if not self._faults_began:
            self._faults_began = True
            wanted = {key: self._to_cover(table) for key, table in self._tables.items()}
            self._hits_before_faults = self._breakpoints.take_covered(wanted)

    def write_coverage(self, directory: Path) -> None:
        if self._known is None or not any(table.lines_at for table in self._tables.values()):
            return
        late = self._breakpoints.take_covered({})
        early = self._hits_before_faults if self._faults_began else late
        programs = {
            key: ProgramCoverage(_packed(table), _bits(table, early + late), _bits(table, early))
            for key, table in self._tables.items()
            if table.lines_at
        }
        partial = any(key in self._known.programs for key in programs)
        (directory / coverage.FILE).write_bytes(msgspec.json.encode(Coverage(programs, partial)))


def _named_sites(fault: Fault) -> list[tuple[str, str]]:
    """The field and the value of everything in a fault that may name a line."""
    places = [("params.at", place) for place in named_places(fault.params)]
    return [("trigger", event_of(fault.trigger)), ("until", event_of(fault.until)), *places]


def _sample(table: LineTable, share: float, random: Random) -> list[str]:
    """That share of the lines at which threads meet, and a smaller one of all lines, for races without locks."""
    meetings = random.sample(table.meetings, math.ceil(share * len(table.meetings)))
    others = random.sample(range(len(table.sites)), math.ceil(share * OTHER_LINES * len(table.sites)))
    return [table.sites[line] for line in (*meetings, *others)]


def _read(binary: Binary, tracer_root: Path, own: OwnCode) -> LineTable | None:
    """Read a binary's line table.

    Returns None if neither the binary nor its libraries count as the system's own code.
    """
    file, root = (tracer_root / path.lstrip("/") for path in (binary.file, binary.root))
    program = binary.program
    if not own.include and not own.has_program(program):
        return None
    with suppress(OSError):  # a program may be executable and yet not readable
        if binary.path == binary.program:
            if own.has_program(program):
                return binaries.read_table(file, binary.path, root, own)
            return EMPTY
        if re.match(r"ld-.*\.so", Path(binary.path).name):
            return binaries.loader_table(file)
        wanted = own.has_library(binary.path, program)
        if wanted is not False:
            return binaries.read_table(file, binary.path, root, own, needs_debug=wanted is None)
    return None


@lru_cache(maxsize=16)
def _packed(table: LineTable) -> bytes:
    return coverage.pack_outline(table.outline)


def _offsets_except(table: LineTable, skipped: set[int]) -> list[int]:
    """The offsets that have a line outside ``skipped``."""
    return [offset for offset, lines in table.lines_at.items() if not skipped.issuperset(lines)]


def _bits(table: LineTable, hits: list[CoverageHit]) -> bytes:
    lines = (line for key, offset in hits if key == table.key for line in table.lines_at[offset])
    return to_bits(lines, len(table.outline.lines))
