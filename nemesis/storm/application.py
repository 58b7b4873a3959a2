"""The parts of a run that only an application with trusted services has: its requests, and its dependencies' faults."""

from collections.abc import Callable, Generator

from nemesis.storm import tuning
from nemesis.storm.dependencies import dependency_episodes
from nemesis.storm.scene import Scene
from nemesis.storm.scheduled_faults import Steps
from nemesis.storm.table.filler import Move
from nemesis.storm.table.requests import RequestFiller
from nemesis.storm.table.tracker import Visit

Outcome = Generator[Callable[[], bool], None, bool]
"""Steps that end with a yes or a no."""


class ApplicationSearch:
    """``play`` returns whether the system has recovered. There is no ``filler`` in real time."""

    def __init__(
        self, filler: RequestFiller | None, scene: Callable[[], Scene], play: Callable[[Scene, Move], Outcome]
    ) -> None:
        self._filler = filler
        self._scene = scene
        self._play = play

    def fill_requests(self, is_enough: Callable[[int], bool]) -> Outcome:
        """``is_enough`` gets the number of episodes so far. Returns whether any cell was tried."""
        filler = self._filler
        if filler is None:
            return False
        episodes = 0
        while filler.is_amid_cell or not is_enough(episodes):
            scene = self._scene()
            move = filler.next_single(scene)
            if move is None or not (yield from self._play(scene, move)):
                break
            filler.learn(scene, move)
            episodes += 1
        return filler.has_struck

    def disturb_dependencies(self) -> Steps:
        scene = self._scene()
        has_workers = self._filler is not None and bool(self._filler.background_requests)
        for episode in dependency_episodes(scene, has_workers=has_workers):
            if not (yield from self._await_workers(scene)):
                return
            if not (yield from self._play(scene, Move(episode, Visit({})))):
                return
        yield from self._await_workers(scene)

    def _await_workers(self, scene: Scene) -> Outcome:
        """Returns whether they work. If not, the final reads decide, and no further fault may wake them up."""
        filler = self._filler
        if filler is None or not filler.background_requests:
            return True
        for _ in range(tuning.ROLL_CALLS):
            yield from self._play(scene, filler.roll_call(scene))
            if filler.workers_have_answered(scene):
                return True
        return False
