"""Takes the nearest candidates that fit into the budget, and splits tests into shards."""

import zlib
from collections.abc import Iterable
from dataclasses import dataclass, field

from tools.selection.candidates import Candidate

BUDGET_S = 480.0
"""In recorded core seconds, so the machine's speed does not alter the choice."""


@dataclass
class Choice:
    chosen: list[Candidate] = field(default_factory=list)
    did_not_fit: list[Candidate] = field(default_factory=list)
    unreached: list[Candidate] = field(default_factory=list)


def choose(candidates: Iterable[Candidate], budget_s: float) -> Choice:
    choice = Choice()
    left_s = budget_s
    for candidate in sorted(candidates, key=_priority):
        if candidate.distance is None:
            choice.unreached.append(candidate)
        elif candidate.cost_s <= left_s:
            choice.chosen.append(candidate)
            left_s -= candidate.cost_s
        else:
            choice.did_not_fit.append(candidate)
    return choice


def _priority(candidate: Candidate) -> tuple[float, int, float, str]:
    """Each doubling of a table's cases counts as one more step away, so that no long table takes the whole budget."""
    steps = (candidate.distance or 0) + candidate.position.bit_length()
    return steps, candidate.position, candidate.cost_s, candidate.id


def shard(ids: Iterable[str], number: int, shards: int) -> list[str]:
    """``number`` counts from 1. A test stays in its shard when other tests or the recorded costs change."""
    return [test for test in ids if zlib.crc32(test.encode()) % shards == number - 1]
