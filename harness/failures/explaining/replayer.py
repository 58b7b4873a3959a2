"""Runs the observed replays of a plan."""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from itertools import takewhile
from pathlib import Path

from msgspec.structs import replace

from harness.checkers.case import Case
from harness.checkers.recording import Op, Recording
from harness.errors import Disturbed, HarnessFault, UserError
from harness.failures.explaining.subject import Subject
from harness.failures.reproducing.recorded_runner import RecordedRunner
from harness.failures.reproducing.shrinking.excerpt import start_ns
from harness.programs.virtual.inspection import Frozen, Inspection, inspecting
from harness.programs.virtual.kernel.call_log import are_equal_until, count_equal_calls
from harness.programs.virtual.stacks.stack import Stacks
from harness.record.observations import Watch
from harness.record.results import Verdict
from harness.record.rows import UNPLANNED, RecordedRun
from harness.record.store import read_environment
from harness.runs.disturbances import blames_full_disk
from harness.runs.execute import execute
from harness.runs.workers.deadline import seconds_left
from nemesis.plan import MILLISECOND, SECOND, Plan, PlanError, validate

MAX_REPLAYS = 5
AFTER_NS = SECOND // 2
"""A replay goes on for so long after the failure, to see messages arrive and syncs end."""
RESERVED_REPLAYS = 4
"""Under a deadline, a trial starts only if there is time for so many replays."""


@dataclass
class Replayer:
    """The replays are recorded below ``scratch``. ``progress`` hears of each before it begins."""

    plan: Plan
    backend: str
    scratch: Path
    progress: Callable[[str], None]
    count: int = 0
    trials: int = 0
    """The runs of other plans. They are not among the ``count``."""
    _longest_s: float = 0

    def observe(self, watch: Watch, purpose: str) -> Path:
        """Returns the replay's directory. Raises HarnessFault or UserError."""
        self.count += 1
        self.progress(f"replay {self.count}: {purpose}")
        with _full_disk_as_disturbance(), inspecting(Inspection(watch=watch)):
            attempt = RecordedRunner(self.backend).attempt(self.plan, self.scratch)
        if attempt.verdict is Verdict.ERROR:
            raise HarnessFault(attempt.sentence)
        return Path(attempt.directory)

    def observe_failure(self, subject: Subject, purpose: str) -> Path | None:
        """Replay only until shortly after the failure. Returns the directory, or None if the replay was not exact."""
        until_ns = subject.zero_ns + subject.until_ns
        began_s = time.monotonic()
        directory = self._replay_part(Inspection(watch=subject.watch()._replace(until_ns=until_ns + AFTER_NS)), purpose)
        self._longest_s = max(self._longest_s, time.monotonic() - began_s)
        return directory if are_equal_until(subject.run.directory, directory, until_ns) else None

    def read_back(self, subject: Subject) -> tuple[Op, ...]:
        """The history of the run if its load ends with the failure, so that the final reads follow at once.

        It is empty if that replay differs from the run before the failure.
        """
        plan = self.plan
        faults = tuple(takewhile(lambda fault: start_ns(fault) <= subject.until_ns, plan.faults))
        virtual = replace(plan.virtual, end_early=False)
        duration_ns = min(plan.duration_ns, subject.until_ns + MILLISECOND)
        plan = replace(plan, faults=faults, duration_ns=duration_ns, virtual=virtual)
        if not any(fault.index == UNPLANNED and fault.start_ns <= subject.until_ns for fault in subject.run.faults):
            plan = replace(plan, final_power_cut=False)
        self.trials += 1
        self.progress(f"trial {self.trials}: reading every key from every node")
        with suppress(PlanError, UserError, HarnessFault):
            validate(plan)
            directory = Path(RecordedRunner(self.backend).attempt(plan, self.scratch).directory)
            if are_equal_until(subject.run.directory, directory, subject.zero_ns + subject.until_ns - MILLISECOND):
                return tuple(Recording(Case(RecordedRun(directory), plan)).history)
        return ()

    def fails_again(self, plan: Plan, subject: Subject, slack_ns: int) -> bool | None:
        """Whether another plan has the subject's failure, and not much later. None if that could not be found out."""
        if seconds_left() < RESERVED_REPLAYS * self._longest_s:
            return None
        self.trials += 1
        self.progress(f"trial {self.trials}: leaving out faults")
        try:
            validate(plan)
            attempt = RecordedRunner(self.backend).attempt(plan, None)
        except PlanError, UserError, HarnessFault:
            return None
        if same := attempt.showing(subject.symptom):
            return same.time_ns <= subject.until_ns + slack_ns or None
        lacks_only_faults = attempt.verdict is Verdict.INCONCLUSIVE and attempt.digest and not attempt.unchecked
        return False if attempt.verdict is Verdict.PASS or lacks_only_faults else None

    def read_stacks(self, watch: Watch, observed: Path) -> tuple[list[Stacks], int]:
        """Replay up to the last of ``watch.stacks``. Also returns how many calls it has in common with ``observed``."""
        read: list[Stacks] = []
        directory = self._replay_part(
            Inspection(watch=watch._replace(disk=None), on_stacks=read.append), "taking stacks"
        )
        return read, count_equal_calls(observed, directory)

    def _replay_part(self, inspection: Inspection, purpose: str) -> Path:
        self.count += 1
        self.progress(f"replay {self.count}: {purpose}")
        directory = self.scratch / f"replay-{self.count}"
        directory.mkdir()
        directory.chmod(0o755)  # nodes may run as another user
        with _full_disk_as_disturbance(), inspecting(inspection), suppress(Frozen):
            done = execute(self.plan, self.scratch, backend=self.backend, directory=directory, report=False)
            if done.results.interrupted:
                raise KeyboardInterrupt
            if done.disturbance:
                raise Disturbed(done.disturbance)
            if done.results.verdict is Verdict.ERROR:
                raise HarnessFault(done.results.sentence)
        return directory


@contextmanager
def _full_disk_as_disturbance() -> Iterator[None]:
    """A UserError would mean that the plan cannot be replayed at all, and the explanation would say so for good."""
    try:
        yield
    except UserError as error:
        if blames_full_disk([str(error)]):
            raise Disturbed("the disk was full during a replay; free some space, and explain the run again") from error
        raise


def is_exact(replay: Path, subject: Subject) -> bool:
    """Whether the replay has repeated the subject's run up to its failure. That run may have been interrupted later."""
    run = subject.run.directory
    has_same_digest = read_environment(replay).get("digest") == read_environment(run).get("digest")
    return has_same_digest or are_equal_until(run, replay, subject.zero_ns + subject.until_ns)
