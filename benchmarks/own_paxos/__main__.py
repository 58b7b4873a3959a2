"""``python -m benchmarks.own_paxos GROUP``: run the default search on each Paxos of a group.

`leader` has 16 mistakes in a Multi-Paxos with a leader, `leaderless` 23 in two other programs, `coroutines` 4 in one
whose handlers overlap, and `raft` 6 in the example Raft server. A mistake counts if a rule of safety breaks within the
budget, which includes the start and the trial. The programs of `correct` must have no finding. The campaigns are kept in
store/own-paxos/.
"""

import json
import multiprocessing
import os
import shutil
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import click
import psutil

from benchmarks.children import ROOT, Children
from benchmarks.own_paxos.catalogue import GROUPS, Subject
from harness.ipc.children import die_with_parent

BUDGET_S = 60
CORRECT_BUDGET_S = 300
POLL_S = 0.5
SAFETY = ("agreement/", "validity/", "vote/", "promise/", "decision/")


class Searched(NamedTuple):
    rows: list[dict[str, Any]]
    """One for each finished run."""
    processor_s: float

    @property
    def rules(self) -> list[str]:
        return [row["rule"] for row in self.rows if row["rule"]]

    @property
    def is_unsafe(self) -> bool:
        return any(rule.startswith(SAFETY) for rule in self.rules)

    def __str__(self) -> str:
        outcomes = Counter(row["rule"] or row.get("undecided") for row in self.rows)
        outcome = ", ".join(f"{count} × {name}" for name, count in outcomes.items() if name) or "no finding"
        return f"{self.processor_s:4.0f} s {len(self.rows):4} runs  {outcome}"


def search(options: Sequence[str], store: Path, budget_s: float) -> Searched:
    """Search until a rule of safety breaks, or the processor time is used up."""
    shutil.rmtree(store, ignore_errors=True)
    store.mkdir(parents=True)
    command = [sys.executable, "-m", "harness", "simulate", "--jobs=1", "--runs=100000", "--shrink-for=0"]
    command += ["--no-explain", f"--store={store}", *options]
    searched = Searched([], 0)
    with Children() as children:
        campaign = children.start(command, store / "campaign.err", stdout=subprocess.DEVNULL)
        meter = _Meter(campaign.pid, store)
        while campaign.poll() is None and not searched.is_unsafe:
            time.sleep(POLL_S)
            rows = _finished_runs(store)
            used_s = meter.used_s(rows)
            if used_s > budget_s:  # a run that has ended too late does not count
                searched = searched._replace(processor_s=budget_s)
                break
            searched = Searched(rows, used_s)
        campaign.terminate()
        campaign.wait()
    if not searched.rows:
        raise click.ClickException(f"no run has ended; see {store / 'campaign.err'}")
    return searched


class Campaign(NamedTuple):
    options: Sequence[str]
    store: Path

    def search(self, budget_s: float) -> Searched:
        return search(self.options, self.store, budget_s)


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


def _can_run(subject: Subject) -> bool:
    if subject.runtime and not shutil.which(subject.runtime):
        click.echo(f"{subject.name} is skipped: install `{subject.runtime}`, and put it on the PATH")
        return False
    return True


@click.command(help=__doc__)
@click.argument("group", type=click.Choice(list(GROUPS)))
@click.option("--seed", "seeds", type=int, multiple=True, default=(0, 1000), show_default=True)
@click.option("--only", multiple=True, help="Search only for this mistake, or in this program, such as nodejs-none.")
@click.option(
    "--slower",
    type=click.Choice(["0.1", "1", "20"]),
    default="1",
    help="A factor on all timeouts; other programs than the one with a leader are left out.",
)
@click.option("--budget", type=int, help=f"Processor seconds for each [{BUDGET_S}; correct: {CORRECT_BUDGET_S}].")
@click.option("--learners-only", is_flag=True, help="Do not declare the acceptors' promises and votes.")
@click.option("--queued-lines", is_flag=True, help="Send all that the Python programs print through a queue.")
@click.option("--floor", type=int, default=0, help="Fail if a seed finds fewer mistakes than this.")
@click.option("--jobs", type=click.IntRange(min=1), default=1, show_default=True, help="Searches at a time.")
def main(
    group: str,
    seeds: tuple[int, ...],
    only: tuple[str, ...],
    slower: str,
    budget: int | None,
    learners_only: bool,
    queued_lines: bool,
    floor: int,
    jobs: int,
) -> None:
    if queued_lines and (slower != "1" or learners_only):
        raise click.UsageError("--queued-lines goes with neither --slower nor --learners-only")
    if learners_only and (slower != "1" or group == "correct"):
        raise click.UsageError("--learners-only is for the groups with mistakes, at their usual speed")
    is_correct = group == "correct"
    budget = budget or (CORRECT_BUDGET_S if is_correct else BUDGET_S)
    subjects = [subject for subject in GROUPS[group] if not only or {subject.bug, subject.name} & set(only)]
    subjects = [subject for subject in subjects if slower == "1" or subject.is_scalable]
    if learners_only:
        subjects = [subject.with_learners_only() for subject in subjects]
    if queued_lines:
        subjects = [subject.with_queued_lines() for subject in subjects if not subject.runtime]
    subjects = list(filter(_can_run, subjects))
    names = [f"{subject.name}{'-queued' if queued_lines else ''}" for subject in subjects]
    scores = []
    for seed in seeds:
        found = 0
        campaigns = [
            Campaign([*subject.options(slower), f"--seed={seed}"], ROOT / f"store/own-paxos/{name}-{slower}-{seed}")
            for name, subject in zip(names, subjects, strict=True)
        ]
        for name, searched in zip(names, search_all(campaigns, budget, jobs), strict=True):
            click.echo(f"{name:36}{searched}")
            found += bool(searched.rules) if is_correct else searched.is_unsafe
        click.echo(f"seed {seed}: {found} of {len(subjects)} {'raised an alarm' if is_correct else 'found'}")
        scores.append(found)
    if min(scores) < floor:
        raise click.ClickException(f"a seed has found {min(scores)} mistakes, and the floor is {floor}")
    if is_correct and any(scores):
        raise click.ClickException("a correct program has a finding; see store/own-paxos/")


if __name__ == "__main__":
    main()
