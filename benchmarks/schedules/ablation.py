"""Takes each variation of a chain out in turn, and searches again for the mistakes that it was the first to find."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import NamedTuple
from unittest import mock

from benchmarks.schedules.campaign import first_violation, runs_of
from benchmarks.schedules.subjects import SUBJECTS, Subject
from harness.programs.consensus.strategy import agenda
from harness.programs.consensus.strategy.program import Program
from harness.programs.consensus.strategy.variations import WITH_CRASHES, WITHOUT_CRASHES, Variation, variations_for


class Find(NamedTuple):
    subject: Subject
    mistake: str
    seed: int
    cost_s: float


class Loss(NamedTuple):
    variation: str
    finds: list[Find]
    costs_s: list[float | None]
    """Of the same searches without the variation. None is a miss."""


def losses(seeds: Sequence[int], budget_s: float) -> Iterator[Loss]:
    finds = defaultdict(list)
    for subject in SUBJECTS:
        for mistake in subject.mistakes:
            for seed in seeds:
                if run := first_violation(runs_of(subject, mistake, seed), budget_s):
                    family = agenda.family_of(subject.program, run.scenario)
                    finds[family].append(Find(subject, mistake, seed, run.cost_s))
    for variation in (*WITHOUT_CRASHES, *WITH_CRASHES):
        own = finds[variation.name]
        yield Loss(variation.name, own, [_cost_without(variation, find, budget_s) for find in own])


def _cost_without(variation: Variation, find: Find, budget_s: float) -> float | None:
    def others(program: Program) -> list[Variation]:
        return [other for other in variations_for(program) if other is not variation]

    with mock.patch.object(agenda, "variations_for", others):
        run = first_violation(runs_of(find.subject, find.mistake, find.seed), budget_s)
    return run.cost_s if run else None
