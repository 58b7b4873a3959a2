"""``python -m benchmarks.stores STORE …``: search each store until its table is complete, and print what that took.

It fails if a run breaks a rule, or if a table stays incomplete. The campaigns are kept in store/tables/.
"""

import json
import shutil
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import click

from benchmarks.children import ROOT, Children
from benchmarks.stores.system import Store

OPTIONS = (
    "--system=benchmarks/stores/system.py",
    "--jobs=1",
    "--seed=1",
    "--for=20m",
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
    """Return the first summary whose table is complete, or else the last one."""
    shutil.rmtree(directory, ignore_errors=True)
    directory.mkdir(parents=True)
    command = [sys.executable, "-m", "harness", "simulate", *OPTIONS, f"--set=store={store}", f"--store={directory}"]
    with Children() as children:
        campaign = children.start(command, directory / "campaign.err", stdout=subprocess.DEVNULL)
        while campaign.poll() is None:
            summary = read_summary(directory)
            if summary and summary["table"]["is_complete"]:
                campaign.terminate()
                campaign.wait()
                return summary
            time.sleep(POLL_S)
    return read_summary(directory)


@click.command(help=__doc__)
@click.argument("stores", nargs=-1, required=True, type=click.Choice(Store.settings["store"]))
def main(stores: tuple[str, ...]) -> None:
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
        if summary["failures"]:
            problems.append(f"{store} broke a rule; see {directory}")
        if not table["is_complete"]:
            problems.append(f"the table of {store} is incomplete; see {directory}")
    if problems:
        raise click.ClickException("\n".join(problems))


if __name__ == "__main__":
    main()
