"""Lists the cells that a campaign tests outside its runs: crashes on copies of the disks, and errors in a replay.

A crash at a write to the log may do no harm on a new node, and lose data once there is a snapshot. Each such state of
the node is a *situation* (``harness/programs/virtual/disk/situations.py``). A cell stays open until all of its
situations have been tested.
"""

from collections import defaultdict
from collections.abc import Iterator
from typing import NamedTuple

from nemesis.search_memory.table.cells import State, entries
from nemesis.search_memory.table.counts import Table, Tested
from nemesis.triggers.single_call import Cell

FIRST_START = "first start"
REPLAYED = "a replay"
"""The context of the errors at steps that no live run has reached."""


class ListedCell(NamedTuple):
    context: str
    cell: Cell
    state: State
    failed_run: tuple[int, int] | None
    """The seed, and the number of the crash test or 0."""


def all_cells(table: Table) -> list[ListedCell]:
    outside = list(_cells_of_situations(table))
    replayed = {one.cell for one in outside if one.context == REPLAYED}
    live = []
    for entry in entries(table):
        if entry.state != State.UNREACHED or entry.cell not in replayed:
            seed = entry.row.failed_seeds.get(entry.cell.way)
            live.append(ListedCell(entry.context.name, entry.cell, entry.state, None if seed is None else (seed, 0)))
    return [*live, *outside]


def _cells_of_situations(table: Table) -> Iterator[ListedCell]:
    by_cell: dict[tuple[str, Cell], list[Tested]] = defaultdict(list)
    for tested in table.situations.values():
        for way in dict.fromkeys([*tested.results, *tested.waiting]):
            by_cell[tested.context, Cell(tested.step, way)].append(tested)
    for (context, cell), situations in by_cell.items():
        failed_run = next((one.failed_runs[cell.way] for one in situations if cell.way in one.failed_runs), None)
        yield ListedCell(context, cell, _state(situations, cell.way), failed_run)


def _state(situations: list[Tested], way: str) -> State:
    """The worst among the situations."""
    results = [one.results[way] for one in situations if way in one.results]
    if any(counts.failed for counts in results):
        return State.FAILED
    if any(way in one.waiting for one in situations):
        return State.OPEN
    if any(counts.suspect for counts in results):
        return State.SUSPECT
    if any(counts.unchecked for counts in results):
        return State.UNCHECKED
    return State.PASSED if all(counts.passed for counts in results) else State.UNREACHED
