"""`torture bisect`: which commit introduced a finding or a slowdown?"""

from pathlib import Path
from typing import Any

import click
lazy import msgspec

from harness.commands.help import Command
from harness.commands.options import (
    PATH,
    given_flags,
    jobs_option,
    json_option,
    settings_option,
    store_option,
)
from harness.commands.output import MAX_SENTENCE, emit_result, print_headline, print_styled
from harness.commands.progress import Terminal
from harness.commands.wrapping import wrapped
from harness.errors import UserError
from harness.text.plurals import count
from reports.wording import shown
lazy from harness.paxos.gate import bisecting as paxos
lazy from harness.record.results import SHRUNK_PLAN
lazy from harness.regression.bisecting import systems
lazy from harness.regression.bisecting.bisection import BisectResult, Target, bisect
lazy from harness.runs.plan_file import plan_path, written_plan, written_system
lazy from harness.runs.system_plan import PlanOptions
lazy from harness.stored.plans import migrate
lazy from harness.systems.loading.find import DEFAULT_SYSTEM
lazy from nemesis.plan import SystemUsed
lazy from nemesis.plan.reproducer import Reproducer

MAX_SUSPECTS = 20
SECTIONS = {
    "What to look for": "--plan --metric",
    "System": "--build --system --set --workload --nodes",
    "Runs": "--odds --runs --jobs --restart",
}
NEEDS = {"--plan": "--runs", "--metric": "--workload --nodes"}
EXAMPLES = {
    "Find the commit that introduced a finding.": "torture bisect v1.0 HEAD --plan shrunk.json --build make",
    "Find the one that made your system sync more.": "torture bisect v1.0 HEAD --metric syncs --system my_store.py",
    "The same for the built-in Paxos.": "torture bisect HEAD~30 HEAD --metric syncs",
}


@click.command(cls=Command, sections=SECTIONS, examples=EXAMPLES, needs=NEEDS)
@click.argument("good")
@click.argument("bad")
@click.option("--plan", type=PATH, metavar="PLAN|RUN", help="The finding: a shrunk plan, its run, or a bundle.")
@click.option("--metric", metavar="WORDS", help="The slowdown: words from the name of a metric of `torture gate`.")
@click.option(
    "--build", metavar="COMMAND", help="The shell command that builds a commit. If it fails, the commit is skipped."
)
@click.option("--system", metavar="NAME|FILE.py", help="The system.  [default: the plan's, or the built-in Paxos]")
@settings_option
@click.option("--workload", metavar="NAME|FILE.py", help="With --metric and --system: what the clients do.")
@click.option("--nodes", type=click.IntRange(1, 15), help="With --metric and --system: the number of nodes.")
@click.option(
    "--odds", type=click.IntRange(10, 10**9), default=1000, help="The answer may be wrong once in this many times."
)
@click.option(
    "--runs", type=click.IntRange(1), help="With --plan: the most runs of one commit.  [default: 200; Paxos: 5000]"
)
@jobs_option(2)
@click.option("--restart", is_flag=True, help="Forget the runs of an earlier bisection, instead of resuming it.")
@store_option
@json_option
def command(good: str, bad: str, odds: int, restart: bool, store: Path, as_json: bool, **options: Any) -> int:
    """Name the commit between GOOD and BAD that introduced a finding or a slowdown.

    Commits are built in a private directory, so your working tree stays as it is. After an interrupt, the same command
    resumes. Exit code 0: a commit was named. 3: BAD is not bad, GOOD is not good, or skipped commits hide the answer.
    """
    if (options["plan"] is None) == (options["metric"] is None):
        raise click.UsageError("say what to look for, with either --plan or --metric")
    target = _finding(good, bad, options) if options["plan"] else _slowdown(good, bad, options)
    target = target._replace(max_runs=options["runs"] or target.max_runs)
    with Terminal(quiet=as_json) as terminal:
        result = bisect(target, good, bad, odds=odds, store=store, restart=restart, listener=terminal)
    if as_json:
        return emit_result(result.exit_code, result)
    _print(result)
    return result.exit_code


def _finding(good: str, bad: str, options: dict[str, Any]) -> Target:
    file = _plan_file(options["plan"])
    written = written_plan(file)
    if not written:
        raise UserError(f"{file} is not a plan; name the shrunk.json of a finding")
    try:
        measured = msgspec.convert(written.get("reproducer"), Reproducer | None) or Reproducer((), "")
    except msgspec.ValidationError as error:
        raise UserError(f"{file}: reproducer: {error}; write it again with `torture shrink`") from error
    recorded_by = str(migrate(written).get("recorded_by", ""))
    if recorded_by:  # that version's failure rate says nothing about this one's, so BAD has to show it anew
        measured = msgspec.structs.replace(measured, variations=0, reached=0, failed=0, packs=None)
    stored = written_system(written, plan_path(file).parent)
    if stored is None and _is_built_in(options):
        target = paxos.finding_target(file, measured, options["build"], options["jobs"])
    else:
        asked = PlanOptions(options["system"] or "", options["settings"])
        builds = systems.Builds(options["build"], good, bad)
        target = systems.finding_target(file, stored or SystemUsed(""), measured, asked, builds, options["jobs"])
    return target._replace(recorded_by=recorded_by)


def _slowdown(good: str, bad: str, options: dict[str, Any]) -> Target:
    if _is_built_in(options):
        return paxos.slowdown_target(options["metric"], options["build"], options["jobs"])
    asked = PlanOptions(options["system"], options["settings"], options["workload"], nodes=options["nodes"])
    builds = systems.Builds(options["build"], good, bad)
    return systems.slowdown_target(options["metric"], asked, builds, options["jobs"])


def _is_built_in(options: dict[str, Any]) -> bool:
    if options["system"] not in (None, DEFAULT_SYSTEM):
        return False
    if refused := given_flags("settings", "workload", "nodes"):
        raise click.UsageError(f"{', '.join(refused)}: not for the built-in Paxos; add --system")
    return True


def _plan_file(path: Path) -> Path:
    candidates = (path, path / SHRUNK_PLAN, path / "plan.json")
    file = next((candidate for candidate in candidates if candidate.is_file()), None)
    if file is None:
        raise UserError(f"--plan {path}: no such plan file or run; name the {SHRUNK_PLAN} of a finding")
    return file


def _print(result: BisectResult) -> None:
    sentence = shown(result.sentence, MAX_SENTENCE)
    if result.culprit is None:
        print_headline("INCONCLUSIVE", sentence)
    else:
        print_styled(wrapped("✔ FOUND  ", sentence), fg="cyan", bold=True)
    if result.evidence:
        click.echo(wrapped("  ", shown(result.evidence, 600)))
    for note in result.notes:
        click.echo(wrapped("  note: ", note))
    if result.culprit is not None:
        click.echo(f"  git show {result.culprit.short}")
    elif len(result.suspects) > 1 and not result.interrupted:
        for suspect in result.suspects[:MAX_SUSPECTS]:
            click.echo(f"  {suspect.short}  {shown(suspect.subject, 66)}")
        if len(result.suspects) > MAX_SUSPECTS:
            click.echo(f"  and {count(len(result.suspects) - MAX_SUSPECTS, 'more commit')}; --json lists them")
