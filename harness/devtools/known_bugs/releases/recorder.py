"""Runs `torture simulate` until it has used some processor time, and keeps every failed run.

    python -P recorder.py DIRECTORY PROCESSOR_SECONDS DEADLINE simulate OPTIONS…

A campaign keeps only the first run of a finding, but a later run with that symptom may show another bug. This script
also runs on the code of other revisions, back to 0.4.0, so it imports nothing else from the benchmark.
"""

import shutil
import sys
import time
from pathlib import Path
from runpy import run_module
from unittest.mock import patch

import msgspec

from harness.campaigns.ledger import Ledger
from harness.campaigns.tasks import RunRow, Task
from harness.record import state_file

JOURNAL = "runs.jsonl"


class EndedRun(msgspec.Struct, frozen=True):
    seed: int
    verdict: str
    at_s: float
    """The processor time that the campaign had used when the run ended."""
    programs: tuple[str, ...] = ()
    """The files of the build that no earlier run has opened."""


def read_journal(directory: Path) -> list[EndedRun]:
    return state_file.read(directory / JOURNAL, EndedRun, "a run of a campaign")


def used_s(journal: list[EndedRun]) -> float:
    return journal[-1].at_s if journal else 0.0


def failed_run(directory: Path, seed: int) -> Path:
    return directory / "failed" / str(seed)


def record(directory: Path, budget_s: float, deadline: float, arguments: list[str]) -> None:
    """``deadline`` is a value of ``time.monotonic()``. The budget includes what the journal already lists."""
    earlier_s = used_s(read_journal(directory))
    opened: set[str] = set()
    add_to_ledger = Ledger.add
    is_stopping = False

    def add(ledger: Ledger, task: Task, row: RunRow) -> bool:
        nonlocal is_stopping
        if row.rule:
            without_disks = shutil.ignore_patterns("data")
            shutil.copytree(row.directory, failed_run(directory, row.seed), ignore=without_disks, dirs_exist_ok=True)
        is_new = add_to_ledger(ledger, task, row)

        verdict = "FAIL" if row.rule else row.undecided or "PASS"
        at_s = round(earlier_s + ledger.state.processor_s, 1)
        programs = tuple(sorted(row.programs.keys() - opened))
        opened.update(programs)
        state_file.append(directory / JOURNAL, EndedRun(row.seed, verdict, at_s, programs))

        is_over = at_s >= budget_s or time.monotonic() >= deadline
        if is_over and not is_stopping:
            is_stopping = True
            raise KeyboardInterrupt  # the campaign saves its state, and can be continued
        return is_new

    with patch.object(Ledger, "add", add), patch.object(sys, "argv", ["torture", *arguments]):
        run_module("harness", run_name="__main__")


if __name__ == "__main__":
    record(Path(sys.argv[1]), float(sys.argv[2]), float(sys.argv[3]), sys.argv[4:])
