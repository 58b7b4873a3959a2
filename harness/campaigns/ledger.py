"""Everything that a campaign has found and learned. It is committed as it arrives, and published as views."""

import datetime
import pickle
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field

import msgspec
from msgspec.structs import replace

from harness.backends.registry import IN_PROCESS
from harness.campaigns.advice import Gaps, advice
from harness.campaigns.build import BUILD, Build
from harness.campaigns.history import History
from harness.campaigns.memory import CampaignMemory
from harness.campaigns.store import CampaignStore
from harness.campaigns.tally import CampaignResult, CampaignState, FailureCluster
from harness.campaigns.tasks import RunRow, Task, row_of_delivered
from harness.campaigns.tracer_share import why_no_tracer
from harness.campaigns.triage import Triage
from harness.campaigns.views import LivePage, formatted
from harness.failures.findings.finding import Finding
from harness.failures.reproducing.pinning.pins import Pins
from harness.failures.reproducing.runner import Attempt, Runner, discard_record
from harness.record.campaign_database import RESULT
from harness.record.campaign_verdict import FINISHED, RUNNING
from harness.record.excuses import MAX_INCIDENTS, ROLE_WITHOUT_STEPS, UNCONFIRMED_IMAGE, Excuse, Incident, suspicion
from harness.record.safety import safety_first
from harness.record.search_files import EPISODES
from harness.runs.failure_inbox import FailedRun, Inbox, has_new_symptom
from harness.runs.workers.interrupt import deferred_interrupts
from nemesis.search_memory.table.cells import State
from nemesis.search_memory.table.summary import summarize
from nemesis.strategies.explored import FLOODED
from nemesis.tolerance.fault_model import TCP
lazy from harness.programs.servers.crash_images.scheduling.backlog import LOG, Backlog
lazy from harness.programs.servers.crash_images.scheduling.job import CrashJob, Outcome
lazy from harness.programs.servers.storm.table.request_rows import roles_without_steps

MAX_MISMATCHES = 20
MAX_VOID_REASONS = 20
CALLS_PER_TRACED_CALL = 10
"""A search divides its time by counting system calls, and so many in one process take as long as one under the tracer."""


@dataclass
class Ledger:
    system: str
    runner: Runner
    state: CampaignState
    store: CampaignStore
    memory: CampaignMemory
    triage: Triage
    history: History
    build: Build
    gaps: Gaps = field(default_factory=Gaps)
    mutant: str | None = None

    def __post_init__(self) -> None:
        self.mismatches: list[str] = []
        self.first_mismatch: Task | None = None
        self.abandoned = 0
        self.inbox: Inbox | None = None
        self.side_runs = 0
        """How many of the runs were made for another purpose than the search: cross-checks, and others that failed."""
        self.pins: Pins | None = None
        self._more_mismatches = 0
        self._page = LivePage(self.store.directory)
        self._committed: CampaignResult | None = None
        self._has_new_files = True
        self._failed_images: dict[int, str] = {}
        """The number of a crash test -> the directory of its record."""
        self._crash_tests: Backlog | None = None
        table = self.state.table = summarize(self.memory.sites.table)
        self.state.inherited_cells = table.cells - table.open if table else 0

    @property
    def has_crash_tests(self) -> bool:
        """Only storms take crash images, so most campaigns never load that code."""
        return self._crash_tests is not None

    @property
    def crash_tests(self) -> Backlog:
        """The first use makes the backlog."""
        if self._crash_tests is None:
            self._crash_tests = Backlog(self.memory, self.store.scratch / "images")
        return self._crash_tests

    def add(self, task: Task, row: RunRow) -> bool:
        """Add a finished run. Returns whether it is the first of a new finding."""
        with deferred_interrupts():
            known_incidents = self._count_incidents()
            tried_cells = self._tried_cells()
            self.state.add(task, row)
            if self._count_incidents() > known_incidents:
                self.store.keep_excused(task, row)
            self.store.add(task, row)
            if row.programs or not row.undecided:
                self._has_new_files |= self.build.add(row.programs)
            if row.learned:
                self.memory.add(row.learned, task.seed)
                if row.images:
                    self.crash_tests.add_run(pickle.loads(row.images), awaits_first_pass=task.starts_short)
                self.state.table = summarize(self.memory.sites.table)
                self.store.append(EPISODES, self.memory.take_episodes())
            if task.is_cross_check:
                self.side_runs += 1
            else:
                self._add_explored(row, has_new_cells=self._tried_cells() > tried_cells)
            self.skip_seed(task)
            return bool(row.rule) and self.triage.add(task, row)

    def _tried_cells(self) -> int:
        return sum(map(len, self.memory.sites.strikes.values()))

    def _add_explored(self, row: RunRow, *, has_new_cells: bool) -> None:
        if row.plan is None or self.state.scope is None:
            return
        explored = self.memory.search.explored
        calls = row.calls // CALLS_PER_TRACED_CALL if row.backend == IN_PROCESS else row.calls
        if row.plan.pace:
            explored.add(row.plan.faults, row.states, row.situation_counts, calls)
            if row.situation_counts.get(FLOODED):
                self.triage.add_flood(row.plan)
            campaign = explored.progress.campaign
            campaign.owed = self.state.scope.missed_faults if campaign.closings else None
            campaign.has_tcp = TCP in (self.state.scope.transports or ())
        elif not row.crash_test:
            explored.progress.storms.add(calls, has_yield=has_new_cells)
        episodes = sum(explored.progress.played.values())
        self.state.scope = replace(self.state.scope, episodes=episodes, states=len(explored.states))

    def add_delivered(self) -> bool:
        """Add the failed runs in the inbox. Returns whether any of them had a new symptom."""
        with deferred_interrupts():
            before = self.side_runs
            self.add_failed_runs(self.inbox.take() if self.inbox else ())
            return self.side_runs > before

    def add_failed_runs(self, runs: Sequence[FailedRun]) -> None:
        for run in runs:
            row = row_of_delivered(run, self.runner, self.store.scratch)
            # The seed of a variation must not decide where the next campaign begins.
            self.add_side_run(Task(row.strategy, 0, plan=row.plan), row)

    def add_side_run(self, task: Task, row: RunRow) -> bool:
        """Add a run that was made for another purpose, if it has a new symptom or a suspicion. Otherwise delete it."""
        failures = (row.attempt or Attempt(row.rule, row.sentence)).failures
        if not has_new_symptom(failures, self.triage.grouping.symptoms()) and not suspicion(row.excused):
            discard_record(row.directory)
            return False
        self.side_runs += 1
        self.add(task, row)
        return True

    def add_crash_tests(self, job: CrashJob, outcomes: Sequence[Outcome]) -> None:
        """The caller adds their failed runs."""
        with deferred_interrupts():
            calls_before = self.crash_tests.spent_calls
            self.store.append(LOG, self.crash_tests.finish(job, outcomes))
            if self.state.scope:
                self.memory.search.explored.progress.storms.calls += self.crash_tests.spent_calls - calls_before
            for test, outcome in zip(job.tests, outcomes, strict=False):
                self._follow_failed_image(test.number, outcome)
            self.state.table = summarize(self.memory.sites.table)
            self.state.processor_s += sum(outcome.processor_s for outcome in outcomes)
            self.state.processor_s -= sum(outcome.row.processor_s for outcome in outcomes if outcome.row)

    def _follow_failed_image(self, number: int, outcome: Outcome) -> None:
        """Its record is kept until a plan has shown the failure."""
        unconfirmed = self.memory.sites.table.unconfirmed
        if row := outcome.failed_image:
            directory = self._failed_images[number] = str(self.store.keep(Task(row.strategy, row.seed), row))
            unconfirmed[directory] = row.sentence
        elif number in self._failed_images and outcome.state in (State.FAILED, State.SUSPECT):
            directory = self._failed_images.pop(number)
            del unconfirmed[directory]
            self.store.release(directory)

    def _unconfirmed_images(self) -> list[Excuse]:
        """They are part of the table, and so stay with a continued campaign until the build changes."""
        unconfirmed = self.memory.sites.table.unconfirmed
        incidents = tuple(Incident(text, text, directory=directory) for directory, text in unconfirmed.items())
        if not incidents:
            return []
        return [Excuse(UNCONFIRMED_IMAGE, incidents[0].example, len(incidents), incidents=incidents[:MAX_INCIDENTS])]

    def _count_incidents(self) -> int:
        return sum(len(excuse.incidents) for excuse in self.state.excused)

    def _with_kept_runs(self, excuse: Excuse) -> Excuse:
        kept = self.store.excused
        incidents = (replace(one, directory=str(kept[one.seed])) for one in excuse.incidents if one.seed is not None)
        return replace(excuse, incidents=tuple(incidents))

    def _untested_roles(self) -> list[Excuse]:
        if not self.memory.sites.table.sections:
            return []
        roles = [role or "the application" for role in roles_without_steps(self.memory.sites.table)]
        if not roles:
            return []
        text = (
            f"no fault was aimed at {', '.join(roles)}, which sent no request that the search can cause; "
            "check that the operations give it work, and that it connects over TCP"
        )
        return [Excuse(ROLE_WITHOUT_STEPS, text, count=len(roles))]

    def name_build(self) -> None:
        """Give the build a label before a run has named its files, because a retest's outcome refers to it."""
        self._has_new_files |= self.build.add({})

    def skip_seed(self, task: Task) -> None:
        """A campaign that continues this one starts after the task's seed."""
        self.memory.search.next_seed = max(self.memory.search.next_seed, task.seed + 1)

    def add_mismatch(self, task: Task, line: str) -> None:
        self.first_mismatch = self.first_mismatch or task
        if len(self.mismatches) < MAX_MISMATCHES:
            self.mismatches.append(line)
        else:
            self._more_mismatches += 1

    def add_void(self, reason: str) -> None:
        voided = self.state.voided
        is_listed = reason in voided or len(voided) < MAX_VOID_REASONS
        voided[reason if is_listed else "other disturbances"] += 1

    def commit(self, result: CampaignResult | None = None) -> None:
        """Commit ``result``, or else that of a campaign which is still running."""
        result = result or self.result(interrupted=True, phase=RUNNING)
        documents = self.memory.documents() | {RESULT: formatted(result)}
        if self._has_new_files:
            documents[BUILD] = msgspec.json.encode(self.build)
        has_news = _titles(result.findings) != _titles(self.state.findings)
        self.state.is_saved = self.store.commit(documents, sync=has_news)
        if self.state.is_saved:
            self._has_new_files = False
            self._committed = result
            self.state.findings = result.findings

    def refresh_views(self) -> None:
        """Make the views due, because a kept run has changed."""
        self._page.expire()

    def publish(self) -> None:
        """Bring the views up to date with the latest commit, as far as they are due."""
        if self._committed is not None and self._page.is_due(self._committed):
            self.store.export_documents()
            self._page.write(self._committed)
        self.store.export_logs()

    def result(self, *, interrupted: bool, phase: str = FINISHED, trouble: str = "") -> CampaignResult:
        state = self.state
        if self.pins is not None:
            state.changed_files = self.pins.changes() or state.changed_files
        findings, earlier_findings = self.history.listed(self.triage.findings())
        return CampaignResult(
            runs=state.runs,
            events=state.events,
            commands=state.commands,
            slots=state.slots,
            operations_due=state.operations_due,
            operations_served=state.operations_served,
            fault_model=state.fault_model,
            scope=state.scope,
            situation_counts=dict(state.situation_counts),
            failures=state.failures,
            reruns=state.reruns,
            wall_s=state.wall_s,
            interrupted=interrupted,
            clusters=self._clusters(state.by_rule),
            strategies=dict(state.by_strategy),
            directory=str(self.store.directory),
            cells=dict(state.cells),
            situations=dict(state.situations),
            digest=state.digest if self.runner.deterministic else "",
            trouble=trouble,
            backend=max(state.runs_by_backend, key=state.runs_by_backend.__getitem__, default=self.runner.backend),
            runs_by_backend=dict(state.runs_by_backend),
            why_tracer=state.why_tracer,
            why_no_tracer=why_no_tracer(state, self.runner) if phase == FINISHED and not state.failures else "",
            system=self.system,
            mutant=self.mutant,
            undecided=self._clusters(state.undecided),
            mismatches=tuple(self.mismatches),
            untested=tuple(sorted(state.untested)),
            coverage_points=self.runner.coverage_points,
            processor_s=round(state.trial_processor_s + state.processor_s, 3),
            findings=findings,
            absent=self.triage.grouping.absent(),
            log_warnings=state.log_warnings,
            runtime_notes=tuple(sorted(state.runtime_notes)),
            earlier_findings=earlier_findings,
            build=self.build.label,
            phase=phase,
            updated=datetime.datetime.now(datetime.UTC).strftime("%Y-%m-%d %H:%M:%S"),
            voided=dict(state.voided),
            abandoned=self.abandoned,
            changed_files=state.changed_files,
            more_mismatches=self._more_mismatches,
            excused=(*self._unconfirmed_images(), *map(self._with_kept_runs, state.excused), *self._untested_roles()),
            not_tried=state.not_tried or (),
            properties=dict(state.properties),
            refused_calls=tuple(sorted(state.refused_calls)),
            by_strategy=list(state.strategy_totals.values()),
            table=state.table,
            advice=advice(self.gaps, self.memory.sites) if phase == FINISHED else "",
        )

    def _clusters(self, counts: Counter[str]) -> list[FailureCluster]:
        return safety_first(
            FailureCluster(group, count, self.state.first[group].row, str(self.store.first[group]))
            for group, count in counts.most_common()
        )


def _titles(findings: Sequence[Finding]) -> set[tuple[str, str]]:
    return {(finding.title, finding.plan) for finding in findings}
