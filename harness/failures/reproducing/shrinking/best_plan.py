"""The search of a shrink: tries the tactics' candidates, and holds the best plan with the record of its run.

With several jobs, candidates run side by side and the first one in order that fails is taken, so on a deterministic
backend the number of jobs affects only how soon the budget runs out.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence

from msgspec.structs import replace

from harness.failures.findings.symptoms import is_same
from harness.failures.reproducing.causes import SHORT_PLAN
from harness.failures.reproducing.packing import PackMeasurement
from harness.failures.reproducing.runner import Attempt, discard_record
from harness.failures.reproducing.shrinking.amplifiers import SLOW_DISKS
from harness.failures.reproducing.shrinking.excerpt import FailedRun
from harness.failures.reproducing.shrinking.goal import Goal, Target
from harness.failures.reproducing.shrinking.kept_plan import KeptPlan
from harness.failures.reproducing.shrinking.rate_comparison import LOOKS, Outcome
from harness.failures.reproducing.shrinking.runs import ShrinkRuns, is_valid
from harness.record.results import Verdict
from nemesis.faults.verify import count_faults
from nemesis.plan import Plan, encode_plan
lazy from harness.programs.servers.specifications.scripting.reducer import NO_SCRIPT

SEEDS_WITHOUT_UNUSED = 3
"""An unused fault can affect the timing, so a plan without it gets this many tries."""
MAX_CONSECUTIVE_ERRORS = 3
"""A candidate whose run ends in ERROR is rejected; this many in a row end the shrink."""
REAL_TIME_COMPARED = 20
"""The most variations of each plan that a comparison gets in real time."""
OVERTIME_S = 5.0
"""The few runs that complete the result may exceed the time limit by this much."""


class Stop(Exception):
    """Shrinking ends early; the text says why."""


class Enough(Exception):
    """The caller needs no smaller plan."""


class BestPlan:
    """``plan`` and ``last`` are the plan that the search works on, and its run. ``kept`` is the one to hand over."""

    def __init__(
        self, plan: Plan, budget: int, runs: ShrinkRuns, goal: Goal, on_kept: Callable[[Plan, int], None] | None
    ) -> None:
        self.plan = plan
        self.last = Attempt("", "")
        self.kept = KeptPlan(plan, self.last)
        self.target = Target()
        self.rule = ""
        """The rule that the plan breaks; empty until the failure has been reproduced."""
        self.remark = ""
        self.older_findings = goal.older_findings
        self.on_kept = on_kept
        self._budget = budget
        self._runs = runs
        self._goal = goal
        self._pack_runs = PackMeasurement(runs.tactics, runs.runner.backend).usual_runs
        self._tried: set[bytes] = set()

    @property
    def replays(self) -> int:
        return self._runs.counted

    @property
    def jobs(self) -> int:
        return self._runs.jobs

    @property
    def is_slow(self) -> bool:
        return not self._runs.runner.in_memory and self._runs.clock.is_slow(self.kept.original)

    def start_from(self, plan: Plan, attempt: Attempt) -> None:
        self.target = Target.of(attempt)
        self.plan = plan
        self.last = attempt.showing(self.target.symptom) or attempt
        self.kept = KeptPlan(plan, self.last)
        self.rule = self.last.rule
        self._runs.is_forgiving = True
        if attempt.specification:
            self.remark = f"{NO_SCRIPT}: shrinking ended first"

    def count_replay(self, plan: Plan | None = None) -> None:
        """Charge one run to the budget, by default of the best plan. Ends the search if the runs or the time are used up."""
        if self.replays >= self._budget:
            raise Stop(f"the budget of {self._budget} runs was used up (--budget)")
        if self.rule and not self._runs.clock.has_time_for(plan or self.plan, self._reserve_s()):
            raise Stop(self._runs.clock.limit_reached())
        self._runs.counted += 1

    def _reserve_s(self) -> float:
        """The time that is needed after the search. If runs are slow, a plan with many faults is not worth measuring."""
        comparing_runs = (2 * LOOKS[0] + 1) * self.kept.open_questions(self.plan)
        comparing_s = self._runs.clock.comparing_s(self.plan, comparing_runs / self.jobs)
        if self.is_slow and count_faults(self.plan.faults) > SHORT_PLAN:
            return comparing_s
        closing_runs = self._runs.tactics.final_runs + self._runs.tactics.measured_runs + self._pack_runs
        return comparing_s + self._runs.clock.measuring_s(self.plan, closing_runs / self.jobs)

    def take_first(self, candidates: Iterable[Plan]) -> int | None:
        """Make the first candidate that still fails the best plan. Returns its position, or None if all pass."""
        for batch in self._runs.batches(self._runs_of(candidates)):
            attempts = self._runs.run([plan for _, plan in batch])
            taken = None
            for (position, plan), attempt in zip(batch, attempts, strict=True):
                failure = self._failure(plan, attempt) if taken is None else None
                if failure is not None and self._runs.tactics.confirms(self, plan):
                    taken = position
                    self.adopt(plan, failure)
                    continue
                if taken is not None:
                    self._tried.discard(encode_plan(plan))  # with one job, it would not have been tried
                discard_record(attempt.directory)
            if taken is not None:
                return taken
            if self._runs.consecutive_errors >= MAX_CONSECUTIVE_ERRORS:
                raise Stop(f"{self._runs.consecutive_errors} runs in a row ended in an error: {attempts[-1].sentence}")
        return None

    def failing(self, plans: Sequence[Plan]) -> list[tuple[Plan, Attempt]]:
        """Run the plans, and return those that fail in the same way. The best plan stays as it is."""
        valid = list(filter(is_valid, plans))
        for plan in valid:
            self.count_replay(plan)
        failures = []
        for plan, attempt in zip(valid, self._runs.run(valid), strict=True):
            discard_record(attempt.directory)
            if failure := self._failure(plan, attempt):
                failures.append((plan, replace(failure, directory="")))
        return failures

    def ensure_record(self) -> bool:
        for _ in range(self._runs.tactics.tries):
            if self.last.directory:
                break
            self.count_replay()
            (attempt,) = self._runs.run([self.plan])
            failure = self.target.showing(attempt)
            if failure is None:
                discard_record(attempt.directory)
                continue
            if self.plan is self.kept.plan:
                self.kept.keep(self.plan, failure)
            self.last = failure
        return bool(self.last.directory)

    def adopt(self, plan: Plan, attempt: Attempt) -> None:
        self._replace_best(plan, attempt)
        has_own_cause = SLOW_DISKS not in self.kept.unproven(plan)
        if self._goal.enough is not None and has_own_cause and self._goal.enough(plan, attempt):
            raise Enough

    def _replace_best(self, plan: Plan, attempt: Attempt) -> None:
        replaced = self.last
        self.plan, self.last = plan, attempt
        if replaced.directory not in (attempt.directory, self.kept.attempt.directory):
            discard_record(replaced.directory)
        if self.kept.offer(plan, attempt) and self.on_kept is not None:
            self.on_kept(plan, self.replays)

    def _failure(self, plan: Plan, attempt: Attempt) -> Attempt | None:
        """The attempt reduced to the failure that is being shrunk; None if that did not recur."""
        failure = self.target.showing(attempt)
        if failure and self._goal.is_other_bug and self._goal.is_other_bug(plan, failure):
            return None
        if failure and plan.calls and not self._is_same_finding(failure):
            return None
        return failure

    def _is_same_finding(self, failure: Attempt) -> bool:
        """With other calls, a similar anomaly may well be another bug."""
        accepted = (self.target.symptom, self.last.failures[0].symptom)
        return any(is_same(symptom, failure.failures[0].symptom) for symptom in accepted)

    def _runs_of(self, candidates: Iterable[Plan]) -> Iterator[tuple[int, Plan]]:
        """Yield (position, plan) for each new and valid candidate, once per try."""
        for position, candidate in enumerate(candidates):
            key = encode_plan(candidate)
            if key in self._tried or candidate == self.plan or not is_valid(candidate):
                continue
            self._tried.add(key)
            for _ in range(self._runs.tactics.tries):
                self.count_replay(candidate)
                yield position, candidate

    # -- after the search ----------------------------------------------------------------------------------------------

    def justify(self) -> None:
        """Run the comparisons that the best plan needs in order to be kept. They are not charged to the budget."""
        if self.plan is self.kept.plan:
            return
        most_runs = LOOKS[-1] if self._runs.runner.deterministic else REAL_TIME_COMPARED
        self._replace_best(
            *self.kept.justify(self.plan, self.last, self._runs.tactics.variation, self._outcomes, most_runs)
        )

    def _outcomes(self, plans: Sequence[Plan]) -> list[Outcome] | None:
        """Run the plans for a comparison. Returns None if the time that is left belongs to the measurement."""
        outcomes: list[Outcome] = []
        for batch in self._runs.batches(filter(is_valid, plans)):
            if not self._runs.clock.has_time_for(batch[0], self._runs.clock.measuring_s(self.plan, 0)):
                return None
            for plan, attempt in zip(batch, self._runs.run(batch), strict=True):
                discard_record(attempt.directory)
                if attempt.verdict is not Verdict.ERROR:
                    outcomes.append((plan, self._failure(plan, replace(attempt, directory=""))))
        return outcomes

    def return_to_kept(self) -> None:
        if self.plan is not self.kept.plan:
            discard_record(self.last.directory)
            self.plan, self.last = self.kept.plan, self.kept.attempt

    def drop_unused_faults(self) -> None:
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
            if not self._runs.clock.has_time_for(plan, -OVERTIME_S):
                return
            self._runs.counted += 1
            (attempt,) = self._runs.run([plan])
            failure = self._failure(plan, attempt)
            if failure is not None:
                self._replace_best(plan, failure)
                return
            discard_record(attempt.directory)

    def repeat(self) -> list[bool]:
        """Whether each further run of the result fails as well. They are not charged to the budget."""
        outcomes = []
        for batch in self._runs.batches([self.plan] * self._runs.tactics.final_runs):
            if not self._runs.clock.has_time_for(self.plan, -OVERTIME_S):
                break
            self._runs.counted += len(batch)
            for attempt in self._runs.run(batch):
                failure = self.target.showing(attempt)
                if failure is not None and not self.last.directory:  # the result has no record yet
                    self.last = failure
                    self.kept.keep(self.plan, failure)
                else:
                    discard_record(attempt.directory)
                outcomes.append(failure is not None and attempt.digest == self.last.digest)
        return outcomes
