"""Steers the search of a consensus program towards the scenarios and time scales that reach rare situations.

A *variant* is a scenario at one scale. A situation is necessary for some mistakes, but never sufficient. So only every other
run is steered, and the others take the scenarios in turn.
"""

from collections import Counter
from collections.abc import Mapping

import msgspec

from nemesis.draws import Draw, weighted

SHARPNESS = 2
"""A variant's chance is proportional to this power of its worth."""


class Yield(msgspec.Struct):
    """The cost of one variant's runs, and the situations that they have reached."""

    runs: int = 0
    calls: int = 0
    situations: dict[str, int] = {}

    def add(self, calls: int, situations: Mapping[str, int]) -> None:
        self.runs += 1
        self.calls += calls
        for name, count in situations.items():
            self.situations[name] = self.situations.get(name, 0) + count


def promising_variant(yields: Mapping[str, Yield], draw: Draw) -> str | None:
    """None if no run has reached anything.

    Each situation is worth the same in total, so one occurrence of a rare one counts for more.
    """
    totals: Counter[str] = Counter()
    for one in yields.values():
        totals.update(one.situations)
    weights = {}
    for variant, one in sorted(yields.items()):
        worth = sum(count / totals[name] for name, count in one.situations.items() if count)
        if worth:
            weights[variant] = (worth / max(1, one.calls)) ** SHARPNESS
    return weighted(draw, weights) if weights else None
