"""The rule by which the search chooses scenarios, their parts, fault kinds and sites: take the least used option.

Unlike a random choice, it starves no option, and a costly one cannot take over a campaign.
"""

from collections.abc import Mapping
from typing import NamedTuple

from nemesis.draws import Draw

FAVOURED_SHARE = 3
"""A favoured option gets this many times the share of another. The search has no other weight."""


class Usage(NamedTuple):
    spent: float
    """What the option has cost so far. If all options cost the same, this counts its turns."""
    next_cost: float = 1
    is_favoured: bool = False


def least_used(options: Mapping[str, Usage], draw: Draw) -> str:
    """The option that will have cost least, at a random point in the second half of its next turn.

    Cheap options thus come first, and runs that start from the same memory still differ.
    """

    def used(option: str) -> float:
        usage = options[option]
        cost = usage.spent + usage.next_cost * (1 + draw()) / 2
        return cost / share(is_favoured=usage.is_favoured)

    return min(options, key=used)


def share(*, is_favoured: bool) -> int:
    return FAVOURED_SHARE if is_favoured else 1
