"""`torture run`: one run, or a campaign, in real time."""

from pathlib import Path
from pkgutil import resolve_name
from typing import Any

import click

from harness.api.listener import Interrupted
from harness.commands.help import Command
from harness.commands.options import (
    FILE,
    Choice,
    Duration,
    Name,
    Rate,
    api_options,
    backend_option,
    deployment_option,
    jobs_option,
    json_option,
    mutant_option,
    option_group,
    reads_option,
    settings_option,
    store_option,
    strategy_names,
    system_option,
)
from harness.commands.output import emit
from harness.commands.progress import Terminal
from harness.errors import UserError
lazy from harness.api.explaining import explain_traced_run
lazy from harness.api.options import fault_kinds
lazy from harness.api.running import run
lazy from harness.campaigns.tally import CampaignResult
lazy from harness.commands.campaign_output import campaign_summary, print_campaign
lazy from harness.commands.run_output import print_verdict, summary
lazy from harness.runs.result import RunResult
lazy from nemesis.plan.validation import is_name


class FaultKinds(click.ParamType[tuple[str, ...]]):
    """A comma-separated list of fault kinds, or ``none``."""

    name = "kinds"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> tuple[str, ...]:
        try:
            return fault_kinds(value)
        except UserError as error:
            self.fail(str(error), param, ctx)


class DirectoryName(click.ParamType[str]):
    name = "text"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> str:
        if not is_name(value):
            self.fail(f"{value!r} cannot name a directory; use letters, digits, '.', '_' and '-'", param, ctx)
        return str(value)


# The options that `torture simulate` has too.
plan_options = option_group(
    system_option,
    settings_option,
    click.option(
        "--workload",
        metavar="NAME|FILE.py",
        help="What the clients do; see `torture list workloads`.  "
        "[default: the first that the system's clients support]",
    ),
    click.option(
        "--faults",
        type=FaultKinds(),
        metavar="KIND,…",
        help="Generate only these kinds of fault, or none.  [default: those of the strategy; for your own system, "
        "all but corrupt, with wipe only for joins and client_reset only for a specification]",
    ),
    click.option(
        "--strategy",
        type=Name("strategy", strategy_names),
        help="The strategy that generates the faults; see `torture list strategies`.  [default: depends on the system]",
    ),
    click.option(
        "--plan", type=FILE, help="Run this plan instead of generating one. With --system, a list of faults is enough."
    ),
    click.option(
        "--checker",
        "checkers",
        metavar="FILE.py:NAME",
        multiple=True,
        help="Also check each run with this function or Checker class. May be repeated.",
    ),
)
campaign_options = option_group(
    click.option(
        "--known",
        type=click.Path(path_type=Path),
        metavar="FILE",
        help="Count the findings that this file lists, but do not fail on them.",
    ),
    click.option("--cluster", metavar="ADDRESS", help="Run the campaign on this Dask scheduler's workers."),
    click.option(
        "--continue",
        "resume",
        type=click.Path(exists=True, file_okay=False, path_type=Path),
        help="Continue this campaign, with its findings, its options and what its search has learned, at the next seed.",
    ),
    click.option(
        "--inherit-options/--no-inherit-options",
        default=True,
        help="With --continue: whether to take over the options that you do not give.",
    ),
)
load_options = option_group(
    click.option("--nodes", type=click.IntRange(1, 15), help="Number of nodes.  [default: usually 3]"),
    click.option("--clients", type=click.IntRange(1, 10_000), help="Number of clients."),
    click.option("--rate", type=Rate(), help="Operations per second; 0: as fast as the system answers."),
    click.option("--keys", type=click.IntRange(1, 10_000_000), help="Number of keys."),
    click.option("--mix", metavar="F=SHARE,…", help="Share of each operation, such as read=0.9,write=0.1."),
)
paxos_options = option_group(deployment_option, reads_option, mutant_option)


SUMMARY = "harness.commands.make_torture.driver:torture_system"
"""It runs this command and `torture simulate` as its parts."""
SECTIONS = {
    "System": "--system --set --nodes --backend --checker",
    "Load": "--workload --clients --rate --keys --mix",
    "Faults": "--duration --faults --strategy --seed --plan",
    "Campaign (many runs)": "--runs --for --jobs --known --continue --inherit-options --cluster",
    "Built-in Paxos": "--mutant --deployment --reads --value-bytes --disk",
}
NEEDS = {"--continue": "--inherit-options --no-inherit-options"}
EXAMPLES = {
    "Check your setup, without faults.": "torture run --system my_store.py --faults none",
    "Kill and partition five nodes.": "torture run --system my_store.py --nodes 5 --faults kill,partition",
    "Test the built-in Paxos for a minute.": "torture run",
}


@click.command(cls=Command, sections=SECTIONS, examples=EXAMPLES, needs=NEEDS)
@plan_options
@click.option("--duration", type=Duration(), help="How long the load and the faults last.  [default: 30s; Paxos: 60s]")
@click.option("--seed", type=int, help="Seed of the plan; in a campaign, of the first one.  [default: from the clock]")
@backend_option("the system's real-time backend")
@click.option("--runs", type=click.IntRange(1), help="Run a campaign of this many seeds.")
@click.option("--for", "time_limit", type=Duration(), help="Run a campaign that ends after this time.")
@jobs_option(None, "1")
@campaign_options
@load_options
@click.option("--name", type=DirectoryName(), help="Folder of the run in the store.  [default: the system's name]")
@paxos_options
@click.option("--value-bytes", type=click.IntRange(1, 65_536), help="Size of the written values.")
@click.option("--disk", type=Choice(["disk", "memory"]), help="Where the nodes keep their logs.  [default: disk]")
@click.option(
    "--summary",
    is_flag=True,
    help="Test your system as `make torture` does: search in virtual time (--for, default 1m), run real processes "
    "(--duration), and show both on one screen and in summary.html.",
)
@store_option
@json_option
def command(as_json: bool, summary: bool = False, **options: Any) -> int:
    """Run a system under faults in real time, check what its clients saw, and write a report.

    Clients send requests while nodes are killed, paused and partitioned, and lose power. With --runs or --for, this is
    repeated for many seeds and the failures are grouped by rule. Ctrl-C stops the nodes and keeps the results so far.
    """
    if summary:
        return int(resolve_name(SUMMARY)(click.get_current_context()))
    seconds = options["time_limit"] and options["time_limit"] / 1e9
    with Terminal(quiet=as_json, runs=options["runs"], seconds=seconds) as terminal:
        try:
            result = perform(terminal, **options)
        except KeyboardInterrupt:
            if terminal.recorded is not None:
                click.echo(f"\nthe record is complete; check it with: torture check {terminal.recorded}", err=True)
            raise
    if as_json:
        emit(json_summary(result, terminal.warnings))
    elif isinstance(result, RunResult):
        print_verdict(result.results, result.directory, terminal.warnings)
    else:
        print_campaign(result, terminal.warnings)
    return int(result.exit_code)


def perform(terminal: Terminal, **options: Any) -> RunResult | CampaignResult:
    """Do the command's work, in its click context. After an interrupt, returns the partial result if there is one."""
    try:
        result: RunResult | CampaignResult = run(listener=terminal, **api_options(options))
        if isinstance(result, RunResult):
            explain_traced_run(result, terminal)
    except Interrupted as interrupt:
        partial_result: RunResult | CampaignResult = interrupt.result
        return partial_result
    return result


def json_summary(result: RunResult | CampaignResult, warnings: list[str]) -> dict[str, Any]:
    fields = summary(result.results, result.directory) if isinstance(result, RunResult) else campaign_summary(result)
    return fields | {"warnings": warnings}
