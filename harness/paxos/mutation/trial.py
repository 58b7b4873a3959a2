"""Runs one trial: a strategy's plans against one planted bug, until a plan breaks a rule.

* A failing plan counts as a *kill* (a detection of the bug) only if it passes on the unmodified code. Otherwise the
  unmodified code has a bug, which is reported with its seed, and the trial continues.
* A second run of the plan must also break the same rule after the same number of events. Otherwise the planted bug is
  not deterministic, and the trial ends without a kill.
* Once a bug has survived the portfolio's first plans, each further schedule also has a few plans of the strategy
  message-orders, which together cost about a third of a timed plan.
* A run that hangs is a kill by the rule ``harness/hang``.
* After a kill, the plan is run to its end and only the client history is checked,
  to see whether clients would notice the bug.
"""

from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Executor
from functools import lru_cache, partial
from typing import Any

import msgspec
from msgspec.structs import replace

from harness.campaigns.tasks import LITTLE_MEMORY
from harness.errors import HarnessFault
from harness.host.time_limit import Hang, time_limit
from harness.paxos.mutation.aim import PORTFOLIO, strategy_for
from harness.paxos.mutation.override_calls import MethodCalls, counting, total
from harness.paxos.strategies.message_orders import NAME as MESSAGE_ORDERS
from harness.record.results import Violation
from harness.runs.workers.pool import WorkerDied, call_in_new_worker
from harness.runs.workers.transfer import code_hash
from nemesis.plan import Plan, decode_plan, encode_plan
from nemesis.strategies import generate
from nemesis.strategies.frame import Frame
from paxos_impl.mutants.registry import DEPLOYMENTS, Mutant, MutantError, find, hash_of, plant
from paxos_impl.parts import CORRECT, Parts
lazy from harness.checkers.calls import pair
lazy from harness.checkers.linearizability.check import check
lazy from harness.checkers.recorded.linearizable import histories_of
lazy from harness.paxos.backends.simulated.simulation import Simulation, rare_collections

HANG_S = 60.0
SEEDS_PER_TRIAL = 1_000_000
"""The distance between the first seeds of two trials."""
ORDERS_AFTER = 20
ORDERS_PER_SCHEDULE = 5


class Trial(msgspec.Struct, frozen=True):
    """The result of one trial. ``base`` numbers the trial, and its seeds start at ``base * SEEDS_PER_TRIAL``."""

    mutant: str
    source_hash: str
    strategy: str
    base: int
    budget: int
    """The maximum number of schedules (simulated runs)."""
    killed: bool
    schedules: int
    """Schedules that were run, the killing one included."""
    events: int
    rule: str = ""
    sentence: str = ""
    seed: int = -1
    drawn: str = ""
    """The strategy that generated the killing plan."""
    client_rule: str = ""
    """The rule that the client history alone shows to be broken; empty if none."""
    clean_violations: tuple[tuple[int, str], ...] = ()
    """(seed, rule) of plans that the unmodified code did not pass."""
    code: str = ""
    """The shortened hash of the harness's source code; empty if unknown."""
    calls: tuple[MethodCalls, ...] = ()
    """The calls of the methods that the bug overrides, if they were counted."""
    unsteady: str = ""
    """How the two runs of the killing plan differed; empty if they did not."""
    imports: str = ""
    """A hash of the modules that the bug's file imports from its folder."""

    @property
    def over(self) -> bool:
        """Whether a larger budget would change nothing."""
        return self.killed or bool(self.unsteady)

    @property
    def plan_strategy(self) -> str:
        """The strategy for which ``plan_for`` returns the killing plan, given ``seed``."""
        return MESSAGE_ORDERS if self.drawn == MESSAGE_ORDERS else self.strategy

    @property
    def label(self) -> str:
        return f"{self.mutant}/{self.strategy} base {self.base}"


class Task(msgspec.Struct, frozen=True):
    """A trial to run. If ``mutant`` is empty, it tests the unmodified code."""

    mutant: str
    strategy: str
    base: int
    budget: int
    skip: int = 0
    """Seeds to skip, because they have already run."""
    with_client_view: bool = True
    """Whether to find out if clients would notice the bug, which takes one more run."""
    likely_seed: int | None = None
    """If this is one of the task's seeds, it runs first. The trial then says nothing about how hard the bug is."""


def plan_for(strategy: str, seed: int, mutants: Sequence[Mutant]) -> Plan:
    """Generate the plan for ``seed``, with the features that these planted bugs need."""
    return plan_of(strategy_for(strategy, mutants, seed), seed, common_deployments(mutants))


def plan_of(strategy: str, seed: int, deployments: tuple[str, ...]) -> Plan:
    """Generate the plan for ``seed``. If ``deployments`` has only one entry, the plan uses that deployment."""
    deployment: Any = deployments[0] if len(deployments) == 1 else None
    return generate(strategy, seed, Frame(deployment=deployment))


def _plans_of_schedule(strategy: str, seed: int, mutants: Sequence[Mutant]) -> Iterator[Plan]:
    yield plan_for(strategy, seed, mutants)
    only_progress = bool(mutants) and all(mutant.breaks == "P" for mutant in mutants)
    if strategy == PORTFOLIO and seed % SEEDS_PER_TRIAL >= ORDERS_AFTER and not only_progress:
        for number in range(ORDERS_PER_SCHEDULE):
            yield plan_for(MESSAGE_ORDERS, seed * ORDERS_PER_SCHEDULE + number, mutants)


def run_trial(task: Task) -> Trial:
    mutants = find(task.mutant) if task.mutant else []
    parts = plant(mutants)
    source_hash = hash_of(mutants) if mutants else ""
    trial = Trial(
        task.mutant,
        source_hash,
        task.strategy,
        task.base,
        task.budget,
        killed=False,
        schedules=0,
        events=0,
        code=short_code(),
    )
    with counting(mutants) as counter:
        for seed in _seeds_of(task):
            trial, failure = _run_schedule(trial, seed, mutants, parts)
            counter.end_schedule()
            if failure is None:
                continue
            plan, found, steps = failure
            trial = replace(trial, calls=counter.result())
            if mutants and (difference := _second_run(plan, parts, found, steps)):
                return replace(trial, unsteady=difference)
            # Skip ``client_view`` for a run that hangs or raises: its rerun would do the same.
            if mutants and task.with_client_view and not found.rule.startswith("harness/"):
                trial = replace(trial, client_rule=client_view(plan, parts))
            return replace(
                trial, killed=True, rule=found.rule, sentence=found.sentence, seed=plan.seed, drawn=plan.strategy
            )
        return replace(trial, calls=counter.result())


def _seeds_of(task: Task) -> Iterator[int]:
    first = task.base * SEEDS_PER_TRIAL + task.skip
    seeds = range(first, first + task.budget)
    if task.likely_seed is not None and task.likely_seed in seeds:
        yield task.likely_seed
    yield from (seed for seed in seeds if seed != task.likely_seed)


def _run_schedule(
    trial: Trial, seed: int, mutants: Sequence[Mutant], parts: Parts
) -> tuple[Trial, tuple[Plan, Violation, int] | None]:
    """Returns the trial with this schedule, and (plan, violation, events) if a plan fails because of the bug."""
    trial = replace(trial, schedules=trial.schedules + 1)
    for plan in _plans_of_schedule(trial.strategy, seed, mutants):
        found, steps = first_violation(plan, parts)
        trial = replace(trial, events=trial.events + steps)
        if found is None:
            continue
        without_bug = violation_without_bug(encode_plan(plan)) if mutants else None
        if without_bug is None:
            return trial, (plan, found, steps)
        trial = replace(trial, clean_violations=(*trial.clean_violations, (plan.seed, without_bug.rule)))
    return trial, None


@lru_cache(maxsize=1024)
def violation_without_bug(encoded_plan: bytes) -> Violation | None:
    """Cached, because the trials of all bugs use the same seeds, and one plan kills many bugs."""
    found, _ = first_violation(decode_plan(encoded_plan), CORRECT)
    return found


def _second_run(plan: Plan, parts: Parts, found: Violation, steps: int) -> str:
    """How a second run of the plan differs, or "".

    A hang is not run again, since the time limit decides when it ends.
    """
    if found.rule == "harness/hang":
        return ""
    again, steps_again = first_violation(plan, parts)
    if again is not None and (again.rule, steps_again) == (found.rule, steps):
        return ""
    now = "nothing" if again is None else again.rule
    return (
        f"seed {plan.seed} broke {found.rule} in {steps:,} events, and when it was run again {now} in {steps_again:,}"
    )


def short_code() -> str:
    return code_hash()[:12]


def common_deployments(mutants: Sequence[Mutant]) -> tuple[str, ...]:
    common = tuple(name for name in DEPLOYMENTS if all(name in one.deployments for one in mutants))
    if not common:
        raise MutantError(f"{'+'.join(one.id for one in mutants)}: no deployment supports all of these bugs together")
    return common


def first_violation(plan: Plan, parts: Parts, *, as_recorded: bool = False) -> tuple[Violation | None, int]:
    """The plan's first violation, and the events until then. ``as_recorded`` omits the simulator-only checks."""
    with rare_collections():  # until the simulation is garbage, so that a single collection frees it
        return _first_violation(plan, parts, as_recorded=as_recorded)


def _first_violation(plan: Plan, parts: Parts, *, as_recorded: bool) -> tuple[Violation | None, int]:
    simulation = None
    try:
        with time_limit(HANG_S):
            simulation = Simulation(plan, parts=parts, stop_at_first=True, as_recorded=as_recorded)
            run = simulation.run()
    except Hang:
        found = Violation("harness/hang", f"the schedule did not end within {HANG_S:g} s of running time")
    except (Exception, SystemExit) as error:
        if parts is CORRECT or isinstance(error, HarnessFault):
            raise
        found = Violation("harness/raised", f"the schedule cannot be run: {type(error).__name__}: {error}")
    else:
        return (run.violations[0] if run.violations else None), run.steps
    return found, 0 if simulation is None else simulation.steps


def client_view(plan: Plan, parts: Parts) -> str:
    """The rule that the client history of the whole run breaks.

    Empty if there is none, or if the bug keeps the run from ending.
    """
    try:
        with time_limit(HANG_S):
            simulation = Simulation(plan, parts=parts)
            run = simulation.run()
            calls, _ = pair(simulation.observer.history)
            outcomes = [check(history, model, steps=200_000) for history, model in histories_of(calls.values())]
    except HarnessFault:
        raise
    except Exception, SystemExit, Hang:
        return ""
    for one in outcomes:
        if one.legal is False:
            return f"linearizability/{one.rule or 'illegal'}"
    return next((one.rule for one in run.violations if one.rule == "liveness/no-progress"), "")


def is_equivalent(mutants: Sequence[Mutant]) -> bool:
    """Whether this is a single harmless change, which must go undetected. A pair of such changes is a real bug."""
    return len(mutants) == 1 and bool(mutants[0].equivalent)


def run_trial_apart(task: Task, make: Callable[[int], Executor]) -> Trial:
    """Like ``run_trial``, but with each run in its own process.

    If that process dies, this counts as a kill, unless it also dies on the unmodified code, which raises HarnessFault.
    """
    parts: list[Trial] = []
    for skip in range(task.skip, task.skip + task.budget):
        seed = task.base * SEEDS_PER_TRIAL + skip
        try:
            trial: Trial = call_in_new_worker(partial(make, 1), run_trial, replace(task, skip=skip, budget=1))
        except WorkerDied as error:
            how = f"the process that ran this schedule died{f' ({error})' if str(error) else ''}"
            mutants = find(task.mutant) if task.mutant else []
            plan = plan_for(task.strategy, seed, mutants)
            if not mutants or not _survives_unmodified(plan, make):
                raise HarnessFault(
                    f"strategy {task.strategy} seed {seed}: {how}, even without a planted bug; {LITTLE_MEMORY}"
                ) from error
            trial = Trial(
                mutant=task.mutant,
                source_hash=hash_of(mutants),
                strategy=task.strategy,
                base=task.base,
                budget=1,
                killed=True,
                schedules=1,
                events=0,
                rule="harness/worker",
                sentence=how,
                seed=seed,
                code=short_code(),
            )
        parts.append(trial)
        if trial.over:
            break
    return joined(parts, task.budget)


def _survives_unmodified(plan: Plan, make: Callable[[int], Executor]) -> bool:
    """Whether a process can run the plan on the unmodified code without dying."""
    try:
        call_in_new_worker(partial(make, 1), _run_unmodified, plan)
    except WorkerDied:
        return False
    return True


def _run_unmodified(plan: Plan) -> None:
    first_violation(plan, CORRECT)


def joined(parts: Sequence[Trial], budget: int) -> Trial:
    """Combine the results for consecutive ranges of a trial's seeds."""
    return replace(
        parts[-1],
        budget=budget,
        schedules=sum(part.schedules for part in parts),
        events=sum(part.events for part in parts),
        clean_violations=tuple(violation for part in parts for violation in part.clean_violations),
        calls=total(part.calls for part in parts),
    )
