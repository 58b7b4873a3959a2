"""The agreement view: a grid with a row for each node (*learner*) and a column for each slot of the Paxos log.

It shows which slots a node knows, and where nodes differ. For other systems, the columns are the keys that an
``agreement`` pattern finds in their logs, or the instances of a ``Consensus``.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise
from typing import Any, NamedTuple

import msgspec
import numpy as np
import numpy.typing as npt

from harness.checkers.agreed_log import learned_slots
from harness.checkers.agreement import LearnedValues
from harness.programs.checks.logged_values import claims, has_value, logged_values, with_role
from harness.record.rows import Command
from harness.system_kind import kind_for_stored
from harness.systems.loading.declared import ROLES_NOTE
from harness.text.lists import joined
from reports.model import RunModel
from reports.wording import value_text

WIDTH = 900
GUTTER = 84
"""The least room for the learners' names."""
CHARACTER_WIDTH = 8
MAX_NAME_CHARACTERS = 24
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
    compared: int | None = None
    """How many of them two learners have learned. None if only one may claim each."""
    gutter: int = GUTTER


def slots(model: RunModel) -> Slots | None:
    """None if no learner recorded a slot, or the slot numbers span more than ``MAX_SLOTS``."""
    return kind_for_stored(model.plan).slots(model)


def traced_slots(model: RunModel) -> Slots | None:
    learned = learned_slots(model.protocol.files)
    if not learned.first or max(learned.first) - min(learned.first) >= MAX_SLOTS:
        return None
    snapshots = sorted((step.agent, step.event.slot) for step in model.protocol.steps("installed"))
    return grid(
        learned,
        "slot",
        columns=range(min(learned.first), max(learned.first) + 1),
        labels={name: name for name in model.agents if name in learned.known},
        describe=lambda value: value_text(msgspec.msgpack.decode(value, type=tuple[Command, ...])),
        snapshots=dict(snapshots),  # sorted, so each agent's highest slot wins
    )


def log_grids(model: RunModel) -> list[Slots]:
    """A grid like that of ``slots`` for each ``agreement`` log pattern of the system file that matched a line."""
    roles = next((row.evidence for row in model.notes(ROLES_NOTE)), {})
    grids = []
    for name, pattern in model.declared.agreement.items():
        learned = logged_values(claims(model.logs, pattern))
        if learned.first:
            labels = {learner: with_role(learner, roles) for learner in sorted(learned.known)}
            found = grid(learned, name, ordered_instances(learned), labels)
            grids.append(found if has_value(pattern) else replace(found, compared=None))
    return grids


def ordered_instances(learned: LearnedValues[str, Any]) -> list[str]:
    are_numbers = all(instance.isdecimal() for instance in learned.first)
    return sorted(learned.first, key=int) if are_numbers else list(learned.first)


def grid(
    learned: LearnedValues[Any, Any],
    noun: str,
    columns: Sequence[Any],
    labels: Mapping[str, str],
    describe: Callable[[Any], str] = str,
    snapshots: Mapping[str, int] | None = None,
) -> Slots:
    """``columns``: the instances, each of which is called a ``noun``. ``labels``: learner -> the name of its row.

    ``describe`` formats a value. ``snapshots``: the highest slot that each learner's snapshot covers.
    """
    column_of = {instance: column for column, instance in enumerate(columns) if instance in learned.first}
    per_cell = (len(columns) + MAX_CELLS - 1) // MAX_CELLS
    name_characters = min(MAX_NAME_CHARACTERS, max(map(len, labels.values())))
    gutter = max(GUTTER, CHARACTER_WIDTH * (name_characters + 2))
    rows = []
    for learner, label in labels.items():
        known = learned.known.get(learner, set())
        state = np.full(len(columns), STATES.index("gap"), dtype=np.int8)
        if snapshots and learner in snapshots:
            state[: max(0, snapshots[learner] - columns[0] + 1)] = STATES.index("snapshot")
        state[[column_of[instance] for instance in known]] = STATES.index("known")
        state[[column_of[instance] for instance in known & learned.conflicts.keys()]] = STATES.index("mismatch")
        gaps = int((state == STATES.index("gap")).sum())
        rows.append(LearnerRow(label, _cells(state, per_cell, gutter, noun, columns), known=len(known), missing=gaps))
    mismatches = []
    for instance in sorted(learned.conflicts, key=column_of.__getitem__)[:MAX_MISMATCHES]:
        values = [
            (joined([label for learner, label in labels.items() if learner in side.learners]), describe(side.value))
            for side in learned.sides[instance]
        ]
        mismatches.append(Mismatch(instance, tuple(values)))
    return Slots(
        columns[0],
        columns[-1],
        per_cell,
        tuple(rows),
        tuple(mismatches),
        mismatch_total=len(learned.conflicts),
        name=noun,
        compared=len(learned.compared),
        gutter=gutter,
    )


def _cells(
    state: npt.NDArray[np.int8], per_cell: int, gutter: int, noun: str, columns: Sequence[Any]
) -> tuple[Cell, ...]:
    """Adjacent cells of the same state are merged."""
    starts = np.arange(0, len(state), per_cell)
    worst = np.maximum.reduceat(state, starts)
    scale = (WIDTH - gutter) / len(worst)
    edges = np.concatenate(([0], np.flatnonzero(np.diff(worst)) + 1, [len(worst)]))
    found = []
    for begin, end in pairwise(edges.tolist()):
        low = begin * per_cell
        high = min(end * per_cell, len(state)) - 1
        what = STATES[int(worst[begin])]
        where = f"{noun} {columns[low]}" + ("" if low == high else f" to {columns[high]}")
        found.append(Cell(gutter + begin * scale, max(1.0, (end - begin) * scale), what, f"{where}: {what}"))
    return tuple(found)
