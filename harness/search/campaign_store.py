"""A campaign's directory: one row for each run, and the run directories of a few runs that did not pass.

If a write fails, that is noted and the campaign continues, because its verdict does not depend on the disk.
"""

import re
import shutil
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import msgspec

from harness.errors import writing_to
from harness.findings.finding import SYMPTOM_FILE
from harness.record.store import environment, link_latest, new_run_directory, write_environment
from harness.search.interrupt import deferred_interrupts
from harness.search.memory import CampaignMemory
from harness.search.runner import Attempt, Runner, discard_record
from harness.search.shrink import ShrinkResult
from harness.search.shrunk import write_shrunk, write_shrunk_run
from harness.search.tally import CampaignResult
from harness.search.tasks import RunRow, Task, extracted, unpack
from nemesis.reproducer import Symptom

KEPT_IN_REAL_TIME = 5
"""How many failed runs are kept for each rule. A deterministic backend keeps one, since seeds reproduce the others."""


class CampaignStore:
    """Raises UserError if the directory cannot be created."""

    def __init__(self, store: Path, name: str, seed: int, runner: Runner) -> None:
        self.directory = new_run_directory(store, name, seed)
        self.scratch = self.directory / "running"
        """The directory in which local workers record their runs."""
        self.unwritten: list[str] = []
        self.first: dict[str, Path] = {}
        """The directory of the first run for each violated rule, and for the verdicts INCONCLUSIVE and ERROR."""
        self._runner = runner
        self._counts: Counter[str] = Counter()
        self._pending: dict[Path, tuple[Task, RunRow]] = {}
        self._rows_failed = False
        with writing_to(self.directory):
            write_environment(self.directory, environment())
            self.scratch.mkdir()
            self._rows = (self.directory / "rows.jsonl").open("wb", buffering=0)
        link_latest(store / name, self.directory)

    def add(self, task: Task, row: RunRow) -> None:
        """Write the row, and keep the first runs of each rule. The caller keeps or discards any other failed run."""
        self._write_row(row)
        group = row.rule or row.undecided
        if not group:
            return
        self._counts[group] += 1
        if self._counts[group] <= (KEPT_IN_REAL_TIME if row.rule and not self._runner.deterministic else 1):
            self.first.setdefault(group, self.keep(task, row))
        elif not row.rule:
            discard_record(row.directory)

    def keep(self, task: Task, row: RunRow, symptom: Symptom | None = None) -> Path:
        """Keep the run, if that has not been done yet, and return its directory. ``symptom``: what it is kept for."""
        label = "failure-" + re.sub(r"[^\w.-]", "-", row.rule)[:120] if row.rule else row.undecided.lower()
        kept = self.directory / f"{label}-{row.seed}"
        if not kept.exists():
            self._pending[kept] = task, row
        if not self._runner.in_memory:  # an in-memory run is kept by running it again, which can wait
            self._keep_pending()
        if symptom is not None and row.attempt is not None and len(row.attempt.symptoms) > 1:
            with self._noting_errors(kept):
                (kept / SYMPTOM_FILE).write_bytes(msgspec.json.encode(symptom))
        return kept

    def keep_shrunk(self, run: Path, result: ShrinkResult, archive: bytes) -> str:
        """Store a shrunk plan beside the run that it came from. Returns its file, or "" if it could not be written."""
        self._keep_pending()
        with self._noting_errors(run):
            plan_file, _ = write_shrunk(result, run)
            record = Attempt("", "", directory=extracted(archive, self.scratch)) if archive else None
            write_shrunk_run(result, run, record)
            return str(plan_file)
        return ""

    def release(self, directory: str) -> None:
        """Delete a run that no finding needs, unless it is the first of its rule."""
        if Path(directory) not in self.first.values():
            self._pending.pop(Path(directory), None)
            discard_record(directory)

    @contextmanager
    def _noting_errors(self, run: Path) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            self.unwritten.append(f"{run.name}: {error.strerror}")

    def _write_row(self, row: RunRow) -> None:
        if self._rows_failed:
            return
        line = msgspec.json.encode(row.stored()) + b"\n"
        try:
            problem = "No space left on device" if self._rows.write(line) < len(line) else None
        except OSError as error:
            problem = error.strerror
        if problem:
            self._rows_failed = True
            self.unwritten.append(f"rows.jsonl: {problem}")

    def save(self, memory: CampaignMemory) -> None:
        try:
            memory.save(self.directory)
        except OSError as error:
            if (problem := f"the search's memory: {error.strerror}") not in self.unwritten:
                self.unwritten.append(problem)

    def _keep_pending(self) -> None:
        for kept in list(self._pending):
            with deferred_interrupts(), self._noting_errors(kept):
                task, row = self._pending.pop(kept)
                plan = row.plan or task.make_plan()
                attempt = Attempt(row.rule, row.sentence, directory=unpack(row, self.scratch).directory)
                if attempt.directory and not Path(attempt.directory).exists():  # it was deleted as a likely duplicate
                    attempt = self._runner.attempt(plan, self.scratch)
                self._runner.keep(plan, attempt, kept)

    def close(self, *, keep_scratch: bool) -> None:
        """Store the pending runs.

        Set ``keep_scratch`` if an error message may refer to the logs of an unfinished run.
        """
        self._rows.close()
        self._keep_pending()
        if not keep_scratch or not any(self.scratch.iterdir()):
            shutil.rmtree(self.scratch, ignore_errors=True)

    def write(self, result: CampaignResult) -> None:
        try:
            (self.directory / "campaign.json").write_bytes(msgspec.json.format(msgspec.json.encode(result), indent=2))
        except OSError as error:
            result.unwritten += (f"campaign.json: {error.strerror}",)
