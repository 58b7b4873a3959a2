"""Gives each request that an application sends a row of the table, and notes how to cause it again.

* An ``INSERT`` that appears when the clients call their operations needs no preparation.
* A ``ROLLBACK`` that first appears after a fault on its sender needs that fault first, which is stored as its *cause*.
* Any other request is listed as not reached, until a way to it is found.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from enum import Enum, auto
from functools import lru_cache

from harness.programs.servers.storm.knowledge import Knowledge
from nemesis.search_memory.memory import Memory
from nemesis.search_memory.table.cells import REQUESTS, Entry, State, entries
from nemesis.search_memory.table.counts import Context, Counts, Row, Section, Table
from nemesis.search_memory.tuning import MOST_MISSES
from nemesis.triggers.request_steps import ANY, BACKGROUND, RequestSighting, RequestStep
from nemesis.triggers.single_call import KILL_BEFORE, REQUEST_WAYS, Cell

FREQUENT_CALLS = 25
"""In a survey with a full watch. It causes more jobs than that, and a timer of a few seconds fires less often."""
BRIEF_SURVEYS = 9
"""So many surveys with a brief watch last about as long as that one."""
MAX_PREDECESSORS = 5
"""A background request makes at most this many steps."""
MAX_CAUSES = 3
"""Bounds the rows of a request that only faults lead to."""
NO_ROUTE = "seen by chance or at the first start"
"""The variant of the context for requests that the search cannot cause."""


class Watch(Enum):
    """How long a survey waits for periodic work."""

    NONE = auto()
    BRIEF = auto()
    """It shows only the frequent requests."""
    FULL = auto()


class RequestRows:
    """``roles``: node name -> role, in the order of the nodes."""

    def __init__(self, knowledge: Knowledge, roles: dict[str, str]) -> None:
        self._knowledge = knowledge
        self._nodes = list(roles)
        self._roles = list(roles.values())

    def role_of(self, sighting: RequestSighting) -> str:
        return self._roles[sighting.node]

    def cells(self) -> list[Entry]:
        return [entry for entry in entries(self._knowledge.known.table) if entry.context.route == REQUESTS]

    def usual_background(self, role: str) -> list[str]:
        """The names of the role's frequent background requests, or else of all its regular ones; the commonest first."""
        plain = [entry for entry in self._rows(role) if _is_plain(entry) and _is_reachable(entry)]
        regular = [entry for entry in plain if RequestStep.parse(entry.cell.step).operation == BACKGROUND]
        usual = sorted(list(filter(is_frequent, regular)) or regular, key=lambda entry: -entry.counts.calls)
        return list(dict.fromkeys(RequestStep.parse(entry.cell.step).name for entry in usual))

    def add_survey(
        self, sightings: Sequence[RequestSighting], tested_roles: Iterable[str], watch: Watch = Watch.NONE
    ) -> None:
        """Each tested role gets a section, so that one without any step is noticed."""
        for role in tested_roles:
            context = Context(REQUESTS, role)
            own = [one for one in sightings if self.role_of(one) == role and not one.has_overlapped]
            background = list(_background_steps([one for one in own if one.step.operation == BACKGROUND]))
            new = self._unlisted(role, _frequent(background) if watch == Watch.BRIEF else background, watch)
            new += [one for one in own if one.step.operation != BACKGROUND]
            self._add(context, new, visits=1)
        for sighting in sightings:
            self.add_if_new(sighting, causes=None)

    def _unlisted(self, role: str, background: Sequence[RequestSighting], watch: Watch) -> list[RequestSighting]:
        """Only the full watch sees enough to add a usual predecessor to a known request."""
        rows = [RequestStep.parse(entry.cell.step) for entry in self._rows(role) if _is_plain(entry)]
        known = {step for step in rows if step.operation == BACKGROUND}
        names = {step.name for step in known}

        def is_new(step: RequestStep) -> bool:
            has_new_predecessor = step.previous != ANY and step not in known
            return step.name not in names or (watch == Watch.FULL and has_new_predecessor)

        return [one for one in background if is_new(one.step)]

    def add_if_new(self, sighting: RequestSighting, causes: tuple[Cell, ...] | None) -> None:
        """``causes``: the faults that may have led to the request; None if there is no known way to it."""
        role = self.role_of(sighting)
        rows = [entry for entry in self._rows(role) if _is_row_of(entry, sighting)]
        operation, _, name = sighting.step
        if operation != BACKGROUND and not sighting.is_reaction:  # any operation may be the first after a start
            operation = ANY
        anywhere = sighting._replace(step=RequestStep(operation, ANY, name))
        if causes is None:
            if not rows:
                self._add(Context(REQUESTS, role, variant=NO_ROUTE), [anywhere], missed=MOST_MISSES)
            return
        context = Context(REQUESTS, role, causes=causes)
        if not any(map(_is_reachable, rows)):
            if len(rows) < MAX_CAUSES and all(entry.context != context for entry in rows):
                self._add(context, [anywhere])
        elif operation == BACKGROUND and all(entry.context.causes for entry in rows):
            self._add_other_cause(context, anywhere)

    def _add_other_cause(self, context: Context, repair: RequestSighting) -> None:
        """A request that only faults cause repairs something. What its loss costs depends on where the job had stopped."""
        sections = self._knowledge.known.table.sections.values()
        known = [one.context for one in sections if one.context.role == context.role and repair.step.site in one.rows]
        causes = {cause.step for one in known for cause in one.causes}
        if len(causes) <= MAX_CAUSES and context.causes[0].step not in causes:
            self._add(context, [repair], ways=(KILL_BEFORE,))

    def give_up(self, missed: Entry, sightings: Sequence[RequestSighting]) -> None:
        """A wait for this cell was in vain. It has also waited for the other requests with the same cause."""
        own = [one for one in sightings if self.role_of(one) == missed.context.role]
        hopeless = [missed]
        if missed.context.causes:
            siblings = (entry for entry in self._rows(missed.context.role) if entry.context == missed.context)
            unstruck = (entry for entry in siblings if not _was_struck(entry))
            hopeless += [entry for entry in unstruck if not any(_is_row_of(entry, one) for one in own)]
        for entry in hopeless:
            self._knowledge.add(Memory(table=Table.of_cell(entry.context, entry.cell, Counts(missed=MOST_MISSES))))

    def _rows(self, role: str) -> Iterator[Entry]:
        """One cell of each of the role's full rows."""
        for section in self._knowledge.known.table.sections.values():
            if (section.context.route, section.context.role) == (REQUESTS, role):
                for step, row in section.rows.items():
                    # A stored campaign's row may lack some ways. It gets them when its request is seen again.
                    if all(way in row.ways and row.ways[way].seen for way in REQUEST_WAYS):
                        way = next(iter(REQUEST_WAYS))
                        yield Entry(section, Cell(step, way), row.ways[way])

    def _add(
        self,
        context: Context,
        sightings: Iterable[RequestSighting],
        visits: int = 0,
        missed: int = 0,
        ways: Iterable[str] = REQUEST_WAYS,
    ) -> None:
        section = Section(context, visits)
        for sighting in sightings:
            counts = dict.fromkeys(ways, Counts(seen=1, calls=sighting.times, missed=missed))
            section.rows.setdefault(sighting.step.site, Row(counts)).nodes.append(self._nodes[sighting.node])
        self._knowledge.add(Memory(table=Table({context.name: section})))


def is_frequent(entry: Entry) -> bool:
    return entry.counts.calls >= FREQUENT_CALLS * entry.counts.seen


def roles_without_steps(table: Table) -> list[str]:
    """The tested roles of an application at which no fault can be aimed."""
    tested = {section.context.role for section in table.sections.values() if section.context.route == REQUESTS}
    if not tested or not REQUEST_WAYS.keys() & table.ways:
        return []
    return sorted(tested - {entry.context.role for entry in entries(table) if entry.state != State.UNREACHED})


def _background_steps(sightings: Sequence[RequestSighting]) -> Iterator[RequestSighting]:
    """A timer's requests fall between any two others, so a step names its predecessor only if that is no accident."""
    pairs: Counter[RequestStep] = Counter()
    totals: Counter[str] = Counter()
    for one in sightings:
        pairs[one.step] += one.times
        totals[one.step.name] += one.times

    def is_usual(step: RequestStep) -> bool:
        is_no_accident = pairs[step] > 2 and 2 * pairs[step] > min(totals[step.previous], totals[step.name])
        return is_no_accident and MAX_PREDECESSORS * pairs[step] >= totals[step.name]

    in_usual_pairs = {step.name for step in pairs if is_usual(step)}
    for one in sightings:
        if is_usual(one.step):
            yield one._replace(times=pairs[one.step])
        elif one.step.name not in in_usual_pairs:
            yield one._replace(step=one.step._replace(previous=ANY), times=totals[one.step.name])


def _frequent(brief_survey: Sequence[RequestSighting]) -> list[RequestSighting]:
    """The requests that a full watch would find frequent, with its numbers. A wait for another one may be long."""
    scaled = (one._replace(times=one.times * BRIEF_SURVEYS) for one in brief_survey)
    return [one for one in scaled if one.times >= FREQUENT_CALLS]


def _is_row_of(entry: Entry, sighting: RequestSighting) -> bool:
    return _covers(entry.cell.step, sighting.step, sighting.is_reaction)


@lru_cache(maxsize=16384)
def _covers(row: str, seen: RequestStep, is_reaction: bool) -> bool:
    """Each operation handles its own errors. Otherwise the name decides, since overlapping work is hard to tell apart."""
    step = RequestStep.parse(row)
    operation = step.operation if is_reaction else ANY
    return RequestStep(operation, ANY, step.name).covers(seen)


def _is_plain(entry: Entry) -> bool:
    return not entry.context.causes and not entry.context.variant


def _was_struck(entry: Entry) -> bool:
    return any(counts.strikes for counts in entry.row.ways.values())


def _is_reachable(entry: Entry) -> bool:
    return _was_struck(entry) or entry.state != State.UNREACHED
