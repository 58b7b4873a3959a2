"""What `torture run --runs` and `torture simulate` print about a campaign."""

from __future__ import annotations

import shlex
from pathlib import Path
from typing import Any

import click

from harness.commands.progress import LONGEST_SENTENCE, MARKS, counted, pace
from harness.search.tally import CampaignResult
from nemesis.strategies.names import descriptive
from reports.line_coverage import summary_line
from reports.sites import reached
from reports.wording import shown

RULES_AT_MOST = 10
SITUATIONS_AT_MOST = 5
"""Coverage points that are named in one line. The report has all of them."""


def campaign_summary(result: CampaignResult) -> dict[str, Any]:
    same = ("runs", "events", "commands", "failures", "digest", "wall_s", "interrupted", "trouble", "strategies")
    return {
        "verdict": result.verdict,
        "exit_code": result.exit_code,
        "run_directory": result.directory,
        "sentence": result.sentence,
        **{
            name: getattr(result, name) for name in (*same, "situations", "system", "backend", "mismatches", "untested")
        },
        "processor_s": result.processor_s,
        "reruns_equal": result.reruns - len(result.mismatches),
        "clusters": [
            {"rule": one.rule, "count": one.count, "sentence": one.first.sentence, "run_directory": one.directory}
            for one in result.clusters
        ],
        "undecided": [
            {"verdict": one.rule, "count": one.count, "sentence": one.first.sentence, "run_directory": one.directory}
            for one in result.undecided
        ],
        "report": str(result.report),
    }


def print_campaign(result: CampaignResult, warnings: list[str]) -> None:
    for warning in warnings:
        click.echo(f"warning: {warning}", err=True)
    mark, colour = MARKS[result.verdict]
    click.secho(f"{mark} {result.verdict}  {result.sentence}", fg=colour, bold=True)
    click.echo(
        f"  {result.system} on backend {result.backend}: {counted(result.commands, 'successful operation')} in "
        f"{result.wall_s:.1f} s, runs: {pace(result.runs, result.wall_s)}, processor time: {result.processor_s:.1f} s"
        f" ({result.processor_s / max(1, result.runs + result.reruns):.2f} s a run)"
    )
    untested = (f"not tested: {one}" for one in result.untested)
    for line in (*_determinism(result), *_coverage(result), *reach_lines(Path(result.directory)), *untested):
        click.echo(f"  {shown(line, LONGEST_SENTENCE)}")
    for one in (*result.clusters[:RULES_AT_MOST], *result.undecided):
        verb = "report" if one in result.undecided else "replay" if one.rule.startswith("harness/") else "shrink"
        click.echo(f"  {one.count:5} × {one.rule}")
        sentence = shown(one.first.sentence, LONGEST_SENTENCE)
        click.echo(f"          first: seed {one.first.seed}, {descriptive(one.first.strategy)}: {sentence}")
        click.echo(f"          torture {verb} {shlex.quote(one.directory)}")
    if len(result.clusters) > RULES_AT_MOST:
        click.echo(f"  … and {counted(len(result.clusters) - RULES_AT_MOST, 'more rule')} in the report")
    if result.trouble:
        click.echo(f"  ended early: {result.trouble}")
    click.echo(f"run        {result.directory}")
    click.echo(f"report     {result.report}")


def reach_lines(directory: Path) -> list[str]:
    """What a run or a campaign has reached inside the program."""
    search, lines = reached(directory), summary_line(directory)
    return [*([f"search: {search.sentence}"] if search else []), *([f"line coverage: {lines}"] if lines else [])]


def _determinism(result: CampaignResult) -> list[str]:
    if result.mismatches:
        differed = f"{len(result.mismatches)} of {counted(result.reruns, 'repeated run')} differed"
        return [f"NOT DETERMINISTIC: {differed}, so a replay may not be exact", result.mismatches[0]]
    if not result.reruns:
        return []
    return [f"{counted(result.reruns, 'run')} repeated with identical results; campaign digest: {result.digest}"]


def _coverage(result: CampaignResult) -> list[str]:
    """A simulator's many coverage points are only counted; a system's few are listed."""
    if not result.runs or not result.situations:
        return []
    never = [name for name, runs in result.situations.items() if not runs]
    seen = [f"{name} ({runs})" for name, runs in result.situations.items() if runs]
    if result.coverage_points:
        lines = [f"reached {len(seen)} of {len(result.situations)} coverage points"]
    else:
        lines = [f"reached (in how many runs): {_some(seen, 2 * SITUATIONS_AT_MOST)}"] if seen else []
    return lines + ([f"never reached: {_some(never, SITUATIONS_AT_MOST)}"] if never else [])


def _some(names: list[str], most: int) -> str:
    return ", ".join(names[:most]) + (f" and {len(names) - most} more" if len(names) > most else "")
