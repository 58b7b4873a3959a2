"""`torture compare`: compare two revisions of the code, or two sets of recorded runs."""

from __future__ import annotations

from pathlib import Path

import click
import msgspec

from harness.commands.gate_output import finish
from harness.commands.options import Duration, emit, jobs_option, json_option, only_with


@click.command()
@click.argument("base", required=False)
@click.argument("head", required=False)
@click.option(
    "--pairs", type=click.IntRange(5, 200), default=32, show_default=True, help="Number of pairs of real-time runs."
)
@click.option("--duration", type=Duration(), default="1s", show_default=True, help="Length of each real-time run.")
@click.option(
    "--virtual/--no-virtual",
    default=True,
    show_default=True,
    help="Compare in virtual time. This determines the exit code.",
)
@click.option("--wall/--no-wall", default=True, show_default=True, help="Compare real-time runs.")
@click.option(
    "--hard-wall", is_flag=True, help="Also fail if the real-time runs are worse; by default they are only advisory."
)
@click.option(
    "--plans",
    type=click.Path(path_type=Path, dir_okay=False, exists=True),
    help="Plans to compare in virtual time.  [default: the plans of `torture gate`]",
)
@click.option(
    "--salts",
    type=click.IntRange(1, 100),
    default=3,
    show_default=True,
    help="How often to run each plan, with different random delays.",
)
@jobs_option(2, note=" (virtual time)")
@click.option(
    "--calibrate",
    "runs",
    type=click.IntRange(8),
    help="Instead of comparing, make this many real-time runs and measure false alarms and statistical power.",
)
@click.option(
    "--runs-file",
    type=click.Path(path_type=Path, dir_okay=False),
    help="With --calibrate: save the runs in this file, and reuse those already in it.",
)
@click.option(
    "--comparisons",
    type=click.IntRange(1),
    default=1000,
    show_default=True,
    help="With --calibrate: number of comparisons.",
)
@click.option(
    "--out",
    type=click.Path(path_type=Path, file_okay=False),
    default=Path("store/compare"),
    show_default=True,
    help="Where to write the reports.",
)
@json_option
def command(
    base: str | None,
    head: str | None,
    pairs: int,
    duration: int,
    virtual: bool,
    wall: bool,
    hard_wall: bool,
    plans: Path | None,
    salts: int,
    jobs: int,
    runs: int | None,
    runs_file: Path | None,
    comparisons: int,
    out: Path,
    as_json: bool,
) -> int:
    """Compare HEAD with BASE: violations, metrics in virtual time, and real-time performance.

    BASE and HEAD are git revisions of this project (`.` is the working tree); each runs the built-in Paxos in its own
    worktree. They can also be recordings of any system: two baselines from `torture gate`, two run directories, or two
    directories of runs. With a single run on each side, the result is inconclusive. The exit codes are those of `torture
    gate`.
    """
    from harness.regression.compare import compare_recorded, compare_revisions, recorded

    def say(text: str) -> None:
        if not as_json:
            click.echo(f"  {text}", err=True)

    if runs is not None:
        if base is not None:
            raise click.UsageError("--calibrate compares the working tree with itself; leave BASE and HEAD out")
        return _calibrate(runs, runs_file, duration, pairs, comparisons, as_json)
    only_with("--calibrate", False, "runs_file", "comparisons")
    if base is None or head is None:
        raise click.UsageError("name BASE and HEAD: two revisions, baselines, or directories of runs")
    if not virtual and not wall:
        raise click.UsageError("--no-virtual and --no-wall leave nothing to compare")
    sides = recorded(Path(base)), recorded(Path(head))
    if sides[0] is not None and sides[1] is not None:
        result = compare_recorded(base, sides[0], head, sides[1], hard_wall=hard_wall)
    else:
        from harness.regression.gate import PLANS

        result = compare_revisions(
            base,
            head,
            Path.cwd(),
            pairs=pairs,
            duration_ns=duration,
            plans=plans or PLANS,
            salts=salts,
            virtual=virtual,
            wall=wall,
            hard_wall=hard_wall,
            jobs=jobs,
            say=say,
        )
    return finish(result, out, as_json)


def _calibrate(runs: int, runs_file: Path | None, duration_ns: int, pairs: int, comparisons: int, as_json: bool) -> int:
    from harness.devtools.calibration import calibrate_wall, table
    from harness.regression.compare import repeated_runs

    def say(text: str) -> None:
        if not as_json:
            click.echo(f"  {text}", err=True)

    figures = repeated_runs(Path.cwd(), runs, duration_ns, say, runs_file)
    found = calibrate_wall(figures, pairs=pairs, comparisons=comparisons)
    if as_json:
        told = {"verdict": "PASS", "exit_code": 0, "run_directory": None, "runs": msgspec.to_builtins(figures)}
        emit(told | msgspec.to_builtins(found))
    else:
        click.echo(table(found))
    return 0
