"""What a change to a user's Paxos has survived: the situations that its search has reached, beside those of the base."""

from collections.abc import Mapping

import msgspec

from harness.record.situations import situation_lines

RARE = 20
"""The search goes on while a situation has occurred less often than this."""
OFTEN = 10
OFTEN_RUNS = 2
"""A situation that has occurred ``OFTEN`` times in this many runs is no accident."""


class Reached(msgspec.Struct, frozen=True):
    """The counts of one search."""

    runs: int
    counts: dict[str, int]
    """As in a campaign's ``situation_counts``."""
    runs_with: dict[str, int]
    """How many runs have reached each situation."""


class Situation(msgspec.Struct, frozen=True):
    situation: str
    base: int | None
    """None if it was not counted."""
    head: int | None
    is_lost: bool = False
    """Whether the base reaches it often, and the change never."""

    @property
    def in_words(self) -> str:
        return f'the base reached the situation "{self.situation}" {self.base:,} times, and the change never'


class Survived(msgspec.Struct, frozen=True):
    base_runs: int
    head_runs: int
    situations: tuple[Situation, ...]
    never_happened: str
    """Why a pass is worth little, as `torture simulate` says it."""
    rare: tuple[str, ...] = ()
    """The situations that were still rare when the change's search ended."""


def has_rare_situation(counts: Mapping[str, int]) -> bool:
    return any(times < RARE for _, times in situation_lines(counts))


def has_missed_situation(counts: Mapping[str, int]) -> bool:
    return not all(times for _, times in situation_lines(counts))


def survived(base: Reached | None, head: Reached, never_happened: str) -> Survived | None:
    """None for a system without situations."""
    base = base or Reached(0, {}, {})
    in_base = dict(situation_lines(base.counts))
    in_head = dict(situation_lines(head.counts))
    base_runs_with = dict(situation_lines(base.runs_with))
    # A change that begins to print votes has other situations than the base, but still counts the old ones.
    also_in_head = dict(situation_lines({name: head.counts[name] for name in base.counts if name in head.counts}))
    situations = []
    for name in in_head | in_base:
        times = in_head.get(name, also_in_head.get(name))
        is_often = in_base.get(name, 0) >= OFTEN and base_runs_with.get(name, 0) >= OFTEN_RUNS
        situations.append(Situation(name, in_base.get(name), times, is_lost=is_often and not times))
    rare = tuple(name for name, times in in_head.items() if times < RARE)
    return Survived(base.runs, head.runs, tuple(situations), never_happened, rare) if situations else None
