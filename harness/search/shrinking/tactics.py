"""The steps that shrink the plan of a black-box system.

1. Isolate: run single episodes, and small groups of them, at the start of a short plan, until one fails
   (``isolation.py``). In a campaign, then test whether it is an older finding again (``recognition.py``).
2. Remove faults. A candidate that passes is tried again later with other timing (``removal.py``).
3. Raise the failure rate: anchor faults to sites, and adjust their details.
4. Simplify: replace faults with milder ones, so that what remains is the cause.

Steps 2 to 4 repeat while the plan has many faults or rarely fails.
"""

import itertools
import math
from collections import Counter
from collections.abc import Iterable, Iterator
from pathlib import Path

from msgspec.structs import replace

from harness.backends.virtual.code_sites import known_coverage
from harness.search.runner import Attempt, Best, Runner
from harness.search.shrinking import isolation, recognition, rewrites
from harness.search.shrinking.excerpt import LONG_WARM_UP_NS, WARM_UP_NS, FailedRun, nudge_ns, start_ns
from harness.search.shrinking.races import provoked_races
from harness.search.shrinking.removal import Beliefs, Removal, removals
from harness.search.shrinking.rewrites import FEW_FAULTS
from nemesis.plan import SECOND, Plan
from nemesis.storm.episode import BACKGROUND
from nemesis.variations import variation

TRIES = 5
USUAL_FAULTS = 2.5
"""How many faults a failure is assumed to need."""
ROUNDS = 6
ISOLATION_RUNS = 56
RECOGNITION_SEEDS = 3
PATIENCE = 6
"""After this many removals have passed in a row, the failure may be a race."""
GOOD_RATE = 0.6
"""A plan that fails this often needs no tuning."""
WORKABLE_RATE = 0.3
SAMPLE = 6
"""A failure rate is estimated from at most this many runs, two at a time."""
CHALLENGERS = 6
"""How many rewrites one round of tuning tries."""
MILD = 0.25
"""The strength of the variations by which a plan is measured and retested."""


class BlackBoxTactics:
    def __init__(self, *, deterministic: bool, tries: int = TRIES) -> None:
        self.deterministic = deterministic
        self.tries = 1 if deterministic else tries
        self.final_runs = 1 if deterministic else tries
        self.measured_runs = 12 if deterministic else tries

    def attempt(self, runner: Runner, plan: Plan, scratch: Path) -> Attempt:
        with known_coverage(None):  # nobody reads the coverage of a candidate
            return runner.attempt(plan, scratch)

    def confirms(self, best: Best, candidate: Plan) -> bool:
        return True

    def variation(self, plan: Plan, number: int) -> Plan:
        return variation(plan, number, MILD)

    def reduce(self, best: Best) -> None:
        _Reduction(best, self.deterministic).run()


class _Reduction:
    """The state of one shrink. A *patient* step spends more runs before it rejects a candidate."""

    def __init__(self, best: Best, deterministic: bool) -> None:
        self._best = best
        self._deterministic = deterministic
        self._original_load = best.plan.workload
        self._rate = 0.5
        """The estimated share of the best plan's variations that fail."""
        self._has_provoked = False
        self._steps = itertools.count()
        self._earlier: list[Plan] = []
        """Failing plans of few faults. One may be better than the smallest, if a removal succeeded by luck."""
        self._challenged: list[Plan] = []
        self._passes: Counter[str] = Counter()
        """How often a removal has passed, by the outline of what remained."""
        self._simplified: set[str] = set()
        """The names of the simplifications that have been tried."""

    @property
    def _run(self) -> FailedRun:
        return FailedRun(self._best.plan, self._best.last)

    def run(self) -> None:
        self._isolate()
        self._remove(certainty=0.7)
        if not self._deterministic:  # in real time, failure rates cost too many runs
            self._best.take_first([replace(self._best.plan, final_power_cut=False)])
            return
        for number in range(ROUNDS):
            # At first, tune only as far as is needed to tell whether a simpler plan fails too.
            self._tune(GOOD_RATE if number else WORKABLE_RATE)
            if len(self._best.plan.faults) > FEW_FAULTS:
                self._remove(certainty=0.85)
            elif self._rate < WORKABLE_RATE:
                self._remove(certainty=0.6)
            if self._rate < WORKABLE_RATE:
                continue
            has_changed = self._simplify(is_patient=number > 0 and self._rate < 1)
            if not has_changed and (self._rate == 1 or (number and self._rate >= GOOD_RATE)):
                return

    def _seeds(self) -> Iterator[int]:
        """Fresh seeds for one step. They do not depend on how many seeds earlier steps took, and so not on ``--jobs``."""
        return itertools.count(1000 * (1 + next(self._steps)))

    # -- isolating

    def _isolate(self) -> None:
        run = self._run
        tries = ISOLATION_RUNS if self._deterministic else SAMPLE
        if self._best.take_first(itertools.islice(isolation.excerpts(run, self._seeds()), tries)) is None:
            self._best.take_first([run.prefix()])
        self._try_older_causes()
        self._try_original_load()

    def _try_older_causes(self) -> None:
        """If one of these plans fails, the campaign recognizes the failure, and ends the shrink."""
        run = self._run
        similar = [one for one in self._best.older_findings if recognition.resembles(run, one)]
        if similar:
            plans = [recognition.restricted_to(run, finding) for finding in similar]
            seeds = (run.plan.seed, *itertools.islice(self._seeds(), RECOGNITION_SEEDS))
            self._best.take_first(replace(plan, seed=seed) for seed in seeds for plan in plans)

    def _try_original_load(self) -> None:
        """Every later run is several times cheaper if the failure does not need the added load."""
        run = self._run
        if run.plan.workload != self._original_load:
            light = replace(run.excerpt(run.suspects, warm_up_ns=WARM_UP_NS), workload=self._original_load)
            seeds = (light.seed, *itertools.islice(self._seeds(), 2))
            self._best.take_first(replace(light, seed=seed) for seed in seeds)

    def _drop_idle_faults(self) -> None:
        """Leave out the faults that did not begin before the violation."""
        run = self._run
        if len(run.suspects) < len(run.plan.faults):
            self._best.take_first([run.excerpt(run.suspects)])

    # -- removing

    def _remove(self, certainty: float) -> None:
        """Remove faults until each remaining one is necessary with that probability. Then try to combine some."""
        beliefs = _priors(self._run)
        while True:
            run = self._run
            if len(run.plan.faults) <= FEW_FAULTS:
                self._earlier.append(run.plan)
            beliefs = {index: belief for index, belief in beliefs.items() if index in run.suspects}
            offered = list(removals(beliefs, self._assumed_rate, certainty))
            candidates = list(self._without(run, offered, certainty))
            taken = self._best.take_first(candidates[:PATIENCE])
            if taken is None and self._provoke_race():
                beliefs = _priors(self._run)
                continue
            if taken is None:
                taken = self._best.take_first(candidates)  # those that have passed are not run again
            self._passes.update(_outline(plan) for plan in candidates[:taken] if plan is not run.plan)
            if taken is None:
                break
            # The faults are numbered anew in the smaller plan.
            left_out, known = offered[taken]
            beliefs = dict(enumerate(belief for index, belief in known.items() if index not in left_out))
        self._drop_idle_faults()
        while len(self._best.plan.faults) > FEW_FAULTS:
            if self._best.take_first(self._combinations()) is None:
                break

    def _provoke_race(self) -> bool:
        """If removals keep passing, the plan may have failed by luck. Returns whether a provoked race fails too."""
        if self._has_provoked or not self._deterministic or len(self._best.plan.faults) <= FEW_FAULTS:
            return False
        self._has_provoked = True
        races = list(provoked_races(self._run))
        races = races[:1] + races  # the likeliest gets two tries
        plans = (replace(race, seed=seed) for race, seed in zip(races, self._seeds(), strict=False))
        return self._best.take_first(plans) is not None

    @property
    def _assumed_rate(self) -> float:
        """An estimate from a few runs is not trusted near 0 or 1."""
        return min(0.8, max(0.3, self._rate))

    def _is_refuted(self, plan: Plan, certainty: float) -> bool:
        """Whether plans like this one have passed too often to be tried again."""
        return (1 - self._assumed_rate) ** self._passes[_outline(plan)] < 1 - certainty

    def _without(self, run: FailedRun, offered: list[Removal], certainty: float) -> Iterator[Plan]:
        """Yield a plan for each removal; for a refuted one the best plan, which is not run again.

        The first try keeps the times, and so the luck of the run up to the first missing fault.
        """
        seen: set[str] = set()
        starts_ns = [start_ns(fault) for fault in run.plan.faults if start_ns(fault)]
        warm_up_ns = min([LONG_WARM_UP_NS, *starts_ns])
        for removal, seed in zip(offered, self._seeds(), strict=False):
            kept = [index for index in removal.beliefs if index not in removal.left_out]
            plan = run.excerpt(kept)
            outline = _outline(plan)
            if outline in seen or self._passes[outline] or not self._deterministic:
                plan = run.excerpt(kept, warm_up_ns=warm_up_ns + nudge_ns(seed))
                if seed % 2:
                    plan = replace(plan, seed=seed)
            seen.add(outline)
            yield run.plan if self._is_refuted(plan, certainty) else replace(plan, final_power_cut=run.needs_final_cut)

    def _combinations(self) -> Iterator[Plan]:
        """Yield plans in which the steady load or one fault does the work of several faults, each under two seeds."""
        run = self._run
        seeds = self._seeds()
        for plan in (*rewrites.merged_plans(run), rewrites.without_surges(run)):
            if plan is not None:
                yield plan
                yield replace(plan, seed=next(seeds))

    # -- raising the failure rate

    def _tune(self, goal: float) -> None:
        """Try rewrites of the best plan (*challengers*), until one fails at the rate ``goal``."""
        self._rate, _ = self._sample(self._best.plan, goal, is_patient=True)
        if self._rate < WORKABLE_RATE:
            self._passes.clear()  # they were likely even with all the necessary faults
        for _ in range(CHALLENGERS):
            if self._rate >= goal:
                return
            plan = next(plan for plan in self._challengers() if self._is_new(plan))
            self._challenge(plan, max(WORKABLE_RATE, self._rate + 0.1))

    def _challengers(self) -> Iterator[Plan]:
        """Yield provoked races and earlier, anchored and steadier plans in turn, and then random variations without end."""
        run = self._run
        most_faults = FEW_FAULTS if self._rate < WORKABLE_RATE else len(run.plan.faults)
        earlier = [plan for plan in self._earlier if len(plan.faults) <= most_faults]
        races = provoked_races(run) if self._rate < WORKABLE_RATE else iter(())
        rivals = (races, reversed(earlier), rewrites.anchored_plans(run), rewrites.steadier_plans(run))
        for plans in itertools.zip_longest(*rivals):
            yield from filter(None, plans)
        for seed in self._seeds():
            varied = variation(run.plan, seed, strength=2)
            extra_ns = seed % 3 * SECOND + seed  # the odd nanoseconds make even a plan without faults a new one
            yield replace(varied, duration_ns=varied.duration_ns + extra_ns)

    def _is_new(self, plan: Plan) -> bool:
        unseeded = replace(plan, seed=0)
        if unseeded in self._challenged or unseeded == replace(self._best.plan, seed=0):
            return False
        self._challenged.append(unseeded)
        return True

    def _challenge(self, plan: Plan, goal: float, *, is_patient: bool = False) -> bool:
        """Make the plan the best one if it seems to fail at least at that rate."""
        rate, failures = self._sample(plan, goal, is_patient=is_patient)
        if rate < goal:
            return False
        self._rate = rate
        self._best.adopt(*failures[0])
        return True

    def _sample(self, plan: Plan, goal: float, *, is_patient: bool = False) -> tuple[float, list[tuple[Plan, Attempt]]]:
        """Estimate the plan's failure rate under fresh seeds. Stop when it is above the goal or, unless patient, below it."""
        seeds = self._seeds()
        failures: list[tuple[Plan, Attempt]] = []
        for done in range(2, SAMPLE + 1, 2):
            failures += self._best.failing([replace(plan, seed=next(seeds)) for _ in range(2)])
            is_above = len(failures) >= 2 and len(failures) / (done + 1) >= goal
            is_below = not failures or len(failures) + SAMPLE - done < goal * SAMPLE
            if is_above or (is_below and not is_patient):
                break
        return len(failures) / done, failures

    # -- simplifying

    def _simplify(self, *, is_patient: bool) -> bool:
        """Accept simpler plans that fail about as often. Returns whether there was one."""
        if is_patient:
            self._simplified.clear()
        goal = max(WORKABLE_RATE, self._rate / 2)
        has_changed = False
        while True:
            moves = itertools.chain(
                self._single_removals(0.95 if is_patient else 0.8), rewrites.simpler_plans(self._run)
            )
            name, plan = next((move for move in moves if move[0] not in self._simplified), ("", None))
            if plan is None:
                return has_changed
            self._simplified.add(name)
            before = self._best.plan
            if self._challenge(plan, goal, is_patient=is_patient):
                self._earlier.append(before)
                has_changed = True

    def _single_removals(self, certainty: float) -> Iterable[tuple[str, Plan]]:
        run = self._run
        if len(run.suspects) < len(run.plan.faults):
            yield f"only {run.suspects}", run.excerpt(run.suspects)
        for index in run.suspects:
            plan = run.excerpt([other for other in run.suspects if other != index])
            # Named by what remains: a fault may have been needed only for a site that is no longer waited for.
            if not self._is_refuted(plan, certainty):
                yield _outline(plan), plan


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


def _outline(plan: Plan) -> str:
    """What a plan has in common with its variations, and with its forms that have milder faults."""
    kinds = [rewrites.mildest_kind(fault.kind) for fault in plan.faults]
    return repr([(kind, fault.target, fault.trigger) for kind, fault in zip(kinds, plan.faults, strict=True)])
