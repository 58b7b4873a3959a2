"""Steers a search towards the changed lines.

A *source* is anything that makes a run from a seed, such as a strategy. Each source is tried once. After that, most runs
go after one changed line, the rarer the likelier. They come from the sources that have executed that line most often,
or repeat a run that executed it with other random delays. The remaining runs ignore the change, so that lines that no run
has executed yet still get their chance.
"""

from collections import Counter, defaultdict, deque
from collections.abc import Collection, Mapping, Sequence
from random import Random
from typing import NamedTuple

from harness.regression.changed_lines import Line
from harness.regression.seeds import SEEDS

UNAIMED = 0.2
"""The share of runs that ignore the change."""
UNAIMED_WHILE_LINES_ARE_MISSED = 0.35
BRANCH_WEIGHT = 0.25
"""How much an unchanged branch of a changed function counts, relative to a changed line."""
MAX_REPEATED = 0.6
"""The share of repeats among the runs for a line that its best source hardly ever executes."""


class Choice(NamedTuple):
    source: str
    seed: int
    salt: int = 0
    """Above 0, the plan of this seed runs with other random delays."""


class Aim:
    """``weights`` has the sources and their shares of an unaimed search. Lines are known by their index in ``lines``."""

    def __init__(self, weights: Mapping[str, float], lines: Sequence[Line], seed: int = 0) -> None:
        self._weights = dict(weights)
        self._lines = lines
        self._random = Random(seed)
        self._first_seed = self._random.randrange(SEEDS)
        self._untried = deque(weights)
        self._seeds: Counter[str] = Counter()
        self._salts = 0
        self._new_plans: Counter[str] = Counter()
        """For each source, the finished runs that were not repeats."""
        self._reached: defaultdict[int, list[Choice]] = defaultdict(list)
        """For each line, the runs that executed it."""
        self._new_plans_reaching: defaultdict[int, Counter[str]] = defaultdict(Counter)

    def choose(self) -> Choice:
        if self._untried:
            return self._new_plan(self._untried.popleft())
        is_missing = any(line.changed and index not in self._reached for index, line in enumerate(self._lines))
        unaimed = UNAIMED_WHILE_LINES_ARE_MISSED if is_missing else UNAIMED
        if not self._reached or self._random.random() < unaimed:
            return self._new_plan(self._pick(self._weights))
        return self._go_after(self._pick_line())

    def record(self, choice: Choice, executed: Collection[int]) -> None:
        if choice.source in self._untried:
            self._untried.remove(choice.source)
        if not choice.salt:
            self._new_plans[choice.source] += 1
        for index in executed:
            self._reached[index].append(choice)
            if not choice.salt:
                self._new_plans_reaching[index][choice.source] += 1

    def _pick_line(self) -> int:
        indexes = list(self._reached)
        weights = [
            (1 if self._lines[index].changed else BRANCH_WEIGHT) / len(self._reached[index]) for index in indexes
        ]
        return self._random.choices(indexes, weights)[0]

    def _go_after(self, index: int) -> Choice:
        rates = {source: runs / self._new_plans[source] for source, runs in self._new_plans_reaching[index].items()}
        best_rate = max(rates.values(), default=0.0)
        if not rates or self._random.random() < MAX_REPEATED * (1 - best_rate):
            self._salts += 1
            return self._random.choice(self._reached[index])._replace(salt=self._salts)
        # Squaring lets a source that nearly always executes the line outweigh a large one that seldom does.
        return self._new_plan(self._pick({source: self._weights[source] * rate**2 for source, rate in rates.items()}))

    def _pick(self, weights: Mapping[str, float]) -> str:
        return self._random.choices(list(weights), list(weights.values()))[0]

    def _new_plan(self, source: str) -> Choice:
        self._seeds[source] += 1
        place = list(self._weights).index(source)
        # Sources get different seeds, because strategies derive the cluster and the load from the seed alone.
        return Choice(source, seed=self._first_seed + self._seeds[source] * len(self._weights) + place)
