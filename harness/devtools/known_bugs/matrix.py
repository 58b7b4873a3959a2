"""Runs the trials of known bugs that the state file does not have yet.

Every row gets its first trial, then its smallest plan, then its second trial, and so on, so that an interrupted record
covers every row. Each result is saved immediately, and runs may be parallel.
"""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import Any

import msgspec
from msgspec.structs import replace

from harness.devtools.known_bugs.rows import Row
from harness.devtools.known_bugs.state import Smallest, State, Trial
from harness.devtools.known_bugs.trial import find_smallest, installed_version, run_trial
from harness.errors import HarnessFault, UserError
from harness.record.state_file import append
from harness.search.pool import Pool, WorkerDied, local_executor

GATE_TRIES = 3
"""A quick row must be reproduced within this many runs."""
GATE_CONTROL_S = 15
"""The load duration of a control in CI. The record uses much longer runs."""
Tell = Callable[[str], None]
Call = tuple[Row, Callable[..., Any], Any]
"""(row, function, its last argument)"""


class Outcome(msgspec.Struct, frozen=True):
    ran: int
    skipped: dict[str, str]
    """Row -> what is not installed."""
    alarms: tuple[Trial, ...]
    """Failures of controls."""
    not_found: tuple[str, ...] = ()
    """Rows that the CI check did not reproduce."""
    interrupted: bool = False

    @property
    def exit_code(self) -> int:
        """0: nothing is wrong. 1: a control raised an alarm, or a gate did not find a row. 3: none could be run."""
        if self.alarms or self.not_found:
            return 1
        if self.interrupted:
            return 130
        return 0 if self.ran else 3


def measure(rows: Sequence[Row], state: State, file: Path, trials: int, tell: Tell, jobs: int = 1) -> Outcome:
    """``trials``: the total per row, including recorded ones. ``jobs``: parallel runs."""
    rows = [row for row in rows if not row.broken_by]
    versions, skipped = _installed(rows)
    interrupted = False
    with tempfile.TemporaryDirectory(prefix="torture-real-bugs-") as store:
        possible = [row for row in rows if row.id in versions]
        work = _Measurement(possible, versions, state, file, Path(store), tell, apart=jobs > 1)
        try:
            with Pool[Row](partial(local_executor, jobs, worker_bytes=None)) as pool:
                for calls in (work.trials(trials), work.shrinks()):
                    for row, result in pool.run(calls, jobs) if jobs > 1 else _here(calls):
                        work.take(row, result())
        except WorkerDied as error:
            raise HarnessFault(f"the process of a run died: {error}; try fewer --jobs") from error
        except KeyboardInterrupt:
            interrupted = True
    alarms = tuple(alarm for row in rows for alarm in alarms_of(row, state.trials[row.id]))
    return Outcome(work.ran, skipped, alarms, interrupted=interrupted)


class _Measurement:
    """The remaining calls and their results. ``apart``: they run in other processes."""

    def __init__(
        self,
        rows: Sequence[Row],
        versions: dict[str, str],
        state: State,
        file: Path,
        store: Path,
        tell: Tell,
        *,
        apart: bool,
    ) -> None:
        self.rows = rows
        self.versions = versions
        self.state = state
        self.file = file
        self.store = store
        self.tell = tell
        self.apart = apart
        self.ran = 0
        self._runs: dict[str, Path] = {}
        """Row -> a run that shows it."""
        self._shrunk: set[str] = set()
        """Rows whose smallest plan was looked for."""
        self._not_repeated: set[str] = set()
        """Rows whose recorded seed did not reproduce. Their next failing run is shrunk instead."""

    def trials(self, count: int) -> Iterator[Call]:
        """Up to ``count`` trials of each row, and the shrinks of what has been found by then."""
        done = {row.id: [trial.seed for trial in self.state.current(row.id)] for row in self.rows}
        unused = {id_: [seed for seed in range(1, count + 1) if seed not in seeds] for id_, seeds in done.items()}
        for number in range(count):
            for row in self.rows:
                if len(done[row.id]) <= number:
                    self.ran += 1
                    yield row, partial(run_trial, row, unused[row.id].pop(0), self.versions[row.id]), self.store
            yield from self.shrinks()

    def shrinks(self) -> Iterator[Call]:
        """The shrinks of found rows that have no smallest plan yet."""
        for row in self.rows:
            seeds = [trial.seed for trial in self.state.current(row.id) if trial.found_s is not None]
            if seeds and row.kind != "control" and row.id not in self._shrunk | set(self.state.smallest):
                self._shrunk.add(row.id)
                progress = _silent if self.apart else partial(_tell_of, self.tell, row)
                yield row, partial(find_smallest, row, seeds[0], self._runs.get(row.id)), progress

    def take(self, row: Row, result: tuple[Trial, Path] | Smallest | None) -> None:
        """Save the result, and keep the first run that reproduces the row."""
        if result is None:
            self._not_repeated.add(row.id)
            return
        if isinstance(result, Smallest):
            self._keep(result)
            return
        trial, run = result
        self._keep(trial)
        self.tell(told(row, trial))
        if alarms_of(row, [trial]):
            kept = shutil.move(run, tempfile.mkdtemp(prefix="torture-alarm-"))
            self.tell(f"  {row.id}: the run is kept in {kept}")
        elif trial.found_s is None or row.id in self._runs:
            shutil.rmtree(run)
        else:
            self._runs[row.id] = run
            if row.id in self._not_repeated:
                self._shrunk.discard(row.id)

    def _keep(self, line: Trial | Smallest) -> None:
        self.state.add(line)
        append(self.file, line)


def _here(calls: Iterable[Call]) -> Iterator[tuple[Row, Callable[[], Any]]]:
    for row, function, argument in calls:
        yield row, partial(function, argument)


def _tell_of(tell: Tell, row: Row, text: str) -> None:
    tell(f"  {row.id}: {text}")


def _silent(text: str) -> None:
    """Drops the progress of workers, whose lines would interleave."""


def gate(rows: Sequence[Row], tell: Tell) -> Outcome:
    """Repeat the quick rows without recording: each must be reproduced within a few runs, and controls must pass."""
    versions, skipped = _installed(rows)
    ran = 0
    alarms: list[Trial] = []
    not_found = []
    for row in rows:
        if row.id not in versions:
            continue
        control = row.kind == "control"
        tried = (
            replace(row, duration_s=min(row.duration_s, GATE_CONTROL_S), search_s=min(row.search_s, GATE_CONTROL_S))
            if control
            else row
        )
        for number in range(1 if control else GATE_TRIES):
            with tempfile.TemporaryDirectory(prefix="torture-real-bugs-") as store:
                trial, _ = run_trial(tried, number + 1, versions[row.id], Path(store))
            ran += 1
            tell(told(row, trial))
            alarms += alarms_of(row, [trial])
            if trial.found_s is not None:
                break
        else:
            if not control:
                not_found.append(row.id)
    return Outcome(ran, skipped, tuple(alarms), tuple(not_found))


def alarms_of(row: Row, trials: Iterable[Trial]) -> list[Trial]:
    """The failed trials of a control, whichever check found them."""
    return [trial for trial in trials if row.kind == "control" and trial.verdict == "FAIL"]


def told(row: Row, trial: Trial) -> str:
    if trial.cpu_s is not None:
        return f"{row.id}: {trial.rule or trial.verdict} after {trial.runs} runs, {trial.cpu_s:g} s of processor time"
    if trial.found_s is not None:
        return f"{row.id}: {trial.rule} after {trial.found_s:g} s"
    return f"{row.id}: {trial.verdict}{f', {trial.sentence}' if trial.sentence else ''}"


def _installed(rows: Sequence[Row]) -> tuple[dict[str, str], dict[str, str]]:
    """Row -> version, and row -> what is missing."""
    versions, skipped = {}, {}
    for row in rows:
        try:
            versions[row.id] = installed_version(row)
        except UserError as error:
            skipped[row.id] = str(error)
    return versions, skipped
