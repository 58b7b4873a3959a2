"""``python -m benchmarks.search``: score the search on real bugs, compare two searches, or time real findings."""

import os
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import click

from benchmarks.children import ROOT
from benchmarks.search import tables
from benchmarks.search.ablations import ABLATIONS, copy_without
from benchmarks.search.campaigns import read_runs, run_campaign, tree_of
from benchmarks.search.findings import planted, row_and_control, time_to_finding
from benchmarks.search.floors import floor
from benchmarks.search.rates import mean_ratio
from benchmarks.search.releases import releases, score_revision
from harness.devtools.revisions import run_python

CAMPAIGN_S = 300
SEEDS_APART = 1000
DIRECTORY = click.Path(exists=True, file_okay=False, path_type=Path)
MECHANISM = click.Choice(list(ABLATIONS))


@click.group(help=__doc__)
def main() -> None:
    pass


main.add_command(floor)
main.add_command(releases)
main.add_command(score_revision)


@main.command()
@click.option("--before", default=str(ROOT), help="A Git revision, or a directory.  [default: this tree]")
@click.option("--after", default=str(ROOT), help="The same for the other side.")
@click.option("--before-options", default="", help="Further options of `torture simulate`, such as '--rate 50'.")
@click.option("--after-options", default="", help="The same for the other side.")
@click.option("--without", multiple=True, type=MECHANISM, help="Switch this mechanism off on the side --after.")
@click.option("--minutes", default=10.0, show_default=True, help="Each side runs on one core for this long.")
@click.option("--seed", default=10_000, show_default=True)
@click.option("--at-least", type=float, help="Fail unless the intervals of both mean ratios lie above this.")
@click.option("--out", type=click.Path(path_type=Path), help="Keep the campaigns in this new directory.")
def compare(
    without: tuple[str, ...], minutes: float, seed: int, at_least: float | None, out: Path | None, **sides: str
) -> None:
    """Run two searches side by side on the correct server, and compare how often they trigger each bug."""
    if out and out.exists():
        raise click.UsageError(f"--out {out} exists already")
    campaigns = max(1, round(60 * minutes / CAMPAIGN_S))
    with tempfile.TemporaryDirectory() as scratch:
        directory = (out or Path(scratch, "campaigns")).resolve()
        trees = {side: tree_of(sides[side], Path(scratch, side)) for side in ("before", "after")}
        if without:
            trees["after"] = copy_without(trees["after"], without, Path(scratch, "without"))

        def run_side(side: str, first_seed: int) -> None:
            for number in range(campaigns):
                own_seed = first_seed + number * SEEDS_APART
                own = directory / side / str(own_seed)
                run_campaign(trees[side], sides[f"{side}_options"], own_seed, 60 * minutes / campaigns, own)

        click.echo(f"Running both sides for {minutes:g} minutes.", err=True)
        with ThreadPoolExecutor() as threads:
            # Under the same seeds, a revision would trivially equal itself.
            list(threads.map(run_side, trees, (seed, seed + campaigns * SEEDS_APART)))
        before, after = read_runs(directory / "before"), read_runs(directory / "after")
    click.echo(tables.comparison(before, after))
    for name, bugs in tables.GROUPS.items():
        if at_least is not None and mean_ratio(before, after, bugs).low < at_least:
            raise click.ClickException(f"{name} may be triggered less than {at_least:g} times as often as before")


@main.command()
@click.argument("first", type=DIRECTORY)
@click.argument("second", type=DIRECTORY, required=False)
def show(first: Path, second: Path | None) -> None:
    """Show which parts triggered which bugs in a side that --out has kept, such as OUT/after, or compare two sides."""
    runs = read_runs(first)
    if second:
        click.echo(tables.comparison(runs, read_runs(second)))
    else:
        click.echo(f"{tables.by_part(runs)}\n\n{tables.reached_and_triggered(runs)}")


@main.command()
@click.argument("bugs", nargs=-1)
@click.option("--system", help="Instead of a named bug: a system with a bug, as `torture simulate` takes it.")
@click.option("--control", help="The same system without that bug.")
@click.option("--limit", default=300, show_default=True, help="Processor seconds for each search.")
@click.option("--trials", default=1, show_default=True, help="Searches for each bug, with different seeds.")
@click.option("--first-trial", default=1, show_default=True, help="Trial N starts at the seed N000.")
@click.option("--without", multiple=True, type=MECHANISM, help="Switch this mechanism of the search off.")
def findings(bugs: tuple[str, ...], without: tuple[str, ...], **options: Any) -> None:
    """Switch each bug on, and search until it is found. Fails if most trials miss a bug.

    BUGS are planted bugs of the example Raft server, or rows of harness/devtools/known_bugs/rows.toml.
    """
    system, control = options["system"], options["control"]
    if bool(system) != bool(control) or not (bugs or system):
        raise click.UsageError("name a bug, or give both --system and --control")
    if without:
        sys.exit(_findings_without(without, bugs, options))
    subjects = {bug: row_and_control(bug) for bug in bugs}
    if system:
        subjects[system] = (planted(system), planted(control))
    numbers = range(options["first_trial"], options["first_trial"] + options["trials"])
    missed = []
    for name, (row, control_row) in subjects.items():
        found = 0
        for number in numbers:
            trial = time_to_finding(row, control_row, number, options["limit"])
            found += bool(trial.rule)
            outcome = f"{trial.rule} after" if trial.rule else "not found in"
            click.echo(f"{name}, trial {number}: {outcome} {trial.cpu_s:.0f} s and {trial.runs} runs")
        if 2 * found <= len(numbers):
            missed.append(name)
    if missed:
        raise click.ClickException(f"most trials missed {', '.join(missed)}")


def _findings_without(mechanisms: tuple[str, ...], bugs: tuple[str, ...], options: dict[str, Any]) -> int:
    """Run ``findings`` from a copy of this tree that lacks the mechanisms. Returns its exit code."""
    words = [f"--{name.replace('_', '-')}={value}" for name, value in options.items() if value is not None]
    with tempfile.TemporaryDirectory() as scratch:
        tree = copy_without(ROOT, mechanisms, Path(scratch))
        command = ["-m", "benchmarks.search", "findings", *words, *bugs]
        path = os.pathsep.join(filter(None, [str(tree), os.environ.get("PYTHONPATH")]))
        return run_python(tree, command, {"PYTHONPATH": path}).returncode


if __name__ == "__main__":
    main()
