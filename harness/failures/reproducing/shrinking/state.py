"""The state that the steps of one shrink share (``tactics.py``)."""

import itertools
from collections import Counter
from collections.abc import Iterator

from harness.failures.reproducing.runner import Best
from harness.failures.reproducing.shrinking import rewrites
from harness.failures.reproducing.shrinking.excerpt import FailedRun
from nemesis.plan import Plan

SEEDS_PER_STEP = 1000


class ShrinkState:
    def __init__(self, best: Best, *, deterministic: bool) -> None:
        self.best = best
        """Holds the smallest failing plan so far, and runs the candidates."""
        self.deterministic = deterministic
        self.failure_rate = 0.5
        """The estimated share of the best plan's variations that fail."""
        self.earlier_plans: list[Plan] = []
        """Failing plans of few faults. One may be better than the smallest, if a removal succeeded by luck."""
        self.passes: Counter[str] = Counter()
        """How often a removal has passed, by the outline of what remained."""
        self._steps = itertools.count(1)

    def best_run(self) -> FailedRun:
        return FailedRun(self.best.plan, self.best.last)

    def fresh_seeds(self) -> Iterator[int]:
        """Seeds for one step. They do not depend on how many seeds earlier steps took, and so not on ``--jobs``."""
        return itertools.count(SEEDS_PER_STEP * next(self._steps))

    @property
    def cautious_rate(self) -> float:
        """The failure rate, kept away from 0 and 1, because it is an estimate from a few runs."""
        return min(0.8, max(0.3, self.failure_rate))

    def is_refuted(self, plan: Plan, certainty: float) -> bool:
        """Whether plans like this one have passed so often that they must lack a necessary fault."""
        chance_of_luck = (1 - self.cautious_rate) ** self.passes[outline_of(plan)]
        return chance_of_luck < 1 - certainty


def outline_of(plan: Plan) -> str:
    """What a plan has in common with its variations, and with its forms that have milder faults."""
    kinds = [rewrites.mildest_kind(fault.kind) for fault in plan.faults]
    return repr([(kind, fault.target, fault.trigger) for kind, fault in zip(kinds, plan.faults, strict=True)])
