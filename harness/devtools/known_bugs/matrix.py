"""Runs the trials of known bugs that the record does not have yet, and the quick check of CI.

Every row gets its first trial, then its shrink, then its second trial, and so on, so that an incomplete record covers
as many rows as possible. Each result is saved immediately. A *row* describes a known bug, or a *control* that must
pass (see ``rows``). A *trial* is one search for it (see ``trial``).
"""

import math
import shutil
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

import msgspec
from msgspec.structs import replace

from harness.devtools.known_bugs.rows import Row
from harness.devtools.known_bugs.state import Smallest, State, Trial
from harness.devtools.known_bugs.trial import OutOfTime, find_smallest, installed_version, run_trial
from harness.errors import HarnessFault, UserError
from harness.record.state_file import append
from harness.runs.workers.pool import Pool, WorkerDied, local_executor
from harness.text.plurals import count

GATE_CONTROL_S = 15
"""The duration of a control's run in CI. The record uses much longer runs."""
Progress = Callable[[str], None]
"""Prints a line of progress."""
Call = tuple[Row, Callable[..., Any], Any]
"""(row, function, its one argument), as ``Pool.run`` takes them."""


class Outcome(msgspec.Struct, frozen=True):
    ran: int
    """The number of completed trials."""
    skipped: dict[str, str]
    """Row id -> what is not installed, or why the system did not start."""
    alarms: tuple[Trial, ...]
    """Failures of controls."""
    not_found: tuple[str, ...] = ()
    """Rows that the CI check did not reproduce."""
    interrupted: bool = False
    out_of_time: bool = False

    @property
    def exit_code(self) -> int:
        """1 if a control failed or the CI check missed a bug, 3 if no trial was run, otherwise 0."""
        if self.alarms or self.not_found:
            return 1
        if self.interrupted:
            return 130
        return 0 if self.ran else 3


def measure(
    rows: Sequence[Row],
    state: State,
    file: Path,
    trials: int,
    tell: Progress,
    jobs: int = 1,
    seconds: float = math.inf,
    shrink: bool = True,
) -> Outcome:
    """Run trials until each row has ``trials`` of them, and add them to ``state`` and ``file``.

    No run starts after ``seconds``. A trial that is incomplete by then is not recorded, so the next call repeats it.
    """
    # Controls go last, because they take longest.
    rows = sorted((row for row in rows if not row.broken_by), key=lambda row: row.kind == "control")
    versions, skipped = _installed(rows)
    interrupted = False
    with tempfile.TemporaryDirectory(prefix="torture-real-bugs-") as store:
        runnable = [row for row in rows if row.id in versions]
        deadline = time.monotonic() + seconds
        work = _Measurement(runnable, versions, state, file, Path(store), tell, jobs, deadline, shrink)
        try:
            with Pool[Row](partial(local_executor, jobs, worker_bytes=None)) as pool:
                work.run(work.trials(trials), pool)
                work.run(work.shrinks(), pool)  # for the trials that were still running after the last round
        except WorkerDied as error:
            raise HarnessFault(f"the process of a run died: {error}; try fewer --jobs") from error
        except KeyboardInterrupt:
            interrupted = True
    alarms = tuple(alarm for row in rows for alarm in alarms_of(row, state.trials[row.id]))
    return Outcome(work.ran, skipped | work.not_started, alarms, interrupted=interrupted, out_of_time=work.out_of_time)


@dataclass
class _Measurement:
    """Yields the remaining trials and shrinks, and saves their results."""

    rows: Sequence[Row]
    versions: dict[str, str]
    state: State
    file: Path
    store: Path
    progress: Progress
    jobs: int
    deadline: float
    shrink: bool
    ran: int = 0
    out_of_time: bool = False
    not_started: dict[str, str] = field(default_factory=dict)
    """Row id -> why its system did not start."""
    failing_runs: dict[str, Path] = field(default_factory=dict)
    """Row id -> a run that reproduces it."""
    shrinks_started: set[str] = field(default_factory=set)
    not_repeated: set[str] = field(default_factory=set)
    """Rows whose recorded trial did not fail again. Their next failing run is shrunk instead."""

    def run(self, calls: Iterator[Call], pool: Pool[Row]) -> None:
        """Make the calls and save their results. ``calls`` is lazy, so it sees the results saved so far."""
        in_process = ((row, partial(function, argument)) for row, function, argument in calls)
        finished = pool.run(calls, self.jobs) if self.jobs > 1 else in_process
        for row, get_result in finished:
            try:
                self.save(row, get_result())
            except OutOfTime:
                self.out_of_time = True
            except UserError as error:  # a system that does not start must not cost the other rows
                self.not_started[row.id] = str(error)

    def trials(self, wanted: int) -> Iterator[Call]:
        """Up to ``wanted`` trials of each row. After each round come the shrinks of the rows found so far."""
        seeds = {row.id: self._seed_by_round(row, wanted) for row in self.rows}
        for round_ in range(wanted):
            for row in self.rows:
                seed = seeds[row.id].get(round_)
                if seed is not None:
                    yield row, partial(run_trial, row, seed, self.versions[row.id], deadline=self.deadline), self.store
            yield from self.shrinks()

    def _seed_by_round(self, row: Row, wanted: int) -> dict[int, int]:
        """A row sits out one round for each trial that is already recorded. Then it takes the lowest unused seeds."""
        recorded = [trial.seed for trial in self.state.trials[row.id]]
        unused = [seed for seed in range(1, wanted + 1) if seed not in recorded]
        return dict(enumerate(unused, start=len(recorded)))

    def shrinks(self) -> Iterator[Call]:
        """A shrink for each row that was reproduced and has none yet.

        If an earlier command reproduced it, that run is gone, and ``find_smallest`` first repeats the trial.
        """
        if not self.shrink:
            return
        for row in self.rows:
            if row.kind == "control" or row.id in self.shrinks_started or row.id in self.state.smallest:
                continue
            seeds = [trial.seed for trial in self.state.trials[row.id] if trial.found_s is not None]
            if seeds:
                self.shrinks_started.add(row.id)
                shrink = partial(find_smallest, row, seeds[0], self.failing_runs.get(row.id), deadline=self.deadline)
                progress = _silent if self.jobs > 1 else partial(self._shrink_progress, row)
                yield row, shrink, progress

    def save(self, row: Row, result: tuple[Trial, Path] | Smallest | None) -> None:
        """Record what ``run_trial`` or ``find_smallest`` returned."""
        match result:
            case None:
                self.not_repeated.add(row.id)
            case Smallest():
                self._record(result)
            case (trial, run):
                self._save_trial(row, trial, run)

    def _save_trial(self, row: Row, trial: Trial, run: Path) -> None:
        """Keep the first run that reproduces the row, and every run that failed in another way."""
        self.ran += 1
        self._record(trial)
        self.progress(describe(row, trial))
        reproduces = trial.found_s is not None
        is_unexpected = trial.verdict != "PASS" and (row.kind == "control" or not reproduces)
        if is_unexpected:
            kept = shutil.move(run, tempfile.mkdtemp(prefix="torture-alarm-"))
            self.progress(f"  {row.id}: the run is kept in {kept}")
        elif not reproduces or row.id in self.failing_runs:
            shutil.rmtree(run)
        else:
            self.failing_runs[row.id] = run
            if row.id in self.not_repeated:
                self.shrinks_started.discard(row.id)  # try again, with this run

    def _record(self, line: Trial | Smallest) -> None:
        self.state.add(line)
        append(self.file, line)

    def _shrink_progress(self, row: Row, text: str) -> None:
        self.progress(f"  {row.id}: {text}")


def _silent(text: str) -> None:
    """Discard the progress of parallel workers, whose lines would interleave."""


def gate(rows: Sequence[Row], tell: Progress) -> Outcome:
    """Run one trial of each row without recording it. Every bug must be reproduced, and every control must pass."""
    versions, skipped = _installed(rows)
    alarms: list[Trial] = []
    not_found = []
    for row in (row for row in rows if row.id in versions):
        if row.kind == "control":
            duration_s = min(row.duration_s, GATE_CONTROL_S)
            search_s = min(row.search_s, GATE_CONTROL_S)
            row = replace(row, duration_s=duration_s, search_s=search_s)
        with tempfile.TemporaryDirectory(prefix="torture-real-bugs-") as store:
            trial, _ = run_trial(row, 1, versions[row.id], Path(store))
        tell(describe(row, trial))
        alarms += alarms_of(row, [trial])
        if trial.found_s is None and row.kind != "control":
            not_found.append(row.id)
    return Outcome(len(versions), skipped, tuple(alarms), tuple(not_found))


def alarms_of(row: Row, trials: Iterable[Trial]) -> list[Trial]:
    """The failed trials of a control, whichever check found them."""
    return [trial for trial in trials if row.kind == "control" and trial.verdict == "FAIL"]


def describe(row: Row, trial: Trial) -> str:
    result = trial.rule or ", ".join(filter(None, (trial.verdict, trial.sentence)))
    return f"{row.id}: {result} after {count(trial.runs, 'run')}, {trial.cpu_s or 0:g} s of processor time"


def _installed(rows: Sequence[Row]) -> tuple[dict[str, str], dict[str, str]]:
    """Returns the version of each row that can run, and the reason for each row that cannot."""
    versions = {}
    skipped = {}
    for row in rows:
        try:
            versions[row.id] = installed_version(row)
        except UserError as error:
            skipped[row.id] = str(error)
    return versions, skipped
