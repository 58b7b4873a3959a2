"""Chooses which faults to leave out next, when a plan that has all the necessary faults may still pass.

This is probabilistic delta debugging. Each fault has a probability of being necessary. The next candidate leaves out
the set that is expected to remove the most faults. If it passes, those faults become more likely to be necessary, but
not certain.
"""

from collections.abc import Iterator
from math import prod
from typing import NamedTuple

USUAL_FAULTS = 2.5
"""How many faults a failure is assumed to need."""
MOST_LEFT_OUT = 199
"""Bounds the cost of a choice, which is quadratic."""
Beliefs = dict[int, float]
"""Index of a fault -> the probability that the failure needs it."""


class Removal(NamedTuple):
    left_out: frozenset[int]
    beliefs: Beliefs
    """What is believed when this removal is tried, which assumes that all earlier ones have passed."""

    @property
    def kept(self) -> list[int]:
        return [index for index in self.beliefs if index not in self.left_out]

    @property
    def renumbered_beliefs(self) -> Beliefs:
        """The beliefs about the kept faults, by their indexes in the smaller plan."""
        return {new_index: self.beliefs[index] for new_index, index in enumerate(self.kept)}


def removals(beliefs: Beliefs, failure_rate: float, certainty: float) -> Iterator[Removal]:
    """Yield removals until every fault is necessary with probability ``certainty``."""
    while beliefs and min(beliefs.values()) < certainty:
        doubtful_first = sorted(beliefs, key=beliefs.__getitem__)
        largest = max(1, min(len(beliefs) - 1, MOST_LEFT_OUT))  # not all faults at once, unless only one is left
        choices = [doubtful_first[:size] for size in range(1, largest + 1)]
        gains = [len(chosen) * _all_unnecessary(beliefs, chosen) for chosen in choices]
        left_out = choices[gains.index(max(gains))]
        yield Removal(frozenset(left_out), beliefs)
        # The caller goes on only if that plan passed. Bayes' rule: it was sure to, if a necessary fault was missing.
        pass_chance = 1 - failure_rate * _all_unnecessary(beliefs, left_out)
        beliefs = beliefs | {index: min(1.0, beliefs[index] / pass_chance) for index in left_out}


def _all_unnecessary(beliefs: Beliefs, indexes: list[int]) -> float:
    return prod(1 - beliefs[index] for index in indexes)
