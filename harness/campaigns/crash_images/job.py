"""A worker's crash tests. A failure counts only if the whole plan fails too, which is then an ordinary failed run."""

import threading
from contextlib import nullcontext
from pathlib import Path
from typing import NamedTuple, cast

import msgspec
from msgspec.structs import replace

from harness.backends.virtual.code_sites import known_coverage
from harness.backends.virtual.messages import ImageOrder
from harness.campaigns.crash_images.source import Source, source_of
from harness.campaigns.tasks import RunRow, Task, row_of
from harness.errors import UserError
from harness.failures.reproducing.pinning.guard import pinned_attempt
from harness.failures.reproducing.recorded_runner import RecordedRunner
from harness.failures.reproducing.runner import Attempt, Runner, discard_record
from harness.findings.symptoms import failures_in, is_same, is_specific
from harness.ipc import processor_time
from harness.record.results import RANK, Verdict
from harness.runs.crash_images.earlier_record import Record
from harness.runs.crash_images.plans import Variant, plan_for
from harness.runs.crash_images.resumed import run_from_image
from harness.runs.crash_images.taking import Found, Harvest, taking_images
from harness.temporary import TemporaryDirectory
from harness.workers.own_process import call_in_own_process
from harness.workers.transfer import archived, must_have_code
from nemesis.reproducer import Symptom
from nemesis.storm.table.cells import State

_STAYED_DOWN = ("outage/damaged-node", "exit/reordered-writes")


class CrashTest(NamedTuple):
    number: int
    found: Found
    variant: Variant
    record: bytes
    estimated_calls: int


class Reported(NamedTuple):
    """An image's failure that its plan has confirmed."""

    symptom: Symptom
    context: str
    files: str

    def explains(self, other: "Reported") -> bool:
        is_alike = is_specific(self.symptom) or (self.context, self.files) == (other.context, other.files)
        return is_alike and is_same(self.symptom, other.symptom)


class CrashJob(msgspec.Struct, frozen=True):
    tests: list[CrashTest]
    order: ImageOrder
    """For the situations of the recoveries."""
    ways: tuple[str, ...]
    reported: list[Reported]


class Outcome(msgspec.Struct):
    state: State = State.UNCHECKED
    remark: str = ""
    """Why the image has not passed, or the plan has no result. It quotes nothing of an image's unmasked record."""
    ran_plan: bool = False
    row: RunRow | None = None
    """The run of the plan, if that has failed."""
    reported: Reported | None = None
    recovery: Source | None = None
    calls: int = 0
    processor_s: float = 0.0


def run_crash_job(job: CrashJob, code: str, runner: Runner, scratch: Path | None) -> list[Outcome]:
    """It ends at the first failed plan, so that the campaign learns of it at once. ``scratch`` is as in ``run_task``."""
    must_have_code(code)
    if threading.current_thread() is not threading.main_thread():  # backends fork and handle signals
        return cast(list[Outcome], call_in_own_process(run_crash_job, job, code, runner, scratch))
    outcomes = []
    with TemporaryDirectory() if scratch is None else nullcontext(scratch) as directory:
        for test in job.tests:
            outcome = _Tester(test, job, cast(RecordedRunner, runner), directory).run()
            outcomes.append(outcome)
            if outcome.row is not None:
                if scratch is None:
                    outcome.row = replace(outcome.row, directory="", archive=archived(Path(outcome.row.directory)))
                break
    return outcomes


class _Tester:
    def __init__(self, test: CrashTest, job: CrashJob, runner: RecordedRunner, scratch: Path) -> None:
        self._test = test
        self._job = job
        self._runner = runner
        self._scratch = scratch
        self._outcome = Outcome()

    def run(self) -> Outcome:
        began_s = processor_time.used_s()
        with known_coverage(None):
            if not self._test.found.image or not self._settle_by_image():
                self._run_plan()
        self._outcome.processor_s = round(processor_time.used_s() - began_s, 4)
        return self._outcome

    def _settle_by_image(self) -> bool:
        """Returns False if the plan must decide."""
        outcome = self._outcome
        pins = self._runner.pins
        attempt = pinned_attempt(pins, self._attempt_image) if pins else self._attempt_image()
        outcome.remark = attempt.sentence
        if not attempt.symptoms:
            outcome.state = _state_without_failure(attempt)
            return attempt.verdict is not Verdict.ERROR
        situation = self._test.found.situation
        outcome.reported = Reported(attempt.symptoms[0].symptom, situation.context, situation.files)
        outcome.state = State.SUSPECT
        return any(earlier.explains(outcome.reported) for earlier in self._job.reported)

    def _attempt_image(self) -> Attempt:
        test = self._test
        record = msgspec.msgpack.decode(test.record, type=Record)
        harvest = Harvest(self._job.order, self._job.ways, parent=test.found)
        is_second_crash = test.found.moment.crashes_before > 0
        with TemporaryDirectory() as directory, nullcontext() if is_second_crash else taking_images(harvest):
            results, calls = run_from_image(test.found, test.variant, record, directory)
            self._outcome.calls += calls
            worst = max(results, key=lambda result: RANK[result.verdict])
            if worst.verdict is Verdict.PASS:
                self._outcome.recovery = source_of(harvest, directory, earlier_serial=record.serial)
                self._job.order.known.update(key for one in harvest.found for key in one.situation.keys)
                self._job.order.bytes_left -= sum(len(one.image) for one in harvest.found)
            failed = (result for result in results if result.verdict is Verdict.FAIL)
            violations = [one for result in failed for one in result.violations]
            return Attempt(
                rule="",
                sentence="" if worst.verdict is Verdict.PASS else f"{worst.name}: {worst.verdict}",
                verdict=worst.verdict,
                symptoms=failures_in(violations, directory, record.started_ns),
                excused=tuple(excuse for result in results for excuse in result.excused),
            )

    def _run_plan(self) -> None:
        test = self._test
        outcome = self._outcome
        outcome.ran_plan = True
        plan = plan_for(test.found.moment, test.variant)
        began_s = processor_time.used_s()
        try:
            attempt = self._runner.attempt(plan, self._scratch)
        except UserError as error:  # such as a setup that does not finish
            outcome.state = State.UNCHECKED
            outcome.remark = str(error)
            return
        outcome.calls += attempt.calls
        strike = attempt.begun.get(len(test.found.moment.kept))
        has_struck = strike is not None and strike.landed
        if attempt.rule:
            row = row_of(Task(plan.strategy, plan.seed, plan=plan), plan, attempt)
            used_s = round(processor_time.used_s() - began_s, 4)
            outcome.row = replace(row, crash_test=test.number, excused=(), processor_s=used_s)
            outcome.state = State.FAILED if has_struck else State.UNREACHED
            return
        discard_record(attempt.directory)
        is_cut_short = not attempt.digest
        outcome.state = _state_without_failure(attempt) if has_struck or is_cut_short else State.UNREACHED
        if attempt.verdict is not Verdict.PASS:
            outcome.remark = attempt.sentence
        # The failure may depend on timing. After a reply, though, only the plan knows what the client has received.
        if outcome.state == State.PASSED and outcome.reported and not test.found.situation.reply_ns:
            outcome.state = State.UNCHECKED


def _state_without_failure(attempt: Attempt) -> State:
    has_lost_node = any(excuse.rule in _STAYED_DOWN for excuse in attempt.excused)
    return State.PASSED if attempt.verdict is Verdict.PASS and not has_lost_node else State.UNCHECKED
