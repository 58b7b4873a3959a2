"""``python -m benchmarks.yardstick``: score the search of a user's Paxos on mutants that nobody chose.

The mutants are mechanical edits of a Multi-Paxos on UDP and of a Raft on TCP. A simulator proves their harm, and is the
peer with which the search is compared.
"""

from collections import Counter
from pathlib import Path

import click

from benchmarks.yardstick import draws, scores
from benchmarks.yardstick.program import PROGRAMS
from benchmarks.yardstick.simulator import Harm, simulate

FOLDER = click.Path(file_okay=False, resolve_path=True, path_type=Path)
GROUPS = len(PROGRAMS) * len(Harm)


@click.group(help=__doc__)
def main() -> None:
    pass


@main.command()
@click.option("--runs", type=click.IntRange(min=1), default=5000, show_default=True, help="Runs of each program.")
def check(runs: int) -> None:
    """Fail if the simulator sees harm in an unedited program."""
    for program in PROGRAMS.values():
        code = program.load()
        for seed in range(runs):
            if harm := simulate(code, seed):
                raise click.ClickException(f"the unedited {program.name} fails with seed {seed}: {harm}")
        click.echo(f"{program.name}: no harm in {runs} simulated runs")


@main.command()
@click.argument("folder", type=FOLDER)
@click.option(
    "--mutants", type=click.IntRange(min=GROUPS), default=40, show_default=True, help="For both programs together."
)
@click.option("--seed", type=int, required=True)
@click.option("--exclude", type=FOLDER, multiple=True, help="Leave out the mutants of this earlier draw.")
def draw(folder: Path, mutants: int, seed: int, exclude: tuple[Path, ...]) -> None:
    """Draw mutants into FOLDER, without showing them. Repeat the command to continue an interrupted draw.

    Half of them are stalls. None fails without a fault, or in more than a third of the simulated runs.
    """
    if mutants % GROUPS:
        raise click.UsageError(f"--mutants must be a multiple of {GROUPS}, so that programs and kinds get equal shares")
    if (folder / "draw.json").exists():
        raise click.UsageError(f"{folder} already has a draw; name another folder")
    excluded = [candidate for other in exclude for candidate in draws.read_draw(other).values()]
    draws.draw(folder, mutants // GROUPS, seed, excluded)
    candidates = draws.read_lines(folder / "candidates.jsonl", draws.Candidate)
    outcomes = Counter(candidate.simulated.outcome for candidate in candidates)
    click.echo(
        f"simulated {len(candidates)}: " + ", ".join(f"{count} {name}" for name, count in outcomes.most_common())
    )
    click.echo(_peer(list(draws.read_draw(folder).values())))


@main.command()
@click.argument("folder", type=FOLDER)
@click.option("--seed", type=int, default=0, show_default=True, help="The seed of the searches.")
@click.option("--budget", type=click.IntRange(min=1), default=45, show_default=True, help="Processor seconds for each.")
@click.option(
    "--torture",
    type=click.Path(exists=True, dir_okay=False, executable=True, resolve_path=True, path_type=Path),
    help="Score this command, such as that of a release.  [default: this checkout]",
)
@click.option("--only", multiple=True, help="Search only this mutant or control, such as raft-03 or raft-control.")
@click.option("--floor", type=int, default=0, help="Fail if fewer mutants are found.")
@click.option("--jobs", type=click.IntRange(min=1), default=1, show_default=True, help="Searches at a time.")
def score(
    folder: Path, seed: int, budget: int, torture: Path | None, only: tuple[str, ...], floor: int, jobs: int
) -> None:
    """Search each mutant in FOLDER, and the unedited programs as controls. Fail if a control does not pass.

    Results are appended to FOLDER/scores.jsonl. They are used again for the same command, commit, seed and budget, so delete
    that file after an edit that you have not committed.
    """
    drawn = draws.read_draw(folder)
    names = [*(f"{program}-control" for program in PROGRAMS), *drawn]
    if unknown := set(only) - set(names):
        raise click.UsageError(f"the draw has no {min(unknown)}; choose from {', '.join(names)}")
    results = []
    click.echo(f"{'':14}{'kind':8}{'simulator: runs per failure, time':35}{'search: verdict, time, runs, rule':60}edit")
    for result in scores.score(folder, only or names, scores.Setting.of(torture, seed, budget), jobs):
        click.echo(_row(result, drawn.get(result.name)))
        results.append(result)
    mutants = [result for result in results if result.name in drawn]
    for harm in Harm:
        click.echo(f"{harm}: {_tally([result for result in mutants if drawn[result.name].simulated.outcome == harm])}")
    click.echo(f"all: {_tally(mutants)}")
    click.echo(_peer([drawn[result.name] for result in mutants]))
    for result in results:
        if result.name not in drawn and result.verdict != "PASS":
            raise click.ClickException(f"{result.name} is not edited, but did not pass; see {folder / 'store'}")
    if sum(result.verdict == "FAIL" for result in mutants) < floor:
        raise click.ClickException(f"the search has found fewer mutants than the floor of {floor}")


def _row(result: scores.Score, mutant: draws.Candidate | None) -> str:
    search = f"{result.verdict:12} {result.processor_s:4.0f} s {result.runs:4}  {result.rule}"
    if not mutant:
        return f"{result.name:57}{search}".rstrip()
    simulated = mutant.simulated
    cost = f"{simulated.runs / len(simulated.failing_seeds):5.0f} {simulated.first_failure_s:6.2f} s"
    return f"{result.name:14}{simulated.outcome:8}{cost:35}{search:60}{mutant.edit}"


def _tally(results: list[scores.Score]) -> str:
    found = sum(result.verdict == "FAIL" for result in results)
    processor_s = sum(result.processor_s for result in results)
    return f"the search found {found} of {len(results)} in {processor_s:.0f} processor seconds"


def _peer(mutants: list[draws.Candidate]) -> str:
    runs = sum(mutant.simulated.failing_seeds[0] + 1 for mutant in mutants)
    processor_s = sum(mutant.simulated.first_failure_s for mutant in mutants)
    return f"the simulator, which chose them, found all {len(mutants)} in {runs} runs and {processor_s:.1f} processor seconds"


if __name__ == "__main__":
    main()
