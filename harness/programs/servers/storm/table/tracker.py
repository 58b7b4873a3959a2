"""Watches a run for the table: which steps the nodes take, which faults hit, and how far their checks have got.

Suppose that a sync has failed on n2. That cell passes once the system has been verified, n2 has restarted, and the
system has been verified again. A failed request needs no restart, because it leaves nothing on the disk.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto

from harness.programs.servers.storm.episode import AIMED
from harness.programs.servers.storm.knowledge import Knowledge
from nemesis.faults import Fault
from nemesis.search_memory.kinds import CRASHES
from nemesis.search_memory.memory import ELSEWHERE, Memory
from nemesis.search_memory.table.cells import Entry, is_live
from nemesis.search_memory.table.counts import Context, Counts, Row, Section, Table, Trial
from nemesis.triggers import event_of
from nemesis.triggers.call_marks import Call, Mark
from nemesis.triggers.request_steps import is_request
from nemesis.triggers.single_call import Cell, StepHost, StepSighting, cell_of

MAX_CONTEXTS = 3
"""A step that turns up outside the surveys is remembered with this many contexts, in case the first was an accident."""


class _Due(Enum):
    VERIFICATION = auto()
    RESTART = auto()
    LAST_VERIFICATION = auto()


@dataclass
class _Checks:
    trial: Trial
    node: int
    due: _Due


@dataclass
class Visit:
    """What one episode means for the table."""

    contexts: dict[int, Context]
    """By node."""
    surveyed: Collection[int] = ()
    """The nodes whose steps are typical of their contexts, unless a fault strikes."""
    aims: list[Entry] = field(default_factory=list)
    is_pair: bool = False
    struck: dict[int, list[Cell]] = field(default_factory=dict)
    """By node."""
    marks: dict[Cell, Mark] = field(default_factory=dict)
    """The calls for which some of the cells are still waiting."""


class Tracker:
    def __init__(self, host: StepHost, knowledge: Knowledge, names: Sequence[str], *, can_restart: bool) -> None:
        self._host = host
        self._knowledge = knowledge
        self._names = names
        self._first_check = _Due.VERIFICATION if can_restart else _Due.LAST_VERIFICATION
        self._visit = Visit({})
        self._pending: list[_Checks] = []
        host.steps_seen()

    @property
    def pending_nodes(self) -> list[int]:
        """The nodes whose checks are incomplete."""
        return sorted({checks.node for checks in self._pending})

    def begin(self, visit: Visit) -> None:
        self._visit = visit

    @property
    def awaits_marked_call(self) -> bool:
        return bool(self._visit.marks)

    def accepts_call(self, fault: Fault, node: int) -> bool:
        """Count a call at which the fault would begin. Returns False if its cell is meant for a later one."""
        marks = self._visit.marks
        cell = cell_of(fault)
        if cell is None or cell not in marks:
            return True
        mark = marks[cell]
        size = self._host.call_at(node, event_of(fault.trigger)).get("bytes", 0)
        if not mark.fits(Call(*self._host.previous_step(node)), size):
            return False
        marks[cell] = mark._replace(nth=mark.nth - 1)
        return mark.nth == 1

    def on_armed(self) -> None:
        """No cell can wait for the steps so far, which have only prepared the context."""
        self._note_new_steps(self._host.steps_seen(), is_repeatable=False)

    def on_begin(self, fault: Fault, targets: Sequence[int], now_ns: int) -> None:
        if fault.kind in CRASHES and not fault.process:
            for checks in self._pending:
                if checks.node in targets and checks.due == _Due.RESTART:
                    checks.due = _Due.LAST_VERIFICATION
        if fault.name == AIMED and self._visit.aims and targets and (cell := cell_of(fault)):
            self._note_new_steps(self._host.steps_seen())
            call = self._host.call_at(targets[0], event_of(fault.trigger)) if is_request(cell.step) else {}
            self._note_strike(cell, targets[0], fault.scenario, now_ns, call.get("key", ""))

    def _note_strike(self, cell: Cell, node: int, episode: str, now_ns: int, key: str) -> None:
        visit = self._visit
        struck = visit.struck.setdefault(node, [])
        struck.append(cell)
        for entry in visit.aims:
            if entry.cell == cell:
                trial = Trial(entry.context, cell, episode, now_ns, is_pair=visit.is_pair and len(struck) > 1, key=key)
                self._knowledge.learned.table.trials.append(trial)
                due = _Due.LAST_VERIFICATION if is_request(cell.step) else self._first_check
                self._pending.append(_Checks(trial, node, due))
                return

    def on_verified(self, nodes: Collection[int], now_ns: int) -> None:
        for checks in self._pending:
            if checks.node in nodes and checks.due == _Due.VERIFICATION:
                checks.due = _Due.RESTART
            elif checks.node in nodes and checks.due == _Due.LAST_VERIFICATION:
                self._complete(checks.trial, now_ns)
        self._pending = [checks for checks in self._pending if checks.trial.checked_ns is None]

    def _complete(self, trial: Trial, now_ns: int) -> None:
        """Only this run takes the cell for passed. The campaign waits for the verdict."""
        trial.checked_ns = now_ns
        if not trial.is_pair:
            self._knowledge.known.table.add(Table.of_cell(trial.context, trial.cell, Counts(passed=1)))

    def awaits_verification(self) -> bool:
        return any(checks.due != _Due.RESTART for checks in self._pending)

    def on_timed_out(self) -> None:
        """Noted at once, because the run may end before another try. The same cell would then end every run."""
        for checks in self._pending:
            checks.trial.is_unverifiable |= checks.due != _Due.RESTART

    def give_up(self) -> None:
        """The nodes that still await a verification cannot be verified."""
        self.on_timed_out()
        self._pending = [checks for checks in self._pending if checks.due == _Due.RESTART]

    def end(self, *, is_typical: bool) -> None:
        """``is_typical``: the route has done what it is meant to do, and the system has recovered."""
        visit = self._visit
        sightings = self._host.steps_seen()
        surveyed = visit.surveyed if is_typical and not visit.struck else ()
        for context in dict.fromkeys(visit.contexts[node] for node in surveyed):
            own = [one for one in sightings if one.node in surveyed and visit.contexts[one.node] == context]
            self._remember(context, own, visits=1)
        self._note_new_steps([one for one in sightings if one.node not in surveyed])
        struck = {cell for cells in visit.struck.values() for cell in cells}
        # One strike may keep the nodes from the other cells of its episode.
        if visit.aims and not visit.is_pair and struck.isdisjoint(entry.cell for entry in visit.aims):
            entry = visit.aims[0]
            self._knowledge.add(Memory(table=Table.of_cell(entry.context, entry.cell, Counts(missed=1))))
        self._visit = Visit({})

    def _note_new_steps(self, sightings: Sequence[StepSighting], *, is_repeatable: bool = True) -> None:
        for sighting in sightings:
            context = self._context_of(sighting.node) if is_repeatable else Context(ELSEWHERE)
            if self._is_new(sighting.step, context):
                self._remember(context, [sighting], visits=0)

    def _is_new(self, step: str, context: Context) -> bool:
        """Whether it is worth remembering that this context has led to the step."""
        contexts = set()
        for section in self._knowledge.known.table.sections.values():
            for way, counts in section.rows.get(step, Row()).ways.items():
                if counts.strikes or Entry(section, Cell(step, way), counts).is_usual:
                    return False
                if counts.seen:
                    contexts.add(section.context)
        return context not in contexts and len(contexts) < MAX_CONTEXTS

    def _context_of(self, node: int) -> Context:
        """A step that follows a strike may be due to it, so the route alone need not lead there."""
        visit = self._visit
        if visit.struck or node not in visit.contexts:
            return Context(ELSEWHERE)
        return visit.contexts[node]

    def _remember(self, context: Context, sightings: Sequence[StepSighting], visits: int) -> None:
        section = Section(context, visits)
        for sighting in sightings:
            row = section.rows.setdefault(sighting.step, Row())
            row.nodes.append(self._names[sighting.node])
            if visits:
                row.marks |= sighting.marks
            row.ways |= {way: Counts(seen=1, calls=calls) for way, calls in sighting.ways.items() if is_live(way)}
        self._knowledge.add(Memory(table=Table({context.name: section})))
