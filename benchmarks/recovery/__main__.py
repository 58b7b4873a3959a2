"""`python -m benchmarks.recovery [--plans N]`: short faults in clusters that run at 30 to 80 % of a capacity."""

import sys
from collections.abc import Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor
from functools import partial

import click
from rich.console import Console

from benchmarks.children import ROOT
from benchmarks.measure import Report, Table
from benchmarks.recovery import simulated, tcp
from benchmarks.recovery.trial import BACK, NOT_JUDGED, OUTCOMES, OVERLOADED, Trial
from benchmarks.show import print_report
from nemesis.plan import encode_plan

FAILED_PLANS = ROOT / "build" / "recovery"
LEGEND = "late: some windows missed the goal; never: all did; swamped: the resource was full even before the fault."


def simulated_trials(seeds: Sequence[int], jobs: int, all_rules: bool) -> Iterator[Trial]:
    with ProcessPoolExecutor(jobs) as pool:
        for trial in pool.map(partial(simulated.run_trial, all_rules=all_rules), seeds):
            if trial.has_failed or trial.outcome != BACK:
                FAILED_PLANS.mkdir(parents=True, exist_ok=True)
                (FAILED_PLANS / f"{trial.seed}.json").write_bytes(encode_plan(simulated.plan_of(trial.seed)))
            yield trial


def summary(trials: list[Trial]) -> Table:
    resources = sorted({trial.resource for trial in trials})
    groups = {resource: [trial for trial in trials if trial.resource == resource] for resource in resources}
    rows = tuple(_row(name, group) for name, group in (groups | {"all": trials}).items())
    return Table("Service after a short fault", ("capacity", "used", *OUTCOMES, "broke a rule"), rows, (LEGEND,))


def _row(name: str, trials: list[Trial]) -> tuple[str, ...]:
    shares = [trial.utilization for trial in trials if trial.outcome not in (OVERLOADED, NOT_JUDGED)]
    used = f"{min(shares):.0%} to {max(shares):.0%}" if shares else ""
    outcomes = [trial.outcome for trial in trials]
    counts = (*map(outcomes.count, OUTCOMES), sum(bool(trial.rules) for trial in trials))
    return (name, used, *map(str, counts))


@click.command(context_settings={"help_option_names": ["-h", "--help"]})
@click.option("--plans", type=click.IntRange(1), help="The number of plans.  [default: 60; with --tcp, 6]")
@click.option("--seed", type=click.IntRange(0), default=0, show_default=True, help="The seed of the first plan.")
@click.option("--jobs", type=click.IntRange(1), default=1, show_default=True, help="Simulations at a time.")
@click.option("--all-rules", is_flag=True, help="Also check every other rule of the simulator, which is slower.")
@click.option("--tcp", "on_tcp", is_flag=True, help="Use the library's TCP servers in real time: 20 s for each plan.")
def main(plans: int | None, seed: int, jobs: int, all_rules: bool, on_tcp: bool) -> None:
    """Check that throughput and latency return within ten election timeouts after the backlog could have drained.

    The simulated plans that are listed are saved as build/recovery/SEED.json. Exits with 1 if any plan fails.
    """
    if on_tcp and (all_rules or jobs > 1):
        raise click.UsageError("--all-rules and --jobs apply only to the simulator; leave them out with --tcp")
    if plans is None:
        plans = 6 if on_tcp else 60
    seeds = range(seed, seed + plans)
    running = map(tcp.run_trial, seeds) if on_tcp else simulated_trials(seeds, jobs, all_rules)
    trials = []
    for trial in running:
        trials.append(trial)
        if trial.has_failed or trial.outcome != BACK:
            click.echo(str(trial))
    print_report(Report((summary(trials),)), Console())
    sys.exit(int(any(trial.has_failed for trial in trials)))


if __name__ == "__main__":
    main()
