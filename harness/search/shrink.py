"""Shrinking: the smallest plan that still fails in the same way, on any backend.

The steps, in order:

1. Cut what came after the violation.
2. Keep only the latest few faults.
3. If many faults remain, search for a few of them that fail under another seed.
4. Leave out ever smaller groups of faults (delta debugging), then search again.
5. Simplify what remains, for at most ``ROUNDS`` rounds.

The backend's ``Tactics`` supply the candidates of each step. With several jobs, candidates run side by side and the first
one in order that fails is taken, so on a deterministic backend the number of jobs affects only how soon the budget runs out.
"""

import functools
import itertools
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path

import msgspec
from msgspec.structs import replace

from harness.errors import HarnessFault, UserError
from harness.record.results import Verdict
from harness.search.backend_choice import search_backend
from harness.search.pool import Pool, WorkerDied, local_executor
from harness.search.runner import Attempt, Moves, Runner, Tactics, discard_record, runner_for
from harness.search.tactics import FEW_FAULTS, in_order, without_one_fault
from nemesis.describe import describe
from nemesis.draws import Draw, stream
from nemesis.narrative import narrative
from nemesis.plan import Plan, PlanError, encode_plan, validate

BUDGET = 400
ROUNDS = 2
"""Each smaller plan is a different run, in which something else may be simplified. A third round rarely helps."""
SEEDS_TO_REPRODUCE = 8
"""A failure from another backend depends on timing, so it is looked for under this many seeds."""
MAX_CONSECUTIVE_ERRORS = 3
"""A candidate whose run ends in ERROR is rejected; this many in a row end the shrink."""


class ShrinkResult(msgspec.Struct, frozen=True):
    plan: Plan
    """The smallest failing plan that was found."""
    rule: str | None
    """The rule that it breaks; None if the original plan does not fail."""
    sentence: str
    """The violation in words."""
    faults_before: int
    faults_after: int
    replays: int
    """The number of runs that shrinking used."""
    wall_s: float
    minimal: bool
    """True if no single fault could be left out. False if the budget ended first."""
    sentences: tuple[str, ...]
    """A description of each remaining fault."""
    backend: str = "simulator"
    shown: int = 0
    """How many of ``share_runs`` further runs of the plan failed too; on a deterministic backend, with the same digest."""
    share_runs: int = 0
    stopped: str = ""
    """Why shrinking ended early; empty if it did not."""
    confirmation: str = ""
    """For a plan that was shrunk in virtual time: how often it failed in real time."""
    plan_file: str = ""
    """Where the plan is saved."""
    test_file: str = ""
    """A pytest test that fails while the bug exists."""
    run: str = ""
    """The run directory of the plan, with its report."""
    summary: str = ""
    """What the remaining faults did, and where in the program, in one sentence."""

    @property
    def exit_code(self) -> int:
        return 3 if self.rule is None else 0


class _Stop(Exception):
    """Shrinking ends early; the text says why."""


class Shrinker:
    """Shrinks one plan. ``plan`` and ``last`` are always the best plan so far and its run, even after an interrupt.

    ``budget`` and ``seconds`` bound the search. ``progress`` is called with each smaller plan. Runs are recorded below
    ``scratch``, and only the record of ``last`` is kept there. ``as_recorded``: count only violations that a record shows.
    """

    def __init__(
        self,
        plan: Plan,
        budget: int,
        progress: Callable[[Plan, int], None] | None = None,
        *,
        as_recorded: bool = False,
        runner: Runner | None = None,
        tactics: Tactics | None = None,
        seconds: float | None = None,
        jobs: int = 1,
        scratch: Path | None = None,
    ) -> None:
        self.plan = plan
        self.budget = budget
        self.progress = progress
        self.replays = 0
        self.rule = ""
        self.last = Attempt("", "")
        self.runner = runner or runner_for(search_backend(plan))
        self._tactics = tactics or self.runner.tactics(as_recorded=as_recorded)
        self._jobs = 1 if self.runner.in_memory else jobs
        self._pool: Pool[int] = Pool(lambda: local_executor(self._jobs, None))
        self._scratch = scratch
        self._seconds = seconds
        self._began_s = time.monotonic()
        self._faults_before = len(plan.faults)
        self._tried: set[bytes] = set()
        self._errors = 0

    def shrink(self, recorded: Attempt | None = None, *, other_seeds: bool = False) -> ShrinkResult:
        """``recorded``: a failed run of the plan on this backend, so the first run can be skipped. ``other_seeds``: if the plan
        passes, try it under other seeds. Raises UserError if the plan cannot be run to its end."""
        with tempfile.TemporaryDirectory(prefix="torture-shrink-") as temporary, self._pool:
            self._scratch = self._scratch or Path(temporary)
            stopped = ""
            try:
                self._begin(recorded, other_seeds)
                if self.rule:
                    self._search_all()
            except _Stop as stop:
                stopped = str(stop)
            if not self.rule:
                return self.result(stopped)
            shown = self._repeat()
            return replace(self.result(stopped), shown=shown, share_runs=self._tactics.final_runs)

    def result(self, stopped: str) -> ShrinkResult:
        begun, faults = self.last.begun, self.plan.faults
        targets = [begun[index].targets if index in begun else () for index in range(len(faults))]
        return ShrinkResult(
            self.plan,
            self.last.rule or None,
            self.last.sentence if self.rule else "",
            self._faults_before,
            len(faults),
            self.replays,
            time.monotonic() - self._began_s,
            bool(self.rule) and not stopped,
            tuple(map(describe, faults, itertools.count(), targets)) if self.rule else (),
            self.runner.backend,
            stopped=stopped,
            summary=narrative((faults[index], targets[index]) for index in in_order(self)) if self.rule else "",
        )

    def count_replay(self) -> None:
        if self.replays >= self.budget:
            raise _Stop(f"the budget of {self.budget} runs was used up (--budget)")
        if self.rule and self._seconds is not None and time.monotonic() - self._began_s > self._seconds:
            raise _Stop(f"the time limit of {self._seconds:g} s was reached (--for)")
        self.replays += 1

    # -- steps --------------------------------------------------------------------------------------------------------

    def _begin(self, recorded: Attempt | None, other_seeds: bool) -> None:
        if recorded is not None and recorded.rule:
            self.last, self.rule = recorded, recorded.rule
            return
        seeds = range(SEEDS_TO_REPRODUCE if other_seeds else 1)
        plans = [replace(self.plan, seed=self.plan.seed + step) for step in seeds] * self._tactics.tries
        for plan in plans:
            self.count_replay()
            (attempt,) = self._run([plan])
            must_be_runnable(attempt.rule, attempt.sentence)
            if attempt.rule:
                self.plan, self.last, self.rule = plan, attempt, attempt.rule
                return
            if attempt.verdict is Verdict.ERROR:
                raise HarnessFault(attempt.sentence)
            discard_record(attempt.directory)

    def _search_all(self) -> None:
        tactics = self._tactics
        draw = stream(f"{self.plan.seed}/shrink")
        self._sweep(tactics.cut)
        self._drop_early_faults()
        self._search(draw, tactics.search_replays[0])
        self._leave_out_faults()
        self._search(draw, tactics.search_replays[1])
        self._sweep(tactics.cut)
        for _ in range(ROUNDS):
            helped = [self._sweep(moves) for moves in tactics.simplifications()]
            self._sweep(tactics.cut)
            if not any(helped):
                return
            if len(self.plan.faults) > FEW_FAULTS:
                break
        self._sweep(without_one_fault)

    def _sweep(self, moves: Moves) -> bool:
        """Try every move once. After one succeeds, the rest are generated again from the smaller plan."""
        failed: set[str] = set()
        helped = False
        while True:
            names: list[str] = []

            def untried(names: list[str] = names) -> Iterator[Plan]:
                for name, candidate in moves(self):
                    if name not in failed and name not in names:
                        names.append(name)
                        yield candidate

            taken = self._take_first(untried())
            if taken is None:
                return helped
            failed.update(names[:taken])
            helped = True

    def _drop_early_faults(self) -> None:
        """Try to keep only the latest few faults, or else the later half, three quarters or seven eighths."""
        if self._keep_latest(range(FEW_FAULTS + 1), persist=False):
            return
        while (count := len(self.plan.faults)) > FEW_FAULTS:
            if not self._keep_latest(sorted({count // 2, count - count // 4, count - count // 8}), persist=True):
                return

    def _keep_latest(self, counts: Iterable[int], *, persist: bool) -> bool:
        latest = self._tactics.suspects(self)
        subsets = (sorted(latest[max(0, len(latest) - keep) :]) for keep in counts if keep < len(self.plan.faults))
        return self._take_subset(subsets, persist)

    def _leave_out_faults(self) -> None:
        """Delta debugging: leave out ever smaller groups, the earliest first."""
        pieces = 2
        last_replay = self.replays + self._tactics.leave_out_replays
        while (count := len(self.plan.faults)) > 1 and self.replays < last_replay:
            size = -(-count // pieces)
            starts = itertools.takewhile(lambda _: self.replays < last_replay, range(0, count, size))
            subsets = ([*range(start), *range(start + size, count)] for start in starts)
            if self._take_subset(subsets, size == 1 and count > FEW_FAULTS):
                pieces = max(2, pieces - 1)
            elif size == 1:
                return
            else:
                pieces = min(count, pieces * 2)

    def _search(self, draw: Draw, replays: int) -> None:
        last_replay = self.replays + replays

        def candidates() -> Iterator[Plan]:
            while self.replays < last_replay and (plan := self._tactics.random_candidate(self, draw)) is not None:
                yield plan

        while len(self.plan.faults) > self._tactics.many_faults and self._take_first(candidates()) is not None:
            pass

    def _repeat(self) -> int:
        """How many further runs of the result fail as well. They are not charged to the budget."""
        shown = 0
        plans = iter([self.plan] * self._tactics.final_runs)
        while batch := list(itertools.islice(plans, self._jobs)):
            self.replays += len(batch)
            for attempt in self._run(batch):
                failure = self._failure(attempt)
                if failure is not None and not self.last.directory:  # the plan is still the recorded one
                    self.last = failure
                else:
                    discard_record(attempt.directory)
                shown += failure is not None and attempt.digest == self.last.digest
        return shown

    # -- running candidates -------------------------------------------------------------------------------------------

    def _take_subset(self, subsets: Iterable[Sequence[int]], persist: bool) -> bool:
        candidates = (plan for kept in subsets for plan in self._tactics.with_only(self, kept, persist=persist))
        return self._take_first(candidates) is not None

    def _take_first(self, candidates: Iterable[Plan]) -> int | None:
        """Make the first candidate that still fails the best plan. Returns its position, or None if all pass."""
        runs = self._runs_of(candidates)
        while batch := list(itertools.islice(runs, self._jobs)):
            attempts = self._run([plan for _, plan in batch])
            taken = None
            for (position, plan), attempt in zip(batch, attempts, strict=True):
                failure = self._failure(attempt) if taken is None else None
                if failure is not None and self._tactics.confirms(self, plan):
                    taken, attempt = position, self.last
                    self.plan, self.last = plan, failure
                elif taken is not None:
                    self._tried.discard(encode_plan(plan))
                discard_record(attempt.directory)
            if taken is not None:
                if self.progress is not None:
                    self.progress(self.plan, self.replays)
                return taken
            if self._errors >= MAX_CONSECUTIVE_ERRORS:
                raise _Stop(f"{self._errors} runs in a row ended in an error: {attempts[-1].sentence}")
        return None

    def _runs_of(self, candidates: Iterable[Plan]) -> Iterator[tuple[int, Plan]]:
        """Yield (position, plan) for each new and valid candidate, once per try."""
        for position, candidate in enumerate(candidates):
            key = encode_plan(candidate)
            if key in self._tried or candidate == self.plan or not _is_valid(candidate):
                continue
            self._tried.add(key)
            for _ in range(self._tactics.tries):
                self.count_replay()
                yield position, candidate

    def _run(self, plans: Sequence[Plan]) -> list[Attempt]:
        assert self._scratch is not None
        results: dict[int, Callable[[], Attempt]] = {}
        for index, plan in enumerate(plans):
            call = functools.partial(self._tactics.attempt, self.runner, plan, self._scratch)
            if self._jobs == 1:
                results[index] = call
            else:
                self._pool.submit(index, call)
        while len(self._pool):
            results.update(self._pool.collect())
        return [self._outcome(results[index]) for index in range(len(plans))]

    def _outcome(self, result: Callable[[], Attempt]) -> Attempt:
        """Return a run's attempt. Once the plan is known to fail, an error rejects one candidate and shrinking continues."""
        try:
            attempt = result()
        except (WorkerDied, UserError) as error:
            if not self.rule:
                raise
            attempt = Attempt("", str(error) or "a worker process died", verdict=Verdict.ERROR)
        self._errors = self._errors + 1 if attempt.verdict is Verdict.ERROR else 0
        return attempt

    def _failure(self, attempt: Attempt) -> Attempt | None:
        """Return the attempt with its rule, sentence and time set to the failure being shrunk; None if that did not recur."""
        for one in attempt.violations:
            if self.runner.same_failure(self.rule, one.rule):
                return replace(attempt, rule=one.rule, sentence=one.sentence, time_ns=one.time_ns)
        return None


def _is_valid(plan: Plan) -> bool:
    try:
        validate(plan)
    except PlanError:
        return False
    return True


def must_be_runnable(rule: str, sentence: str) -> None:
    """Raises UserError if the rule says that a plan hung or crashed its worker: there is no violation to preserve."""
    if rule.startswith("harness/"):
        raise UserError(
            f"{rule}: {sentence}; a run that does not finish cannot be shrunk: `torture replay` repeats it in a "
            "separate process"
        )


def shrink(
    plan: Plan,
    *,
    budget: int = BUDGET,
    progress: Callable[[Plan, int], None] | None = None,
    as_recorded: bool = False,
) -> ShrinkResult:
    """The smallest plan found that fails as ``plan`` does."""
    return Shrinker(plan, budget, progress, as_recorded=as_recorded).shrink()
