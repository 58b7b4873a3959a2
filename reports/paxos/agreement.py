"""The agreement view: a grid with a row for each node (*learner*) and a column for each slot of the Paxos log.

It shows which slots a node knows, and where nodes differ. For other systems, the columns are the keys that an
``agreement`` pattern finds in their logs.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import TYPE_CHECKING, NamedTuple

import numpy as np
import numpy.typing as npt

from harness.checkers.blackbox.log_agreement import claims
from reports.model import RunModel
from reports.wording import joined, value_text

if TYPE_CHECKING:
    import pandas as pd

WIDTH = 900
GUTTER = 84
MAX_CELLS = 272
"""Cells per learner. With more slots, a cell stands for several and shows the worst state among them."""
MAX_SLOTS = 20_000_000
"""Nothing is drawn if the slot numbers span more than this, because one of them is then probably corrupt."""
MAX_MISMATCHES = 20
STATES = ("known", "snapshot", "gap", "mismatch")
"""What a learner can have in a slot, from best to worst."""


@dataclass(frozen=True)
class Cell:
    x: float
    width: float
    state: str
    title: str


@dataclass(frozen=True)
class Mismatch:
    slot: int | str
    values: tuple[tuple[str, str], ...]
    """For each distinct value: (the learners that learned it, the value as text)."""


class LearnerRow(NamedTuple):
    name: str
    cells: tuple[Cell, ...]
    known: int
    missing: int


@dataclass(frozen=True)
class Slots:
    """The grid. Each cell stands for ``per_cell`` slots."""

    first: int | str
    last: int | str
    per_cell: int
    learners: tuple[LearnerRow, ...]
    mismatches: tuple[Mismatch, ...]
    mismatch_total: int
    name: str = "slot"
    """The meaning of the columns: slots, or the keys of a log pattern."""


def slots(model: RunModel) -> Slots | None:
    """None if no learner recorded a slot, or the slot numbers span more than ``MAX_SLOTS``."""
    return _grid(model.learned, model.agents, model.covered, lambda value: value_text(model.values[value]))


def log_grids(model: RunModel) -> list[Slots]:
    """A grid like that of ``slots`` for each ``agreement`` log pattern of the system file that matched a line."""
    import pandas as pd

    grids = []
    for name, pattern in model.declared.agreement.items():
        found = claims(model.logs, pattern)
        keys = list(dict.fromkeys(key for _, key, _ in found))
        if all(key.isdecimal() for key in keys):
            keys.sort(key=int)
        columns = {key: index for index, key in enumerate(keys)}
        ids: dict[str, int] = {}
        rows = []
        for line, key, value in found:
            claimed = line.source if value is None else value  # without a value, a node claims the key for itself
            value_id = ids.setdefault(claimed, len(ids))
            rows.append((line.source, columns[key], value_id))
        table = pd.DataFrame(rows, columns=["agent", "slot", "value_id"])
        grid = _grid(
            table,
            sorted(set(table["agent"])),
            snapshots={},
            describe=list(ids).__getitem__,
            noun=name,
            label=keys.__getitem__,
        )
        if grid:
            grids.append(grid)
    return grids


def _grid(
    table: pd.DataFrame,
    agents: Sequence[str],
    snapshots: Mapping[str, int],
    describe: Callable[[int], str],
    noun: str = "slot",
    label: Callable[[int], int | str] = int,
) -> Slots | None:
    """``table``: rows of (agent, slot, value_id) in time order. ``describe`` formats a value id, ``label`` a slot.

    ``snapshots``: the highest slot that each agent's snapshot covers. ``noun``: what a column is called.
    """
    if table.empty:
        return None
    slot = table["slot"].to_numpy(np.int64)
    first = int(slot.min())
    last = int(slot.max())
    size = last - first + 1
    if size > MAX_SLOTS:
        return None
    value = table["value_id"].to_numpy(np.int64)
    # This array and ``state`` have one item per column; column 0 is the slot ``first``.
    earliest_value = np.zeros(size, dtype=np.int64)
    earliest_value[slot[::-1] - first] = value[::-1]  # reversed, so that the earliest value of each slot wins
    bad_slots = np.unique(slot[value != earliest_value[slot - first]])
    names = [name for name in agents if name in set(table["agent"])]
    per_cell = (size + MAX_CELLS - 1) // MAX_CELLS
    learners = []
    for name in names:
        state = np.full(size, STATES.index("gap"), dtype=np.int8)
        covered = snapshots.get(name, first - 1)
        state[: max(0, covered - first + 1)] = STATES.index("snapshot")
        learned_columns = slot[(table["agent"] == name).to_numpy()] - first
        state[learned_columns] = STATES.index("known")
        gaps = int((state == STATES.index("gap")).sum())
        state[np.intersect1d(bad_slots - first, learned_columns)] = STATES.index("mismatch")
        cells = _cells(state, per_cell, first, noun, label)
        learners.append(LearnerRow(name, cells, known=len(np.unique(learned_columns)), missing=gaps))
    mismatches = (
        Mismatch(label(bad), _values_in_slot(table, bad, describe)) for bad in bad_slots[:MAX_MISMATCHES].tolist()
    )
    return Slots(label(first), label(last), per_cell, tuple(learners), tuple(mismatches), len(bad_slots), noun)


def _cells(
    state: npt.NDArray[np.int8], per_cell: int, first: int, noun: str, label: Callable[[int], int | str]
) -> tuple[Cell, ...]:
    """Adjacent cells of the same state are merged."""
    starts = np.arange(0, len(state), per_cell)
    worst = np.maximum.reduceat(state, starts)
    scale = (WIDTH - GUTTER) / len(worst)
    edges = np.concatenate(([0], np.flatnonzero(np.diff(worst)) + 1, [len(worst)]))
    found = []
    for begin, end in pairwise(edges.tolist()):
        low = first + begin * per_cell
        high = min(first + end * per_cell, first + len(state)) - 1
        what = STATES[int(worst[begin])]
        where = f"{noun} {label(low)}" + ("" if low == high else f" to {label(high)}")
        found.append(Cell(GUTTER + begin * scale, max(1.0, (end - begin) * scale), what, f"{where}: {what}"))
    return tuple(found)


def _values_in_slot(table: pd.DataFrame, slot: int, describe: Callable[[int], str]) -> tuple[tuple[str, str], ...]:
    groups = table[table["slot"] == slot].groupby("value_id", sort=False)["agent"]
    return tuple((joined(agents.unique().tolist()), describe(int(str(value_id)))) for value_id, agents in groups)
