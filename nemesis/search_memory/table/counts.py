"""The table as it is stored: for each cell, how often its fault has missed, passed or failed.

Counts can be added up, so parallel runs can share one table.
"""

from typing import NamedTuple

import msgspec

from nemesis.triggers.call_marks import Mark
from nemesis.triggers.single_call import Cell

MAX_ROWS = 1000
"""The limit on pairs of a context and a step, for programs whose file names cannot be masked."""
MAX_SITUATIONS = 5000
THEN_POWER_CUT = "then reads and a power cut"


class Context(NamedTuple):
    """A situation in which a node takes a step, and so the recipe for getting there again."""

    route: str
    role: str = ""
    """The node's role in the system file."""
    leadership: str = ""
    """``leader`` or ``follower``; empty if that is unknown, or makes no difference."""
    causes: tuple[Cell, ...] = ()
    """The faults that must strike on the route first."""
    variant: str = ""
    """The name of a later call of the step (``triggers/call_marks.py``), or ``THEN_POWER_CUT``."""

    @property
    def name(self) -> str:
        who = f"{self.role} {self.leadership}".strip()
        place = f"{self.route} ({who})" if who else self.route
        causes = (f"after {cause.way} at {cause.step}" for cause in self.causes)
        return ", ".join(filter(None, [place, self.variant, *causes]))


class Counts(msgspec.Struct, frozen=True, omit_defaults=True):
    """What has happened to one cell."""

    seen: int = 0
    """In how many visits of the context the fault could have struck."""
    calls: int = 0
    """How many calls it could have hit in those visits."""
    missed: int = 0
    passed: int = 0
    failed: int = 0
    """The run broke a rule between the strike and the end of its checks."""
    suspect: int = 0
    """The run broke a rule at another time. A lost write may show long after its cause."""
    unchecked: int = 0
    """The fault struck, but the checks proved nothing, as when the node was excused for staying down."""
    earlier: int = 0
    """How often it has passed on earlier builds."""

    def plus(self, other: Counts) -> Counts:
        pairs = zip(msgspec.structs.astuple(self), msgspec.structs.astuple(other), strict=True)
        return Counts(*(own + added for own, added in pairs))

    @property
    def strikes(self) -> int:
        return self.passed + self.failed + self.suspect + self.unchecked


class Row(msgspec.Struct, omit_defaults=True):
    ways: dict[str, Counts] = {}
    nodes: list[str] = []
    """The nodes that were seen to take the step."""
    failed_seeds: dict[str, int] = {}
    """For each way that has failed, the seed of the first such run."""
    marks: dict[str, Mark] = {}


class Section(msgspec.Struct, omit_defaults=True):
    context: Context
    visits: int = 0
    """How often the context was observed without a strike."""
    rows: dict[str, Row] = {}
    """By step."""


class Trial(msgspec.Struct):
    """A strike that awaits the verdict of its run."""

    context: Context
    cell: Cell
    episode: str
    struck_ns: int
    is_pair: bool = False
    checked_ns: int | None = None
    """When its last check passed."""
    is_unverifiable: bool = False
    key: str = ""
    """For a request: the key of its operation."""

    def reopen(self) -> None:
        """The struck worker has not resumed its work. So the cell has not passed, and may be to blame for any key."""
        self.checked_ns = None
        self.is_unverifiable = True
        self.key = ""


class Tested(msgspec.Struct, omit_defaults=True):
    """The tests of one situation; see ``situations.py``."""

    context: str
    step: str
    results: dict[str, Counts] = {}
    """By way."""
    waiting: list[str] = []
    """The way of each test that has no result."""
    is_held: bool = False
    """Whether the campaign can do those. Otherwise a run must meet the situation again."""
    failed_runs: dict[str, tuple[int, int]] = {}
    """For each way that has failed: the seed, and the number of the test."""

    def add(self, way: str, counts: Counts) -> None:
        self.results[way] = counts.plus(self.results.get(way, Counts()))
        if way in self.waiting:
            self.waiting.remove(way)


class Table(msgspec.Struct, omit_defaults=True):
    sections: dict[str, Section] = {}
    """By the name of the context."""
    surveys: dict[str, int] = {}
    """Each route that the system offers -> how often it was played to learn its steps."""
    ways: list[str] = []
    """Those that the system and the options allow."""
    pairs: Counts = Counts()
    is_truncated: bool = False
    reads_back: bool = False
    """Whether reads and a power cut can follow a strike (``read_back.py``)."""

    # ``add`` does not merge these. A run reports the first, and its campaign sets the others.
    trials: list[Trial] = []
    lane: tuple[int, int] = (0, 1)
    """Which of how many simultaneous runs this is. Each begins with its own share of the cells."""
    situations: dict[str, Tested] = {}
    unconfirmed: dict[str, str] = {}
    """The directory of each failed image whose plan has not failed -> its violation."""

    @classmethod
    def of_cell(cls, context: Context, cell: Cell, counts: Counts) -> Table:
        return cls({context.name: Section(context, rows={cell.step: Row({cell.way: counts})})})

    def add(self, other: Table) -> None:
        for section in other.sections.values():
            self._add_section(section)
        for route, surveys in other.surveys.items():
            self.surveys[route] = self.surveys.get(route, 0) + surveys
        self.ways = other.ways or self.ways
        if other.pairs.strikes:
            self.pairs = self.pairs.plus(other.pairs)
        self.is_truncated |= other.is_truncated
        self.reads_back |= other.reads_back

    def _add_section(self, added: Section) -> None:
        room = MAX_ROWS - sum(len(section.rows) for section in self.sections.values())
        section = self.sections.get(added.context.name, Section(added.context))
        section.visits += added.visits
        for step, added_row in added.rows.items():
            if step not in section.rows:
                room -= 1
                if room < 0:
                    self.is_truncated = True
                    continue
            row = section.rows.setdefault(step, Row())
            row.nodes = sorted({*row.nodes, *added_row.nodes})
            row.failed_seeds = added_row.failed_seeds | row.failed_seeds
            for name, mark in added_row.marks.items():
                row.marks[name] = row.marks[name].updated(mark) if name in row.marks else mark
            for way, counts in added_row.ways.items():
                row.ways[way] = counts.plus(row.ways.get(way, Counts()))
        if section.rows or section.visits:
            self.sections[added.context.name] = section

    def settle(self, *, has_passed: bool, failed_ns: int | None, failed_key: str = "") -> None:
        """Turn a run's trials into counts. ``failed_ns``: when it broke a rule, if it did."""
        culprit = ""
        if failed_ns is not None:
            underway = [one for one in self.trials if one.struck_ns <= failed_ns <= (one.checked_ns or failed_ns)]
            on_key = [one for one in self.trials if one.struck_ns <= failed_ns and one.key and one.key == failed_key]
            if failed_key:
                underway = [one for one in underway if not one.key]
            suspects = on_key or underway  # a lost job shows only in the final reads
            culprit = suspects[-1].episode if suspects else ""
        for trial in self.trials:
            if trial.episode == culprit:
                counts = Counts(failed=1)
            elif trial.checked_ns is None:
                counts = Counts(unchecked=int(trial.is_unverifiable))
            elif failed_ns is not None:
                counts = Counts(suspect=1)
            else:
                counts = Counts(passed=1) if has_passed else Counts(unchecked=1)
            self.add(Table(pairs=counts) if trial.is_pair else Table.of_cell(trial.context, trial.cell, counts))
        self.trials = []

    def mark_failures(self, seed: int) -> None:
        """Note in the settled table of one run which run that was."""
        for section in self.sections.values():
            for row in section.rows.values():
                row.failed_seeds = {way: seed for way, counts in row.ways.items() if counts.failed}

    def for_new_build(self) -> Table:
        """No result holds for another build. But the cells that have passed least often will come first."""
        table = Table()
        for section in self.sections.values():
            for step, row in section.rows.items():
                for way, counts in row.ways.items():
                    if counts.seen and (earlier := counts.earlier + counts.passed):
                        table.add(Table.of_cell(section.context, Cell(step, way), Counts(earlier=earlier)))
        return table
