"""Runs the plans of one shrink, and keeps its time."""

import itertools
import math
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from pathlib import Path

from harness.failures.reproducing.runner import Attempt, Runner, Tactics
from harness.failures.reproducing.shrinking.clock import ShrinkClock
from harness.failures.reproducing.trials import Trials
from harness.host.temporary import TemporaryDirectory
from harness.record.results import Verdict
from nemesis.plan import Plan, PlanError, validate


class ShrinkRuns:
    """Runs are recorded below ``scratch``. If ``isolated``, all happen in workers, which a ``deadline`` can end."""

    def __init__(
        self,
        runner: Runner,
        tactics: Tactics | None = None,
        *,
        clock: ShrinkClock | None = None,
        jobs: int = 1,
        scratch: Path | None = None,
        isolated: bool = False,
        on_attempt: Callable[[Plan, Attempt], None] | None = None,
    ) -> None:
        self._on_attempt = on_attempt
        self.runner = runner
        self.tactics = tactics or runner.tactics()
        self.clock = clock or ShrinkClock(None)
        self.counted = 0
        """The runs that the result reports. Callers add theirs beforehand; comparisons and variations do not count."""
        self.consecutive_errors = 0
        self.is_forgiving = False
        """Whether a plan that cannot be run gets the verdict ERROR, instead of ending the shrink."""
        self._jobs = jobs
        self._scratch = scratch
        self._isolated = isolated
        self._finished = 0
        self._trials: Trials
        self._on_progress: Callable[[int], None]

    @contextmanager
    def started(self, on_progress: Callable[[int], None]) -> Iterator[None]:
        """``on_progress`` gets the number of finished runs, before each batch and while workers run it."""
        self._on_progress = on_progress
        with (
            nullcontext(self._scratch) if self._scratch else TemporaryDirectory() as scratch,
            Trials(
                self.runner, self.tactics, self._jobs, scratch, isolated=self._isolated, on_wait=self._report
            ) as self._trials,
        ):
            yield

    @property
    def jobs(self) -> int:
        return self._trials.jobs

    def batches[T](self, items: Iterable[T]) -> Iterator[list[T]]:
        """One item for each job at a time. They are taken lazily, because taking one may charge the budget."""
        remaining = iter(items)
        while batch := list(itertools.islice(remaining, self._trials.jobs)):
            yield batch

    def run(self, plans: Sequence[Plan]) -> list[Attempt]:
        self._finished = max(0, self.counted - len(plans))
        self._report()
        began_s = time.monotonic()
        attempts = self._trials.run(plans, forgiving=self.is_forgiving)
        if plans:
            batches = math.ceil(len(plans) / self._trials.jobs)
            self.clock.note_batch(longest(plans), (time.monotonic() - began_s) / batches)
        for plan, attempt in zip(plans, attempts, strict=True):
            if self._on_attempt is not None:
                self._on_attempt(plan, attempt)
            self.consecutive_errors = self.consecutive_errors + 1 if attempt.verdict is Verdict.ERROR else 0
        return attempts

    def _report(self) -> None:
        self._on_progress(self._finished)


def longest(plans: Sequence[Plan]) -> Plan:
    return max(plans, key=lambda plan: plan.duration_ns)


def is_valid(plan: Plan) -> bool:
    try:
        validate(plan)
    except PlanError:
        return False
    return True
