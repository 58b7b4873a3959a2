"""Lists the costly tests that reach the change and fit into the budget, in build/selection/."""

import gc
import re
from pathlib import Path

import click

from harness.errors import UserError
from tools.selection import report
from tools.selection.budget import BUDGET_S, choose, shard
from tools.selection.candidates import collect_costly_tests, costly_tests
from tools.selection.change import find_change
from tools.selection.costs import OUTPUT, TABLE, Costs
from tools.selection.reach import distances, reaches_planted_bugs


def list_for_change(root: Path, base: str, budget_s: float) -> None:
    gc.disable()  # syntax trees have no cycles, and scanning them doubles the time
    change = find_change(root, base)
    reach = distances(root, change)
    tests = costly_tests(collect_costly_tests(root), change, reach, Costs(TABLE))
    choice = choose(tests, budget_s)
    with_bugs = reaches_planted_bugs(reach)
    report.write_lists(choice, with_bugs, OUTPUT)
    summary = "\n".join(report.summary(choice, with_bugs, change.description, budget_s, OUTPUT))
    (OUTPUT / "summary.txt").write_text(f"{summary}\n")
    click.echo("\n".join([*report.details(choice), summary]))


def list_shard(root: Path, text: str) -> None:
    match = re.fullmatch(r"([0-9]+)/([0-9]+)", text)
    if not match or not 1 <= int(match[1]) <= int(match[2]):
        raise UserError(f"{text!r} is not a shard; write K/N with K from 1 to N, such as 2/6")
    everything = collect_costly_tests(root)
    ids = shard(everything, int(match[1]), int(match[2]))
    report.write_tests(ids, OUTPUT / f"shard-{match[1]}-of-{match[2]}.txt")
    click.echo(f"shard {text} has {len(ids)} of the {len(everything)} costly tests")


@click.command(help=__doc__)
@click.option("--base", default="", metavar="COMMIT", help="By default, the commit in .last-release.")
@click.option("--budget", "budget_s", default=BUDGET_S, show_default=True, help="In recorded core seconds, or inf.")
@click.option("--shard", "shard_text", metavar="K/N", help="List this share of all costly tests instead.")
def main(base: str, budget_s: float, shard_text: str | None) -> None:
    OUTPUT.mkdir(parents=True, exist_ok=True)
    try:
        if shard_text is None:
            list_for_change(Path.cwd(), base, budget_s)
        else:
            list_shard(Path.cwd(), shard_text)
    except UserError as error:
        raise click.UsageError(str(error)) from None


if __name__ == "__main__":
    main()
