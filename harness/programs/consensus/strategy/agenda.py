"""Chooses the chains that a run plays.

The families take turns by their weights. Within a family, the simplest chain comes first, and comes again after some
longer ones, since an episode does not always get as far as its last stop.
"""

import math
from collections import Counter
from collections.abc import Iterator, Mapping
from functools import cache
from typing import NamedTuple

from harness.programs.consensus.strategy.aims import Aim
from harness.programs.consensus.strategy.chains import Chain, plain_chains
from harness.programs.consensus.strategy.program import Printed, Program
from harness.programs.consensus.strategy.variations import Variation, variations_for
from nemesis.draws import Draw, choice
from nemesis.strategies.explored import DENSE_FAULTS, Progress, Yield

PLAIN = "plain"
PAIRS = "two variations"
PLAIN_SHARE = 0.25
PAIRS_SHARE = 0.1
REPEAT_COST = 2
"""In stops: a chain that was played once counts as so much longer."""
MOST_TURNS_PER_CHAIN = 2
PRIOR_EPISODES = 2
"""A family counts as average until it has had more episodes than this."""
MAX_STEERING = 2
"""New states can raise or lower a family's share by this factor. A mistake may show in a state that is known."""
FRAGILE_REPEAT_COST = 0.2
"""The same for a fragile variation, and for an aim."""
VARIATION_COST = 1.5
EARLY_COST = 1.5
"""A variation at the last stop comes first, because the ballot that runs to its end sees it best."""


class Entry(NamedTuple):
    chain: Chain
    name: str
    size: float


@cache
def _plain(printed: Printed) -> list[Entry]:
    return [Entry(chain, str(chain), chain.size) for chain in plain_chains(printed)]


@cache
def _varied(variation: Variation, printed: Printed) -> list[Entry]:
    entries: dict[Chain, Entry] = {}
    for plain in _plain(printed):
        for chain, position in variation.of(plain.chain):
            stops_after = len(plain.chain.stops) - 1 - position
            entries.setdefault(chain, Entry(chain, str(chain), chain.size + EARLY_COST * stops_after))
    return list(entries.values())


def family_of(program: Program, name: str) -> str:
    """The first family with a chain of this name."""
    families = _families(program)
    return next((family for family in families if any(entry.name == name for entry in families[family])), PAIRS)


def _families(program: Program) -> dict[str, list[Entry]]:
    varied = {variation.name: _varied(variation, program.printed) for variation in variations_for(program)}
    return {PLAIN: _plain(program.printed)} | {name: entries for name, entries in varied.items() if entries}


def _steering(families: Mapping[str, list[Entry]], yields: Mapping[str, Yield]) -> dict[str, float]:
    """A family -> how many new states its latest episodes have reached, relative to the average episode."""
    families_by_chain = {entry.name: family for family, entries in families.items() for entry in entries}
    episodes = dict.fromkeys([*families, PAIRS], float(PRIOR_EPISODES))
    average = sum(one.new_states for one in yields.values()) / max(1, sum(one.episodes for one in yields.values()))
    if not average:
        return dict.fromkeys(episodes, 1)
    new_states = dict.fromkeys(episodes, PRIOR_EPISODES * average)
    for name, one in yields.items():
        if name == DENSE_FAULTS:
            continue
        family = families_by_chain.get(name, PAIRS)
        episodes[family] += one.episodes
        new_states[family] += one.new_states
    ratios = {family: new_states[family] / episodes[family] / average for family in episodes}
    return {family: min(max(ratio, 1 / MAX_STEERING), MAX_STEERING) for family, ratio in ratios.items()}


class Agenda:
    def __init__(self, program: Program, progress: Progress, draw: Draw) -> None:
        printed = program.printed
        self._printed = printed
        self._played = Counter(progress.played)
        self._draw = draw
        self._variations = [one for one in variations_for(program) if _varied(one, printed)]
        self._families = _families(program)
        self._repeat_costs = {PLAIN: REPEAT_COST} | {
            one.name: FRAGILE_REPEAT_COST if one.is_fragile else REPEAT_COST for one in self._variations
        }
        self._turns = {family: self._turns_of(family) for family in self._families}
        self._turns[PAIRS] = self._turns[PLAIN] * PAIRS_SHARE / PLAIN_SHARE
        factors = _steering(self._families, progress.yields)
        self._weights = {family: weight * factors[family] for family, weight in self._usual_weights().items()}
        self._leads = {family: draw() for family in self._weights}
        """Where in its turn each family comes."""

    def _turns_of(self, family: str) -> float:
        """An aim that the program cannot reach repeats its chain in every run, which must not starve the family."""
        most = math.inf if self._repeat_costs[family] == FRAGILE_REPEAT_COST else MOST_TURNS_PER_CHAIN
        return sum(min(most, self._played[entry.name]) for entry in self._families[family])

    def _usual_weights(self) -> dict[str, float]:
        weights = {variation.name: variation.weight for variation in self._variations}
        if not weights:
            return {PLAIN: 1}
        total = sum(weights.values()) / (1 - PLAIN_SHARE - PAIRS_SHARE)
        return weights | {PLAIN: PLAIN_SHARE * total, PAIRS: PAIRS_SHARE * total}

    def __iter__(self) -> Iterator[Chain]:
        while True:
            family = min(self._weights, key=lambda name: (self._turns[name] + self._leads[name]) / self._weights[name])
            yield self.next_of(family)

    def next_for(self, aim: Aim) -> Chain | None:
        """None if this run has no such chain."""
        fitting = [
            (family, entry) for family, entries in self._families.items() for entry in entries if aim(entry.chain)
        ]
        if not fitting:
            return None
        family, entry = min(fitting, key=lambda one: self._cost(one[1]) + VARIATION_COST * (one[0] != PLAIN))
        self._turns[family] += not self._played[entry.name]
        self._played[entry.name] += 1
        return entry.chain

    def next_of(self, family: str) -> Chain:
        self._turns[family] += 1
        if family == PAIRS:
            return self.sample()
        entry = min(self._families[family], key=lambda entry: self._cost(entry, self._repeat_costs[family]))
        self._played[entry.name] += 1
        return entry.chain

    def _cost(self, entry: Entry, repeat_cost: float = FRAGILE_REPEAT_COST) -> float:
        return entry.size + repeat_cost * self._played[entry.name] + self._draw()

    def sample(self) -> Chain:
        """A chain with two variations. There are too many to enumerate, and most have four stops."""
        chain = choice(self._draw, _plain(self._printed)).chain
        for _ in range(2 if self._variations else 0):
            varied = [one for one, _ in choice(self._draw, self._variations).of(chain)]
            chain = choice(self._draw, varied or [chain])
        return chain
