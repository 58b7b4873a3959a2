"""Shrinking: the smallest plan that still fails in the same way, on any backend.

The backend's ``Tactics`` offer the candidates. This module runs them, keeps the best plan, enforces the budget, and
finally measures how often the result fails. ``kept_plan.py`` decides whether the best plan may replace the original.

With several jobs, candidates run side by side and the first one in order that fails is taken, so on a deterministic
backend the number of jobs affects only how soon the budget runs out.
"""

import itertools
import math
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import nullcontext
from pathlib import Path
from typing import TypeVar

import msgspec
from msgspec.structs import replace

from harness.errors import HarnessFault, UserError
from harness.failures.reproducing.backend_choice import search_backend
from harness.failures.reproducing.causes import SHORT_PLAN
from harness.failures.reproducing.failing_build import build_of
from harness.failures.reproducing.packing import PackMeasurement
from harness.failures.reproducing.plan_size import size_of
from harness.failures.reproducing.runner import Attempt, Runner, Tactics, discard_record, runner_for
from harness.failures.reproducing.shrinking.amplifiers import SLOW_DISKS
from harness.failures.reproducing.shrinking.clock import ShrinkClock
from harness.failures.reproducing.shrinking.excerpt import FailedRun
from harness.failures.reproducing.shrinking.kept_plan import KeptPlan
from harness.failures.reproducing.shrinking.moves import in_order
from harness.failures.reproducing.shrinking.rate_comparison import LOOKS, Outcome
from harness.failures.reproducing.shrinking.scripting.reducer import NO_SCRIPT
from harness.failures.reproducing.shrinking.scripting.steps import Steps, steps_of
from harness.failures.reproducing.trials import Trials, missed_faults
from harness.findings.signature import Signature
from harness.findings.symptoms import is_damage, is_same
from harness.record.results import Verdict
from harness.systems.resolve import system_used
from harness.temporary import TemporaryDirectory
from harness.workers.deadline import OutOfTime
from nemesis.describe import describe
from nemesis.faults.verify import VERIFY, count_faults
from nemesis.narrative import narrative
from nemesis.plan import Plan, PlanError, encode_plan, validate
from nemesis.reproducer import Reproducer, Symptom
from nemesis.step_words import describe_step

BUDGET = 400
ENOUGH_FAILURES = 5
MAX_MEASURED_FACTOR = 5
"""A plan that rarely fails is measured until it has failed ``ENOUGH_FAILURES`` times, or for this many times as
long."""
FIRST_MEASURED = 1_000_000
"""The number of the first measured variation. The search has not seen these, so its luck does not inflate the rate."""
SEEDS_TO_REPRODUCE = 8
"""A failure from another backend depends on timing, so it is looked for under this many seeds."""
SEEDS_WITHOUT_UNUSED = 3
"""An unused fault can affect the timing, so a plan without it gets this many tries."""
MAX_CONSECUTIVE_ERRORS = 3
"""A candidate whose run ends in ERROR is rejected; this many in a row end the shrink."""
REAL_TIME_COMPARED = 20
"""The most variations of each plan that a comparison gets in real time."""
OVERTIME_S = 5.0
"""The few runs that complete the result may exceed the time limit by this much."""
T = TypeVar("T")


class ShrinkResult(msgspec.Struct, frozen=True):
    plan: Plan
    """The smallest failing plan that was found."""
    rule: str | None
    """The rule that it breaks; None if the original plan does not fail."""
    sentence: str
    """The violation in words."""
    faults_before: int
    faults_after: int
    """In a plan with steps, these two count the steps."""
    replays: int
    """The number of runs that shrinking used."""
    wall_s: float
    minimal: bool
    """True if no single fault could be left out. False if the budget ended first."""
    sentences: tuple[str, ...]
    """A description of each remaining fault."""
    backend: str = "simulator"
    shown: int = 0
    """How many of ``share_runs`` further runs of the plan failed too; on a deterministic backend, with the same
    digest."""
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
    variations: int = 0
    """How many variations of the plan were run under other seeds."""
    variations_failed: int = 0
    """How many of them failed in the same way."""
    evidence: tuple[str, ...] = ()
    """Why the plan has slow disks or more load than the original, or why such a plan was not kept."""
    steps: tuple[str, ...] = ()
    """With a specification: the remaining calls with their results, and the faults between them, as numbered lines."""
    operations_before: int = 0
    operations_after: int = 0
    """If there are ``steps``: how many operations the original run had, and how many they have."""

    @property
    def exit_code(self) -> int:
        return 3 if self.rule is None else 0


class _Stop(Exception):
    """Shrinking ends early; the text says why."""


class _Enough(Exception):
    """The caller needs no smaller plan."""


class Shrinker:
    """Shrinks one plan. ``plan`` and ``last`` are the plan that the search works on, and its run. ``result`` sets them
    to the plan that is kept, even after an interrupt.

    ``budget`` and ``seconds`` bound the search. ``progress`` is called with each plan that is kept. Runs are recorded below
    ``scratch``, and only the record of ``last`` is kept there. ``as_recorded``: count only violations that a record
    shows. ``measure``: store the failure rate in the plan. ``enough`` ends the search when it accepts a plan and its
    run. ``is_other_bug`` rejects a candidate although it has the symptom. The causes of ``older_findings`` are tried
    early. ``before_runs`` is called before each batch and while workers run it, with the best plan and the number of
    runs so far. ``spent_s`` of ``seconds`` have passed already. If ``isolated``, all runs happen in workers, and a
    ``deadline`` around ``shrink`` ends it with the best plan so far.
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
        measure: bool = False,
        enough: Callable[[Plan, Attempt], bool] | None = None,
        is_other_bug: Callable[[Plan, Attempt], bool] | None = None,
        older_findings: Sequence[Signature] = (),
        before_runs: Callable[[Plan, int], None] | None = None,
        spent_s: float = 0,
        isolated: bool = False,
    ) -> None:
        self.plan = plan
        self.older_findings = older_findings
        self.budget = budget
        self.progress = progress
        self._before_runs = before_runs
        self.replays = 0
        self.rule = ""
        """The rule that the plan breaks; empty until the failure has been reproduced."""
        self.last = Attempt("", "")
        self.remark = ""
        self._operations_before = 0
        self.runner = runner or runner_for(search_backend(plan))
        self._tactics = tactics or self.runner.tactics(as_recorded=as_recorded)
        self._jobs = jobs
        self._trials: Trials
        self._kept = KeptPlan(plan, self.last)
        self._symptom = Symptom("", "")
        self._consequences: tuple[Symptom, ...] = ()
        self._should_measure = measure
        self._enough = enough
        self._is_other_bug = is_other_bug
        self._measurement: Reproducer | None = None
        self._packs = PackMeasurement(self._tactics, self.runner.backend)
        self._scratch = scratch
        self._clock = ShrinkClock(seconds, spent_s)
        self._isolated = isolated
        self._finished_runs = 0
        self._faults_before = size_of(plan)
        self._tried: set[bytes] = set()
        self._consecutive_errors = 0

    @property
    def jobs(self) -> int:
        return self._trials.jobs

    @property
    def is_slow(self) -> bool:
        return not self.runner.in_memory and self._clock.is_slow(self._kept.original)

    def shrink(self, recorded: Attempt | None = None, *, other_seeds: bool = False) -> ShrinkResult:
        """``recorded``: a failed run of the plan on this backend, so the first run can be skipped. ``other_seeds``: if
        the plan passes, try it under other seeds. Raises UserError if the plan cannot be run to its end, and OutOfTime
        if a deadline passes before it has failed."""
        with (
            nullcontext(self._scratch) if self._scratch else TemporaryDirectory() as scratch,
            Trials(
                self.runner, self._tactics, self._jobs, scratch, isolated=self._isolated, on_wait=self._report
            ) as self._trials,
        ):
            stopped = ""
            try:
                self._begin(recorded, other_seeds)
                if self.rule:
                    self._tactics.reduce(self)
            except _Enough:
                self._kept.keep(self.plan, self.last)
                return self.result("the failure was recognized")
            except _Stop as stop:
                stopped = str(stop)
            except OutOfTime:
                if not self.rule:
                    raise
                return self.result(self._time_is_up())
            return self._conclude(stopped) if self.rule else self.result(stopped)

    def _conclude(self, stopped: str) -> ShrinkResult:
        """Decide which plan to keep, and measure it as far as the time allows."""
        repeats: list[bool] = []
        try:
            self._justify()
            if count_faults(self.plan.faults) < count_faults(self._kept.plan.faults):
                stopped = stopped or "a plan with fewer faults failed too rarely to be kept"
            self._return_to_kept()
            if self._should_measure:
                self._drop_unused_faults()
                self._return_to_kept()
            repeats = self._repeat()
            if self._should_measure:
                self._measure()
                self._measure_packs()
        except OutOfTime:
            if self.plan is not self._kept.plan:
                stopped = stopped or self._time_is_up()
        return replace(self.result(stopped), shown=sum(repeats), share_runs=len(repeats))

    def _time_is_up(self) -> str:
        return f"the time limit of {self._clock.limit_s or 0:g} s was reached (--for)"

    def _reproducer(self) -> Reproducer:
        symptoms = tuple(one.symptom for one in self.last.failures[:1])
        return self._measurement or Reproducer(symptoms, self.runner.backend, lines=self.last.lines)

    def _earlier_measurement(self) -> Reproducer | None:
        """The rate that an earlier shrink has stored in the plan, if it is of this failure on this backend."""
        earlier = self.plan.reproducer
        if earlier is None or earlier.backend != self.runner.backend:
            return None
        return earlier if any(is_same(one, self._symptom) for one in earlier.symptoms) else None

    def result(self, stopped: str) -> ShrinkResult:
        self._return_to_kept()
        begun, faults = self.last.begun, self.plan.faults
        targets = [begun[index].targets if index in begun else () for index in range(len(faults))]
        sentences = [
            describe(fault, index, targets[index]) for index, fault in enumerate(faults) if fault.kind != VERIFY
        ]
        sentences += [f"{number}. {describe_step(step)}" for number, step in enumerate(self.plan.steps, start=1)]
        reproducer = self._reproducer()
        if not reproducer.variations and self.plan is self._kept.original:
            reproducer = self._earlier_measurement() or reproducer
        if self._should_measure and self.rule:
            reproducer = replace(reproducer, build=build_of(self.plan, self.last.programs))
        steps = steps_of(self.plan, self.last) if self.plan.calls and self.last.directory else Steps((), 0)
        return ShrinkResult(
            plan=replace(self.plan, reproducer=reproducer) if self._should_measure and self.rule else self.plan,
            rule=self.last.rule or None,
            sentence=self.last.sentence if self.rule else "",
            faults_before=self._faults_before,
            faults_after=size_of(self.plan),
            replays=self.replays,
            wall_s=self._clock.elapsed_s(),
            minimal=bool(self.rule) and not stopped,
            sentences=tuple(sentences) if self.rule else (),
            backend=self.runner.backend,
            stopped=stopped,
            summary=narrative((faults[index], targets[index]) for index in in_order(self)) if self.rule else "",
            variations=reproducer.variations,
            variations_failed=reproducer.failed,
            evidence=(*self._kept.evidence, *self._remarks()) if self.rule else (),
            steps=steps.lines,
            operations_before=self._operations_before if steps.lines else 0,
            operations_after=steps.operations,
        )

    def _remarks(self) -> list[str]:
        """Why the plan has no script, or which settings were changed for it."""
        if not self.plan.calls:
            return [self.remark] if self.remark else []
        before, after = (system_used(plan).settings for plan in (self._kept.original, self.plan))
        lowered = [f"{name}={value}" for name, value in after.items() if before.get(name) != value]
        return [f"it sets {', '.join(lowered)}, so that fewer calls suffice"] if lowered else []

    def count_replay(self, plan: Plan | None = None) -> None:
        """Charge one run to the budget, by default of the best plan. Ends the search if the runs or the time are used up."""
        if self.replays >= self.budget:
            raise _Stop(f"the budget of {self.budget} runs was used up (--budget)")
        if self.rule and not self._clock.has_time_for(plan or self.plan, self._reserve_s()):
            raise _Stop(self._time_is_up())
        self.replays += 1

    def _reserve_s(self) -> float:
        """The time that ``_conclude`` needs. If runs are slow, a plan with many faults is not worth measuring."""
        comparing_runs = (2 * LOOKS[0] + 1) * self._kept.open_questions(self.plan)
        comparing_s = self._clock.comparing_s(self.plan, comparing_runs / self.jobs)
        if self.is_slow and count_faults(self.plan.faults) > SHORT_PLAN:
            return comparing_s
        closing_runs = self._tactics.final_runs + self._tactics.measured_runs + self._packs.usual_runs
        return comparing_s + self._clock.measuring_s(self.plan, closing_runs / self.jobs)

    def _batches(self, items: Iterable[T]) -> Iterator[list[T]]:
        """One item for each job at a time. They are taken lazily, because taking one may charge the budget."""
        remaining = iter(items)
        while batch := list(itertools.islice(remaining, self._trials.jobs)):
            yield batch

    # -- steps --------------------------------------------------------------------------------------------------------

    def _begin(self, recorded: Attempt | None, other_seeds: bool) -> None:
        """Get a failed run to start from. ``rule`` stays empty if the plan passes."""
        if recorded is not None and recorded.rule:
            if recorded.backend_processor_s:
                self._clock.note_batch(self.plan, recorded.backend_processor_s)
            self._start_from(self.plan, recorded)
            return
        seeds = range(SEEDS_TO_REPRODUCE if other_seeds else 1)
        plans = [replace(self.plan, seed=self.plan.seed + step) for step in seeds] * self._tactics.tries
        for plan in plans:
            self.count_replay()
            (attempt,) = self._run([plan])
            must_be_runnable(attempt.rule, attempt.sentence)
            if attempt.rule:
                self._start_from(attempt.plan if plan.storm and attempt.plan else plan, attempt)
                return
            if attempt.verdict is Verdict.ERROR:
                raise HarnessFault(attempt.sentence)
            discard_record(attempt.directory)

    def _start_from(self, plan: Plan, attempt: Attempt) -> None:
        self._symptom = attempt.failures[0].symptom
        self._consequences = tuple(filter(is_damage, attempt.failures[0].consequences))
        self.plan = plan
        self.last = attempt.showing(self._symptom) or attempt
        self._kept = KeptPlan(plan, self.last)
        self.rule = self.last.rule
        self._operations_before = attempt.events
        if attempt.specification:
            self.remark = f"{NO_SCRIPT}: shrinking ended first"

    def _justify(self) -> None:
        """Run the comparisons that the best plan needs in order to be kept. They are not charged to the budget."""
        if self.plan is self._kept.plan:
            return
        most_runs = LOOKS[-1] if self.runner.deterministic else REAL_TIME_COMPARED
        self._replace_best(
            *self._kept.justify(self.plan, self.last, self._tactics.variation, self._outcomes, most_runs)
        )

    def _outcomes(self, plans: Sequence[Plan]) -> list[Outcome] | None:
        """Run the plans for a comparison. Returns None if the time that is left belongs to the measurement."""
        outcomes: list[Outcome] = []
        for batch in self._batches(filter(is_valid, plans)):
            if not self._clock.has_time_for(batch[0], self._clock.measuring_s(self.plan, 0)):
                return None
            for plan, attempt in zip(batch, self._run(batch), strict=True):
                discard_record(attempt.directory)
                if attempt.verdict is not Verdict.ERROR:
                    outcomes.append((plan, self._failure(plan, replace(attempt, directory=""))))
        return outcomes

    def _return_to_kept(self) -> None:
        if self.plan is not self._kept.plan:
            discard_record(self.last.directory)
            self.plan, self.last = self._kept.plan, self._kept.attempt

    def _drop_unused_faults(self) -> None:
        """Leave out the faults that never began, and a final power cut that came after the violation.

        This is done even if the budget is used up: a retest would wait for their sites, and they would be in the cause.
        """
        used = tuple(fault for index, fault in enumerate(self.plan.faults) if index in self.last.begun)
        needs_final_cut = FailedRun(self.plan, self.last).needs_final_cut
        trimmed = replace(self.plan, faults=used or self.plan.faults, final_power_cut=needs_final_cut)
        if trimmed == self.plan or count_faults(trimmed.faults) > SHORT_PLAN:
            return
        plans = [replace(trimmed, seed=trimmed.seed + step) for step in range(SEEDS_WITHOUT_UNUSED)]
        for plan in filter(is_valid, plans):
            if not self._clock.has_time_for(plan, -OVERTIME_S):
                return
            self.replays += 1
            (attempt,) = self._run([plan])
            failure = self._failure(plan, attempt)
            if failure is not None:
                self._replace_best(plan, failure)
                return
            discard_record(attempt.directory)

    def _measure(self) -> None:
        """Run variations of the result. They are not charged to the budget."""
        least = self._tactics.measured_runs
        numbers = range(FIRST_MEASURED, FIRST_MEASURED + least * MAX_MEASURED_FACTOR)
        for batch in self._batches(self._tactics.variation(self.plan, number) for number in numbers):
            so_far = self._reproducer()
            is_measured = so_far.variations >= least and so_far.failed >= ENOUGH_FAILURES
            is_enough = is_measured and not self._packs.needs_more_variations(so_far)
            if is_enough or not self._clock.has_time_for(self.plan):
                return
            for variation, attempt in zip(batch, self._run(batch), strict=True):
                discard_record(attempt.directory)
                if attempt.verdict is Verdict.ERROR:  # it says nothing about the failure rate
                    continue
                self._measurement = _counted(self._reproducer(), self.plan, attempt, self._showing(attempt))
                self._packs.note_variation(variation, self._showing(attempt))

    def _measure_packs(self) -> None:
        def run(plans: Sequence[Plan]) -> list[Attempt] | None:
            return self._run(plans) if self._clock.has_time_for(_longest(plans)) else None

        numbers = self._batches(itertools.count(FIRST_MEASURED))
        packs = self._packs.measure(self.plan, self._reproducer(), numbers, run, self._showing)
        self._measurement = replace(self._reproducer(), packs=packs)

    def _repeat(self) -> list[bool]:
        """Whether each further run of the result fails as well. They are not charged to the budget."""
        outcomes = []
        for batch in self._batches([self.plan] * self._tactics.final_runs):
            if not self._clock.has_time_for(self.plan, -OVERTIME_S):
                break
            self.replays += len(batch)
            for attempt in self._run(batch):
                failure = self._showing(attempt)
                if failure is not None and not self.last.directory:  # the result has no record yet
                    self.last = failure
                    self._kept.keep(self.plan, failure)
                else:
                    discard_record(attempt.directory)
                outcomes.append(failure is not None and attempt.digest == self.last.digest)
        return outcomes

    # -- running candidates -------------------------------------------------------------------------------------------

    def take_first(self, candidates: Iterable[Plan]) -> int | None:
        """Make the first candidate that still fails the best plan. Returns its position, or None if all pass."""
        for batch in self._batches(self._runs_of(candidates)):
            attempts = self._run([plan for _, plan in batch])
            taken = None
            for (position, plan), attempt in zip(batch, attempts, strict=True):
                failure = self._failure(plan, attempt) if taken is None else None
                if failure is not None and self._tactics.confirms(self, plan):
                    taken = position
                    self.adopt(plan, failure)
                    continue
                if taken is not None:
                    self._tried.discard(encode_plan(plan))  # with one job, it would not have been tried
                discard_record(attempt.directory)
            if taken is not None:
                return taken
            if self._consecutive_errors >= MAX_CONSECUTIVE_ERRORS:
                raise _Stop(f"{self._consecutive_errors} runs in a row ended in an error: {attempts[-1].sentence}")
        return None

    def failing(self, plans: Sequence[Plan]) -> list[tuple[Plan, Attempt]]:
        """Run the plans, and return those that fail in the same way. The best plan stays as it is."""
        valid = list(filter(is_valid, plans))
        for plan in valid:
            self.count_replay(plan)
        failures = []
        for plan, attempt in zip(valid, self._run(valid), strict=True):
            discard_record(attempt.directory)
            if failure := self._failure(plan, attempt):
                failures.append((plan, replace(failure, directory="")))
        return failures

    def ensure_record(self) -> bool:
        for _ in range(self._tactics.tries):
            if self.last.directory:
                break
            self.count_replay()
            (attempt,) = self._run([self.plan])
            failure = self._showing(attempt)
            if failure is None:
                discard_record(attempt.directory)
                continue
            if self.plan is self._kept.plan:
                self._kept.keep(self.plan, failure)
            self.last = failure
        return bool(self.last.directory)

    def adopt(self, plan: Plan, attempt: Attempt) -> None:
        self._replace_best(plan, attempt)
        has_own_cause = SLOW_DISKS not in self._kept.unproven(plan)
        if self._enough is not None and has_own_cause and self._enough(plan, attempt):
            raise _Enough

    def _replace_best(self, plan: Plan, attempt: Attempt) -> None:
        replaced = self.last
        self.plan, self.last = plan, attempt
        if replaced.directory not in (attempt.directory, self._kept.attempt.directory):
            discard_record(replaced.directory)
        if self._kept.offer(plan, attempt) and self.progress is not None:
            self.progress(plan, self.replays)

    def _failure(self, plan: Plan, attempt: Attempt) -> Attempt | None:
        """The attempt reduced to the failure that is being shrunk; None if that did not recur."""
        failure = self._showing(attempt)
        if failure and self._is_other_bug and self._is_other_bug(plan, failure):
            return None
        if failure and plan.calls and not self._is_same_finding(failure):
            return None
        return failure

    def _is_same_finding(self, failure: Attempt) -> bool:
        """With other calls, a similar anomaly may well be another bug."""
        accepted = (self._symptom, self.last.failures[0].symptom)
        return any(is_same(symptom, failure.failures[0].symptom) for symptom in accepted)

    def _showing(self, attempt: Attempt) -> Attempt | None:
        """The attempt reduced to the original symptom, or else to one that followed it in the original run."""
        for one in attempt.failures:
            if any(is_same(one.symptom, later) for later in self._consequences):
                return attempt.showing(self._symptom) or attempt.showing(one.symptom)
        return attempt.showing(self._symptom)

    def _runs_of(self, candidates: Iterable[Plan]) -> Iterator[tuple[int, Plan]]:
        """Yield (position, plan) for each new and valid candidate, once per try."""
        for position, candidate in enumerate(candidates):
            key = encode_plan(candidate)
            if key in self._tried or candidate == self.plan or not is_valid(candidate):
                continue
            self._tried.add(key)
            for _ in range(self._tactics.tries):
                self.count_replay(candidate)
                yield position, candidate

    def _run(self, plans: Sequence[Plan]) -> list[Attempt]:
        """Once the plan is known to fail, an error rejects one candidate and shrinking continues."""
        self._finished_runs = max(0, self.replays - len(plans))
        self._report()
        began_s = time.monotonic()
        attempts = self._trials.run(plans, forgiving=bool(self.rule))
        if plans:
            batches = math.ceil(len(plans) / self._trials.jobs)
            self._clock.note_batch(_longest(plans), (time.monotonic() - began_s) / batches)
        for attempt in attempts:
            self._consecutive_errors = self._consecutive_errors + 1 if attempt.verdict is Verdict.ERROR else 0
        return attempts

    def _report(self) -> None:
        if self._before_runs is not None:
            self._before_runs(self._kept.plan, self._finished_runs)


def _longest(plans: Sequence[Plan]) -> Plan:
    return max(plans, key=lambda plan: plan.duration_ns)


def _counted(so_far: Reproducer, plan: Plan, attempt: Attempt, failure: Attempt | None) -> Reproducer:
    """Add one variation's outcome. ``failure``: the attempt, if it failed in the same way."""
    counted = replace(so_far, variations=so_far.variations + 1)
    if failure is None:
        return counted if missed_faults(plan, attempt) else replace(counted, reached=counted.reached + 1)
    symptom = failure.failures[0].symptom
    if not any(is_same(known, symptom) for known in counted.symptoms):
        counted = replace(counted, symptoms=(*counted.symptoms, symptom))
    return replace(counted, reached=counted.reached + 1, failed=counted.failed + 1)


def is_valid(plan: Plan) -> bool:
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
