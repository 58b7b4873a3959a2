"""``python -m benchmarks.schedules``: compare designs of the search for a user's Paxos.

`mistakes` plays the search's plans on modelled programs, about thirty times faster than the product would. Confirm what it
shows with ``benchmarks.own_paxos``. `states` runs the product itself on the example Paxos.
"""

import tempfile
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from statistics import mean
from unittest import mock

import click

import harness
from benchmarks.schedules.ablation import losses
from benchmarks.schedules.campaign import first_violation, runs_of
from benchmarks.schedules.subjects import SUBJECTS
from nemesis.faults import Fault
from nemesis.strategies.explored import Explored

BUDGET_S = 60
RUNS = 12
EXAMPLE = Path(__file__).with_name("example_with_votes.py")

seeds_option = click.option("--seed", "seeds", type=int, multiple=True, default=(104, 2701), show_default=True)
steering_option = click.option(
    "--steering/--no-steering", default=True, help="Prefer the families that reach new states."
)


@click.group(help=__doc__)
def main() -> None:
    pass


@main.command()
@seeds_option
@steering_option
@click.option("--only", multiple=True, help="Search only where PROGRAM:MISTAKE contains this.")
def mistakes(seeds: tuple[int, ...], steering: bool, only: tuple[str, ...]) -> None:
    """Search for each modelled mistake, for what would be a processor minute."""
    costs_s = []
    found = 0
    for subject in SUBJECTS:
        for mistake in subject.mistakes:
            name = f"{subject.name}:{mistake}"
            if only and not any(part in name for part in only):
                continue
            runs = [first_violation(runs_of(subject, mistake, seed, is_steered=steering), BUDGET_S) for seed in seeds]
            click.echo(f"{name:42}" + "".join(f"{run.cost_s:5.0f} s" if run else " missed" for run in runs))
            costs_s += [run.cost_s if run else BUDGET_S for run in runs]
            found += sum(run is not None for run in runs)
    if not costs_s:
        raise click.UsageError("--only matches no mistake")
    click.echo(f"{found} of {len(costs_s)} found; {mean(costs_s):.1f} s on average, with {BUDGET_S} s for a miss")


@main.command()
@seeds_option
def variations(seeds: tuple[int, ...]) -> None:
    """Show what the search loses without each variation of a chain."""
    for loss in losses(seeds, BUDGET_S):
        pairs = zip(loss.finds, loss.costs_s, strict=True)
        missed = [f"{find.subject.name}:{find.mistake}" for find, cost_s in pairs if cost_s is None]
        with_s = sum(find.cost_s for find in loss.finds)
        without_s = sum(cost_s or BUDGET_S for cost_s in loss.costs_s)
        line = f"{loss.variation:32}{len(loss.finds):3} finds in {with_s:4.0f} s; without it {without_s:4.0f} s"
        click.echo(f"{line}, missing {', '.join(missed)}" if missed else line)


def bare_states(states: Iterable[str]) -> set[tuple[str, ...]]:
    """The promises and votes alone, without restarts and decisions."""
    return {tuple(sorted(state.replace("*", "").replace("!", "").split("|"))) for state in states}


@main.command()
@seeds_option
@steering_option
def states(seeds: tuple[int, ...], steering: bool) -> None:
    """Count the states of the example's three acceptors in twelve runs."""
    add = Explored.add
    reached: set[str] = set()

    def observe(
        explored: Explored, faults: Sequence[Fault], states: Mapping[str, int], counts: Mapping[str, int], calls: int
    ) -> None:
        add(explored, faults, states, counts, calls)
        reached.update(states)
        if not steering:
            explored.progress.yields.clear()

    for seed in seeds:
        reached.clear()
        with mock.patch.object(Explored, "add", observe), tempfile.TemporaryDirectory() as store:
            result = harness.simulate(EXAMPLE, runs=RUNS, seed=seed, jobs=1, store=store)
        bare = len(bare_states(reached))
        click.echo(f"seed {seed}: {result.verdict}, {bare} states, or {len(reached)} with restarts and decisions")


if __name__ == "__main__":
    main()
