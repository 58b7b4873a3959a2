"""Retests the findings that a campaign has inherited, on today's build and options."""

import time
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from msgspec.structs import replace

from harness.backends.registry import EITHER
from harness.errors import HarnessFault, UserError
from harness.failures.findings.finding import BEST_PLAN, FIXED, Finding
from harness.failures.findings.signature import Signature
from harness.failures.reproducing.backend_choice import settled
from harness.failures.reproducing.recorded_runner import runner_of_run, runner_on
from harness.failures.reproducing.retest import MAX_IN_MEMORY_RUNS, MAX_RUNS, PlanRetest, Retest
from harness.failures.reproducing.runner import Attempt, Runner
from harness.failures.reproducing.trials import Trials
from harness.host.files import write_atomically
from harness.record.results import SHRUNK_PLAN, Verdict
from harness.runs.failure_inbox import expecting
from harness.runs.workers.deadline import OutOfTime, deadline
from harness.runs.workers.pool import call_within_deadline
from harness.stored.plans import encode_recorded, load_plan
from harness.systems.loading.from_plan import named_system, system_of
from harness.systems.settings import allows, drawn_settings
from nemesis.plan import Plan, PlanError
from nemesis.plan.data import with_system_of
from nemesis.plan.reproducer import Reproducer
lazy from harness.failures.reproducing.failing_steps import missed_by_failing_run, waits_of_failing_run
lazy from harness.failures.reproducing.passed_retests import earlier_pass

RUNS_OF_FIXED = 4
"""How many variations of a fixed finding each new build gets."""


def without_drawn_settings(plan: Plan, fixed: Collection[str]) -> Plan:
    """The plan without the settings that its seed has chosen. ``fixed``: the names of those that the user has set."""
    used = named_system(plan)
    if not used.settings:
        return plan
    drawn = drawn_settings(system_of(plan).settings, plan.seed)
    given = {name: value for name, value in used.settings.items() if name in fixed or drawn.get(name) != value}
    return replace(plan, system=replace(used, settings=given))


def on_todays_system(plan: Plan, today: Plan) -> Plan:
    """The plan with today's system and options. It keeps its values of the settings that vary, which the bug may need."""
    moved = with_system_of(plan, today)
    settings = named_system(plan).settings
    if not settings:
        return moved
    offered = system_of(today).settings
    varying = drawn_settings(offered, today.seed)
    kept = {name: value for name, value in settings.items() if name in varying and allows(offered[name], value)}
    used = named_system(moved)
    return replace(moved, system=replace(used, settings=kept | used.settings))


@dataclass(frozen=True)
class Retester:
    """Retests inherited findings, with the method of `torture retest`. ``progress`` gets the runs done and expected.

    A plan is not run if one of the ``stores`` shows that it has passed that command on this build.
    """

    runner: Runner
    jobs: int
    cluster: str | None
    scratch: Path
    today: Plan
    progress: Callable[[Finding, int, int], None]
    stores: Sequence[Path] = ()

    def retest(self, finding: Finding, others: Sequence[Signature], limit_s: float) -> tuple[PlanRetest, bool]:
        """Returns the worst outcome of the finding's plans, and whether there was time for all of them."""
        outcome = PlanRetest(
            "", sentence="Its plan is damaged or was not copied with the campaign, so it cannot be retested."
        )
        if not finding.directory:
            return outcome, True
        ends_s = time.monotonic() + limit_s
        outcomes = []
        for path in (finding.plan or finding.best_plan or f"{finding.directory}/plan.json", *finding.other_plans):
            try:
                with deadline(lambda: ends_s - time.monotonic()):
                    outcomes.append(self._retest_plan(finding, Path(path), others))
            except OutOfTime:
                return PlanRetest(path, sentence="Its retest did not finish in the time that --for leaves."), False
            except (UserError, HarnessFault, PlanError) as error:
                return PlanRetest(path, sentence=f"It could not be retested: {error}"), False
            if outcomes[-1].verdict is Verdict.FAIL:
                return outcomes[-1], True
        worst = next((one for one in outcomes if one.verdict is not Verdict.PASS), outcomes[0])
        return worst, worst.verdict is not Verdict.ERROR

    def _retest_plan(self, finding: Finding, path: Path, others: Sequence[Signature]) -> PlanRetest:
        if passed := self._earlier_pass(finding, path):
            return passed
        plan = on_todays_system(load_plan(path), self.today)
        waits = waits_of_failing_run(plan, path)
        runner = self._runner_for(finding, plan)
        if plan.reproducer is None or plan.reproducer.backend != runner.backend:  # it has no failure rate here
            plan = replace(plan, reproducer=Reproducer(finding.symptoms, runner.backend))
        most = MAX_IN_MEMORY_RUNS if self.runner.in_memory else MAX_RUNS
        if finding.state == FIXED:
            most = RUNS_OF_FIXED
        tactics = self.runner.tactics()
        keep = partial(_keep_for_shrinking, finding)
        retest = Retest(
            str(path),
            plan,
            others,
            keep,
            missed_before=missed_by_failing_run(plan, path),
            pace=self.today.pace,
            waits=waits,
        )

        def progress(so_far: PlanRetest) -> None:
            self.progress(finding, so_far.variations, retest.expected_runs(most))

        with (
            expecting(retest.is_the_bug),
            Trials(runner, tactics, self.jobs, self.scratch, self.cluster, isolated=True) as trials,
        ):
            return retest.run(trials, tactics, most, progress)

    def _runner_for(self, finding: Finding, plan: Plan) -> Runner:
        """A finding stays on the backend that found it, unless today's build needs the tracer."""
        if plan.reproducer is None:
            runner = runner_of_run(self.runner, finding.directory)
        else:
            runner = runner_on(self.runner, plan.reproducer.backend)
        if runner.in_memory or runner.choice != EITHER:
            return runner
        choice, _why = call_within_deadline(settled, plan, EITHER)
        return runner_on(runner, choice)

    def _earlier_pass(self, finding: Finding, path: Path) -> PlanRetest | None:
        """The user may have shrunk the finding's run since, and retested that plan."""
        shrunk = Path(finding.directory, SHRUNK_PLAN)
        is_of_first_run = path.parent == shrunk.parent and shrunk.is_file()
        for file in dict.fromkeys([path, shrunk] if is_of_first_run else [path]):
            with suppress(PlanError):
                plan = on_todays_system(load_plan(file), self.today)
                for store in self.stores:
                    if passed := earlier_pass(store, file, plan):
                        return passed
        return None


def _keep_for_shrinking(finding: Finding, plan: Plan, attempt: Attempt) -> str:
    """A finding that is not shrunk yet needs a plan that fails on this build."""
    if not finding.plan and attempt.showing(finding.symptoms[0]):
        with suppress(OSError):
            write_atomically(
                Path(finding.directory, BEST_PLAN), encode_recorded(replace(plan, reproducer=None)), sync=True
            )
    return ""
