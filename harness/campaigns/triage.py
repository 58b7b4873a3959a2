"""What a campaign does with its failed runs: it groups them, keeps a run of each finding, and picks what to shrink.

A *member* is one failure of a run. A group of them is *open* until its ``first`` has been shrunk, and so has a cause.
Its ``waiting`` members are then sorted again, and may start other groups (``harness/failures/findings/grouping.py``).
"""

from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from harness.campaigns.blame import Blame
from harness.campaigns.hazards import FLOOD, Hazards
from harness.campaigns.memory import CampaignMemory
from harness.campaigns.shrink_budget import Allowance, ShrinkBudget
from harness.campaigns.store import CampaignStore
from harness.campaigns.tasks import RunRow, Task, undecided_row
from harness.failures.findings.finding import BEST_PLAN, NEW, Finding
from harness.failures.findings.grouping import Group, Grouping, Member
from harness.failures.findings.known import Known
from harness.failures.findings.signature import Signature
from harness.failures.findings.symptoms import Failure, is_damage, is_same, is_specific
from harness.failures.reproducing.causes import SHORT_PLAN, signature_of, suspected_cause
from harness.failures.reproducing.runner import Attempt, Runner, discard_record
from harness.failures.reproducing.shrinking.excerpt import FailedRun
from harness.record.results import Verdict
from harness.record.safety import is_safety_rule
from harness.stored.plans import load_plan
from harness.system_kind import kind_for
from nemesis.faults import Fault
from nemesis.plan import Plan
from nemesis.plan.reproducer import Symptom
lazy from harness.campaigns.shrink_job import ShrinkJob, Shrunk

SPARE_RECORDS = 10
"""How many records of an open group wait on the disk. The other runs are repeated if they turn out to be needed."""
MAX_CAUSES = 40
"""Once a symptom has been shrunk to this many causes, its likely duplicates are only counted."""


class FailedTask(NamedTuple):
    task: Task
    row: RunRow

    def plan(self) -> Plan:
        return self.row.plan or self.task.make_plan()


class Triage:
    def __init__(
        self,
        known: Sequence[Known],
        runner: Runner,
        store: CampaignStore,
        memory: CampaignMemory,
        budget: ShrinkBudget,
    ) -> None:
        self.grouping: Grouping[FailedTask] = Grouping(known, budget.jobs)
        self.processor_s = 0.0
        """The cost of the shrinks that have ended."""
        self.shrinking: dict[Group[FailedTask], Allowance] = {}
        """The groups that are being shrunk, with their allowances."""
        self._runner = runner
        self._store = store
        self._memory = memory
        self.budget = budget
        self._inherited: set[Group[FailedTask]] = set()
        self._has_met_known = False
        self._blame = Blame()
        self._hazards = Hazards()

    @property
    def has_new_finding(self) -> bool:
        """Whether there is one that shrinking cannot turn into a known one."""
        new = (group for group in self.grouping.groups if group.finding.status == NEW)
        found_here = (group for group in new if group not in self._inherited)
        return any(not group.is_open or not group.finding.resembles for group in found_here)

    def reserve_s(self) -> float:
        """How long before the time limit the search should end."""
        return self.budget.reserve_s() if self._has_met_known else 0

    def findings(self) -> list[Finding]:
        for group in self.grouping.groups:
            best = Path(group.finding.directory, BEST_PLAN)
            has_best = group.is_open and group.finding.directory and best.is_file()
            group.finding.best_plan = str(best) if has_best else ""
        return self.grouping.findings()

    def grant_explanation(self, finding: Finding, elapsed_s: float) -> Allowance | None:
        """Take the time for an explanation from the budget, if that has some."""
        runs = (group.first.run for group in self.grouping.groups if group.finding is finding and group.first)
        run_s = 0 if finding.plan else next((run.row.processor_s for run in runs), 0)
        return self.budget.grant_explanation(elapsed_s, is_minor=_is_minor(finding), run_s=run_s)

    def inherit(self, finding: Finding, on_this_build: Callable[[Plan], Plan]) -> None:
        """Take over a finding that still fails. If its cause is not known yet, shrinking continues."""
        signatures = []
        if finding.cause or (finding.faults <= SHORT_PLAN and finding.plan):
            signatures.append(Signature(finding.symptoms, finding.cause))
        others = (load_plan(Path(plan)) for plan in finding.other_plans)
        signatures += [signature_of(plan) for plan in others if plan.reproducer]
        first = None
        if finding.directory:
            plan = on_this_build(load_plan(Path(finding.plan or Path(finding.directory, "plan.json"))))
            task = Task(plan.strategy, plan.seed, plan=replace(plan, reproducer=None))
            run = FailedTask(task, undecided_row(task, Verdict.FAIL, finding.sentence))
            failure = Failure(finding.symptoms[0], finding.sentence)
            first = Member(failure, finding.cause or finding.suspects, run, finding.count, finding.other_rules)
        self.grouping.inherit(finding, signatures, first)
        self._inherited.add(self.grouping.groups[-1])

    def add(self, task: Task, row: RunRow) -> bool:
        """Sort a failed run by each violation of safety, and by its other symptoms up to the first unexplained one.

        Returns whether one of them is new.
        """
        run = FailedTask(replace(task, memory=b""), replace(row, learned=b"", images=b""))
        plan = run.plan()
        attempt = row.attempt or Attempt(row.rule, row.sentence)
        is_spare = False  # whether the record stays on the disk, in case the run becomes the first of another group
        is_new = False
        counted: list[Group[FailedTask]] = []
        for member in self._members(run, plan, attempt):
            explaining = self.grouping.explanation(member)
            if explaining in counted:  # a run counts once for each finding
                explaining.finding.add_rules(member.rules)
                continue
            has_ended_run = not counted and not row.crash_test
            if has_ended_run:
                self._steer_away(member, plan, attempt)
            group = self.grouping.add(member)
            counted.append(group)
            self._has_met_known |= bool(group.finding.resembles)
            if group.first is member:
                self._keep(group)
                is_new |= group.is_open and not self._is_repeat(group) and not group.finding.resembles
            elif group.is_open:
                is_spare |= self._runner.deterministic and len(group.waiting) <= SPARE_RECORDS
            if group.is_open and not is_safety_rule(member.failure.symptom.rule):
                break
        if not is_spare and not self._store.awaits_record(row):
            discard_record(row.directory)
        return is_new

    def add_flood(self, plan: Plan) -> None:
        """A flood has left this run without a verdict. It hides later bugs as a finding does, and costs more."""
        self._add_hazard(FLOOD, plan.faults)

    def _add_hazard(self, symptom: Symptom, faults: Sequence[Fault]) -> None:
        progress = self._memory.search.explored.progress
        self._hazards.add(symptom, faults, progress.runs)
        progress.campaign.avoided = self._hazards.avoided()

    def _steer_away(self, member: Member[FailedTask], plan: Plan, attempt: Attempt) -> None:
        symptom = member.failure.symptom
        if kind_for(plan).may_get_storms(plan):
            self._blame.add(symptom, member.before, plan)
            self._memory.blame(self._blame.failures_by_feature())
        if plan.pace:
            failed = FailedRun(plan, attempt.showing(symptom) or attempt)
            faults = [plan.faults[index] for index in failed.suspects if failed.begun[index].landed]
            self._add_hazard(symptom, faults)

    def _members(self, run: FailedTask, plan: Plan, attempt: Attempt) -> list[Member[FailedTask]]:
        """The run's failures, those of safety first.

        Explained ones come before unfamiliar symptoms, and these before likely duplicates, which must not hide them.
        """
        members = [
            Member(failure, suspected_cause(plan, attempt.showing(failure.symptom) or attempt), run)
            for failure in attempt.symptoms or attempt.failures[:1]
        ]
        own_rules = {member.failure.symptom.rule for member in members}
        origin = next((member for member in members if is_damage(member.failure.symptom)), members[0])
        origin.other_rules = tuple(rule for rule in (run.row.rule, *run.row.other_rules) if rule not in own_rules)

        def rank(member: Member[FailedTask]) -> tuple[bool, bool, bool]:
            symptom = member.failure.symptom
            is_unexplained = self.grouping.explanation(member) is None
            return not is_safety_rule(symptom.rule), is_unexplained, self.grouping.has_seen(symptom)

        return sorted(members, key=rank)

    def next_job(
        self, elapsed_s: float, *, is_over: bool, only_for_verdict: bool
    ) -> tuple[Group[FailedTask], ShrinkJob] | None:
        """The next failure to shrink, if there is one and the budget allows it.

        ``only_for_verdict``: shrink only failures that may turn out to be known, and so let the campaign pass.
        """
        if not self._runner.deterministic:
            return None
        waiting = [group for group in self.grouping.groups if group.is_open and group not in self.shrinking]
        for group in sorted(waiting, key=self._turn):
            is_repeat = self._is_repeat(group)
            decides_verdict = bool(group.finding.resembles) and not is_repeat
            if group.finding.rule.startswith("harness/") or (only_for_verdict and not decides_verdict):
                continue
            if (is_repeat or group.finding.resembles) and self._causes_of(group.finding.symptoms[0]) >= MAX_CAUSES:
                continue
            run_s = group.first.run.row.processor_s if group.first else 0
            seconds = self.budget.allowance_s(
                elapsed_s, is_over=is_over, is_repeat=is_repeat, decides_verdict=decides_verdict, run_s=run_s
            )
            if not seconds:
                continue
            allowance = self.budget.grant_shrink(
                seconds,
                elapsed_s,
                is_minor=_is_minor(group.finding),
                run_s=run_s,
                may_overrun=is_over or decides_verdict,
            )
            if allowance is not None:
                self.shrinking[group] = allowance
                return group, replace(self._job(group, allowance), only_for_verdict=only_for_verdict)
        return None

    def _turn(self, group: Group[FailedTask]) -> tuple[bool, bool]:
        return self._is_repeat(group), not is_safety_rule(group.finding.rule)

    def unsettled(self, elapsed_s: float, urgent_digests: Collection[str] = ()) -> set[str]:
        """The directories of the kept runs that are being shrunk, or may yet be.

        The runs with the ``urgent_digests`` do not wait for a shrink that has not begun.
        """
        has_ended = self.budget.has_ended(elapsed_s)
        directories = set()
        for group in self.grouping.groups:
            is_urgent = group.first is not None and group.first.run.row.digest in urgent_digests
            may_wait = not (has_ended or is_urgent)
            if group.is_open and (may_wait or group in self.shrinking or group.finding.resembles):
                directories.add(group.finding.directory)
        return directories

    def postpone(self, group: Group[FailedTask]) -> None:
        """The job was lost. The next one for this group resumes from its best plan."""
        self.budget.settle(self.shrinking.pop(group), 0)

    def finish(self, group: Group[FailedTask], shrunk: Shrunk | None) -> None:
        """Take the outcome of a job; None if it failed."""
        assert group.first is not None
        allowance = self.shrinking.pop(group)
        if shrunk is not None:
            self.processor_s += shrunk.processor_s
            self.budget.settle(allowance, shrunk.result.wall_s)
        before = list(self.grouping.groups)
        spare = list(group.waiting)
        if shrunk is None or shrunk.result.plan.reproducer is None:
            self.grouping.close(group, Signature(group.finding.symptoms, group.first.before), is_minimal=False)
        else:
            result = shrunk.result
            if result.plan.pace:
                self._hazards.narrow(group.first.failure.symptom, result.plan.faults)
                self._memory.search.explored.progress.campaign.avoided = self._hazards.avoided()
            symptoms = tuple(dict.fromkeys((*group.finding.symptoms, *shrunk.result.plan.reproducer.symptoms)))
            self.grouping.close(group, Signature(symptoms, shrunk.cause), is_minimal=result.faults_after <= SHORT_PLAN)
            was_merged = group not in self.grouping.groups
            is_worth_keeping = result.faults_after <= max(SHORT_PLAN, result.faults_before // 4)
            if is_worth_keeping and not was_merged:
                self._store_shrunk(group, shrunk)
        if shrunk is not None and group.finding.directory:
            with suppress(OSError):
                Path(group.finding.directory, BEST_PLAN).unlink(missing_ok=True)
        self._update_store(before, spare)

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

    def _causes_of(self, symptom: Symptom) -> int:
        """How many causes the new findings with this symptom have. A shrink that found no small one counts as one."""
        shrunk = (group for group in self.grouping.groups if not group.is_open and group.finding.status == NEW)
        return sum(max(1, len(group.signatures)) for group in shrunk if is_same(group.finding.symptoms[0], symptom))

    def _job(self, group: Group[FailedTask], allowance: Allowance) -> ShrinkJob:
        assert group.first is not None
        run = group.first.run
        symptom = group.first.failure.symptom
        recorded = run.row.attempt.showing(symptom) if run.row.attempt else None
        signatures = tuple(one for other in self.grouping.groups for one in other.signatures)
        ruled_out: tuple[Signature, ...] = ()
        if recorded is not None and not is_specific(symptom):
            before = suspected_cause(run.plan(), recorded, earlier_episodes=1)
            ruled_out = tuple(one for one in signatures if not one.may_explain(symptom, before))
        best_plan = Path(group.finding.directory, BEST_PLAN).absolute()
        return ShrinkJob(
            run.plan(),
            recorded,
            symptom,
            allowance.seconds,
            signatures,
            ruled_out,
            str(best_plan),
            allowance.cutoff_s,
        )

    def _keep(self, group: Group[FailedTask]) -> None:
        assert group.first is not None
        task, row = group.first.run
        group.finding.directory = str(self._store.keep(task, row, group.first.failure.symptom))

    def _store_shrunk(self, group: Group[FailedTask], shrunk: Shrunk) -> None:
        finding = group.finding
        finding.plan = self._store.keep_shrunk(Path(finding.directory), shrunk.result, shrunk.archive)
        finding.faults = shrunk.result.faults_after
        finding.summary = shrunk.result.summary
        finding.steps = shrunk.result.steps
        finding.under_tracer = shrunk.result.under_tracer
        finding.variations = shrunk.result.variations
        finding.variations_failed = shrunk.result.variations_failed


def _is_minor(finding: Finding) -> bool:
    return not is_safety_rule(finding.rule)
