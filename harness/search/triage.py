"""What a campaign does with its failed runs: it groups them, keeps a run of each finding, and decides what to shrink next.

A group is *open* until its first failure has been shrunk, and so has a cause (``harness/findings/grouping.py``).
"""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from harness.findings.finding import NEW
from harness.findings.grouping import Group, Grouping, Member
from harness.findings.known import Known
from harness.findings.signature import Signature
from harness.findings.symptoms import is_same, is_specific
from harness.search.campaign_store import CampaignStore
from harness.search.causes import SHORT_PLAN, suspected_cause
from harness.search.memory import CampaignMemory
from harness.search.runner import Attempt, Runner, discard_record
from harness.search.shrink_job import ShrinkJob, Shrunk
from harness.search.shrinking.excerpt import FailedRun
from harness.search.tasks import RunRow, Task
from nemesis.plan import Plan

SHRINK_S = 240.0
"""The time of one worker for one finding. It equals two minutes of `torture shrink` on two cores."""
LONG_RUNS = 12
"""A slow system gets as much time as this many runs like the failed one take, if that is more."""
LONGEST_SHARE = 0.05
"""That extension ends at this share of the workers' time."""
SHORTEST_SHRINK_S = 20.0
SHARE = 0.5
"""The share of the workers' time that shrinking may take."""
VERDICT_SHARE = 0.8
"""That share, for failures which fail the build unless shrinking shows that they are known."""
VERDICT_OVERRUN = 2
"""Those may be shrunk for this many allowances beyond the campaign's time limit."""
DUPLICATE_SHARE = 0.25
"""A likely duplicate of a new finding is shrunk only while shrinking has taken less than this share of the time so far."""
SPARE_RECORDS = 10
"""How many records of an open group wait on the disk. The other runs are repeated if they turn out to be needed."""


class FailedTask(NamedTuple):
    task: Task
    row: RunRow

    def plan(self) -> Plan:
        return self.row.plan or self.task.make_plan()


@dataclass
class ShrinkBudget:
    """All times are those of one worker, except the campaign's ``limit_s`` and ``elapsed_s``."""

    jobs: int
    limit_s: float | None
    each_s: float | None = None
    """The limit for one finding, if the user has set one."""
    spent_s: float = 0.0
    """Shrinks in progress count with their whole allowance."""

    def allowance_s(
        self, elapsed_s: float, *, is_over: bool, is_repeat: bool, decides_verdict: bool, run_s: float = 0
    ) -> float:
        """How long a shrink that starts now may take; 0 if it must wait.

        ``is_over``: the search has ended. ``is_repeat``: the failure probably duplicates a new finding.
        ``decides_verdict``: it resembles a known finding, and fails the build unless shrinking confirms that. Such a
        shrink may overrun the budget and the time limit. ``run_s``: what the failed run cost.
        """
        total_s = (self.limit_s or elapsed_s) * self.jobs
        each_s = self._full_allowance_s(run_s, total_s)
        if is_repeat and self.spent_s > DUPLICATE_SHARE * elapsed_s * self.jobs + each_s:
            return 0
        budget_s = VERDICT_SHARE * total_s + each_s if decides_verdict else SHARE * total_s
        left_s = budget_s - self.spent_s
        if self.limit_s is not None:
            overrun_s = VERDICT_OVERRUN * each_s if decides_verdict else 0
            left_s = min(left_s, self.limit_s + overrun_s - elapsed_s)
        # Without a time limit the budget grows, so it is better to wait for a full allowance.
        can_grow = self.limit_s is None and not is_over
        least_s = each_s if can_grow else min(each_s, SHORTEST_SHRINK_S)
        return min(left_s, each_s) if left_s >= least_s else 0

    def _full_allowance_s(self, run_s: float, total_s: float) -> float:
        if self.each_s is not None:
            return self.each_s
        return max(SHRINK_S, min(LONG_RUNS * run_s, LONGEST_SHARE * total_s))


class Triage:
    def __init__(
        self, known: Sequence[Known], runner: Runner, store: CampaignStore, memory: CampaignMemory, budget: ShrinkBudget
    ) -> None:
        self.grouping: Grouping[FailedTask] = Grouping(known, budget.jobs)
        self.shrinking: dict[Group[FailedTask], float] = {}
        """The groups that are being shrunk, with their allowances."""
        self._runner = runner
        self._store = store
        self._memory = memory
        self._budget = budget
        self._steer()

    @property
    def has_new_finding(self) -> bool:
        """Whether there is one that shrinking cannot turn into a known one."""
        new = (group for group in self.grouping.groups if group.finding.status == NEW)
        return any(not group.is_open or not group.finding.resembles for group in new)

    def add(self, task: Task, row: RunRow) -> bool:
        """Sort a failed run by each of its symptoms, up to the first unexplained one. Returns whether that is new."""
        run = FailedTask(replace(task, memory=b""), replace(row, learned=b""))
        plan = run.plan()
        attempt = row.attempt or Attempt(row.rule, row.sentence)
        is_spare = False  # whether the record stays on the disk, in case the run becomes the first of another group
        counted: list[Group[FailedTask] | None] = []
        for member in self._members(run, plan, attempt):
            if self.grouping.explanation(member) in counted:  # a run counts once for each finding
                continue
            group = self.grouping.add(member)
            counted.append(group)
            if group.first is member:
                self._keep(group)
                if group.is_open:
                    return not self._is_repeat(group) and not group.finding.resembles
            self._discourage(plan, attempt.showing(member.failure.symptom) or attempt)
            if group.is_open:
                is_spare = self._runner.deterministic and len(group.waiting) <= SPARE_RECORDS
                break
        if not is_spare:
            discard_record(row.directory)
        return False

    def _members(self, run: FailedTask, plan: Plan, attempt: Attempt) -> list[Member[FailedTask]]:
        """The run's failures: the explained ones, then unfamiliar symptoms, which a likely duplicate must not hide."""
        members = [
            Member(failure, suspected_cause(plan, attempt.showing(failure.symptom) or attempt), run)
            for failure in attempt.symptoms or attempt.failures[:1]
        ]
        members.sort(key=lambda member: self.grouping.has_seen(member.failure.symptom))
        return sorted(members, key=lambda member: self.grouping.explanation(member) is None)

    def next_job(
        self, elapsed_s: float, *, is_over: bool, only_for_verdict: bool
    ) -> tuple[Group[FailedTask], ShrinkJob] | None:
        """The next failure to shrink, if there is one and the budget allows it."""
        if not self._runner.deterministic:
            return None
        waiting = [group for group in self.grouping.groups if group.is_open and group not in self.shrinking]
        for group in sorted(waiting, key=self._is_repeat):
            is_repeat = self._is_repeat(group)
            decides_verdict = bool(group.finding.resembles) and not is_repeat
            if group.finding.rule.startswith("harness/") or (only_for_verdict and not decides_verdict):
                continue
            run_s = group.first.run.row.processor_s if group.first else 0
            seconds = self._budget.allowance_s(
                elapsed_s, is_over=is_over, is_repeat=is_repeat, decides_verdict=decides_verdict, run_s=run_s
            )
            if seconds:
                self._budget.spent_s += seconds
                self.shrinking[group] = seconds
                return group, self._job(group, seconds)
        return None

    def finish(self, group: Group[FailedTask], shrunk: Shrunk | None) -> None:
        """Take the outcome of a job; None if it failed."""
        assert group.first is not None
        allowed_s = self.shrinking.pop(group)
        before = list(self.grouping.groups)
        spare = list(group.waiting)
        if shrunk is None or shrunk.result.plan.reproducer is None:
            self.grouping.close(group, Signature(group.finding.symptoms, group.first.before), is_minimal=False)
        else:
            result = shrunk.result
            self._budget.spent_s += result.wall_s - allowed_s
            symptoms = tuple(dict.fromkeys((*group.finding.symptoms, *shrunk.result.plan.reproducer.symptoms)))
            self.grouping.close(group, Signature(symptoms, shrunk.cause), is_minimal=result.faults_after <= SHORT_PLAN)
            if group in self.grouping.groups and result.faults_after <= max(SHORT_PLAN, result.faults_before // 4):
                self._store_shrunk(group, shrunk)
        self._update_store(before, spare)
        self._steer()

    def _update_store(self, groups_before: list[Group[FailedTask]], spare: list[Member[FailedTask]]) -> None:
        """Keep a run of each group that has appeared, and delete the runs that no group needs any more."""
        groups = self.grouping.groups
        for group in groups:
            if group.first is not None and not group.finding.directory:
                self._keep(group)
        needed = {group.finding.directory for group in groups}
        needed.update(member.run.row.directory for group in groups for member in group.waiting)
        held = [group.finding.directory for group in groups_before] + [member.run.row.directory for member in spare]
        for directory in set(held) - needed:
            self._store.release(directory)

    def _is_repeat(self, group: Group[FailedTask]) -> bool:
        """Whether the group probably duplicates a new finding, or has a symptom that could not be shrunk before."""
        assert group.first is not None
        symptom = group.first.failure.symptom
        for other in self.grouping.groups:
            if other.is_open or other.finding.status != NEW:
                continue
            if any(one.may_explain(symptom, group.first.before) for one in other.signatures):
                return True
            was_too_hard = not other.signatures and is_same(other.finding.symptoms[0], symptom)
            if was_too_hard and not self.grouping.may_be_known(group.first):
                return True
        return False

    def _job(self, group: Group[FailedTask], seconds: float) -> ShrinkJob:
        assert group.first is not None
        run = group.first.run
        symptom = group.first.failure.symptom
        recorded = run.row.attempt.showing(symptom) if run.row.attempt else None
        signatures = tuple(one for other in self.grouping.groups for one in other.signatures)
        ruled_out: tuple[Signature, ...] = ()
        if recorded is not None and not is_specific(symptom):
            before = suspected_cause(run.plan(), recorded, earlier_episodes=1)
            ruled_out = tuple(one for one in signatures if not one.may_explain(symptom, before))
        return ShrinkJob(run.plan(), recorded, symptom, seconds, signatures, ruled_out)

    def _keep(self, group: Group[FailedTask]) -> None:
        assert group.first is not None
        task, row = group.first.run
        group.finding.directory = str(self._store.keep(task, row, group.first.failure.symptom))

    def _store_shrunk(self, group: Group[FailedTask], shrunk: Shrunk) -> None:
        finding = group.finding
        finding.plan = self._store.keep_shrunk(Path(finding.directory), shrunk.result, shrunk.archive)
        finding.faults = shrunk.result.faults_after
        finding.summary = shrunk.result.summary
        finding.variations = shrunk.result.variations
        finding.variations_failed = shrunk.result.variations_failed

    def _steer(self) -> None:
        causes = [one.cause for group in self.grouping.groups for one in group.signatures if one.cause]
        self._memory.avoid([[(step.fault, step.site) for step in cause] for cause in causes])

    def _discourage(self, plan: Plan, attempt: Attempt) -> None:
        """Tell the search that an episode has only found an old failure again."""
        run = FailedRun(plan, attempt)
        if episodes := run.episodes():
            self._memory.repeated(plan.seed, plan.faults[episodes[run.first_suspect_episode()][0]].scenario)
