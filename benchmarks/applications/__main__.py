"""``python -m benchmarks.applications [LIBRARY …]``: run the default search on libraries with a known bug.

A bug counts if the first finding has its symptom, and comes within the budget. It needs node, npm, redis-server,
PostgreSQL and MariaDB, and installs the libraries below build/. The campaigns are kept in store/applications/.
pg-boss needs Node.js.
"""

import re
import shutil
import subprocess
import sys
import time
from contextlib import suppress
from typing import Any

import click
import psutil

from benchmarks.applications.libraries import LIBRARIES, install
from benchmarks.children import ROOT, Children
from benchmarks.stores.__main__ import POLL_S, read_summary

BUG_BUDGET_S = 90
TABLE_BUDGET_S = 300


def search(name: str, release: str, seed: int, budget_s: int) -> tuple[dict[str, Any], float]:
    """Search until the first finding, or a fixed release's complete table. Returns the summary and the processor time."""
    install(name, release)
    store = ROOT / f"store/applications/{name}-{release}-{seed}"
    shutil.rmtree(store, ignore_errors=True)
    store.mkdir(parents=True)
    command = [sys.executable, "-m", "harness", "simulate", "--jobs=1", "--fail-fast", "--no-explain"]
    command += [f"--system=benchmarks/applications/system.py:{name.title()}", f"--set=release={release}"]
    command += [f"--seed={seed}", f"--store={store}"]
    used_s: dict[psutil.Process, float] = {}
    with Children() as children:
        campaign = children.start(command, store / "campaign.err", stdout=subprocess.DEVNULL)
        while campaign.poll() is None and sum(used_s.values()) < budget_s:
            summary = read_summary(store)
            if summary and (summary["findings"] or (release == "fixed" and summary["table"]["is_complete"])):
                break
            time.sleep(POLL_S)
            used_s |= _processor_times(campaign.pid)
        summary = read_summary(store)
        campaign.terminate()
        campaign.wait()
    return summary, sum(used_s.values())


def _processor_times(pid: int) -> dict[psutil.Process, float]:
    times = {}
    root = psutil.Process(pid)
    for process in (root, *root.children(recursive=True)):
        with suppress(psutil.Error):
            times[process] = sum(process.cpu_times()[:2])
    return times


def finds_bug(name: str, seed: int, budget_s: int) -> bool:
    summary, used_s = search(name, "buggy", seed, budget_s)
    sentence = summary["findings"][0]["sentence"] if summary.get("findings") else "no finding"
    is_found = bool(re.search(LIBRARIES[name].symptom, sentence))
    outcome = "found" if is_found else "missed"
    click.echo(f"{LIBRARIES[name].report}, seed {seed}: {outcome} after {used_s:.0f} s: {sentence[:100]}")
    return is_found


def completes_table(name: str, seed: int, budget_s: int) -> bool:
    summary, used_s = search(name, "fixed", seed, budget_s)
    if not summary:
        click.echo(f"{name}, seed {seed}: no run has ended after {used_s:.0f} s")
        return False
    table = summary["table"]
    cells = f"{table['filled']} cells filled, {table['unreached']} not reached and {table['open']} open"
    findings = ", ".join(finding["title"] for finding in summary["findings"])
    click.echo(f"{name}, seed {seed}: {cells} after {used_s:.0f} s; {findings or 'no finding'}")
    return bool(table["is_complete"]) and not findings


@click.command(help=__doc__)
@click.argument("names", nargs=-1, type=click.Choice(list(LIBRARIES)))
@click.option("--seed", "seeds", type=int, multiple=True, default=(0, 1), show_default=True)
@click.option("--fixed", is_flag=True, help="Search the fixed releases, each of which must pass its whole table.")
@click.option(
    "--budget", type=int, help=f"Processor seconds for each campaign [{BUG_BUDGET_S}; fixed: {TABLE_BUDGET_S}]."
)
@click.option("--floor", type=int, help="Fail if fewer campaigns succeed [all].")
def main(names: tuple[str, ...], seeds: tuple[int, ...], fixed: bool, budget: int | None, floor: int | None) -> None:
    chosen = [name for name in names or LIBRARIES if not fixed or "fixed" in LIBRARIES[name].releases]
    if not chosen:
        raise click.UsageError(f"no fixed release is listed for {', '.join(names)}")
    trial, usual_s = (completes_table, TABLE_BUDGET_S) if fixed else (finds_bug, BUG_BUDGET_S)
    results = [trial(name, seed, budget or usual_s) for seed in seeds for name in chosen]
    click.echo(f"{sum(results)} of {len(results)} campaigns succeeded")
    if sum(results) < (len(results) if floor is None else floor):
        raise click.ClickException("that is below the floor; see store/applications/")


if __name__ == "__main__":
    main()
