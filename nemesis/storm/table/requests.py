"""Writes the episodes that fill the table's rows for an application's requests to other services.

Each run begins with a survey, in which one client calls every operation alone. For a cell, that client calls the step's
operation until the fault strikes (``harness/clients/duels.py``).
"""

from collections import Counter
from collections.abc import Iterable, Iterator

from msgspec.structs import replace

from nemesis.aim import BRIEF_HOLD_NS, LONG_HOLD, REQUEST_WAYS, WAYS, Cell, aimed
from nemesis.faults import Fault, Parameter
from nemesis.faults.clients import EVERY_OPERATION
from nemesis.plan import MILLISECOND, SECOND
from nemesis.request_steps import BACKGROUND, RequestHost, RequestSighting, RequestStep
from nemesis.storm import tuning
from nemesis.storm.episode import AIMED, LOAD, Episode, Opening
from nemesis.storm.kinds import CRASHES
from nemesis.storm.memory import Memory
from nemesis.storm.parts import Trait
from nemesis.storm.scene import Scene
from nemesis.storm.table.cells import REQUESTS, Entry, State, entries
from nemesis.storm.table.counts import Context, Counts, Row, Section, Table
from nemesis.storm.table.filler import PAIRS, SURVEY, TABLE, Move
from nemesis.storm.table.order import is_in_lane
from nemesis.storm.table.tracker import Visit
from nemesis.triggers import FAULT, ordinal

SURVEY_NS = 3 * SECOND
SURVEY_RATE = 7
"""For each operation."""
USUAL_TIMES = 4
"""A pair of background requests is a step if a survey sees it this often."""
SOLO_NS = 2 * SECOND
SOLO_RATE = 30
JOB_RATE = 8
"""A job should be done before the next is submitted, so that a rival gets the key of the held one."""
ARMED_NS = 29 * MILLISECOND
"""Just before the solo client's first call."""
AFTER_HOLD_NS = 100 * MILLISECOND
"""The time for a released operation to end, before its key is read."""


class RequestFiller:
    """Serves for one run. ``names``: those of all nodes."""

    def __init__(self, host: RequestHost, names: list[str]) -> None:
        self._host = host
        self._names = names
        self._has_surveyed = False
        self._queued: list[Move] = []
        self._disturbed_roles: set[str] = set()
        """Their background work has had a fault. A hang shows only at the end of the run, and a kill would cure it."""
        self.background_requests: set[tuple[str, str]] = set()
        """The roles and names of those that the survey has seen often."""
        self.has_struck = False
        self.held_ns = 0

    @property
    def is_amid_cell(self) -> bool:
        return bool(self._queued)

    def next_single(self, scene: Scene) -> Move | None:
        """None if this run can add nothing."""
        self._host.requests_seen()  # discards those of the usual load, whose operations disturb each other
        if not self._has_surveyed:
            self._has_surveyed = True
            return self._survey(scene)
        if not self._queued and (entry := self._most_urgent(scene)):
            self.has_struck = True
            if _is_background(entry) and not _is_crash(entry):
                self._disturbed_roles.add(entry.context.role)
            self._queued = [self._strike(scene, entry, rival) for rival in _rivals(scene, entry)]
        return self._queued.pop(0) if self._queued else None

    def next_pair(self, scene: Scene) -> Move | None:
        """A broken connection, and then a second fault in the same operation, such as at its retry."""
        passed = [one for one in self._playable(scene) if one.state == State.PASSED and not one.context.causes]
        firsts = [one for one in passed if WAYS[one.cell.way].kind == "reset"]
        if not firsts:
            return None
        first = scene.dice.pick(firsts)
        neighbours = [one for one in passed if one.context == first.context and _operation(one) == _operation(first)]
        second = scene.dice.pick(neighbours)
        # The first fault changes what precedes the second request.
        anywhere = RequestStep.parse(second.cell.step)._replace(previous="*")
        second = second._replace(cell=Cell(anywhere.site, second.cell.way))
        episode = self._strike(scene, second, scene.dice.pick(_rivals(scene, second)), (first.cell,)).episode
        cause, fault, *load = episode.faults
        episode = replace(
            episode,
            parts=(PAIRS, REQUESTS),
            scenario=PAIRS,
            faults=(cause, *load),
            after_first_cell=(replace(fault, wait_ns=0),),
        )
        return Move(episode, Visit({}, aims=[first, second], is_pair=True))

    def learn(self, scene: Scene, move: Move) -> None:
        """Call this when an episode of ``next_single`` is over."""
        sightings = self._host.requests_seen()
        if not move.visit.aims:
            self._remember(scene, _repeatable(sightings), causes=())
            self.background_requests = self._in_background(
                scene, (one for one in sightings if one.times >= USUAL_TIMES)
            )
            return
        if not move.visit.struck:
            self._queued.clear()
        [entry] = move.visit.aims
        if not entry.context.causes:
            known = {RequestStep.parse(one.cell.step)._replace(previous="") for one in self._listed(scene)}
            new = [one for one in sightings if one.is_reaction and one.step._replace(previous="") not in known]
            self._remember(scene, new, causes=(entry.cell,))

    def roll_call(self, scene: Scene) -> Move:
        """An episode that gives the workers some jobs. Ask ``workers_have_answered`` afterwards."""
        self._host.requests_seen()
        solo = _solo(scene, EVERY_OPERATION, JOB_RATE, SOLO_NS)
        return Move(Episode(("roll call of workers",), Opening(0, 0), (solo,)), Visit({}))

    def workers_have_answered(self, scene: Scene) -> bool:
        """Whether each role has sent most of its usual background requests."""
        usual = Counter(role for role, _ in self.background_requests)
        sent = self.background_requests & self._in_background(scene, self._host.requests_seen())
        answered = Counter(role for role, _ in sent)
        return all(2 * answered[role] > count for role, count in usual.items())

    def _in_background(self, scene: Scene, sightings: Iterable[RequestSighting]) -> set[tuple[str, str]]:
        background = (one for one in sightings if one.step.operation == BACKGROUND)
        return {(scene.offer.roles[self._names[one.node]], one.step.name) for one in background}

    def _remember(self, scene: Scene, sightings: Iterable[RequestSighting], causes: tuple[Cell, ...]) -> None:
        sections: dict[str, Section] = {}
        for sighting in sightings:
            node = self._names[sighting.node]
            context = Context(REQUESTS, scene.offer.roles[node], causes=causes)
            section = sections.setdefault(context.name, Section(context, visits=0 if causes else 1))
            ways = dict.fromkeys(REQUEST_WAYS, Counts(seen=1, calls=sighting.times))
            section.rows.setdefault(sighting.step.site, Row(ways)).nodes.append(node)
        scene.knowledge.add(Memory(table=Table(sections)))

    def _listed(self, scene: Scene) -> list[Entry]:
        return [entry for entry in entries(scene.knowledge.known.table) if entry.context.route == REQUESTS]

    def _playable(self, scene: Scene) -> list[Entry]:
        listed = self._listed(scene)
        return [one for one in listed if not (_is_crash(one) and one.context.role in self._disturbed_roles)]

    def _most_urgent(self, scene: Scene) -> Entry | None:
        """Changes come before reads, and cheap faults before restarts. Faults and operations take turns."""
        table = scene.knowledge.known.table
        tried = {(trial.context, trial.cell) for trial in scene.knowledge.learned.table.trials}
        playable = self._playable(scene)
        strikes: Counter[str] = Counter()
        for entry in playable:
            strikes.update(dict.fromkeys((entry.cell.way, _operation(entry)), entry.counts.strikes))

        def rank(entry: Entry) -> tuple[bool, int, float]:
            cost = tuning.MAJOR if _is_crash(entry) or entry.cell.way == LONG_HOLD else tuning.NORMAL
            if _is_background(entry):
                cost = tuning.MINOR if _is_crash(entry) else 2 * cost
            elif _operation(entry) not in scene.offer.changes:
                cost *= tuning.MORE
            turns = 1 + strikes[entry.cell.way] + strikes[_operation(entry)] / len(REQUEST_WAYS) + entry.counts.earlier
            tries = entry.misses + entry.counts.strikes + len(entry.context.causes)
            return not is_in_lane(entry, table.lane), tries, cost * turns * scene.dice.uniform(1, 1.2)

        due = [entry for entry in playable if entry.is_due and (entry.context, entry.cell) not in tried]
        return min(due, key=rank, default=None)

    def _survey(self, scene: Scene) -> Move:
        scene.knowledge.add(Memory(table=Table(surveys={REQUESTS: 1})))
        rate = SURVEY_RATE * max(2, len(scene.offer.operations))
        solo = _solo(scene, EVERY_OPERATION, rate, SURVEY_NS)
        episode = Episode((SURVEY, REQUESTS), Opening(0, 0), (solo,), scenario=TABLE, traits=(Trait.SURVEYS,))
        return Move(episode, Visit({}))

    def _strike(self, scene: Scene, entry: Entry, rival: str, causes: tuple[Cell, ...] = ()) -> Move:
        role = entry.context.role
        who = f"role {role}" if role else ""
        faults = [
            aimed(*cell, who, name=AIMED, wait_ns=ARMED_NS, duration_ns=_length_ns(scene, cell))
            for cell in (*entry.context.causes, *causes, entry.cell)
        ]
        struck = f"{ordinal(len(faults))} {FAULT}{AIMED}"
        length_ns = faults[-1].duration_ns
        limit_ns = SOLO_NS * (1 + entry.counts.missed)
        if _is_background(entry):
            solo = _solo(scene, EVERY_OPERATION, JOB_RATE, SURVEY_NS + limit_ns)
        else:
            solo = _solo(scene, _operation(entry), SOLO_RATE, limit_ns, role)
        faults.append(replace(solo, until=struck, linger_ns=MILLISECOND))
        if rival:
            self.held_ns += length_ns
            params: dict[str, Parameter] = {"rival": rival, "idle_ns": length_ns - BRIEF_HOLD_NS}
            faults.append(
                Fault(
                    "surge",
                    solo.target,
                    trigger=struck,
                    duration_ns=length_ns + AFTER_HOLD_NS,
                    params=params,
                    name=LOAD,
                )
            )
        parts = (TABLE, entry.context._replace(causes=()).name)
        episode = Episode(parts, Opening(0, 0), tuple(faults), scenario=TABLE, traits=(Trait.FILLS_TABLE,))
        return Move(episode, Visit({}, aims=[entry]))


def _repeatable(sightings: list[RequestSighting]) -> Iterator[RequestSighting]:
    """A worker's start-up sends requests that never recur, and a timer's requests fall between any two others."""
    yield from (one for one in sightings if one.step.operation != BACKGROUND)
    background = [one for one in sightings if one.step.operation == BACKGROUND]
    totals: Counter[tuple[int, str]] = Counter()
    for one in background:
        totals[one.node, one.step.name] += one.times
    for (node, name), total in totals.items():
        usual = [one for one in background if (one.node, one.step.name) == (node, name) and one.times >= USUAL_TIMES]
        yield from usual
        if not usual and total > 1:
            yield RequestSighting(node, RequestStep(BACKGROUND, "*", name), total, is_reaction=False)


def _solo(scene: Scene, operation: str, rate: int, length_ns: int, role: str = "") -> Fault:
    offer = scene.offer
    node = scene.dice.pick([node for node in offer.client_nodes if offer.roles[node] == role] or offer.client_nodes)
    params: dict[str, Parameter] = {"solo": operation, "per_second": rate}
    return Fault("surge", f"agent:{node}", at_ns=0, duration_ns=length_ns, params=params, name=LOAD)


def _rivals(scene: Scene, entry: Entry) -> list[str]:
    """The rival operation of each episode that the cell needs, or "". A brief hold meets every kind of change."""
    if WAYS[entry.cell.way].kind != "hold":
        return [""]
    changes = sorted(scene.offer.changes, key=lambda name: name != _operation(entry)) or [EVERY_OPERATION]
    return changes[:1] if entry.cell.way == LONG_HOLD else changes


def _length_ns(scene: Scene, cell: Cell) -> int:
    if cell.way == LONG_HOLD:
        return BRIEF_HOLD_NS + scene.offer.longest_timeout_ns
    return BRIEF_HOLD_NS if WAYS[cell.way].kind == "hold" else tuning.DOWN_NS


def _operation(entry: Entry) -> str:
    return RequestStep.parse(entry.cell.step).operation


def _is_background(entry: Entry) -> bool:
    return _operation(entry) == BACKGROUND


def _is_crash(entry: Entry) -> bool:
    return WAYS[entry.cell.way].kind in CRASHES
