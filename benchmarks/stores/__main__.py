"""``python -m benchmarks.stores STORE …``: search each store until its table is complete, and print what that took.

It fails if a run breaks a rule, or if a table stays incomplete. Only sqlite_no_journal must break a rule.
The campaigns are kept in store/tables/.
"""

import json
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import click

from benchmarks.children import ROOT, Children
from benchmarks.stores.system import UNSAFE, Store

OPTIONS = (
    "--system=benchmarks/stores/system.py",
    "--jobs=1",
    "--seed=1",
    "--for=40m",
    "--shrink-for=0",
    "--no-explain",
)
POLL_S = 0.5


def read_summary(directory: Path) -> dict[str, Any]:
    """Empty until the campaign has a table."""
    try:
        summary: dict[str, Any] = json.loads((directory / "campaign/latest/campaign.json").read_bytes())
    except FileNotFoundError:
        return {}
    return summary if summary.get("table") else {}


def search(store: str, directory: Path) -> dict[str, Any]:
    """Return the first summary with a failure or a complete table, or else the last one."""
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)
    command = [sys.executable, "-m", "harness", "simulate", *OPTIONS, f"--set=store={store}", f"--store={directory}"]
    with Children() as children:
        campaign = children.start(command, directory / "campaign.err", stdout=subprocess.DEVNULL)
        while campaign.poll() is None:
            summary = read_summary(directory)
            if summary and (summary["failures"] or summary["table"]["is_complete"]):
                campaign.terminate()
                campaign.wait()
                return summary
            time.sleep(POLL_S)
    return read_summary(directory)


def problems_of(store: str, summary: dict[str, Any], floor: int) -> Iterator[str]:
    if store == UNSAFE:
        if not summary["failures"]:
            yield "is unsafe, but the search found nothing"
    elif summary["failures"]:
        yield "broke a rule"
    elif not summary["table"]["is_complete"]:
        yield "has an incomplete table"
    elif summary["table"]["filled"] < floor:
        yield f"filled fewer than {floor} cells"


@click.command(help=__doc__)
@click.argument("stores", nargs=-1, required=True, type=click.Choice(Store.settings["store"]))
@click.option("--floor", default=1, show_default=True, help="Fail if a sound store fills fewer cells.")
def main(stores: tuple[str, ...], floor: int) -> None:
    problems = []
    for store in stores:
        directory = ROOT / "store/tables" / store
        summary = search(store, directory)
        if not summary:
            problems.append(f"{store} did not run; see {directory / 'campaign.err'}")
            continue
        table = summary["table"]
        cells = f"{table['filled']} of {table['cells']} cells at {table['steps']} steps"
        click.echo(f"{store}: {cells}, in {summary['processor_s']:.0f} processor seconds")
        problems += [f"{store} {problem}; see {directory}" for problem in problems_of(store, summary, floor)]
    if problems:
        raise click.ClickException("\n".join(problems))


if __name__ == "__main__":
    main()
