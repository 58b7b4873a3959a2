"""Runs `torture simulate` within a budget of processor time, which includes its start and its trial."""

import json
import multiprocessing
import os
import shutil
import sys
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import psutil

from benchmarks.children import ROOT, Children
from harness.host.children import die_with_parent

POLL_S = 0.5
SAFETY = ("agreement/", "validity/", "vote/", "promise/", "decision/")
ANY_RULE = ("",)
OWN_TORTURE = (sys.executable, "-m", "harness")


class Searched(NamedTuple):
    rows: list[dict[str, Any]]
    """One for each finished run."""
    processor_s: float
    exit_code: int | None = None
    """None if the search was stopped."""

    @property
    def rules(self) -> list[str]:
        return [row["rule"] for row in self.rows if row["rule"]]

    def breaks(self, prefixes: tuple[str, ...]) -> bool:
        return any(rule.startswith(prefixes) for rule in self.rules)

    def __str__(self) -> str:
        outcomes = Counter(row["rule"] or row.get("undecided") for row in self.rows)
        outcome = ", ".join(f"{count} × {name}" for name, count in outcomes.items() if name) or "no finding"
        return f"{self.processor_s:4.0f} s {len(self.rows):4} runs  {outcome}"


def search(
    options: Sequence[str],
    store: Path,
    budget_s: float,
    torture: Sequence[str] = OWN_TORTURE,
    wanted: tuple[str, ...] = SAFETY,
) -> Searched:
    """Search until a rule with a ``wanted`` prefix breaks, the command ends, or the processor time is used up."""
    shutil.rmtree(store, ignore_errors=True)
    store.mkdir(parents=True)
    command = [*torture, "simulate", "--jobs=1", "--runs=100000", "--shrink-for=0"]
    command += ["--no-explain", f"--store={store}", *options]
    searched = Searched([], 0)
    with Children() as children, (store / "campaign.out").open("w") as output:
        # In this checkout, another installation's processes could import our packages instead of their own.
        folder = ROOT if torture == OWN_TORTURE else store
        campaign = children.start(command, store / "campaign.err", cwd=folder, stdout=output)
        meter = _Meter(campaign.pid, store)
        while searched.exit_code is None and not searched.breaks(wanted):
            time.sleep(POLL_S)
            exit_code = campaign.poll()
            rows = _finished_runs(store)
            used_s = meter.used_s(rows)
            if used_s > budget_s:  # a run that has ended too late does not count
                searched = searched._replace(processor_s=budget_s)
                break
            searched = Searched(rows, used_s, exit_code)
        campaign.terminate()
        campaign.wait()
    return searched


class Campaign(NamedTuple):
    options: Sequence[str]
    store: Path
    torture: Sequence[str] = OWN_TORTURE
    wanted: tuple[str, ...] = SAFETY

    def search(self, budget_s: float) -> Searched:
        return search(self.options, self.store, budget_s, self.torture, self.wanted)


def search_all(campaigns: Sequence[Campaign], budget_s: float, jobs: int) -> Iterator[Searched]:
    """The results come in order. The budget is processor time, so it means the same for any number of ``jobs``."""
    with multiprocessing.get_context("fork").Pool(jobs, die_with_parent, (os.getpid(),)) as pool:
        yield from pool.imap(partial(Campaign.search, budget_s=budget_s), campaigns)


def _finished_runs(store: Path) -> list[dict[str, Any]]:
    file = store / "campaign/latest/rows.jsonl"
    *complete_lines, _ = file.read_text().split("\n") if file.exists() else [""]
    return list(map(json.loads, complete_lines))


class _Meter:
    """Polling misses the end of each short-lived process, so the runs count with the times that they report."""

    def __init__(self, pid: int, store: Path) -> None:
        self._root = psutil.Process(pid)
        self._store = store
        self._polled_s: dict[psutil.Process, float] = {}
        self._trial_s = 0.0

    def used_s(self, rows: list[dict[str, Any]]) -> float:
        with suppress(psutil.Error):
            for process in (self._root, *self._root.children(recursive=True)):
                with suppress(psutil.Error):
                    self._polled_s[process] = sum(process.cpu_times()[:2])
        own_s = self._polled_s.get(self._root, 0)
        if not (self._store / "campaign").exists():
            self._trial_s = sum(self._polled_s.values()) - own_s
        reported_s: float = own_s + self._trial_s + sum(row.get("processor_s", 0) for row in rows)
        return max(reported_s, sum(self._polled_s.values()))
