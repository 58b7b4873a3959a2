"""The agreement view: each node's value per slot (or per key matched in its log), where nodes differ,
and who led when."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import TYPE_CHECKING, NamedTuple

import numpy as np
import numpy.typing as npt

from harness.checkers.blackbox.log_agreement import claims
from harness.record.rows import Ballot
from reports.model import RunModel, takes_down
from reports.wording import ballot_name, joined, value_text

if TYPE_CHECKING:
    import pandas as pd

WIDTH = 900
GUTTER = 84
MAX_CELLS = 272
"""Cells per learner. With more slots, a cell stands for several and shows the worst state among them."""
MAX_SLOTS = 20_000_000
"""Nothing is drawn if the slot numbers span more than this, because one of them is then probably corrupt."""
MAX_MISMATCHES = 20
MAX_LEADERSHIPS = 300
STATES = ("known", "snapshot", "gap", "mismatch")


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


@dataclass(frozen=True)
class Slots:
    """A grid with slots as columns. ``learners`` has a row per learner: (name, cells, slots known, slots missing)."""

    first: int | str
    last: int | str
    per_cell: int
    learners: tuple[tuple[str, tuple[Cell, ...], int, int], ...]
    mismatches: tuple[Mismatch, ...]
    mismatch_total: int
    name: str = "slot"
    """What the columns are: slots, or the keys of a log pattern."""


@dataclass(frozen=True)
class Leadership:
    """A leader's term: from the end of phase 1 until the agent steps down, stops or is killed,
    or until the run ends."""

    agent: str
    ballot: Ballot
    begin_ns: int
    end_ns: int
    x: float
    width: float
    label: str
    duel: bool
    """Whether another agent led at the same time."""


@dataclass(frozen=True)
class Attempt:
    """The start of a phase 1, whether or not it succeeded."""

    agent: str
    x: float
    label: str
    time_ns: int


@dataclass(frozen=True)
class Leaders:
    lanes: tuple[str, ...]
    leaderships: tuple[Leadership, ...]
    total: int
    duels: int
    attempts: tuple[Attempt, ...]
    attempts_total: int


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
            claimed = line.source if value is None else value
            value_id = ids.setdefault(claimed, len(ids))
            rows.append((line.source, columns[key], value_id))
        table = pd.DataFrame(rows, columns=["agent", "slot", "value_id"])
        grid = _grid(table, sorted(set(table["agent"])), {}, list(ids).__getitem__, name, keys.__getitem__)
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
    """``table``: rows of (agent, slot, value_id) in time order. ``describe`` formats a value id, ``label`` a slot."""
    if table.empty:
        return None
    slot = table["slot"].to_numpy(np.int64)
    first = int(slot.min())
    last = int(slot.max())
    size = last - first + 1
    if size > MAX_SLOTS:
        return None
    value = table["value_id"].to_numpy(np.int64)
    known_value = np.full(size, -1, dtype=np.int64)
    known_value[slot[::-1] - first] = value[::-1]  # reversed, so that the earliest value of each slot wins
    bad_slots = np.unique(slot[value != known_value[slot - first]])
    names = [name for name in agents if name in set(table["agent"])]
    per_cell = (size + MAX_CELLS - 1) // MAX_CELLS
    learners = []
    for name in names:
        state = np.full(size, STATES.index("gap"), dtype=np.int8)
        covered = snapshots.get(name, first - 1)
        state[: max(0, covered - first + 1)] = STATES.index("snapshot")
        mine = slot[(table["agent"] == name).to_numpy()] - first
        state[mine] = STATES.index("known")
        gaps = int((state == STATES.index("gap")).sum())
        state[np.intersect1d(bad_slots - first, mine)] = STATES.index("mismatch")
        learners.append((name, _cells(state, per_cell, first, noun, label), len(np.unique(mine)), gaps))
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


class _Term(NamedTuple):
    agent: str
    ballot: Ballot
    begin_ns: int
    end_ns: int


def leaders(model: RunModel) -> Leaders:
    """Find the leaderships in the trace. Those that overlap on different agents are *duels*."""
    terms = sorted(_terms(model), key=lambda term: term.begin_ns)
    duelling: set[int] = set()
    duels = 0
    for index, term in enumerate(terms):
        first_later = bisect_left(terms, term.end_ns, key=lambda other: other.begin_ns)
        rivals = [other for other in range(index + 1, first_later) if terms[other].agent != term.agent]
        if rivals:
            duels += len(rivals)
            duelling.update([index, *rivals])
    scale = (WIDTH - GUTTER) / model.duration_ns
    leaderships = []
    for index, (name, ballot, begin, end) in enumerate(terms[:MAX_LEADERSHIPS]):
        x = GUTTER + begin * scale
        width = max(2.0, (end - begin) * scale)
        leaderships.append(
            Leadership(name, ballot, begin, end, x, width, label=ballot_name(ballot), duel=index in duelling)
        )
    began = [item for item in model.protocol if item.event.kind == "prepare"]
    attempts = tuple(
        Attempt(item.agent, GUTTER + item.time_ns * scale, ballot_name(item.event.ballot), item.time_ns)
        for item in began[:MAX_LEADERSHIPS]
    )
    active = {term.agent for term in terms} | {item.agent for item in began}
    lanes = tuple(name for name in model.agents if name in active)
    return Leaders(
        lanes, tuple(leaderships), total=len(terms), duels=duels, attempts=attempts, attempts_total=len(began)
    )


def _terms(model: RunModel) -> Iterator[_Term]:
    # Every edge ends the agent's term, and one with a ballot begins the next.
    edges = [
        (item.time_ns, item.agent, item.event.ballot if item.event.kind == "leader" else None)
        for item in model.protocol
        if item.event.kind in ("leader", "step_down", "started", "stopped")
    ]
    for fault, begin_ns, _ in model.fault_spans(0, model.duration_ns):
        edges += [(begin_ns, name, None) for name in fault.targets if takes_down(fault.kind)]
    leading: dict[str, _Term] = {}
    for time_ns, name, ballot in sorted(edges, key=lambda edge: edge[0]):
        if name in leading:
            yield leading.pop(name)._replace(end_ns=time_ns)
        if ballot is not None:
            leading[name] = _Term(name, ballot, time_ns, model.duration_ns)
    yield from leading.values()
