"""Runs the kill matrix.

For each planted bug and strategy, it shows how many schedules (simulated runs) it takes to detect the bug.

* Each pair of a bug and a strategy has several trials (``trial.py``) with disjoint seeds.
* Harmless changes (equivalent mutants) must survive, that is, go undetected. Detecting a bug is called a *kill*.
* Trials run in rounds: first every trial runs a few schedules, then the survivors run up to ten times as many, and so
  on up to the budget. Easy bugs therefore never wait for hard ones. The result is the same as without rounds.
"""

from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import Executor
from functools import partial
from pathlib import Path

import msgspec
from msgspec.structs import replace

from harness.errors import UserError
from harness.paxos.mutation.state import Progress, Search
from harness.paxos.mutation.summary import MatrixResult, summarise
from harness.paxos.mutation.trial import Task, Trial, is_equivalent, run_trial, run_trial_apart
from harness.runs.workers.pool import Pool, WorkerDied, local_executor
from paxos_impl.mutants.pairs import PAIRS
from paxos_impl.mutants.registry import MutantError, all_mutants, find

PORTFOLIO_TRIALS = 20
OTHER_TRIALS = 5
"""The default number of trials per bug.

It is ``PORTFOLIO_TRIALS`` for the default strategy, ``OTHER_TRIALS`` for any other.
"""
EQUIVALENT_TRIALS = 2
"""The most trials for a harmless change. Each one runs to its full budget."""
BUDGET = 5000
"""The default maximum number of schedules in a trial."""
FIRST_ROUND = 20
"""Schedules that each trial runs before any trial runs more."""
ROUND_FACTOR = 10
"""Each round runs this many times as many schedules as the one before."""


class Round(msgspec.Struct, frozen=True):
    """Describes round ``number`` out of ``of``, for progress output."""

    number: int
    of: int
    up_to: int
    """Schedules per trial, including earlier rounds."""
    trials: int
    most: int
    """The total schedules of this round if nothing is killed."""
    before: int
    """The total schedules of earlier rounds."""


OnRound = Callable[[Round], None]


def tasks_for(
    ids: Iterable[str] | None, strategies: Sequence[str], budget: int, bases: int | None, equivalent_budget: int
) -> list[Task]:
    """List all trials, with every bug's first trial before any second one.

    If ``ids`` is None, all bugs are included.
    """
    names = list(ids) if ids is not None else [*all_mutants(), *(pair.ids for pair in PAIRS)]
    counts = {name: PORTFOLIO_TRIALS if name == "portfolio" else OTHER_TRIALS for name in strategies}
    if bases:
        counts = dict.fromkeys(strategies, bases)
    tasks = []
    for base in range(max(counts.values(), default=0)):
        for strategy in strategies:
            for name in names:
                if base >= counts[strategy]:
                    continue
                if not is_equivalent(find(name)):
                    tasks.append(Task(name, strategy, base, budget))
                elif base < EQUIVALENT_TRIALS:
                    tasks.append(Task(name, strategy, base, min(equivalent_budget, budget)))
    return tasks


def run_matrix(
    ids: Iterable[str] | None = None,
    strategies: Sequence[str] = ("portfolio",),
    budget: int = BUDGET,
    *,
    jobs: int = 1,
    bases: int | None = None,
    equivalent_budget: int = 200,
    state: Path | None = None,
    progress: Progress | None = None,
    on_round: OnRound | None = None,
    make_executor: Callable[[int], Executor] | None = None,
) -> MatrixResult:
    """Run all trials that the file ``state`` does not contain yet, and summarise the results.

    ``ids`` are ids of the registry, ``A+B`` for a pair, or ``FILE.py:ID`` for your own bug. ``bases`` is the number of
    trials for each bug and strategy. Raises UserError if an id is unknown.
    """
    try:
        tasks = tasks_for(ids, strategies, budget, bases, equivalent_budget)
    except MutantError as error:
        raise UserError(str(error)) from error
    levels = round_levels(max((task.budget for task in tasks), default=0))
    return run_tasks(
        tasks, levels, jobs=jobs, state=state, progress=progress, on_round=on_round, make_executor=make_executor
    )


def round_levels(budget: int) -> list[int]:
    """The cumulative schedules per trial after each round.

    The last level is the budget, at least 3 times the previous one.
    """
    levels = []
    level = FIRST_ROUND
    while 3 * level <= budget:
        levels.append(level)
        level *= ROUND_FACTOR
    return [*levels, budget]


def run_tasks(
    tasks: Sequence[Task],
    levels: Sequence[int] = (),
    *,
    jobs: int = 1,
    state: Path | None = None,
    progress: Progress | None = None,
    on_round: OnRound | None = None,
    make_executor: Callable[[int], Executor] | None = None,
) -> MatrixResult:
    """Run tasks in rounds that end at the schedule counts in ``levels``, or in one round if it is empty.

    After an interrupt, ``state`` holds the results of the finished rounds.
    """
    search = Search(tasks, state, progress)
    known = len(search.ended)
    interrupted = False
    levels = levels or [max((task.budget for task in tasks), default=0)]
    try:
        for number, up_to in enumerate(levels, 1):
            parts = search.parts(up_to)
            if not parts:
                continue
            if on_round is not None:
                most = sum(part.budget for part in parts)
                on_round(
                    Round(number, of=len(levels), up_to=up_to, trials=len(parts), most=most, before=search.schedules)
                )
            if jobs <= 1 and make_executor is None:
                for part in parts:
                    search.add(part, run_trial(part))
            else:
                make = make_executor or local_executor
                lost_with_worker = _in_processes(list(parts), jobs, make, search.add)
                for part in lost_with_worker:
                    search.add(part, run_trial_apart(part, make))
    except KeyboardInterrupt:
        interrupted = True
    result = summarise(search.in_order(search.ended), interrupted, search.in_order(search.unfinished))
    return replace(result, planned=len(search.tasks), known=known)


def _in_processes(
    tasks: Sequence[Task], jobs: int, make: Callable[[int], Executor], add: Callable[[Task, Trial], None]
) -> list[Task]:
    """Run the tasks, and return those that were running when a worker died.

    A task's exception is raised after the rest end.
    """
    lost = []
    raised: Exception | None = None
    pool: Pool[Task] = Pool(partial(make, jobs))
    try:
        with pool:
            for task, result in pool.run(((task, run_trial, task) for task in tasks), jobs):
                try:
                    add(task, result())
                except WorkerDied:
                    lost.append(task)
                except Exception as error:
                    raised = raised or error
    except KeyboardInterrupt:
        for task, trial in pool.finished():
            add(task, trial)
        raise
    if raised is not None:
        raise raised
    return lost
