"""The step of shrinking that leaves out faults.

A plan may pass by luck although it has every necessary fault. So each fault has a *belief*, the probability that it is
necessary, from which ``delta_debugging.py`` chooses what to leave out. This module turns those choices into plans and
runs them. A run's *suspects* are the faults that began before its violation.
"""

import math
from collections import Counter
from collections.abc import Iterator

from msgspec.structs import replace

from harness.failures.reproducing.shrinking import rewrites
from harness.failures.reproducing.shrinking.delta_debugging import USUAL_FAULTS, Beliefs, Removal, removals
from harness.failures.reproducing.shrinking.excerpt import LONG_WARM_UP_NS, FailedRun, nudge_ns, start_ns
from harness.failures.reproducing.shrinking.races import provoked_races
from harness.failures.reproducing.shrinking.rewrites import FEW_FAULTS
from harness.failures.reproducing.shrinking.state import ShrinkState, outline_of
from nemesis.faults.verify import count_faults
from nemesis.plan import Plan
lazy from harness.programs.servers.storm.episode import BACKGROUND

PATIENCE = 6
"""After this many removals have passed in a row, the failure may be a race."""


class Remover:
    def __init__(self, state: ShrinkState) -> None:
        self._state = state
        self._best = state.best
        self._has_provoked = False

    def remove(self, certainty: float) -> None:
        """Remove faults until each remaining one is necessary with that probability. Then try to combine some."""
        beliefs: Beliefs | None = _priors(self._state.best_run())
        while beliefs is not None:
            beliefs = self._remove_once(beliefs, certainty)
        self._drop_idle_faults()
        while count_faults(self._best.plan.faults) > FEW_FAULTS:
            if self._best.take_first(self._combinations()) is None:
                break

    def _remove_once(self, beliefs: Beliefs, certainty: float) -> Beliefs | None:
        """Find one smaller plan that fails. Returns the beliefs about its faults, or None if there is none."""
        state = self._state
        run = state.best_run()
        if count_faults(run.plan.faults) <= FEW_FAULTS:
            state.earlier_plans.append(run.plan)
        beliefs = {index: belief for index, belief in beliefs.items() if index in run.suspects}
        offered = list(removals(beliefs, state.cautious_rate, certainty))
        candidates = list(self._candidates(run, offered, certainty))
        taken = self._best.take_first(candidates[:PATIENCE])
        if taken is None:
            if self._provoke_race():
                return _priors(state.best_run())
            taken = self._best.take_first(candidates)  # those that have passed are not run again
        passed = candidates if taken is None else candidates[:taken]
        state.passes.update(outline_of(plan) for plan in passed if plan is not run.plan)
        if taken is None:
            return None
        return offered[taken].renumbered_beliefs

    def _candidates(self, run: FailedRun, offered: list[Removal], certainty: float) -> Iterator[Plan]:
        """Yield one plan for each removal.

        The first try of a removal keeps the times, and so the luck of the run up to the first missing fault. Further
        tries move the faults, and half of them also take another seed.
        """
        state = self._state
        seen: set[str] = set()
        starts_ns = [start_ns(fault) for fault in run.plan.faults if start_ns(fault)]
        warm_up_ns = min([LONG_WARM_UP_NS, *starts_ns])
        for removal, seed in zip(offered, state.fresh_seeds(), strict=False):
            plan = run.excerpt(removal.kept)
            outline = outline_of(plan)
            is_retry = outline in seen or state.passes[outline] > 0
            seen.add(outline)
            if is_retry or not state.deterministic:
                plan = run.excerpt(removal.kept, warm_up_ns=warm_up_ns + nudge_ns(seed))
                if seed % 2:
                    plan = replace(plan, seed=seed)
            if state.is_refuted(plan, certainty):
                yield run.plan  # holds the removal's position; ``take_first`` skips the best plan
            else:
                yield replace(plan, final_power_cut=run.needs_final_cut)

    def _provoke_race(self) -> bool:
        """If removals keep passing, the plan may have failed by luck. Returns whether a provoked race fails too."""
        if self._has_provoked or not self._state.deterministic or count_faults(self._best.plan.faults) <= FEW_FAULTS:
            return False
        self._has_provoked = True
        races = list(provoked_races(self._state.best_run()))
        races = races[:1] + races  # the likeliest gets two tries
        plans = (replace(race, seed=seed) for race, seed in zip(races, self._state.fresh_seeds(), strict=False))
        return self._best.take_first(plans) is not None

    def _drop_idle_faults(self) -> None:
        """Leave out the faults that did not begin before the violation."""
        run = self._state.best_run()
        if len(run.suspects) < len(run.plan.faults):
            self._best.take_first([run.excerpt(run.suspects)])

    def _combinations(self) -> Iterator[Plan]:
        """Yield plans in which the steady load or one fault does the work of several faults, each under two seeds."""
        run = self._state.best_run()
        seeds = self._state.fresh_seeds()
        for plan in (*rewrites.merged_plans(run), rewrites.without_surges(run)):
            if plan is not None:
                yield plan
                yield replace(plan, seed=next(seeds))


def _priors(run: FailedRun) -> Beliefs:
    """How likely each fault is to be necessary, before any removal has been tried."""
    faults = {index: run.plan.faults[index] for index in run.suspects}
    siblings = Counter((fault.kind, fault.name) for fault in faults.values())
    weights = {}
    for index, fault in faults.items():
        weights[index] = 1 / math.sqrt(siblings[fault.kind, fault.name])
        if fault.name == BACKGROUND:
            weights[index] /= 2
        if not run.begun[index].landed:
            weights[index] /= 4
    total = sum(weights.values())
    return {index: min(0.5, USUAL_FAULTS * weight / total) for index, weight in weights.items()}
