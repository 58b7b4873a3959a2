"""``python -m benchmarks.own_paxos GROUP``: run the default search on each Paxos of a group.

`leader` has 16 mistakes in a Multi-Paxos with a leader, and `leaderless` 23 in two other programs. A mistake counts if a
rule of safety breaks within the budget, which includes the start and the trial. The six programs of `correct` must have
no finding. The campaigns are kept in store/own-paxos/.
"""

import json
import os
import shutil
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

import click
import psutil

from benchmarks.children import ROOT, Children
from benchmarks.own_paxos.catalogue import GROUPS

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
        while campaign.poll() is None and not searched.is_unsafe:
            time.sleep(POLL_S)
            used_s = max(searched.processor_s, _processor_s(campaign.pid))
            searched = Searched(_finished_runs(store), used_s)
            if used_s >= budget_s:
                break
        campaign.terminate()
        campaign.wait()
    if not searched.rows:
        raise click.ClickException(f"no run has ended; see {store / 'campaign.err'}")
    return searched


def _finished_runs(store: Path) -> list[dict[str, Any]]:
    file = store / "campaign/latest/rows.jsonl"
    *complete_lines, _ = file.read_text().split("\n") if file.exists() else [""]
    return list(map(json.loads, complete_lines))


def _processor_s(pid: int) -> float:
    """The times of the living processes, and of the children that they have reaped."""
    total_s = 0.0
    with suppress(psutil.Error):
        root = psutil.Process(pid)
        for process in (root, *root.children(recursive=True)):
            with suppress(psutil.Error):
                total_s += sum(process.cpu_times()[:4])
    return total_s


@click.command(help=__doc__)
@click.argument("group", type=click.Choice(list(GROUPS)))
@click.option("--seed", "seeds", type=int, multiple=True, default=(0, 1000), show_default=True)
@click.option("--only", multiple=True, help="Search only for this mistake.")
@click.option("--slower", default=1.0, help="A factor on all timeouts of the program with a leader.")
@click.option("--budget", type=int, help=f"Processor seconds for each [{BUDGET_S}; correct: {CORRECT_BUDGET_S}].")
def main(group: str, seeds: tuple[int, ...], only: tuple[str, ...], slower: float, budget: int | None) -> None:
    os.environ["SLOWER"] = str(slower)
    is_correct = group == "correct"
    budget = budget or (CORRECT_BUDGET_S if is_correct else BUDGET_S)
    subjects = [subject for subject in GROUPS[group] if not only or subject.bug in only]
    alarms = 0
    for seed in seeds:
        found = 0
        for subject in subjects:
            name = f"{Path(subject.system).parent}-{subject.bug}"
            store = ROOT / f"store/own-paxos/{name}-{slower:g}-{seed}"
            searched = search([*subject.options, f"--seed={seed}"], store, budget)
            click.echo(f"{name:28}{searched}")
            found += bool(searched.rules) if is_correct else searched.is_unsafe
        click.echo(f"seed {seed}: {found} of {len(subjects)} {'raised an alarm' if is_correct else 'found'}")
        alarms += found if is_correct else 0
    if alarms:
        raise click.ClickException("a correct program has a finding; see store/own-paxos/")


if __name__ == "__main__":
    main()
