"""The state of the table in numbers, as a campaign's result has it."""

from collections import Counter
from collections.abc import Iterator, Sequence

import msgspec

from harness.text.plurals import plural
from nemesis.search_memory.table import first_pass
from nemesis.search_memory.table.cells import LARGE_VALUES, REQUESTS, Entry, State, entries
from nemesis.search_memory.table.counts import Table
from nemesis.search_memory.table.situations import FIRST_START, REPLAYED, ListedCell, all_cells
from nemesis.triggers.single_call import FILE_WAYS, REQUEST_WAYS

MAX_NAMED = 100


class NamedCell(msgspec.Struct, frozen=True):
    step: str
    context: str
    fault: str


class TableSummary(msgspec.Struct, frozen=True):
    """The fields from ``passed`` to ``open`` count the cells in each ``State`` of ``cells.py``."""

    steps: int
    cells: int
    filled: int
    """The cells whose fault has struck, and whose checks have followed: the passed, failed and suspect ones."""
    passed: int
    failed: int
    suspect: int
    unchecked: int
    unreached: int
    open: int
    is_complete: bool
    """Whether every route was surveyed, and no cell is open. The cells are a sample: see ``left_out``."""
    always_recovered: bool
    """Whether every strike, including those of pairs, was verified in a run that passed."""
    is_truncated: bool
    """Whether some steps were left out, because the table had reached its size limit."""
    faults: list[str]
    """The faults that are tried at the steps."""
    strikes: int
    """How many single faults hit their step."""
    misses: int
    """How many missed it."""
    pairs: int
    """How many pairs of faults hit their steps. Pairs are tried only at an application's requests."""
    failed_cells: list[NamedCell]
    unchecked_cells: list[NamedCell]
    unreached_cells: list[NamedCell]
    """Each of these lists has at most ``MAX_NAMED``."""
    request_steps: int = 0
    """How many of the steps are requests to other services."""
    left_out: list[str] = []
    """What none of the cells tests."""
    crashes: int = 0
    """How many of the strikes were crash tests."""
    situations: int = 0
    """In how many different situations those were."""
    untested_crashes: int = 0
    """How many more crashes are known to leave other bytes, or may do so."""
    first_pass_steps: int = 0
    """The known steps that the first pass gives a kill or a power cut."""
    first_pass_tried: int = 0
    is_first_pass_done: bool = False
    """Whether it has tried each of them. A later run may find further steps."""


def summarize(table: Table) -> TableSummary | None:
    """None if the table has no cell."""
    listed = all_cells(table)
    if not listed:
        return None
    states = [entry.state for entry in listed]
    totals = Counter(states)
    rows = [row for section in table.sections.values() for row in section.rows.values()]
    all_counts = [counts for row in rows for counts in row.ways.values()]
    all_counts += [counts for tested in table.situations.values() for counts in tested.results.values()]
    crashed = [tested for tested in table.situations.values() if tested.context != REPLAYED]
    crashes = [sum(counts.strikes for counts in tested.results.values()) for tested in crashed]
    live = entries(table)
    first_pass_tried, first_pass_steps = first_pass.progress(table)

    def named(wanted: State) -> list[NamedCell]:
        found = [entry for entry, state in zip(listed, states, strict=True) if state == wanted]
        return [NamedCell(entry.cell.step, entry.context, entry.cell.way) for entry in found[:MAX_NAMED]]

    return TableSummary(
        steps=len({entry.cell.step for entry in listed}),
        cells=len(listed),
        filled=totals[State.PASSED] + totals[State.FAILED] + totals[State.SUSPECT],
        passed=totals[State.PASSED],
        failed=totals[State.FAILED],
        suspect=totals[State.SUSPECT],
        unchecked=totals[State.UNCHECKED],
        unreached=totals[State.UNREACHED],
        open=totals[State.OPEN],
        is_complete=not totals[State.OPEN] and all(table.surveys.values()) and not table.is_truncated,
        always_recovered=all(counts.strikes == counts.passed for counts in (*all_counts, table.pairs)),
        is_truncated=table.is_truncated,
        faults=list(dict.fromkeys([*table.ways, *(entry.cell.way for entry in listed)])),
        strikes=sum(counts.strikes for counts in all_counts),
        misses=sum(counts.missed for counts in all_counts),
        pairs=table.pairs.strikes,
        failed_cells=named(State.FAILED),
        unchecked_cells=named(State.UNCHECKED),
        unreached_cells=named(State.UNREACHED),
        request_steps=len({entry.cell.step for entry in live if entry.context.route == REQUESTS}),
        left_out=list(_left_out(live, listed, has_crash_tests=any(crashes))),
        crashes=sum(crashes),
        situations=sum(map(bool, crashes)),
        untested_crashes=sum(len(tested.waiting) for tested in crashed),
        first_pass_steps=first_pass_steps,
        first_pass_tried=first_pass_tried,
        is_first_pass_done=0 < first_pass_steps == first_pass_tried,
    )


def _left_out(live: Sequence[Entry], listed: Sequence[ListedCell], *, has_crash_tests: bool) -> Iterator[str]:
    yield "the other calls at these steps"
    yield "steps that the search has not seen"
    has_first_start = any(entry.context == FIRST_START for entry in listed)
    yield "errors in the first start" if has_first_start else "the first start"
    if has_crash_tests:
        yield "some older keys after each crash"
    routes = {entry.context.route for entry in live}
    ways: list[str] = []
    if any(entry.cell.way in FILE_WAYS for entry in listed):
        ways += FILE_WAYS
        if LARGE_VALUES not in routes:
            yield "large values"
    if REQUESTS in routes:
        ways += REQUEST_WAYS
        yield "work that comes less than once a minute"
    used = {entry.cell.way for entry in listed}
    if unused := [way for way in ways if way not in used]:
        noun = plural(len(unused), "fault")
        yield f"the {noun} {', '.join(unused)}"
