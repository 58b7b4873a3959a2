"""What the stages of one gate share: the revisions, the workers, the clock, and the violations found."""

import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from dataclasses import dataclass, field
from itertools import islice
from pathlib import Path
from typing import NamedTuple, Self

import psutil

from harness.api.listener import Listener, Work
from harness.paxos.gate.revision import Revision
from harness.paxos.meters.requests import AnyCheck, Checked, Failed, Request
from harness.regression.driver import MAX_STRETCH
from harness.text.plurals import count

WAITING_RUNS_PER_JOB = 3
"""Runs in real time mostly wait, so a job makes several at once. Each is charged that part of its duration at least."""
LIMIT_S = 272.0
"""With a budget, the real time after which the gate ends, whatever it is doing."""
COMPLETE_LIMIT_S = 2400.0
"""Without one, the limit is only there to end a gate that hangs."""
LIMIT_IN_BUDGETS = 1.6
"""A long budget has a later limit."""
LAST_RUNS_S = 45.0
"""So long before the limit, the gate stops beginning runs that it can do without."""
UNCOUNTED_WORK = 1.1
"""Allows for git, and for the runs that have not ended."""
MAX_LIMIT_STRETCH = 8
"""However busy the machine is, the gate ends after this multiple of its limit."""


class Moment(NamedTuple):
    real_s: float
    processor_s: float
    idle_s: float
    """Summed over the processors of the machine."""

    @classmethod
    def now(cls) -> Self:
        machine = psutil.cpu_times()
        return cls(time.monotonic(), time.process_time(), machine.idle + getattr(machine, "iowait", 0.0))


class Violated(Exception):
    """A run of the newer code broke a rule, which ends the gate."""

    def __init__(self, what: str, request: Request, outcome: Checked | Failed) -> None:
        super().__init__(what)
        self.what = what
        self.request = request
        self.outcome = outcome


class OutOfTime(Exception):
    """The gate has reached its limit. The message names its activity."""


@dataclass
class Session:
    head: Revision
    """The newer code with counters of its work, like ``base``."""
    probed: Revision
    """The newer code with probes at the changed lines."""
    base: Revision | None
    scratch: Path
    jobs: int
    budget_s: float
    listener: Listener
    threads: ThreadPoolExecutor
    began: Moment
    seed: int
    runs: int = 0
    """The checked runs of the newer code."""
    notes: list[str] = field(default_factory=list)
    extra_s: float = 0.0
    """What the budget is charged besides the processor time of the revisions: waiting, and other processes."""
    executed: Counter[int] = field(default_factory=Counter)
    """For the index of each probed line: how many runs with a verdict have executed it."""
    reference: Revision | None = None
    """The second commit to compare with, usually the last release."""
    uncharged_s: float = 0.0
    """The time that comes on top of the budget."""
    is_complete: bool = False
    """Whether the models, tests, planted bugs and cost scenarios that reach the change all run, however long that takes."""
    skipped: list[str] = field(default_factory=list)
    """What the budget had no time for, apart from costs and tests. See ``GateResult.skipped``."""
    stages: int = 1
    finished_stages: int = 0

    def _used_s(self) -> float:
        revisions = (self.head, self.probed, self.base, self.reference)
        workers_s = sum(revision.processor_s for revision in revisions if revision)
        return workers_s + self.extra_s + time.process_time() - self.began.processor_s

    def spent(self) -> float:
        """The share of the budget that is used up. It counts processor time, so a busy machine checks no less."""
        per_job_s = (self._used_s() - self.uncharged_s) / self.jobs
        real_s = time.monotonic() - self.began.real_s
        return max(per_job_s, real_s / MAX_STRETCH) / self.budget_s

    @property
    def limit_s(self) -> float:
        return max(COMPLETE_LIMIT_S if self.is_complete else LIMIT_S, LIMIT_IN_BUDGETS * self.budget_s)

    @property
    def until_late_s(self) -> float:
        """In real time, without the time in which other programs had the processors."""
        now = Moment.now()
        real_s = now.real_s - self.began.real_s
        available_s = UNCOUNTED_WORK * self._used_s() + now.idle_s - self.began.idle_s
        passed_s = min(real_s, max(available_s / self.jobs, real_s / MAX_LIMIT_STRETCH))
        return self.limit_s - LAST_RUNS_S - passed_s

    @property
    def is_late(self) -> bool:
        return self.until_late_s <= 0

    def left_s(self, until: float) -> float:
        """The time that each job has until that share of the budget is spent, or it is late."""
        return min((until - self.spent()) * self.budget_s, self.until_late_s)

    def show(self, activity: str) -> None:
        """Every wait calls this each second. Raises OutOfTime."""
        if self.until_late_s < -LAST_RUNS_S:
            raise OutOfTime(activity)
        detail = f"{count(self.runs, 'run')}, {activity}"
        self.listener.work_progress(Work("gate", self.finished_stages, self.stages, "stages", detail, is_even=False))

    def each[Item, Result](
        self, work: Callable[[Item], Result], items: Iterable[Item], stage: str
    ) -> Iterator[tuple[Item, Result]]:
        """Work on ``jobs`` items at a time. An item is taken only when a worker is free, so it can depend on results."""
        waiting = iter(items)
        running: dict[Future[Result], Item] = {}
        while True:
            for item in islice(waiting, self.jobs - len(running)):
                running[self.threads.submit(work, item)] = item
            if not running:
                return
            self.show(stage)
            done, _ = wait(running, timeout=1.0, return_when=FIRST_COMPLETED)
            for future in done:
                yield running.pop(future), future.result()

    def in_order[Item, Result](self, work: Callable[[Item], Result], items: Sequence[Item], stage: str) -> list[Result]:
        results = dict(self.each(work, items, stage))
        return [results[item] for item in items]

    def until[Item](self, share: float, items: Iterable[Item], at_least: int = 0) -> Iterator[Item]:
        """The items, until that share of the budget is spent."""
        waiting = iter(items)
        yield from islice(waiting, at_least)
        while self.left_s(share) > 0 and (taken := list(islice(waiting, 1))):
            yield taken[0]

    def count_run(self, what: str, request: AnyCheck, outcome: Checked | Failed) -> Checked:
        """Raises Violated if the run broke a rule."""
        self.runs += 1 if isinstance(outcome, Failed) else outcome.runs
        if isinstance(outcome, Failed) or outcome.rule:
            raise Violated(what, request, outcome)
        return outcome
