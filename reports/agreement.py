"""The agreement view: each node's value per slot (or per key matched in its log), where nodes differ, and who led when."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

import numpy as np
import numpy.typing as npt
import pandas as pd

from harness.checkers.blackbox.log_agreement import claims
from harness.record.rows import Ballot
from reports.model import RunModel, takes_down
from reports.wording import ballot_name, joined, value_text

WIDTH = 900
GUTTER = 84
CELLS_AT_MOST = 272
"""Cells per learner. With more slots, a cell stands for several and shows the worst state among them."""
SLOTS_AT_MOST = 20_000_000
"""Nothing is drawn if the slot numbers span more than this, because one of them is then probably corrupt."""
MISMATCHES_AT_MOST = 20
LEADERSHIPS_AT_MOST = 300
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
    """A leader's term: from the end of phase 1 until the agent steps down, stops or is killed, or until the run ends."""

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
    """None if no learner recorded a slot, or the slot numbers span more than ``SLOTS_AT_MOST``."""
    return _grid(model.learned, model.agents, model.covered, lambda value: value_text(model.values[value]))


def logged(model: RunModel) -> list[Slots]:
    """A grid like that of ``slots`` for each ``agreement`` log pattern of the system file that matched a line."""
    grids = []
    for name, pattern in model.declared.agreement.items():
        found = claims(model.logs, pattern)
        keys = list(dict.fromkeys(key for _, key, _ in found))
        keys = sorted(keys, key=int) if all(key.isdecimal() for key in keys) else keys
        columns = {key: index for index, key in enumerate(keys)}
        ids: dict[str, int] = {}
        rows = [
            (line.source, columns[key], ids.setdefault(line.source if value is None else value, len(ids)))
            for line, key, value in found
        ]
        table = pd.DataFrame(rows, columns=["agent", "slot", "value_id"])
        grid = _grid(table, sorted(set(table["agent"])), {}, list(ids).__getitem__, name, keys.__getitem__)
        grids += [grid] if grid else []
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
    first, last = int(slot.min()), int(slot.max())
    size = last - first + 1
    if size > SLOTS_AT_MOST:
        return None
    value = table["value_id"].to_numpy(np.int64)
    known_value = np.full(size, -1, dtype=np.int64)
    known_value[slot[::-1] - first] = value[::-1]
    bad_slots = np.unique(slot[value != known_value[slot - first]])
    names = [name for name in agents if name in set(table["agent"])]
    per_cell = -(-size // CELLS_AT_MOST)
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
    return Slots(
        first=label(first),
        last=label(last),
        per_cell=per_cell,
        learners=tuple(learners),
        mismatches=tuple(
            Mismatch(label(int(bad)), _values(table, int(bad), describe)) for bad in bad_slots[:MISMATCHES_AT_MOST]
        ),
        mismatch_total=len(bad_slots),
        name=noun,
    )


def _cells(
    state: npt.NDArray[np.int8], per_cell: int, first: int, noun: str, label: Callable[[int], int | str]
) -> tuple[Cell, ...]:
    """Adjacent cells of the same state are merged."""
    starts = np.arange(0, len(state), per_cell)
    worst = np.maximum.reduceat(state, starts)
    scale = (WIDTH - GUTTER) / len(worst)
    edges = np.concatenate(([0], np.flatnonzero(np.diff(worst)) + 1, [len(worst)]))
    found = []
    for begin, end in zip(edges[:-1].tolist(), edges[1:].tolist(), strict=True):
        low, high = first + begin * per_cell, min(first + end * per_cell, first + len(state)) - 1
        what = STATES[int(worst[begin])]
        where = f"{noun} {label(low)}" + ("" if low == high else f" to {label(high)}")
        found.append(Cell(GUTTER + begin * scale, max(1.0, (end - begin) * scale), what, f"{where}: {what}"))
    return tuple(found)


def _values(table: pd.DataFrame, slot: int, describe: Callable[[int], str]) -> tuple[tuple[str, str], ...]:
    rows = table[table["slot"] == slot]
    values = []
    for value_id, group in rows.groupby("value_id", sort=False):
        who = joined(list(dict.fromkeys(group["agent"].tolist())))
        values.append((who, describe(int(str(value_id)))))
    return tuple(values)


def leaders(model: RunModel) -> Leaders:
    """Find the leaderships in the trace. Those that overlap on different agents are *duels*."""
    open_now: dict[str, tuple[Ballot, int]] = {}
    found: list[tuple[str, Ballot, int, int]] = []
    for time, name, what, ballot in _leadership_edges(model):
        if name in open_now:
            held, begin = open_now.pop(name)
            found.append((name, held, begin, time))
        if what == "leader" and ballot is not None:
            open_now[name] = (ballot, time)
    found += [(name, held, begin, model.duration_ns) for name, (held, begin) in open_now.items()]
    found.sort(key=lambda row: row[2])
    duelling: set[int] = set()
    duels = 0
    for index, (name, _, _, end) in enumerate(found):
        for other in range(index + 1, len(found)):
            if found[other][2] >= end:
                break
            if found[other][0] != name:
                duels += 1
                duelling |= {index, other}
    scale = (WIDTH - GUTTER) / model.duration_ns
    began = [item for item in model.protocol if item.event.kind == "prepare"]
    active = {row[0] for row in found} | {item.agent for item in began}
    return Leaders(
        lanes=tuple(name for name in model.agents if name in active),
        leaderships=tuple(
            Leadership(
                agent=name,
                ballot=ballot,
                begin_ns=begin,
                end_ns=end,
                x=GUTTER + begin * scale,
                width=max(2.0, (end - begin) * scale),
                label=ballot_name(ballot),
                duel=index in duelling,
            )
            for index, (name, ballot, begin, end) in enumerate(found[:LEADERSHIPS_AT_MOST])
        ),
        total=len(found),
        duels=duels,
        attempts=tuple(
            Attempt(item.agent, GUTTER + item.time_ns * scale, ballot_name(item.event.ballot), item.time_ns)
            for item in began[:LEADERSHIPS_AT_MOST]
        ),
        attempts_total=len(began),
    )


def _leadership_edges(model: RunModel) -> list[tuple[int, str, str, Ballot | None]]:
    """(time, agent, what, ballot): everything that begins or ends a leadership, in the order of time."""
    edges = [
        (item.time_ns, item.agent, item.event.kind, item.event.ballot)
        for item in model.protocol
        if item.event.kind in ("leader", "step_down", "started", "stopped")
    ]
    edges += [
        (begin_ns, name, fault.kind, None)
        for fault, begin_ns, _ in model.fault_spans(0, model.duration_ns)
        if takes_down(fault.kind)
        for name in fault.targets
    ]
    return sorted(edges, key=lambda edge: edge[0])
