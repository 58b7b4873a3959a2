"""The record of real bugs: runs what the state does not hold yet.

All rows get their first trial, then those that were found their smallest plan, then all their second trial, and so on: an
interrupted record has something of every row. Each result is written down at once. Several runs may go on side by side.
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

from harness.errors import HarnessFault, UserError
from harness.known_bugs.rows import Row
from harness.known_bugs.state import Smallest, State, Trial
from harness.known_bugs.trial import find_smallest, installed_version, run_trial
from harness.record.state_file import append
from harness.search.pool import Pool, WorkerDied, local_executor

GATE_TRIES = 3
"""Runs in which a quick row must show at least once."""
GATE_CONTROL_S = 15
"""The load of a control in a gate; in the record it stands much longer."""
Tell = Callable[[str], None]
Call = tuple[Row, Callable[..., Any], Any]
"""Of which row, a function and its last argument."""


class Outcome(msgspec.Struct, frozen=True):
    """What a call of the matrix did."""

    ran: int
    skipped: dict[str, str]
    """Row -> what is not installed."""
    alarms: tuple[Trial, ...]
    """Of controls."""
    not_found: tuple[str, ...] = ()
    """Rows that a gate looked for in vain."""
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
    """``trials``: of each row in all, those that the state holds included. ``jobs``: runs side by side."""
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
    """What is still to be run, and what came of it. ``apart``: other processes run it."""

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
        """Those of them whose old seed did not show it again: the next run that shows it is shrunk."""

    def trials(self, count: int) -> Iterator[Call]:
        """Up to so many of each row, and the smallest plans of what is found by then."""
        done = {row.id: [trial.seed for trial in self.state.current(row.id)] for row in self.rows}
        unused = {id_: [seed for seed in range(1, count + 1) if seed not in seeds] for id_, seeds in done.items()}
        for number in range(count):
            for row in self.rows:
                if len(done[row.id]) <= number:
                    self.ran += 1
                    yield row, partial(run_trial, row, unused[row.id].pop(0), self.versions[row.id]), self.store
            yield from self.shrinks()

    def shrinks(self) -> Iterator[Call]:
        """The smallest plans of what was found and has none."""
        for row in self.rows:
            seeds = [trial.seed for trial in self.state.current(row.id) if trial.found_s is not None]
            if seeds and row.kind != "control" and row.id not in self._shrunk | set(self.state.smallest):
                self._shrunk.add(row.id)
                progress = _silent if self.apart else partial(_tell_of, self.tell, row)
                yield row, partial(find_smallest, row, seeds[0], self._runs.get(row.id)), progress

    def take(self, row: Row, result: tuple[Trial, Path] | Smallest | None) -> None:
        """Write it down, and keep the first run that shows the row."""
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
    """One after the other, in this process."""
    for row, function, argument in calls:
        yield row, partial(function, argument)


def _tell_of(tell: Tell, row: Row, text: str) -> None:
    tell(f"  {row.id}: {text}")


def _silent(text: str) -> None:
    """For other processes: several would speak at once."""


def gate(rows: Sequence[Row], tell: Tell) -> Outcome:
    """The quick rows once more: each must show within a few runs, and controls must pass. Nothing is written down."""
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
    """Of a control any broken rule is one, whatever check found it."""
    return [trial for trial in trials if row.kind == "control" and trial.verdict == "FAIL"]


def told(row: Row, trial: Trial) -> str:
    """A trial in a line."""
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
