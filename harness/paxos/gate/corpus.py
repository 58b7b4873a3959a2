"""Keeps the plans that have reached a rarely run changed line, so that the search can vary them."""

from collections import Counter, defaultdict, deque
from collections.abc import Collection, Iterator
from random import Random

from harness.regression.seeds import SEEDS

RARE = 0.1
"""A line is rare if at most this share of the generated plans executes it."""
VARIED_SHARE = 0.5
"""The share of an arm's requests that vary plans, while it has a rare line."""
PLANS_PER_LINE = 30


class Corpus:
    """The plans of one arm. ``changed`` has the indexes of the changed lines."""

    def __init__(self, changed: Collection[int], seed: int) -> None:
        self._changed = frozenset(changed)
        self._random = Random(f"{seed}/corpus")
        self._generated = 0
        self._generated_reaching: Counter[int] = Counter()
        self._all_reaching: Counter[int] = Counter()
        self._plans: defaultdict[int, dict[bool, deque[bytes]]] = defaultdict(dict)
        """Line -> whether they are variations -> the latest plans. One plan's offspring cannot displace the others."""

    def record(self, plan: bytes, executed: Collection[int], *, is_varied: bool) -> None:
        reached = sorted(self._changed.intersection(executed))
        self._all_reaching.update(reached)
        if not is_varied:
            self._generated += 1
            self._generated_reaching.update(reached)
        for index in reached:
            self._plans[index].setdefault(is_varied, deque(maxlen=PLANS_PER_LINE)).append(plan)

    def next_variation(self) -> int:
        """The seed of the next variation, or 0 if a new plan should be generated."""
        if self._rare_lines() and self._random.random() < VARIED_SHARE:
            return 1 + self._random.randrange(SEEDS)
        return 0

    def parents(self) -> Iterator[bytes]:
        """An endless series of plans to vary. The fewer runs a line has had, the more of them are its plans."""
        rare = self._rare_lines()
        weights = [1 / self._all_reaching[index] for index in rare]
        while True:
            [index] = self._random.choices(rare, weights)
            plans = self._random.choice(list(self._plans[index].values()))
            yield self._random.choice(plans)

    def _rare_lines(self) -> list[int]:
        return [index for index in self._plans if self._generated_reaching[index] <= RARE * self._generated]
