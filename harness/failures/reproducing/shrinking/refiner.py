"""The steps of shrinking that compare failure rates: making a plan fail more often, and making it simpler.

Both run a rewrite of the best plan (a *challenger*) under a few seeds, and adopt it if enough of those runs fail. A
*patient* comparison uses all its runs before it rejects a challenger.
"""

import itertools
from collections.abc import Iterator
from typing import NamedTuple

from msgspec.structs import replace

from harness.failures.reproducing.runner import Attempt, Move
from harness.failures.reproducing.shrinking import rewrites
from harness.failures.reproducing.shrinking.races import provoked_races
from harness.failures.reproducing.shrinking.rewrites import FEW_FAULTS
from harness.failures.reproducing.shrinking.state import ShrinkState, outline_of
from nemesis.faults.verify import count_faults
from nemesis.plan import SECOND, Plan
from nemesis.plan.variations import variation

GOOD_RATE = 0.6
"""A plan that fails this often needs no tuning."""
WORKABLE_RATE = 0.3
"""Below this rate, a few passes say nothing about a simpler plan."""
SAMPLE = 6
"""A failure rate is estimated from at most this many runs."""
BATCH = 2
LEAST_GAIN = 0.1
"""Tuning adopts a challenger whose rate is this much higher."""
CHALLENGERS = 6
"""How many rewrites one round of tuning tries."""


class _Sample(NamedTuple):
    rate: float
    failures: list[tuple[Plan, Attempt]]


class Refiner:
    def __init__(self, state: ShrinkState) -> None:
        self._state = state
        self._best = state.best
        self._tried_challengers: list[Plan] = []
        self._tried_simplifications: set[str] = set()

    # -- raising the failure rate

    def tune(self, goal: float) -> None:
        """Measure the best plan, and try challengers until one fails at the rate ``goal``."""
        state = self._state
        state.failure_rate = self._sample(self._best.plan, goal, is_patient=True).rate
        if state.failure_rate < WORKABLE_RATE:
            state.passes.clear()  # they were likely even with all the necessary faults
        for _ in range(CHALLENGERS):
            if state.failure_rate >= goal:
                return
            tried = [_unseeded(self._best.plan), *self._tried_challengers]
            plan = next(plan for plan in self._challengers() if _unseeded(plan) not in tried)
            self._tried_challengers.append(_unseeded(plan))
            self._challenge(plan, max(WORKABLE_RATE, state.failure_rate + LEAST_GAIN))

    def _challengers(self) -> Iterator[Plan]:
        """Yield provoked races and earlier, anchored and steadier plans in turn, then endless random variations."""
        run = self._state.best_run()
        most_faults = FEW_FAULTS if self._state.failure_rate < WORKABLE_RATE else count_faults(run.plan.faults)
        earlier = [plan for plan in self._state.earlier_plans if count_faults(plan.faults) <= most_faults]
        races = provoked_races(run) if self._state.failure_rate < WORKABLE_RATE else iter(())
        rivals = (races, reversed(earlier), rewrites.anchored_plans(run), rewrites.steadier_plans(run))
        for plans in itertools.zip_longest(*rivals):
            yield from filter(None, plans)
        for seed in self._state.fresh_seeds():
            varied = variation(run.plan, seed, strength=2)
            extra_ns = seed % 3 * SECOND + seed  # the odd nanoseconds make even a plan without faults a new one
            yield replace(varied, duration_ns=varied.duration_ns + extra_ns)

    # -- simplifying

    def simplify(self, *, is_patient: bool) -> bool:
        """Accept simpler plans that fail about as often. Returns whether there was one."""
        if is_patient:
            self._tried_simplifications.clear()
        certainty = 0.95 if is_patient else 0.8
        goal = max(WORKABLE_RATE, self._state.failure_rate / 2)
        has_changed = False
        while move := self._untried_simplification(certainty):
            name, plan = move
            self._tried_simplifications.add(name)
            before = self._best.plan
            if self._challenge(plan, goal, is_patient=is_patient):
                self._state.earlier_plans.append(before)
                has_changed = True
        return has_changed

    def _untried_simplification(self, certainty: float) -> Move | None:
        moves = itertools.chain(self._single_removals(certainty), rewrites.simpler_plans(self._state.best_run()))
        return next(((name, plan) for name, plan in moves if name not in self._tried_simplifications), None)

    def _single_removals(self, certainty: float) -> Iterator[Move]:
        run = self._state.best_run()
        if len(run.suspects) < len(run.plan.faults):
            yield f"only {run.suspects}", run.excerpt(run.suspects)
        for index in run.suspects:
            plan = run.excerpt([other for other in run.suspects if other != index])
            # Named by what remains: a fault may have been needed only for a site that is no longer waited for.
            if not self._state.is_refuted(plan, certainty):
                yield outline_of(plan), plan

    # -- comparing

    def _challenge(self, plan: Plan, goal: float, *, is_patient: bool = False) -> bool:
        """Make the plan the best one if it seems to fail at least at that rate."""
        rate, failures = self._sample(plan, goal, is_patient=is_patient)
        if rate < goal:
            return False
        self._state.failure_rate = rate
        failed_plan, attempt = failures[0]
        self._best.adopt(failed_plan, attempt)
        return True

    def _sample(self, plan: Plan, goal: float, *, is_patient: bool) -> _Sample:
        """Estimate the plan's failure rate under fresh seeds. Stop once it is clear on which side of the goal it is."""
        seeds = self._state.fresh_seeds()
        failures: list[tuple[Plan, Attempt]] = []
        for runs in range(BATCH, SAMPLE + 1, BATCH):
            failures += self._best.failing([replace(plan, seed=next(seeds)) for _ in range(BATCH)])
            rate_if_next_passes = len(failures) / (runs + 1)
            if len(failures) > 1 and rate_if_next_passes >= goal:
                break
            most_possible_failures = len(failures) + SAMPLE - runs
            is_hopeless = not failures or most_possible_failures < goal * SAMPLE
            if is_hopeless and not is_patient:
                break
        return _Sample(len(failures) / runs, failures)


def _unseeded(plan: Plan) -> Plan:
    return replace(plan, seed=0)
