"""The table of steps, contexts and faults (``harness/programs/servers/storm/table``), for a campaign's summary and page."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from harness.record.search_files import read_sites
from harness.text.plurals import count
from nemesis.search_memory.table.cells import State
from nemesis.search_memory.table.counts import MAX_ROWS, MAX_SITUATIONS
from nemesis.search_memory.table.situations import all_cells
from nemesis.search_memory.table.summary import NamedCell, TableSummary, summarize
from nemesis.triggers.single_call import REQUEST_WAYS, WAYS

MAX_STEPS_NAMED = 3
LEGEND = {
    State.PASSED: ("✓", "recovered"),
    State.FAILED: ("✗", "failed"),
    State.SUSPECT: ("~", "in a run that failed elsewhere"),
    State.UNCHECKED: ("?", "injected, but not verified"),
    State.UNREACHED: ("∅", "not reached"),
    State.OPEN: ("·", "not tried yet"),
}


@dataclass(frozen=True)
class FailedRun:
    seed: int
    link: str
    """Its report or folder, relative to the campaign. Empty if the run was not kept."""


@dataclass(frozen=True)
class TableView:
    sentence: str
    faults: dict[str, str]
    """The columns, each with its meaning."""
    states: dict[str, dict[str, dict[str, State]]]
    """The state of each cell, keyed by context, step and fault."""
    failed_runs: dict[tuple[str, str, str], FailedRun]
    legend = LEGEND


def table_view(directory: Path) -> TableView | None:
    memory = read_sites(directory)
    summary = summarize(memory.table) if memory else None
    if memory is None or summary is None:
        return None
    states: dict[str, dict[str, dict[str, State]]] = defaultdict(dict)
    failed_runs = {}
    for entry in all_cells(memory.table):
        if entry.failed_run is not None:
            failed_runs[entry.context, entry.cell.step, entry.cell.way] = _failed_run(directory, *entry.failed_run)
        states[entry.context].setdefault(entry.cell.step, {})[entry.cell.way] = entry.state
    used = {way for steps in states.values() for ways in steps.values() for way in ways}
    faults = {name: way.about for name, way in WAYS.items() if name in used}
    return TableView(_sentence(summary), faults, dict(states), failed_runs)


def _failed_run(directory: Path, seed: int, crash_test: int) -> FailedRun:
    pattern = f"failure-*-test{crash_test}-{seed}" if crash_test else f"failure-*[!0-9]-{seed}"
    run = next(directory.glob(pattern), None)
    if run is None:
        return FailedRun(seed, "")
    has_report = (run / "report.html").is_file()
    return FailedRun(seed, f"{run.name}/report.html" if has_report else f"{run.name}/")


def table_lines(table: TableSummary) -> list[str]:
    lists = {
        "failed cells": table.failed_cells,
        "cells not verified": table.unchecked_cells,
        "cells not reached": table.unreached_cells,
    }
    return [
        f"table: {_sentence(table)}",
        *(f"{label}: {named_cells(cells)}" for label, cells in lists.items() if cells),
    ]


def named_steps(table: TableSummary) -> str:
    """The search knows further steps, such as log lines, so these are called by their kind."""
    numbers = {"file operation": table.steps - table.request_steps, "request": table.request_steps}
    return " and ".join(count(number, noun) for noun, number in numbers.items() if number)


def _sentence(table: TableSummary) -> str:
    pairs = f", and {count(table.pairs, 'pair')} of cells" if table.pairs else ""
    tested = f"{table.filled:,} of {count(table.cells, 'cell')} at {named_steps(table)}{pairs}"
    left_out = f" Left out: {'; '.join(table.left_out)}." if table.left_out else ""
    return f"{'; '.join([tested, *_results(table)])}.{left_out}"


def _results(table: TableSummary) -> Iterator[str]:
    if table.first_pass_steps and not table.is_complete:
        yield _first_pass(table)
    if table.crashes or table.untested_crashes:
        yield f"{table.crashes:,} of {table.crashes + table.untested_crashes:,} crashes were tested"
    if table.always_recovered and table.strikes:
        yield _recoveries(table)
    for state, (_, meaning) in LEGEND.items():
        if state not in (State.PASSED, State.OPEN) and (number := getattr(table, state)):
            yield f"{number:,} {meaning}"
    if table.is_truncated:
        yield f"the table holds only {MAX_ROWS:,} rows and {MAX_SITUATIONS:,} crash points, so further steps were left out"
    if table.is_complete:
        yield "no cell is left to try"
    elif table.open or table.is_truncated:
        yield "--continue goes on with it"
    else:
        yield "none is left to try, but --continue looks for further steps on the disk"


def _first_pass(table: TableSummary) -> str:
    steps = count(table.first_pass_steps, "step")
    if table.is_first_pass_done:
        return f"the first pass is done (a crash at {steps})"
    return f"the first pass has tried a crash at {table.first_pass_tried:,} of {steps}"


def _recoveries(table: TableSummary) -> str:
    faults = table.strikes + table.pairs
    if not table.crashes:
        return f"it recovered from {count(faults, 'fault')}"
    others = faults - table.crashes
    return f"it recovered from these and from {count(others, 'other fault')}" if others else "it recovered from these"


def _listed(faults: Sequence[str]) -> str:
    return "every fault" if set(faults) == set(REQUEST_WAYS) else ", ".join(faults)


def named_cells(cells: Sequence[NamedCell]) -> str:
    faults = defaultdict(list)
    for cell in cells:
        faults[f"`{cell.step}` in {cell.context}"].append(cell.fault)
    named = [f"{_listed(faults[place])} at {place}" for place in list(faults)[:MAX_STEPS_NAMED]]
    if len(faults) > MAX_STEPS_NAMED:
        named.append("the report has the others")
    return "; ".join(named)
