"""The steps that shrink the plan of a black-box system.

1. Isolate: run single episodes, and small groups of them, at the start of a short plan, until one fails.
2. Remove faults. A candidate that passes is tried again later under another seed (``removal.py``).
3. Raise the failure rate: anchor faults to sites, and adjust their details.
4. Simplify: replace faults with milder ones, so that what remains is the cause.

Steps 2 to 4 repeat while the plan has many faults or rarely fails.
"""

import itertools
from collections.abc import Iterable, Iterator
from pathlib import Path

from msgspec.structs import replace

from harness.backends.virtual.code_sites import known_coverage
from harness.findings.symptoms import is_specific
from harness.search.runner import Attempt, Best, Runner
from harness.search.shrinking import rewrites
from harness.search.shrinking.excerpt import WARM_UP_NS, FailedRun, start_ns
from harness.search.shrinking.removal import Removal, removals
from nemesis.plan import SECOND, Plan
from nemesis.variations import variation

TRIES = 5
FEW_FAULTS = 4
ROUNDS = 6
ISOLATION_RUNS = 48
LIKELY_EXCERPTS = 24
LONG_WARM_UP_NS = 3 * SECOND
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
        self.final_runs = 2 if deterministic else tries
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
    def __init__(self, best: Best, deterministic: bool) -> None:
        self._best = best
        self._deterministic = deterministic
        self._rate = 0.5
        """The estimated share of the best plan's variations that fail."""
        self._steps = itertools.count()
        self._earlier: list[Plan] = []
        """Failing plans of few faults. One may be better than the smallest, if a removal succeeded by luck."""
        self._challenged: list[Plan] = []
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
        excerpts = list(itertools.islice(self._excerpts(run), ISOLATION_RUNS if self._deterministic else SAMPLE))
        if self._best.take_first(excerpts[:LIKELY_EXCERPTS]) is None:
            self._best.take_first([run.prefix()])  # it costs a long run, so it comes only after the likely excerpts
            self._best.take_first(excerpts[LIKELY_EXCERPTS:])
        self._drop_idle_faults()
        # Every later run is cheaper if the failure needs neither the added load nor unusual machines.
        self._try_twice(replace(self._best.plan, workload=run.plan.workload))
        if self._best.plan.workload.rate < rewrites.RACING_RATE:  # a race is likelier with several processors
            self._try_twice(rewrites.on_plain_machines(self._best.plan))

    def _try_twice(self, plan: Plan) -> None:
        if plan != self._best.plan:
            self._best.take_first([plan, replace(plan, seed=plan.seed + 1)])

    def _drop_idle_faults(self) -> None:
        """Leave out the faults that did not begin before the violation."""
        run = self._run
        if len(run.suspects) < len(run.plan.faults):
            self._best.take_first([run.excerpt(run.suspects)])

    def _excerpts(self, run: FailedRun) -> Iterator[Plan]:
        """Yield groups of episodes in turn. Each comes with and without more load, and by the nodes' roles or identities."""
        if not run.suspects:
            yield replace(run.excerpt([], warm_up_ns=WARM_UP_NS), final_power_cut=run.needs_final_cut)
        seeds = self._seeds()
        tried: list[list[int]] = []
        for group in _episode_groups(run):
            repeats = tried.count(group)
            tried.append(group)
            plan = _isolated(run, group, repeats)
            # For an earlier episode, the final power cut stands in for the later faults that exposed its damage. It
            # could also expose another bug, which only a specific symptom rules out.
            stands_in = run.suspects[-1] not in group and is_specific(run.attempt.failures[0].symptom)
            needs_cut = run.needs_final_cut or stands_in
            yield replace(plan, seed=next(seeds), final_power_cut=plan.final_power_cut and needs_cut)

    # -- removing

    def _remove(self, certainty: float) -> None:
        run = self._run
        prior = min(0.45, 2.5 / max(1, len(run.suspects)))
        beliefs = {index: prior if run.begun[index].landed else prior / 4 for index in run.suspects}
        while True:
            run = self._run
            if len(run.plan.faults) <= FEW_FAULTS:
                self._earlier.append(run.plan)
            beliefs = {index: belief for index, belief in beliefs.items() if index in run.suspects}
            offered = list(removals(beliefs, min(0.8, max(0.3, self._rate)), certainty))
            taken = self._best.take_first(self._without(run, offered))
            if taken is None:
                break
            left_out, known = offered[taken]
            beliefs = dict(enumerate(belief for index, belief in known.items() if index not in left_out))
        self._drop_idle_faults()
        steady = rewrites.without_surges(self._run)
        if steady is not None and len(self._best.plan.faults) > FEW_FAULTS:
            self._best.take_first(replace(steady, seed=seed) for seed in itertools.islice(self._seeds(), 4))

    def _without(self, run: FailedRun, offered: list[Removal]) -> Iterator[Plan]:
        """A removal is first tried under the same seed, which keeps the luck of the run up to the first missing fault."""
        seen = set()
        warm_up_ns = min([LONG_WARM_UP_NS, *map(start_ns, run.plan.faults)])
        for removal, seed in zip(offered, self._seeds(), strict=False):
            kept = [index for index in removal.beliefs if index not in removal.left_out]
            if removal.left_out in seen or not self._deterministic:
                plan = replace(run.excerpt(kept, warm_up_ns=warm_up_ns), seed=seed)
            else:
                plan = run.excerpt(kept)
            seen.add(removal.left_out)
            yield replace(plan, final_power_cut=run.needs_final_cut)

    # -- raising the failure rate

    def _tune(self, goal: float) -> None:
        self._rate, _ = self._sample(self._best.plan, goal, is_patient=True)
        for _ in range(CHALLENGERS):
            if self._rate >= goal:
                return
            plan = next(plan for plan in self._challengers() if self._is_new(plan))
            self._challenge(plan, max(WORKABLE_RATE, self._rate + 0.1))

    def _challengers(self) -> Iterator[Plan]:
        run = self._run
        most_faults = FEW_FAULTS if self._rate < WORKABLE_RATE else len(run.plan.faults)
        earlier = [plan for plan in self._earlier if len(plan.faults) <= most_faults]
        rivals = (reversed(earlier), rewrites.anchored_plans(run), rewrites.steadier_plans(run))
        for plans in itertools.zip_longest(*rivals):
            yield from filter(None, plans)
        for seed in self._seeds():
            varied = variation(run.plan, seed, strength=2)
            yield replace(varied, duration_ns=varied.duration_ns + seed % 3 * SECOND + seed)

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
            moves = itertools.chain(self._single_removals(), rewrites.simpler_plans(self._run))
            name, plan = next((move for move in moves if move[0] not in self._simplified), ("", None))
            if plan is None:
                return has_changed
            self._simplified.add(name)
            before = self._best.plan
            if self._challenge(plan, goal, is_patient=is_patient):
                self._earlier.append(before)
                has_changed = True

    def _single_removals(self) -> Iterable[tuple[str, Plan]]:
        run = self._run
        if len(run.suspects) < len(run.plan.faults):
            yield f"only {run.suspects}", run.excerpt(run.suspects)
        for index in run.suspects:
            plan = run.excerpt([other for other in run.suspects if other != index])
            # Named by what remains: a fault may have been needed only for a site that is no longer waited for.
            yield repr([(fault.kind, fault.target, fault.trigger, fault.at_ns) for fault in plan.faults]), plan


def _isolated(run: FailedRun, group: list[int], repeats: int) -> Plan:
    """The plan for a group of faults that has been tried ``repeats`` times before."""
    source = run
    if repeats % 4 == 3:
        anchors = [(index, anchor) for index in reversed(group) for anchor in run.begun[index].anchors[:1]]
        timed = [(index, anchor) for index, anchor in anchors if run.plan.faults[index].trigger is None]
        if timed:
            index, anchor = timed[repeats // 4 % len(timed)]
            source = FailedRun(rewrites.anchored(run, index, anchor), run.attempt)
    same_nodes = repeats % 2 == 0
    if repeats % 8 == 4:
        plan = source.excerpt(group, warm_up_ns=LONG_WARM_UP_NS, same_nodes=same_nodes)
        return rewrites.busier(plan, rewrites.RACING_RATE)
    if repeats % 4 == 1:
        plan = rewrites.busier(source.excerpt(group, warm_up_ns=LONG_WARM_UP_NS, same_nodes=same_nodes))
    else:
        plan = source.excerpt(group, warm_up_ns=WARM_UP_NS, same_nodes=same_nodes)
    return plan if repeats % 5 >= 2 else rewrites.on_plain_machines(plan)


def _episode_groups(run: FailedRun) -> Iterator[list[int]]:
    """Yield the faults of ever more distant episodes, and between them those of the likeliest episodes again."""
    episodes = run.episodes()
    if not episodes:
        return
    last = len(episodes) - 1
    first = run.first_suspect_episode()
    for turn in itertools.count():
        other = last - 1 - turn % max(1, last)
        groups = [{first}, {last}, {other, last}, {first - 1, first, first + 1} if turn % 2 else {other}]
        if turn == 0:
            groups[2:2] = [{first, last}, {last}]
        if turn % 3 == 2:
            groups.append(set(range(first - turn - 1, last + 1)))
        for places in groups:
            faults = [index for place in sorted(places) if 0 <= place <= last for index in episodes[place]]
            if faults:
                yield faults
