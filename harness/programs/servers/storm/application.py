"""Plays the episodes that only an application with trusted services has: faults at its requests, and on those services.

Suppose that a lost reply from Redis leaves a worker hanging. Only the final reads would show that, and a later kill of
the worker would cure it. So after each fault on a worker, the search waits until the worker sends requests again. That
is a *roll call*. If the worker stays silent, the run injects no more faults.
"""

from collections.abc import Callable, Generator, Iterable

from harness.programs.servers.storm.dependencies import dependency_episodes, restart_of_each
from harness.programs.servers.storm.episode import Episode
from harness.programs.servers.storm.scene import Scene
from harness.programs.servers.storm.scheduled_faults import Steps
from harness.programs.servers.storm.table import requests
from harness.programs.servers.storm.table.filler import Move
from harness.programs.servers.storm.table.request_rows import RequestRows, Watch
from harness.programs.servers.storm.table.tracker import Visit
from nemesis.faults import Trait, has_trait
from nemesis.search_memory.memory import Memory
from nemesis.search_memory.table.cells import REQUESTS, Entry
from nemesis.search_memory.table.counts import Table
from nemesis.triggers.request_steps import BACKGROUND, RequestHost, RequestSighting, RequestStep, is_request
from nemesis.triggers.single_call import BRIEF_HOLD, WAYS, Cell
from nemesis.triggers.sites import matches

WATCH = "periodic requests"
"""Among the table's surveys: the long wait that a campaign makes once."""
Outcome = Generator[Callable[[], bool], None, bool]
"""Steps that end with a yes or a no."""


def cells_per_run(scenarios: int) -> int:
    """Enough to outweigh the start and the final checks. More would delay those checks, which alone show a lost job."""
    return min(8 * scenarios, 64)


class ApplicationSearch:
    """Serves for one run. ``play`` returns whether the system has recovered. There is no ``host`` in real time."""

    def __init__(
        self, host: RequestHost | None, scene: Callable[[], Scene], play: Callable[[Scene, Move], Outcome]
    ) -> None:
        self._host = host
        self._scene = scene
        self._play_move = play
        offer = scene().offer
        self._knowledge = scene().knowledge
        self._rows = RequestRows(self._knowledge, offer.roles)
        self._tested_roles = sorted({offer.roles[node] for node, trust in offer.trust.items() if trust.tested})
        self._last_struck: dict[str, Entry] = {}
        """By role."""
        self._awaits_solo_call = False
        self.is_healthy = True
        """False once a verification or a roll call has failed."""

    def fill_requests(self, is_enough: Callable[[int], bool], *, defers_watch: bool = False) -> Outcome:
        """``is_enough`` gets the number of cells so far. Returns whether any was tried.

        ``defers_watch``: leave the wait for periodic work to a later run.
        """
        if self._host is None:
            return False
        is_first_run = not self._knowledge.known.table.surveys.get(REQUESTS)
        yield from self._survey(defers_watch=defers_watch)
        if defers_watch and is_first_run:  # nothing else breaks every connection at such a low cost
            yield from self._disturb(restart_of_each(self._scene()))
        cells = 0
        while self.is_healthy and not is_enough(cells):
            entry = requests.most_urgent(self._scene(), self._rows.cells())
            if entry is None:
                break
            self._awaits_solo_call = entry.cell.way in requests.WITH_RIVAL and not requests.needs_patience(entry)
            yield from self._fill(entry)
            self._awaits_solo_call = False
            cells += 1
        return cells > 0

    def is_wrong_request(self, node: int, event: str) -> bool:
        """A slow call of the usual load may still be running. A fault there would not be on the key of the rival."""
        if self._host is None or not self._awaits_solo_call or not is_request(event):
            return False
        return self._host.request_has_overlapped(node, event)

    def has_due_cells(self) -> bool:
        return any(entry.is_due for entry in self._rows.cells())

    def next_pair(self, scene: Scene) -> Move | None:
        return requests.pair(scene, self._rows.cells())

    def disturb_dependencies(self) -> Steps:
        yield from self._disturb(dependency_episodes(self._scene(), has_workers=bool(self._workers())))

    def _workers(self) -> list[str]:
        return [role for role in self._tested_roles if self._rows.usual_background(role)] if self._host else []

    def _disturb(self, episodes: Iterable[Episode]) -> Steps:
        workers = self._workers()
        for episode in episodes:
            if not self.is_healthy:
                return
            yield from self._play(Move(episode, Visit({})))
            self.list_remaining_requests()
            for role in workers:
                yield from self._roll_call(role, self._rows.usual_background(role))

    def list_remaining_requests(self) -> None:
        """Add the requests of episodes that a cell cannot repeat."""
        self._last_struck.clear()
        for sighting in self._sightings():
            self._rows.add_if_new(sighting, causes=None)

    def _survey(self, *, defers_watch: bool) -> Steps:
        yield from self._play(requests.warm_up(self._scene()))
        self.list_remaining_requests()
        watch = Watch.NONE
        if not self._has_watched():
            watch = Watch.BRIEF if defers_watch else Watch.FULL
        yield from self._play(requests.survey(self._scene(), watch))
        self._rows.add_survey(self._sightings(), self._tested_roles, watch)
        self._knowledge.add(Memory(table=Table(surveys={REQUESTS: 1, WATCH: int(watch == Watch.FULL)})))

    def _has_watched(self) -> bool:
        return bool(self._knowledge.known.table.surveys.get(WATCH))

    def _fill(self, entry: Entry) -> Steps:
        role = entry.context.role
        for move in requests.episodes_for(self._scene(), entry):
            yield from self._play(move)
            has_struck = any(entry.cell in cells for cells in move.visit.struck.values())
            if has_struck:
                self._last_struck[role] = entry
            sightings = self._learn()
            if not self.is_healthy:
                return
            if not has_struck:
                if requests.needs_patience(entry):
                    self._rows.give_up(entry, sightings)
                return
        if not requests.is_background(entry):
            return
        if entry.context.causes or _restarts(entry.cell):
            yield from self._roll_call(role, self._rows.usual_background(role))
        elif entry.cell.way != BRIEF_HOLD:
            yield from self._roll_call(role, [RequestStep.parse(entry.cell.step).name])
        if not self.is_healthy:
            self._knowledge.learned.table.trials[-1].reopen()

    def _roll_call(self, role: str, names: list[str]) -> Steps:
        """Wait until the role has sent most of these background requests."""
        silent = names
        while self.is_healthy and silent and 2 * len(silent) >= len(names):
            awaited = silent[0]
            yield from self._play(requests.roll_call(self._scene(), role, awaited))
            own = (one.step for one in self._learn() if self._rows.role_of(one) == role)
            sent = {step.name for step in own if step.operation == BACKGROUND}
            silent = [name for name in silent if not any(matches(name, other) for other in sent)]
            if awaited in silent and 2 * len(silent) >= len(names):
                self.is_healthy = False

    def _play(self, move: Move) -> Steps:
        self.is_healthy &= yield from self._play_move(self._scene(), move)

    def _sightings(self) -> list[RequestSighting]:
        return self._host.requests_seen() if self._host else []

    def _learn(self) -> list[RequestSighting]:
        sightings = self._sightings()
        for sighting in sightings:
            self._rows.add_if_new(sighting, self._likely_causes(sighting))
        return sightings

    def _likely_causes(self, sighting: RequestSighting) -> tuple[Cell, ...] | None:
        """A wrong guess costs a miss, and the next sighting of the request then makes another."""
        struck = self._last_struck.get(self._rows.role_of(sighting))
        if struck is None or struck.context.causes:
            return None
        if not self._has_watched():  # it may be periodic work
            return None
        is_contention = sighting.has_overlapped and not sighting.is_reaction and not _restarts(struck.cell)
        return None if is_contention else (struck.cell,)


def _restarts(cell: Cell) -> bool:
    return has_trait(WAYS[cell.way].kind, Trait.RESTARTS)
