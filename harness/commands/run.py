"""`torture run`: the main job on real processes."""

from __future__ import annotations

import shutil
import time
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

import click

from harness.commands.options import (
    Choice,
    Duration,
    Name,
    Rate,
    asked_for,
    deployment_for,
    deployment_option,
    emit,
    json_option,
    mutant_option,
    only_with,
    plant_of,
    reads_option,
    store_option,
    strategy_names,
)
from harness.commands.system_plan import note_unsupported, system_plan
from harness.errors import UserError
from harness.systems.find import OURS

if TYPE_CHECKING:
    from harness.record.results import Results
    from harness.runs.run import Status
    from nemesis.plan import Deployment, Plan

PLAIN_EVERY_S = 5.0
LARGE_STATE_BYTES = 1 << 20
"""With a larger state the tiny pages that strategies draw are not used: nobody could catch up with them."""
SEEDS_TRIED = 50
"""How many plans are drawn until one has a fault of the kinds asked for, if the user names no seed."""


class FaultKinds(click.ParamType[tuple[str, ...]]):
    """Kinds of fault, with commas between them; ``none`` is no kind."""

    name = "kinds"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> tuple[str, ...]:
        from nemesis.faults import KINDS

        if isinstance(value, tuple):
            return value
        if value == "none":
            return ()
        kind = Name("kind of fault", lambda: [*KINDS, "none"])
        kinds = tuple(kind.convert(one.strip(), param, ctx) for one in value.split(","))
        if "none" in kinds:
            self.fail("'none' means no fault; give it alone", param, ctx)
        return kinds


class DirectoryName(click.ParamType[str]):
    """Becomes the name of one directory of the store."""

    name = "text"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> str:
        from nemesis.checks import is_name

        if not is_name(value):
            self.fail(f"{value!r} cannot name a directory; use letters, digits, '.', '_' and '-'", param, ctx)
        return str(value)


@click.command()
@click.option(
    "--plan", "plan_file", type=click.Path(path_type=Path, dir_okay=False), help="Run this plan instead of making one."
)
@click.option(
    "--system",
    metavar="NAME|FILE.py",
    help="Torture this program instead of our Paxos: a name of `torture list systems`, or a file of your own (`torture init`"
    " writes one). Further words are passed on to every node.",
)
@click.option(
    "--set",
    "settings",
    metavar="NAME=VALUE",
    multiple=True,
    help="A setting of that system, such as reads=replica; `torture list systems` has them all. May be given more than once.",
)
@click.option(
    "--workload",
    metavar="NAME|FILE.py",
    help="What clients ask for: a name of `torture list workloads`; of our own cluster register, plain-register, set, append, "
    "txn-register, bank, counter, unique-ids, queue or fifo-queue. Default: the first that they can serve.",
)
@click.option(
    "--strategy",
    type=Name("strategy", strategy_names),
    default="torture",
    show_default=True,
    help="What makes the plan.",
)
@click.option("--seed", type=int, default=None, help="Seed of the plan. Default: the clock.")
@deployment_option
@reads_option
@click.option(
    "--nodes", type=click.IntRange(1, 15), help="Replicas, or acceptors in the classic deployment.  [default: 3]"
)
@click.option("--duration", type=Duration(), default="60s", show_default=True, help="Load and faults last this long.")
@click.option(
    "--faults",
    "kinds",
    type=FaultKinds(),
    metavar="KIND,…",
    help="Only these kinds of fault (none: no fault). Default: all.",
)
@click.option("--rate", type=Rate(), help="Operations a second intended; 0: as fast as they are answered.")
@click.option("--clients", type=click.IntRange(1, 10_000), help="Logical clients.")
@click.option("--keys", type=click.IntRange(1, 10_000_000), help="Keys of each kind.")
@click.option("--mix", metavar="F=SHARE,…", help="For example read=0.5,write=0.5.")
@click.option(
    "--value-bytes", type=click.IntRange(1, 65_536), help="Size of the values written; longer ones are refused."
)
@click.option("--disk", type=Choice(["disk", "memory"]), help="Where the logs live.  [default: disk]")
@click.option("--name", type=DirectoryName(), help="Name of the test in the store.  [default: torture]")
@mutant_option
@store_option
@json_option
def command(plan_file: Path | None, store: Path, as_json: bool, **options: Any) -> int:
    """Torture a cluster of real processes, judge what was recorded and write the report.

    Clients issue requests while processes are killed, stopped and slowed, links cut and disturbed, and the power fails.
    Everything is healed at the end, also after Ctrl-C.
    """
    from harness.runs.judgement import index_store, judge_run, render
    from harness.runs.run import run_real, with_time_to_settle
    from nemesis.plan import scaled

    only_with("--system", options["system"] not in (None, OURS), "settings")
    plan = _plan(plan_file, options)
    if plan.system is not None:
        note_unsupported(plan)
    asked_ns, given_ns = scaled(plan, plan.timing.scale).settle_ns, with_time_to_settle(plan).settle_ns
    if given_ns > asked_ns:
        click.echo(
            f"note: {asked_ns / 1e9:g} s to settle is too short for real processes; they have {given_ns / 1e9:g} s",
            err=True,
        )
    watch = None if as_json else _Watch(plan)
    try:
        outcome = run_real(plan, store, progress=None if watch is None else watch.show, drawn=plan_file is None)
    finally:
        if watch is not None:
            watch.close()
    if watch is not None:
        click.echo("judging …", err=True)
    warnings: list[str] = []
    try:
        results = judge_run(outcome.directory, warnings, outcome.errors)
        if results.verdict == "PASS":
            shutil.rmtree(outcome.directory / "data", ignore_errors=True)
        warnings += [*render(outcome.directory), *index_store(store)]
    except KeyboardInterrupt:
        click.echo(f"\nthe record is whole; judge it with: torture check {outcome.directory}", err=True)
        raise
    if as_json:
        emit(summary(results, outcome.directory) | {"warnings": warnings})
    else:
        print_verdict(results, outcome.directory, warnings)
    return results.exit_code


def _plan(plan_file: Path | None, options: dict[str, Any]) -> Plan:
    from msgspec.structs import replace

    from nemesis.plan import Cluster, Plan, load_plan, validate
    from nemesis.strategies import WITH_OWN_LOAD, generate
    from nemesis.strategies.frame import Frame

    if plan_file is not None:
        if not plan_file.is_file():
            raise UserError(f"no such plan file: {plan_file}")
        plan = load_plan(plan_file)
        ignored = asked_for(*(name for name in options if name != "mutant"))
        if ignored:
            raise UserError(f"{', '.join(ignored)}: the plan decides that; change it there, or leave out --plan")
        mutant = plant_of(options["mutant"])
        return plan if mutant is None else replace(plan, mutant=mutant)
    if options["system"] not in (None, OURS):
        return system_plan(options)
    seed = options["seed"] if options["seed"] is not None else int(time.time()) % 1_000_000
    base = Plan(name=options["name"] or "torture", mutant=plant_of(options["mutant"]))
    workload = base.workload
    for option in ("rate", "clients", "keys", "value_bytes"):
        if options[option] is not None:
            workload = replace(workload, **{option: options[option]})
    if options["workload"]:
        workload = replace(workload, mix=_mix_of(options["workload"]))
    if options["mix"]:
        workload = replace(workload, mix=_mix(options["mix"]))
    disk = base.disk if options["disk"] is None else replace(base.disk, kind=options["disk"])
    deployment = cast("Deployment", deployment_for(options["reads"], options["deployment"]) or "collapsed")
    nodes = options["nodes"] or 3
    base = replace(
        base, workload=workload, disk=disk, cluster=Cluster(deployment=deployment, nodes=nodes, acceptors=nodes)
    )
    asks_for_load = asked_for("rate", "clients", "keys", "value_bytes", "workload", "mix")
    frame = Frame(
        base=base,
        deployment=deployment,
        nodes=nodes,
        duration_ns=options["duration"],
        workload=None if options["strategy"] in WITH_OWN_LOAD and not asks_for_load else workload,
        reads=options["reads"],
    )
    seeds = range(seed, seed + (SEEDS_TRIED if options["seed"] is None else 1))
    for seed in seeds:
        plan = generate(options["strategy"], seed, frame)
        if workload.keys * workload.value_bytes > LARGE_STATE_BYTES and plan.limits.page_bytes < base.limits.page_bytes:
            plan = replace(plan, limits=replace(plan.limits, page_bytes=base.limits.page_bytes))
        if options["kinds"] is not None:
            plan = replace(plan, faults=tuple(fault for fault in plan.faults if fault.kind in options["kinds"]))
        if plan.faults or not options["kinds"]:
            validate(plan)
            return plan
    named, other = "", "another --strategy, such as fast_uniform,"
    if options["seed"] is not None:
        named, other = f" with seed {seed}", "another seed"
    kinds = " or ".join(sorted(options["kinds"]))
    raise UserError(
        f"strategy {options['strategy']}{named} plans no {kinds} in this time; choose {other} or a longer --duration"
    )


def _mix_of(name: str) -> dict[str, float]:
    """What our own cluster is asked for in a workload of the list."""
    from harness.paxos.workload import MIXES
    from harness.workloads.catalogue import find_workload

    if name not in MIXES:
        find_workload(name)
        raise UserError(
            f"--workload {name}: our own cluster serves {', '.join(MIXES)}; another --system may serve this one"
        )
    if asked_for("mix"):
        raise UserError("--workload and --mix both say what clients ask for; leave one out")
    return dict(MIXES[name])


def _mix(text: str) -> dict[str, float]:
    mix = {}
    for part in text.split(","):
        f, _, share = part.partition("=")
        try:
            mix[f.strip()] = float(share)
        except ValueError:
            raise UserError(f"--mix {text!r}: {part!r} is not F=SHARE, for example read=0.5,write=0.5") from None
    return mix


class _Watch:
    """Live counts: one line that changes on a terminal, else a line now and then."""

    def __init__(self, plan: Plan) -> None:
        from rich.console import Console
        from rich.live import Live

        self._console = Console(stderr=True)
        self._next_s = 0.0
        self._told = False
        faults = "1 fault" if len(plan.faults) == 1 else f"{len(plan.faults)} faults"
        faults = "faults generated as it runs" if plan.storm else faults
        what = plan.cluster.deployment if plan.system is None else " ".join((plan.system.name, *plan.system.arguments))
        who = f"{what}, {faults}, {plan.duration_ns / 1e9:g} s, seed {plan.seed}"
        self._console.print(f"torture: {who}" + (f", planted bug {plan.mutant.id}" if plan.mutant else ""))
        self._live = (
            Live(console=self._console, refresh_per_second=8, transient=True) if self._console.is_terminal else None
        )
        if self._live is not None:
            self._live.start()

    def show(self, status: Status) -> None:
        if status.interrupted and not self._told:
            self._told = True
            self._console.print("interrupted: all is healed and stopped, then what was recorded is judged")
        counts = status.operations
        of = f"/{status.duration_ns / 1e9:g} s" if status.elapsed_ns <= status.duration_ns else " s"
        line = (
            f"{status.phase:9} {status.elapsed_ns / 1e9:5.1f}{of}  "
            f"ok {counts.get('ok', 0)}  fail {counts.get('fail', 0)}  unknown {counts.get('info', 0)}  "
            f"leader {status.leader or '-'}  up {len(status.up)}/{len(status.up) + len(status.down)}  "
            f"faults: {', '.join(status.active) or '-'}"
        )
        if self._live is not None:
            self._live.update(line)
        elif time.monotonic() >= self._next_s:
            self._next_s = time.monotonic() + PLAIN_EVERY_S
            click.echo(line, err=True)

    def close(self) -> None:
        if self._live is not None:
            self._live.stop()


def summary(results: Results, directory: Path) -> dict[str, Any]:
    """What `--json` says of a judged run."""
    return {
        "verdict": results.verdict,
        "exit_code": results.exit_code,
        "run_directory": str(directory),
        "sentence": results.sentence,
        "seed": results.seed,
        "world": results.world,
        "deployment": results.deployment,
        "mutant": results.mutant,
        "interrupted": results.interrupted,
        "checks": {check.name: check.verdict for check in results.checks},
        "not_tested": results.not_tested,
        "violations": [
            {"check": check.name, "rule": violation.rule, "sentence": violation.sentence}
            for check in results.checks
            for violation in check.violations[:5]
        ],
        "counts": results.counts,
        "metrics": results.metrics,
        "reproduce": results.reproduce,
        "report": str(directory / "report.html"),
    }


LONGEST_SENTENCE = 4000
MARKS = {"PASS": ("✔", "cyan"), "FAIL": ("✘", "magenta"), "INCONCLUSIVE": ("?", "yellow"), "ERROR": ("!", "yellow")}


def print_verdict(results: Results, directory: Path, warnings: list[str]) -> None:
    """Print the verdict, the events that led to it, each check, and where to go from here."""
    from reports.wording import instant, shown

    mark, colour = MARKS[results.verdict]
    click.secho(f"{mark} {results.verdict}  {shown(results.sentence, LONGEST_SENTENCE)}", fg=colour, bold=True)
    explained = next((one for check in results.checks for one in check.violations[:1] if one.anomaly), None)
    for event in explained.events if explained else ():
        click.echo(f"    {instant(event['time_ns']):>10}  {event['node']:4} {shown(event['text'], 160)}")
    for check in results.checks:
        mark, colour = MARKS[check.verdict]
        click.secho(f"  {mark} {check.name:24}", fg=colour, nl=False)
        repeated = bool(check.violations) and check.summary == check.violations[0].sentence
        total = check.stats.get("violations", len(check.violations))
        click.echo(
            f" {total} violation{'s' * (total != 1)}" if repeated else f" {shown(check.summary, LONGEST_SENTENCE)}"
        )
        listed = list({one.rule: one for one in reversed(check.violations)}.values())[::-1][:3]
        for violation in listed:
            click.echo(f"      {violation.rule}: {shown(violation.sentence, LONGEST_SENTENCE)}")
    for warning in warnings:
        click.echo(f"  warning: {warning}")
    click.echo(f"run        {directory}")
    if (directory / "report.html").exists():
        click.echo(f"report     {directory / 'report.html'}")
    click.echo(f"reproduce  {results.reproduce}")
