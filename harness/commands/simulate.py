"""`torture simulate`: a campaign in virtual time."""

from typing import Any

import click

from harness.commands.options import (
    Duration,
    Rate,
    api_options,
    cluster_option,
    continue_option,
    deployment_option,
    jobs_option,
    json_option,
    mutant_option,
    reads_option,
    settings_option,
    store_option,
    strategy_option,
    system_option,
)
from harness.commands.output import emit
from harness.commands.progress import Terminal
from harness.commands.run import faults_option, mix_option, plan_option, workload_option
from harness.errors import UserError


@click.command()
@system_option
@settings_option
@click.option("--runs", type=click.IntRange(1), help="Number of runs.  [default without --for: 100; Paxos: 1000]")
@click.option("--for", "time_limit", type=Duration(), help="Start no run after this much real time.")
@click.option("--fail-fast", is_flag=True, help="Start no run after the first failure.")
@jobs_option(None, "one for each core")
@cluster_option
@continue_option
@workload_option
@faults_option
@click.option("--duration", type=Duration(), help="Virtual time of load and faults in each run.")
@click.option("--settle", type=Duration(), help="Virtual time that the system may take to recover.")
@strategy_option
@click.option("--seed", type=int, help="Seed of the first run; the others count up from it.  [default: 0]")
@plan_option
@click.option("--nodes", type=click.IntRange(1, 15), help="Number of nodes.")
@click.option("--clients", type=click.IntRange(1, 10_000), help="Number of clients.")
@click.option("--rate", type=Rate(), help="Operations per second.")
@click.option("--keys", type=click.IntRange(1, 10_000_000), help="Number of keys.")
@mix_option
@deployment_option
@reads_option
@click.option("--repeat-all", is_flag=True, help="Run every plan twice and compare digests, not only a sample.")
@click.option(
    "--hang",
    type=Duration(),
    help="Built-in Paxos: fail a run that takes longer than this in real time.  [default: 60s]",
)
@click.option(
    "--lockstep",
    type=click.IntRange(0),
    default=0,
    help="Built-in Paxos: also run this many of the plans on real processes, and compare digests.",
)
@mutant_option
@store_option
@json_option
def command(lockstep: int, as_json: bool, **options: Any) -> int:
    """Run a system under many fault plans in virtual time, on all cores.

    Failures are grouped by rule. The first of each group is kept with its report, and `torture replay` repeats it exactly.
    Ctrl-C keeps the results so far. Sizes and durations that you do not set are chosen by the system and the strategy.
    """
    from harness.api.listener import Interrupted
    from harness.api.running import simulate
    from harness.commands.campaign_output import campaign_summary, print_campaign
    from harness.systems.find import DEFAULT_SYSTEM

    if lockstep and (options["system"] not in (None, DEFAULT_SYSTEM) or options["plan"] is not None):
        raise UserError("--lockstep works only with generated plans of the built-in Paxos, not with --system or --plan")
    given = api_options(options)
    seconds = options["time_limit"] and options["time_limit"] / 1e9
    with Terminal(quiet=as_json, runs=options["runs"], seconds=seconds) as terminal:
        try:
            result = simulate(listener=terminal, **given)
        except Interrupted as interrupt:
            result = interrupt.result
    confirmed = _confirm_in_lockstep(given, lockstep) if lockstep and not result.interrupted else 0
    if as_json:
        emit(campaign_summary(result) | {"confirmed_in_lockstep": confirmed, "warnings": terminal.warnings})
    else:
        print_campaign(result, terminal.warnings)
        if confirmed:
            click.echo(f"lockstep   {confirmed} of the plans also ran on real processes, with equal digests")
    return result.exit_code


def _confirm_in_lockstep(given: dict[str, Any], count: int) -> int:
    from harness.api.options import Options, normalized
    from harness.paxos.confirm import confirm_in_lockstep
    from harness.paxos.planning import simulated_tasks

    make = simulated_tasks(normalized({name: given[name] for name in given.keys() & Options.__annotations__.keys()}))
    first = given.get("seed", 0)
    return len(confirm_in_lockstep(map(make, range(first, first + count))))
