"""The order in which the cells are tried. It affects only how soon a bug is found."""

import math
from collections import Counter
from collections.abc import Mapping, Sequence
from zlib import crc32

from nemesis.aim import WAYS, Cell
from nemesis.damage import minority_of
from nemesis.sites import RENAMED_TO
from nemesis.storage import REORDERING_MODES
from nemesis.storm.memory import STEADY, SURGE
from nemesis.storm.scene import Scene
from nemesis.storm.table.cells import LARGE_VALUES, START, Entry
from nemesis.storm.tuning import FAR_MORE, MAJOR, MINOR, MORE

_WAY_RANKS = {way: 1 + position / 3 for position, way in enumerate(WAYS)}
_JITTER = (1, 1.5)


def reorders(way: str) -> bool:
    return WAYS[way].params.get("unsynced") in REORDERING_MODES


def tests_barrier(entry: Entry) -> bool:
    """Whether it reorders the writes of an ordinary commit, which one sync covers together."""
    return entry.cell.way == "power-reordered" and entry.context.route == STEADY and _operation(entry) == "sync"


def is_in_lane(entry: Entry, lane: tuple[int, int]) -> bool:
    """Whether the cell belongs to this run's share; see ``Table.lane``."""
    own, lanes = lane
    return lanes == 1 or crc32(" ".join(entry.cell).encode()) % lanes == own


class Order:
    """Ranks cells, the most urgent lowest. ``costs``: that of each possible route."""

    def __init__(self, table: Sequence[Entry], costs: Mapping[str, float], scene: Scene) -> None:
        self._costs = costs
        self._lane = scene.knowledge.known.table.lane
        self._dice = scene.dice
        self._has_minority = minority_of(len(scene.cluster.nodes)) > 0
        self._used_by_load = _files_of_load(table)
        self._synced = {_object(entry) for entry in table if _operation(entry) in ("sync", "rename")}
        self._strikes: Counter[str | Cell] = Counter()
        """The number of strikes for each route, fault kind, pair of those, step and cell."""
        self._setbacks: Counter[str] = Counter()
        """The strikes that have ended a run: by object, and by fault kind."""
        for entry in (entry for entry in table if entry.counts.strikes):
            kind = WAYS[entry.cell.way].kind
            cell = _distinct_cell(entry)
            self._strikes[cell] += entry.counts.strikes
            for key in (entry.context.route, kind, cell.step, _kind_on_route(entry)):
                self._strikes[key] += entry.counts.strikes
            for key in (_object(entry), kind):
                self._setbacks[key] += entry.counts.failed + entry.counts.unchecked

    def sorted(self, due: Sequence[Entry]) -> list[Entry]:
        """The cells of simultaneous runs come last, and in reverse, so that two runs rarely try the same."""
        ranked = sorted(due, key=lambda entry: self.rank(entry) * self._dice.log_uniform(*_JITTER))
        own = [entry for entry in ranked if is_in_lane(entry, self._lane)]
        return own + [entry for entry in reversed(ranked) if not is_in_lane(entry, self._lane)]

    def rank(self, entry: Entry) -> float:
        context, counts = entry.context, entry.counts
        cost = self._costs[context.route] * (1 + len(context.causes))
        # Routes, fault kinds and steps take turns, so that a short campaign gets to all of them.
        similar = self._strikes[context.route] + self._strikes[WAYS[entry.cell.way].kind]
        cell = _distinct_cell(entry)
        closer = self._strikes[cell.step] + self._strikes[_kind_on_route(entry)]
        turns = math.sqrt(1 + similar / MORE + closer)
        repetition = 1 + FAR_MORE * (entry.misses + counts.strikes) + counts.earlier + self._strikes[cell] / 2
        doubt = 1 if entry.is_usual else MORE
        return cost * turns * repetition * doubt * self._way_rank(entry) * self._step_rank(entry)

    def _way_rank(self, entry: Entry) -> float:
        way = entry.cell.way
        if reorders(way) and self._has_minority:  # a node may then refuse its files, which hides other failures
            return _WAY_RANKS[way] * MORE
        rank = MINOR if tests_barrier(entry) else _WAY_RANKS[way]
        kind = WAYS[way].kind
        return rank * (1 + FAR_MORE * self._setbacks[kind] / (1 + self._strikes[kind]))

    def _step_rank(self, entry: Entry) -> float:
        """Acknowledged data is in what the load changes, and in what the program takes care to make durable."""
        name = _object(entry)
        signs = (name in self._used_by_load) + (name in self._synced)
        rank = (2 * MORE, 1.5, 1)[signs] * (1 + self._setbacks[name])
        if self._has_minority and entry.context.route in (STEADY, LARGE_VALUES, START):
            return rank * MAJOR  # peers repair a lost append, and the scenarios crash nodes there anyway
        return rank * MINOR if _operation(entry) == "rename" and signs > 1 else rank


def _files_of_load(table: Sequence[Entry]) -> set[str]:
    """The files that the load changes, and the files and renames that replace them."""
    files = {_object(entry) for entry in table if entry.context.route in (STEADY, SURGE)}
    for rename in sorted({_object(entry) for entry in table if _operation(entry) == "rename"}):
        old, _, new = rename.partition(RENAMED_TO)
        if new in files:
            files |= {old, rename}
    return files


def _distinct_cell(entry: Entry) -> Cell:
    """A strike at another call, or at a large value, does not repeat the earlier strikes at its step."""
    context = entry.context
    size = LARGE_VALUES if context.route == LARGE_VALUES else ""
    return entry.cell._replace(step=f"{entry.cell.step} {context.variant} {size}")


def _kind_on_route(entry: Entry) -> str:
    return f"{WAYS[entry.cell.way].kind} in {entry.context.route}"


def _operation(entry: Entry) -> str:
    return entry.cell.step.partition(" ")[0].partition(":")[2]


def _object(entry: Entry) -> str:
    return entry.cell.step.partition(" ")[2]
