"""Works out from the stored counts which cells the table has, and which of them have passed, failed or are still open.

If most starts sync the log, that sync gets cells in the context "start". A step is listed in each context that usually
reaches it. Periodic work, such as a snapshot, falls into various contexts by accident. So a step that no context
usually reaches is listed only once, where the chance is best.
"""

from collections.abc import Collection, Iterator
from enum import StrEnum
from functools import lru_cache
from typing import NamedTuple

from msgspec.structs import replace

from nemesis.search_memory.kinds import ACTION, CRASHES
from nemesis.search_memory.memory import ELECTION, ELSEWHERE, JOIN, QUIET, STEADY, SURGE, TRANSFER, WITHOUT_FAULTS
from nemesis.search_memory.table.counts import THEN_POWER_CUT, Context, Counts, Row, Section, Table
from nemesis.search_memory.tuning import MOST_MISSES
from nemesis.triggers.call_marks import AFTER_SMALL_WRITE, LAST, LAST_GROWING, LAST_IN_A_ROW, Mark
from nemesis.triggers.request_steps import ANY, RequestStep
from nemesis.triggers.single_call import FILE_WAYS, WAYS, Cell
from nemesis.triggers.sites import operation_of

START = "start"
FIRST_REQUESTS = "first requests"
SHUTDOWN = "shutdown"
LARGE_VALUES = "large values"
REPLACED_VALUES = "replaced large values"
REQUESTS = "requests"
"""The route of an application's requests to other services."""
MAX_STRIKES = 2
"""A cell whose strike has had no clear result gets this many."""
ANY_CALL = "eio-once"
"""The way that fits every call, and fails no other. It hits a step's first call, and then the marked ones."""
SMALL_THEN_POWER_CUT = f"{AFTER_SMALL_WRITE}, {THEN_POWER_CUT}"
"""The next append would repair the page of a small write."""
SECOND_THEN_POWER_CUT = f"second call, {THEN_POWER_CUT}"
"""A commit may sync one file twice: its data, and then the record that makes the data valid."""


class State(StrEnum):
    OPEN = "open"
    PASSED = "passed"
    """The fault struck, and all checks after it passed."""
    FAILED = "failed"
    """A run broke a rule after the fault."""
    SUSPECT = "suspect"
    """The run failed at another time, or an image failed like one that is already reported."""
    UNCHECKED = "unchecked"
    """The checks proved nothing, as when the node was excused for staying down."""
    UNREACHED = "unreached"
    """The fault missed its call."""


class Entry(NamedTuple):
    """A cell in its context."""

    section: Section
    cell: Cell
    counts: Counts

    @property
    def context(self) -> Context:
        return self.section.context

    @property
    def row(self) -> Row:
        return self.section.rows[self.cell.step]

    @property
    def is_usual(self) -> bool:
        return 0 < self.section.visits < 2 * self.counts.seen

    @property
    def state(self) -> State:
        counts = self.counts
        if counts.failed:
            return State.FAILED
        if counts.passed:
            return State.PASSED
        if counts.suspect:
            return State.SUSPECT
        if counts.unchecked:
            return State.UNCHECKED if counts.unchecked + counts.missed >= MAX_STRIKES else State.OPEN
        return State.UNREACHED if self.misses >= MOST_MISSES or self.context.route == ELSEWHERE else State.OPEN

    @property
    def misses(self) -> int:
        """Until some fault has struck the step, a miss counts for all the cells that it must have missed too."""
        missed = 0
        for way, counts in self.row.ways.items():
            if counts.strikes:
                return self.counts.missed
            if counts.missed and (needs_growth(self.cell.way) or not needs_growth(way)):
                missed += counts.missed
        return missed

    @property
    def is_due(self) -> bool:
        state = self.state
        deserves_retry = state == State.SUSPECT and self.counts.strikes + self.counts.missed < MAX_STRIKES
        return state == State.OPEN or deserves_retry


def is_live(way: str) -> bool:
    """Whether the table plays it. Crashes at a file's steps are tested from crash images."""
    return way not in FILE_WAYS or WAYS[way].kind not in CRASHES


def needs_growth(way: str) -> bool:
    """A full disk fails only the calls that need more space."""
    return WAYS[way].kind == "disk_full"


def entries(table: Table) -> list[Entry]:
    plain = _plain_entries(table)
    steady = {entry.cell.step for entry in plain if entry.context.route == STEADY and entry.is_usual}
    survived = (entry for entry in plain if entry.counts.passed or entry.counts.suspect)
    return [
        *plain,
        *_request_entries(table),
        *(variant for entry in survived for variant in _variants(table, entry, steady)),
    ]


def _request_entries(table: Table) -> list[Entry]:
    """All of them, except the failed guesses at the way to a request that has a better row."""
    known = [entry for entry in _sighted(table) if entry.context.route == REQUESTS]
    reached = {(entry.context, entry.cell.step) for entry in known if entry.state != State.UNREACHED}

    def request(entry: Entry) -> tuple[str, str]:
        return entry.context.role, RequestStep.parse(entry.cell.step).name

    listed = [entry for entry in known if (entry.context, entry.cell.step) in reached]
    has_route = set(map(request, listed))
    unreached = {}
    for entry in (entry for entry in known if (entry.context, entry.cell.step) not in reached):
        is_guess = RequestStep.parse(entry.cell.step).previous == ANY
        if not (is_guess and request(entry) in has_route):
            unreached[entry.context.role, entry.cell] = entry
    return [*listed, *unreached.values()]


def _variants(table: Table, entry: Entry, steady_steps: Collection[str]) -> Iterator[Entry]:
    """The cells that repeat one which has passed: at a later call of its step, or with an earlier power cut."""
    step, way = entry.cell
    marks = _marks_for(table, entry)
    is_wanted = {name: entry.counts.seen < 2 * mark.seen for name, mark in marks.items()}
    if entry.context.route == START:  # only some starts have several logs to read
        is_wanted |= {name: name in marks for name in (LAST, LAST_IN_A_ROW)}
    if step in steady_steps or entry.context.route in (*WITHOUT_FAULTS, LARGE_VALUES, REPLACED_VALUES):
        is_wanted |= {LAST: False, LAST_GROWING: False}  # the load has no last call
    if way == ANY_CALL and entry.context.route == STEADY:
        is_wanted[THEN_POWER_CUT] = table.reads_back
        for name in (SMALL_THEN_POWER_CUT, SECOND_THEN_POWER_CUT):
            is_wanted[name] = table.reads_back and name in marks
    for name, wanted in is_wanted.items():
        context = entry.context._replace(variant=name)
        stored = table.sections.get(context.name, Section(context)).rows.get(step, Row())
        counts = replace(stored.ways.get(way, Counts()), seen=entry.counts.seen, calls=entry.counts.calls)
        if counts.strikes or (wanted and entry.is_usual):
            row = replace(entry.row, ways={way: counts}, failed_seeds=stored.failed_seeds, marks=marks)
            yield Entry(Section(context, entry.section.visits, {step: row}), entry.cell, counts)


def _marks_for(table: Table, entry: Entry) -> dict[str, Mark]:
    """The marked calls that the cell's way can hit, by the name of their variant."""
    step, way = entry.cell
    marks = dict(entry.row.marks)
    last_growing = marks.pop(LAST_GROWING, None)
    if way != ANY_CALL:
        return {LAST_GROWING: last_growing} if last_growing and way == "enospc-once" else {}
    small = marks.pop(AFTER_SMALL_WRITE, None)
    if entry.context.route == STEADY:
        surge = table.sections.get(entry.context._replace(route=SURGE).name)
        if surge and step in surge.rows:  # it has seen many more requests
            small = surge.rows[step].marks.get(AFTER_SMALL_WRITE, small)
        if small:
            marks[SMALL_THEN_POWER_CUT] = small
        if operation_of(step) == "sync":
            marks[SECOND_THEN_POWER_CUT] = Mark(position=2)
    return marks


def _plain_entries(table: Table) -> list[Entry]:
    known = [entry for entry in _sighted(table) if entry.context.route != REQUESTS]
    usual = {(entry.context.route, entry.cell) for entry in known if entry.is_usual}
    steady_steps = {cell.step for route, cell in usual if route == STEADY}

    def belongs(entry: Entry) -> bool:
        if entry.context.route == LARGE_VALUES:  # its few writes cause periodic work only by chance
            return entry.is_usual and entry.cell.step in steady_steps
        return entry.is_usual and not any((route, entry.cell) in usual for route in _included_routes(entry.context))

    listed: list[Entry] = []
    unlisted: list[Entry] = []
    for entry in known:
        group = listed if entry.counts.strikes or belongs(entry) else unlisted
        group.append(entry)
    covered = {entry.cell for entry in listed}
    # A start may take the same steps as periodic work, but in other code.
    covered -= {entry.cell for entry in known if _is_under_load(entry) and entry.section.visits}
    covered |= {entry.cell for entry in listed if _is_under_load(entry)}
    usual_steps = {cell.step for _, cell in usual}
    routed_steps = {entry.cell.step for entry in known if entry.context.route != ELSEWHERE}

    def is_superseded(entry: Entry) -> bool:
        """Whether it is a chance sighting of a step to which a better route is known."""
        better = routed_steps if entry.context.route == ELSEWHERE else usual_steps
        return not entry.section.visits and entry.cell.step in better

    others = sorted(
        (entry for entry in unlisted if entry.cell not in covered and not is_superseded(entry)), key=_promise
    )
    most_promising = {entry.cell: entry for entry in others}
    return [*listed, *most_promising.values()]


def _sighted(table: Table) -> Iterator[Entry]:
    is_surveyed = all(table.surveys.values())
    for section in table.sections.values():
        if section.context.route == ELSEWHERE and not is_surveyed:  # a survey will find a route to most of its steps
            continue
        for step, row in section.rows.items():
            for way, counts in row.ways.items():
                if counts.seen and way in table.ways:
                    yield Entry(section, Cell(step, way), counts)


@lru_cache(maxsize=256)
def _included_routes(context: Context) -> tuple[str, ...]:
    """The routes whose work goes on in this context too, where their cells would only be repeated."""
    is_local_action = context.route.startswith(f"{ACTION} ") and not context.leadership
    if context.route in (STEADY, START, FIRST_REQUESTS) or is_local_action:
        return ()
    if context.route in (SHUTDOWN, TRANSFER, JOIN):
        return STEADY, START
    if context.route == ELECTION:  # the old leader may have crashed
        return STEADY, SURGE, START
    return (STEADY, SURGE) if context.route == QUIET else (STEADY,)


def _is_under_load(entry: Entry) -> bool:
    """Whether the node is serving, and not recovering from a fault."""
    context = entry.context
    return context.route in WITHOUT_FAULTS and not context.causes


def _promise(entry: Entry) -> tuple[bool, bool, float]:
    visits = max(entry.section.visits, entry.counts.seen)
    return _is_under_load(entry), entry.state == State.OPEN, entry.counts.seen / (1 + visits + entry.misses)
