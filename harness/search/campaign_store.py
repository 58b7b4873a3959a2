"""A campaign's directory: one row for each run, and the run directories of a few runs that did not pass.

If a write fails, that is noted and the campaign continues, because its verdict does not depend on the disk.
"""

import re
import shutil
from collections import Counter
from pathlib import Path

import msgspec

from harness.errors import writing_to
from harness.record.store import environment, link_latest, new_run_directory, write_environment
from harness.search.interrupt import deferred_interrupts
from harness.search.memory import CampaignMemory
from harness.search.runner import Attempt, Runner, discard_record
from harness.search.tally import CampaignResult
from harness.search.tasks import RunRow, Task, unpack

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
        self._pending: list[tuple[Task, RunRow, Path]] = []
        self._rows_failed = False
        with writing_to(self.directory):
            write_environment(self.directory, environment())
            self.scratch.mkdir()
            self._rows = (self.directory / "rows.jsonl").open("wb", buffering=0)
        link_latest(store / name, self.directory)

    def add(self, task: Task, row: RunRow) -> None:
        self._write_row(row)
        group = row.rule or row.undecided
        if not group:
            return
        self._counts[group] += 1
        if self._counts[group] > (KEPT_IN_REAL_TIME if row.rule and not self._runner.deterministic else 1):
            discard_record(row.directory)
            return
        label = "failure-" + re.sub(r"[^\w.-]", "-", row.rule)[:120] if row.rule else group.lower()
        kept = self.directory / f"{label}-{row.seed}"
        self.first.setdefault(group, kept)
        self._pending.append((task, row, kept))
        if not self._runner.in_memory:  # an in-memory run is kept by running it again, which can wait
            self._keep_pending()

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
        while self._pending:
            with deferred_interrupts():
                task, row, kept = self._pending.pop(0)
                try:
                    attempt = Attempt(row.rule, row.sentence, directory=unpack(row, self.scratch).directory)
                    self._runner.keep(task.make_plan(), attempt, kept)
                except OSError as error:
                    self.unwritten.append(f"{kept.name}: {error.strerror}")

    def close(self, *, keep_scratch: bool) -> None:
        """Store the pending runs. Set ``keep_scratch`` if an error message may refer to the logs of an unfinished run."""
        self._rows.close()
        self._keep_pending()
        if not keep_scratch or not any(self.scratch.iterdir()):
            shutil.rmtree(self.scratch, ignore_errors=True)

    def write(self, result: CampaignResult) -> None:
        try:
            (self.directory / "campaign.json").write_bytes(msgspec.json.format(msgspec.json.encode(result), indent=2))
        except OSError as error:
            result.unwritten += (f"campaign.json: {error.strerror}",)
