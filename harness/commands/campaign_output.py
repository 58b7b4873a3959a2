"""The output of `torture run --runs` and `torture simulate` for a campaign."""

import shlex
from pathlib import Path
from typing import Any

import click
import msgspec

from harness.campaigns.tally import CampaignResult
from harness.commands.output import MAX_SENTENCE, print_headline, print_styled, print_warnings
from harness.commands.pass_screen import abbreviated, print_passed_campaign
from harness.commands.progress_views import pace
from harness.commands.run_output import (
    coverage_lines,
    print_excuses,
    print_explain_command,
    print_explanation,
    print_limits,
    print_log_warnings,
    print_next,
    print_note,
)
from harness.commands.wrapping import terminal_columns, wrapped, wrapped_step
from harness.findings.finding import NEW, NOT_CONFIRMED, STEP_IS_GONE
from harness.record.results import Verdict
from nemesis.strategies.names import descriptive
from reports.caveats import caveats_of
from reports.explanation import abridged
from reports.fault_table import table_lines
from reports.findings import current_explanation, current_steps, description, headline, missing_explanation
from reports.wording import count, printed, shown

MAX_FINDINGS_SHOWN = 10
MAX_POINTS_SHOWN = 5
"""The most coverage points ("situations") to list on one output line. The report lists all of them."""


def campaign_summary(result: CampaignResult) -> dict[str, Any]:
    """The campaign's result as JSON data."""
    totals = ("runs", "events", "commands", "failures", "digest", "wall_s", "interrupted", "trouble", "strategies")
    details = ("situations", "system", "backend", "mismatches", "untested", "processor_s", "findings_processor_s")
    history = ("build", "earlier_findings", "voided", "abandoned", "changed_files")
    return {
        name: getattr(result, name) for name in ("verdict", "exit_code", "sentence", *totals, *details, *history)
    } | {
        "run_directory": result.directory,
        "reruns_equal": result.reruns - len(result.mismatches) - result.more_mismatches,
        "findings": [
            msgspec.to_builtins(finding)
            | {
                "rule": finding.rule,
                "command": finding.command,
                "explanation": msgspec.to_builtins(finding.explanation),
            }
            for finding in result.findings
        ],
        "table": result.table,
        "absent": result.absent,
        "not_tried": result.not_tried,
        "excused": result.excused,
        "refused_calls": result.refused_calls,
        "log_warnings": result.log_warnings,
        "clusters": [
            {
                "rule": group.rule,
                "count": group.count,
                "sentence": group.first.sentence,
                "run_directory": group.directory,
            }
            for group in result.clusters
        ],
        "undecided": [
            {
                "verdict": group.rule,
                "count": group.count,
                "sentence": group.first.sentence,
                "run_directory": group.directory,
            }
            for group in result.undecided
        ],
        "report": str(result.report),
    }


def print_campaign(result: CampaignResult, warnings: list[str]) -> None:
    print_warnings(warnings)
    next_command = next((finding.command for finding in result.findings if finding.status == NEW), "")
    columns = terminal_columns()
    if result.verdict is Verdict.PASS and columns is not None:
        mismatches = _determinism(result) if result.mismatches else []
        print_passed_campaign(result, [*mismatches, *_disturbances(result)], columns)
    else:
        _print_details(result, next_command)
    click.echo(f"run        {result.directory}")
    click.echo(f"report     {result.report}")
    if command := next(filter(None, map(missing_explanation, result.findings)), ""):
        print_explain_command(command)
    print_next(next_command)


def _print_details(result: CampaignResult, next_command: str) -> None:
    print_headline(result.verdict, result.sentence)
    caveats = caveats_of(result)
    print_limits(caveats)
    _print_findings(result, next_command)
    print_note(
        f"{result.system} on backend {result.backend}: {count(result.commands, 'successful operation')} in "
        f"{result.wall_s:.1f} s, runs: {pace(result.runs, result.wall_s)}, processor time: {_processor_time(result)}"
    )
    for line in table_lines(result.table) if result.table else ():
        print_note(line)
    untested = (f"not tested: {gap}" for gap in result.untested)
    for line in (*_determinism(result), *_coverage(result), *coverage_lines(Path(result.directory)), *untested):
        print_note(line)
    if result.advice:
        print_note(f"to find more: {result.advice}")
    for line in _disturbances(result):
        print_note(line)
    print_excuses(caveats)
    print_log_warnings(result.log_warnings)
    for group in result.undecided:
        click.echo(f"  {group.count:5} × {group.rule}")
        sentence = printed(group.first.sentence, MAX_SENTENCE)
        click.echo(
            wrapped(" " * 10, f"first: seed {group.first.seed}, {descriptive(group.first.strategy)}: {sentence}")
        )
        click.echo(f"          torture report {shlex.quote(group.directory)}")
    if result.trouble:
        click.echo(wrapped("  ended early: ", result.trouble))


def _processor_time(result: CampaignResult) -> str:
    if not result.runs:
        return "not measured"  # a run reports it at its end
    if result.table and result.table.crashes:
        runs_note = "crash tests included"
    else:
        repeats_note = ", repeats included" if result.reruns else ""
        runs_note = f"{result.processor_s / (result.runs + result.reruns):.2f} s a run{repeats_note}"
    findings_s = result.findings_processor_s
    findings_note = f"; {findings_s:.1f} s to shrink and explain" if findings_s else ""
    return f"{result.processor_s + findings_s:.1f} s ({runs_note}{findings_note})"


def _disturbances(result: CampaignResult) -> list[str]:
    lines = [f"{count(number, 'run')} did not count: {reason}" for reason, number in result.voided.items()]
    if result.changed_files:
        more = f" and {count(len(result.changed_files) - 1, 'other file')}" if result.changed_files[1:] else ""
        lines.append(f"changed meanwhile: {result.changed_files[0]}{more}; these results are for the earlier build")
    return lines


def _print_findings(result: CampaignResult, next_command: str) -> None:
    indent = " " * 9
    for number, finding in enumerate(result.findings[:MAX_FINDINGS_SHOWN]):
        print_styled(wrapped(f"  {finding.label:<6} ", printed(headline(finding), MAX_SENTENCE)), bold=True)
        explanation = current_explanation(finding)
        if explanation is not None:
            explanation = explanation if number == 0 else abridged(explanation)
            print_explanation(explanation, indent)
        if text := description(finding, after=explanation):
            click.echo(wrapped(indent, printed(text, MAX_SENTENCE)))
        for step in current_steps(finding):
            click.echo(wrapped_step(indent, shown(step, MAX_SENTENCE)))
        if finding.command and (len(result.findings) > 1 or finding.command != next_command):
            click.echo(indent + shown(finding.command, MAX_SENTENCE))
    if len(result.findings) > MAX_FINDINGS_SHOWN:
        click.echo(f"  … and {count(len(result.findings) - MAX_FINDINGS_SHOWN, 'more finding')} in the report")
    for finding in result.earlier_findings[:MAX_FINDINGS_SHOWN]:
        print_styled(wrapped(f"  {finding.label:<6} ", printed(finding.title, MAX_SENTENCE)), bold=True)
        click.echo(wrapped(indent, printed(description(finding), MAX_SENTENCE)))
        if finding.state == NOT_CONFIRMED and finding.plan and STEP_IS_GONE not in finding.retest:
            click.echo(indent + shown(finding.command, MAX_SENTENCE))
    for name in result.absent:
        print_note(f"known, but not seen: {name}")


def _determinism(result: CampaignResult) -> list[str]:
    if result.mismatches:
        differed = (
            f"{len(result.mismatches) + result.more_mismatches} of {count(result.reruns, 'repeated run')} differed"
        )
        return [f"NOT DETERMINISTIC: {differed}, so a replay may not be exact", result.mismatches[0]]
    if not result.reruns:
        return []
    return [f"{count(result.reruns, 'run')} repeated with identical results; campaign digest: {result.digest}"]


def _coverage(result: CampaignResult) -> list[str]:
    """Describe the coverage points reached: a count for the built-in Paxos, which has many, and otherwise a list."""
    if not result.runs or not result.situations:
        return []
    never = [name for name, runs in result.situations.items() if not runs]
    seen = [f"{name} ({runs})" for name, runs in result.situations.items() if runs]
    lines = []
    if result.coverage_points:
        lines.append(f"reached {len(seen)} of {len(result.situations)} coverage points")
    elif seen:
        lines.append(f"reached (in how many runs): {abbreviated(seen, 2 * MAX_POINTS_SHOWN)}")
    if never:
        lines.append(f"never reached: {abbreviated(never, MAX_POINTS_SHOWN)}")
    return lines
