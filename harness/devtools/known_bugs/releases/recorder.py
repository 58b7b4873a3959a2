"""Runs `torture simulate` until it has used some processor time, and keeps every failed run.

    python -P recorder.py DIRECTORY PROCESSOR_SECONDS DEADLINE simulate OPTIONS…

A campaign keeps only the first run of a finding, but a later run with that symptom may show another bug. This script
also runs on the code of other revisions, back to 0.4.0, so it imports nothing else from the benchmark.
"""

import os
import shutil
import signal
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path
from runpy import run_module
from unittest.mock import patch

import msgspec
import psutil

from harness.campaigns.ledger import Ledger
from harness.campaigns.tasks import RunRow, Task
from harness.record import state_file

JOURNAL = "runs.jsonl"
STOPPED = "STOPPED"
"""The verdict of a run that could no longer have ended within the budget. Its seed is unknown."""
GRACE_S = 30.0
"""Processor time that a campaign may use without counting it, such as that of its start."""
POLL_S = 2.0
CRASH_TEST_OFFSET = 10**9
"""The plan of a crash test has the seed of an earlier run, so the journal puts the test's number in front."""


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
    return max((run.at_s for run in journal), default=0.0)


def failed_run(directory: Path, seed: int) -> Path:
    return directory / "failed" / str(seed)


def tree_processor_s() -> float:
    """The processor time of this process and its descendants, including those that have ended."""
    total_s = 0.0
    for process in (psutil.Process(), *psutil.Process().children(recursive=True)):
        with suppress(psutil.Error):
            times = process.cpu_times()
            total_s += times.user + times.system + times.children_user + times.children_system
    return total_s


def stop_overdue_run(directory: Path, budget_s: float, jobs: int) -> None:
    """End the campaign once its current run cannot count any more. One run can cost many times the budget."""
    counted_s = 0.0
    mark_s = 0.0
    while counted_s < budget_s:
        time.sleep(POLL_S)
        now_s = tree_processor_s()
        latest_s = used_s(read_journal(directory))
        if latest_s != counted_s or not latest_s:  # the first run must end, to show that the release works
            counted_s = latest_s
            mark_s = now_s
            continue
        at_s = counted_s + (now_s - mark_s) / jobs
        if at_s > budget_s + GRACE_S:
            state_file.append(directory / JOURNAL, EndedRun(-1, STOPPED, round(at_s, 1)))
            os.kill(os.getpid(), signal.SIGTERM)
            return


def record(directory: Path, budget_s: float, deadline: float, arguments: list[str]) -> None:
    """``deadline`` is a value of ``time.monotonic()``. The budget includes what the journal already lists."""
    earlier_s = used_s(read_journal(directory))
    opened: set[str] = set()
    add_to_ledger = Ledger.add
    is_stopping = False

    def add(ledger: Ledger, task: Task, row: RunRow) -> bool:
        nonlocal is_stopping
        seed = row.seed + CRASH_TEST_OFFSET * getattr(row, "crash_test", 0)
        if row.rule:
            without_disks = shutil.ignore_patterns("data")
            shutil.copytree(row.directory, failed_run(directory, seed), ignore=without_disks, dirs_exist_ok=True)
        is_new = add_to_ledger(ledger, task, row)

        verdict = "FAIL" if row.rule else row.undecided or "PASS"
        at_s = round(earlier_s + ledger.state.processor_s, 1)
        programs = tuple(sorted(row.programs.keys() - opened))
        opened.update(programs)
        state_file.append(directory / JOURNAL, EndedRun(seed, verdict, at_s, programs))

        is_over = at_s >= budget_s or time.monotonic() >= deadline
        if is_over and not is_stopping:
            is_stopping = True
            raise KeyboardInterrupt  # the campaign saves its state, and can be continued
        return is_new

    jobs = int(arguments[arguments.index("--jobs") + 1])
    threading.Thread(target=stop_overdue_run, args=(directory, budget_s, jobs), daemon=True).start()
    with patch.object(Ledger, "add", add), patch.object(sys, "argv", ["torture", *arguments]):
        run_module("harness", run_name="__main__")


if __name__ == "__main__":
    record(Path(sys.argv[1]), float(sys.argv[2]), float(sys.argv[3]), sys.argv[4:])
