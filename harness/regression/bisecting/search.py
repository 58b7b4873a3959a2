"""Chooses the commits to test, and decides when the culprit is certain enough.

A failure proves that a commit is bad, but a pass may be luck. So no commit is ever ruled out. Each *suspect* has a
weight: the chance of all the passes that would be luck if it were the culprit. The next test splits the weight in half.
In the end that means more and more runs on the culprit's parents, which is where they count.

The next step depends only on the runs so far, so a search resumes from them alone.
"""

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Callable
from itertools import pairwise
from typing import NamedTuple, Protocol

from harness.regression.bisecting.graph import GOOD, Graph

VISIT_CHANCE = 0.05
"""A visit ends when a bad commit would have passed its runs only this rarely. A wrong turn is corrected later."""
SMALL_SHARE = 0.1
"""The share of the allowed doubt that is left for a commit that looks bad but is not."""
MAX_PASSES = 10**6
MAX_SKIPPED = 40
LATER_PARTS = 4
"""The commits after the culprit are checked until no untested stretch is longer than one of this many parts."""
BETWEEN_SKIPPED = 0.1
"""The chance that a commit can be tested if the nearest tried ones on both sides could not."""


class Untestable(Exception):
    """More runs of this commit would say nothing. The message says why."""


class Standing(NamedTuple):
    """What the runs of one commit have shown."""

    is_bad: bool = False
    passes: int = 0


class Question(Protocol):
    def standings(self) -> dict[int, Standing]:
        """For each commit that has runs."""

    def chance(self, passes: int) -> float:
        """The probability of so many passes in a row on bad commits."""

    def test(self, commit: int, passes: int) -> None:
        """Run the commit until it is bad, or has that many passes in all. Raises Untestable."""


class Conclusion(NamedTuple):
    suspects: tuple[int, ...]
    """The fewest commits among which the culprit is, at the required odds. GOOD stands for its ancestors too."""
    doubt: float
    """The probability that it is none of them."""
    earlier: tuple[int, ...]
    """Bad commits after which the symptom went away again."""


class Search:
    """BAD must have been shown to be bad. ``odds``: the answer may be wrong once in this many times."""

    def __init__(self, graph: Graph, question: Question, odds: int) -> None:
        self._graph = graph
        self._question = question
        self._allowed_doubt = (1 - SMALL_SHARE) / odds
        self._negligible = SMALL_SHARE / odds
        self.skipped: dict[int, str] = {}
        """Commit -> why it gets no more runs."""

    def run(self, tested: Callable[[int], None] = lambda _: None) -> Conclusion:
        while len(self.skipped) < MAX_SKIPPED and (step := self._next_step()):
            commit, passes = step
            try:
                self._question.test(commit, passes)
            except Untestable as why:
                self.skipped[commit] = str(why)
            tested(commit)
        return self.conclusion()

    def conclusion(self) -> Conclusion:
        """The answer so far."""
        standings = self._question.standings()
        probabilities = self._probabilities(standings)
        suspects = []
        doubt = 1.0
        for commit in sorted(probabilities, key=probabilities.__getitem__, reverse=True):
            suspects.append(commit)
            doubt -= probabilities[commit]
            if doubt <= self._allowed_doubt:
                break
        return Conclusion(tuple(sorted(suspects)), max(0.0, doubt), tuple(self._fixed_again(standings)))

    # -- weighing the suspects

    def _fixed_again(self, standings: dict[int, Standing]) -> list[int]:
        """The bad commits that have a clearly good descendant."""
        cleared = [
            commit
            for commit, standing in standings.items()
            if not standing.is_bad and self._question.chance(standing.passes) <= self._negligible
        ]
        bad = sorted(commit for commit, standing in standings.items() if standing.is_bad)
        return [commit for commit in bad if any(self._graph.contains(later, commit) for later in cleared)]

    def _first_bad(self, standings: dict[int, Standing]) -> int:
        bad = {commit for commit, standing in standings.items() if standing.is_bad}
        return min(bad.difference(self._fixed_again(standings)))

    def _probabilities(self, standings: dict[int, Standing]) -> dict[int, float]:
        """For each suspect, the probability that it is the culprit."""
        graph = self._graph
        first_bad = self._first_bad(standings)
        lucky_passes = dict.fromkeys(graph.contents_of(first_bad), 0)
        for commit, standing in standings.items():
            if standing.is_bad or graph.contains(commit, first_bad):
                continue
            for suspect in graph.contents_of(commit):
                if suspect in lucky_passes:
                    lucky_passes[suspect] += standing.passes
        chances = {passes: self._question.chance(passes) for passes in set(lucky_passes.values())}
        total = sum(chances[passes] for passes in lucky_passes.values())
        return {suspect: chances[passes] / total for suspect, passes in lucky_passes.items()}

    # -- choosing the next test

    def _next_step(self) -> tuple[int, int] | None:
        """A commit, and the passes that it needs."""
        standings = self._question.standings()
        probabilities = self._probabilities(standings)
        if 1 - max(probabilities.values()) > self._allowed_doubt:
            splits = self._splits(probabilities, standings)
            if splits:
                testable = self._chances_of_being_testable(standings)
                commit = max(splits, key=lambda one: splits[one] * testable(one))
                factor = max(VISIT_CHANCE, min(0.5, self._allowed_doubt / splits[commit]))
                passes = standings.get(commit, Standing()).passes
                return commit, max(passes + 1, self._passes_for(factor * self._question.chance(passes)))
        later = self._later_commit_to_check(standings)
        if later is None:
            return None
        return later, self._passes_for(self._negligible)

    def _splits(self, probabilities: dict[int, float], standings: dict[int, Standing]) -> dict[int, float]:
        """For each commit that is worth a test, the probability of its less likely outcome."""
        masks: defaultdict[float, int] = defaultdict(int)
        for suspect, probability in probabilities.items():
            masks[probability] |= 1 << suspect
        splits = {}
        for commit in probabilities:
            if commit in self.skipped or standings.get(commit, Standing()).is_bad:
                continue
            contents = self._graph.contents[commit]
            of_being_bad = sum(probability * (mask & contents).bit_count() for probability, mask in masks.items())
            split = min(of_being_bad, 1 - of_being_bad)
            if split > self._negligible:
                splits[commit] = split
        return splits

    def _chances_of_being_testable(self, standings: dict[int, Standing]) -> Callable[[int], float]:
        """A build usually stays broken for several commits, so the neighbours of a skipped commit come last."""
        tried = sorted({GOOD, *standings, *self.skipped})

        def chance(commit: int) -> float:
            place = bisect_left(tried, commit)
            if tried[place] == commit:
                return 1.0
            distances = [abs(commit - one) for one in tried[place - 1 : place + 1] if one in self.skipped]
            if not distances:
                return 1.0
            if len(distances) == 2:
                return BETWEEN_SKIPPED
            return distances[0] / (distances[0] + len(self.skipped))

        return chance

    def _later_commit_to_check(self, standings: dict[int, Standing]) -> int | None:
        """The symptom may have been fixed and have come back. Only its last arrival explains BAD."""
        graph = self._graph
        first_bad = self._first_bad(standings)
        since = [commit for commit in range(first_bad, graph.bad + 1) if graph.contains(commit, first_bad)]
        bad = {commit for commit, standing in standings.items() if standing.is_bad}
        settled = [place for place, commit in enumerate(since) if commit in bad or commit in self.skipped]
        start, end = max(pairwise(settled), key=lambda pair: pair[1] - pair[0], default=(0, 0))
        if end - start <= max(1, len(since) / LATER_PARTS):
            return None
        return since[(start + end) // 2]

    def _passes_for(self, chance: float) -> int:
        return bisect_left(range(MAX_PASSES), True, key=lambda passes: self._question.chance(passes) <= chance)
