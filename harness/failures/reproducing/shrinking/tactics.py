"""The steps that shrink the plan of a black-box system.

1. Isolate: try the faults that were aimed at one call alone (``cells.py``).
   Then run single episodes, and small groups of them, at the start of a short plan, until one fails
   (``isolation.py``). If runs are slow, a binary search comes first (``halving.py``). In a campaign, then test whether
   it is an older finding again (``recognition.py``).
2. Remove places from interleavings (``narrowing.py``), and then faults. A candidate that passes is tried again later
   with other timing (``remover.py``).
3. Raise the failure rate: anchor faults to sites, and adjust their details (``refiner.py``).
4. Simplify: replace faults with milder ones, so that what remains is the cause (``refiner.py``).

Steps 2 to 4 repeat while the plan has many faults or rarely fails.

With a specification, a script of calls replaces the load as soon as it fails too (``scripting/``), and steps 2 to 4 then
happen there. That is tried before and after step 1 if the plan has few faults, and in any case at the end.

The plan of a ``Consensus`` has steps of its own (``harness/programs/consensus/shrinking.py``).
"""

import itertools
from pathlib import Path

from msgspec.structs import replace

from harness.failures.reproducing.runner import Attempt, Best, Runner
from harness.failures.reproducing.shrinking import isolation, recognition
from harness.failures.reproducing.shrinking.cells import cells_alone
from harness.failures.reproducing.shrinking.excerpt import WARM_UP_NS
from harness.failures.reproducing.shrinking.halving import halve
from harness.failures.reproducing.shrinking.narrowing import narrow_interleavings
from harness.failures.reproducing.shrinking.refiner import GOOD_RATE, WORKABLE_RATE, Refiner
from harness.failures.reproducing.shrinking.remover import Remover
from harness.failures.reproducing.shrinking.rewrites import FEW_FAULTS
from harness.failures.reproducing.shrinking.state import ShrinkState
from harness.programs.virtual.code_sites import known_coverage
from harness.system_kind import kind_for
from nemesis.faults.verify import count_faults
from nemesis.plan import Plan, Workload
from nemesis.plan.variations import variation
lazy from harness.programs.servers.specifications.scripting.reducer import CallReducer

TRIES = 5
ROUNDS = 6
ISOLATION_RUNS = 56
REAL_TIME_ISOLATION_RUNS = 6
RECOGNITION_SEEDS = 3
MILD = 0.25
"""The strength of the variations by which a plan is measured and retested."""


class BlackBoxTactics:
    """Implements ``Tactics`` (``runner.py``)."""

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
        varied = variation(plan, number, MILD)
        own_steps = kind_for(plan).own_steps(plan)
        return own_steps.adjust_variation(varied) if own_steps else varied

    def reduce(self, best: Best) -> None:
        if own_steps := kind_for(best.plan).own_steps(best.plan):
            own_steps.reduce(best)
            return
        state = ShrinkState(best, deterministic=self.deterministic)
        calls = CallReducer(state)
        if best.plan.calls:  # the other steps would move the faults away from their calls
            calls.reduce(may_fail_rarely=True)
            return
        if not best.older_findings and calls.reduce_early():
            return
        _isolate(state)
        if calls.reduce_early():
            return
        remover = Remover(state)
        narrow_interleavings(state)
        remover.remove(certainty=0.7)
        narrow_interleavings(state)
        if self.deterministic:
            _refine(state, remover)
        else:  # in real time, failure rates cost too many runs
            best.take_first([replace(best.plan, final_power_cut=False)])
        calls.reduce(may_fail_rarely=state.failure_rate < WORKABLE_RATE)


def _isolate(state: ShrinkState) -> None:
    run = state.best_run()
    tries = ISOLATION_RUNS if state.deterministic else REAL_TIME_ISOLATION_RUNS
    is_isolated = state.deterministic and state.best.take_first(cells_alone(run)) is not None
    if not is_isolated:
        is_isolated = state.deterministic and state.best.is_slow and halve(state)
    if not is_isolated:
        halved = state.best_run()
        if state.best.take_first(itertools.islice(isolation.excerpts(halved, state.fresh_seeds()), tries)) is None:
            state.best.take_first([halved.prefix()])
    _try_older_causes(state)
    _try_original_load(state, run.plan.workload)


def _try_older_causes(state: ShrinkState) -> None:
    """If one of these plans fails, the campaign recognizes the failure, and ends the shrink."""
    run = state.best_run()
    similar = [one for one in state.best.older_findings if recognition.resembles(run, one)]
    if similar:
        plans = [recognition.restricted_to(run, finding) for finding in similar]
        seeds = (run.plan.seed, *itertools.islice(state.fresh_seeds(), RECOGNITION_SEEDS))
        state.best.take_first(replace(plan, seed=seed) for seed in seeds for plan in plans)


def _try_original_load(state: ShrinkState, original: Workload) -> None:
    """Every later run is several times cheaper if the failure does not need the added load."""
    run = state.best_run()
    if run.plan.workload != original:
        light = replace(run.excerpt(run.suspects, warm_up_ns=WARM_UP_NS), workload=original)
        seeds = (light.seed, *itertools.islice(state.fresh_seeds(), 2))
        state.best.take_first(replace(light, seed=seed) for seed in seeds)


def _refine(state: ShrinkState, remover: Remover) -> None:
    """Tune, remove and simplify in rounds, until a plan that fails reliably cannot be simplified."""
    refiner = Refiner(state)
    for number in range(ROUNDS):
        # The first round is quick: it tunes only as far as is needed to tell whether a simpler plan fails too.
        is_thorough = number > 0
        refiner.tune(GOOD_RATE if is_thorough else WORKABLE_RATE)
        if count_faults(state.best.plan.faults) > FEW_FAULTS:
            remover.remove(certainty=0.85)
        elif state.failure_rate < WORKABLE_RATE:
            remover.remove(certainty=0.6)
        if state.failure_rate < WORKABLE_RATE:
            continue
        has_changed = refiner.simplify(is_patient=is_thorough and state.failure_rate < 1)
        sufficient_rate = GOOD_RATE if is_thorough else 1
        if not has_changed and state.failure_rate >= sufficient_rate:
            return
