"""The few lines that qualify a campaign's verdict: its warnings, what it tested, and the largest gap.

The report and the JSON have the complete lists.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import groupby
from pathlib import Path

from harness.campaigns.tally import CampaignResult
from harness.commands.one_screen import Paragraph, print_ranked, print_whole, rows_at
from harness.commands.pass_screen import (
    MAX_FINDINGS,
    abbreviated,
    fault_names,
    print_never_happened,
    print_pass,
    survived,
)
from harness.failures.findings.finding import Finding
from harness.record.excuses import RULES
from harness.record.results import Verdict
from harness.text.lists import joined
from harness.text.plurals import count
from harness.text.times import span
from nemesis.faults import Trait, kinds_with
from nemesis.plan.clockless_steps import TIMED_RUNS
from nemesis.search_memory.table.summary import TableSummary
from reports.formats.findings import description, headline
from reports.pages.sections.fault_table import named_cells, named_steps
from reports.pages.sections.line_coverage import summary_line
from reports.pages.sections.sites import reached
from reports.text.caveats import caveats_of, faults_not_tried
from reports.text.log_warnings import logged_errors

PASS_ROWS = 12
"""The PASS of a user's Paxos takes as many rows as it needs."""
MAX_VERDICT_ROWS = 3
LAST_ROWS = 3
"""The two paths and the next command."""
ROWS_BELOW_FINDINGS = 8
MAX_INCIDENTS = 3
"""With more warnings than this, those of one rule share a line."""
MAX_POINTS_SHOWN = 3
MAIN_FAULTS = ("kill", "power", "partition")
"""Nearly every system must survive these, so leaving one out matters more than any other gap."""


def print_passed_campaign(result: CampaignResult, warnings: Sequence[str], columns: int, more_rows: int = 0) -> None:
    """Leaves room for ``LAST_ROWS`` and ``more_rows``."""
    verdict_rows = print_pass(result.sentence, columns, rows_at(columns, MAX_VERDICT_ROWS))
    rows = rows_at(columns, PASS_ROWS - LAST_ROWS - more_rows) - verdict_rows
    print_never_happened(result, columns)
    undecided = [f"{count(group.count, 'run')} without a verdict: {group.first.sentence}" for group in result.undecided]
    paragraphs = [*_warnings(result, [*warnings, *undecided]), *_old_findings(result), *_summary(result)]
    _print(result, paragraphs, rows, columns)


def print_summary(result: CampaignResult, warnings: Sequence[str], columns: int) -> None:
    """For a campaign that has not passed. It belongs below the findings."""
    _print(result, [*_warnings(result, warnings), *_summary(result)], rows_at(columns, ROWS_BELOW_FINDINGS), columns)


def _print(result: CampaignResult, paragraphs: Sequence[Paragraph], rows: int, columns: int) -> None:
    if result.fault_model:
        print_whole(paragraphs, columns)
    else:
        print_ranked(paragraphs, rows, columns)


def _warnings(result: CampaignResult, others: Sequence[str]) -> Iterator[Paragraph]:
    caveats = caveats_of(result)
    if len(caveats.warnings) <= MAX_INCIDENTS:
        texts = [f"{row.example} ({row.frequency} {row.rule})" for row in caveats.warnings]
    else:
        totals = {excuse.rule: excuse.count for excuse in result.excused}
        by_rule = groupby(caveats.warnings, key=lambda row: row.rule)
        texts = [f"{totals[rule]:,} × {rule}, such as {next(rows).example}" for rule, rows in by_rule]
    if caveats.refused:
        texts.append(f"refused or ignored by the harness: {caveats.refused}")
    for text in (*texts, *others):
        yield Paragraph("WARNING", text, "yellow", is_essential=True)


def _old_findings(result: CampaignResult) -> Iterator[Paragraph]:
    """One paragraph for each state, such as "known" or "fixed"."""
    by_label: dict[str, list[Finding]] = {}
    for finding in (*result.findings, *result.earlier_findings):
        by_label.setdefault(finding.label, []).append(finding)
    for label, findings in by_label.items():
        titles = [headline(finding) if finding in result.findings else finding.title for finding in findings]
        details = description(findings[0]) if len(findings) == 1 else ""
        yield Paragraph(label, f"{titles[0]}: {details}" if details else abbreviated(titles, MAX_FINDINGS))
    yield Paragraph("known, not seen", abbreviated(result.absent))


def _summary(result: CampaignResult) -> Iterator[Paragraph]:
    """Paragraphs without a text are not printed."""
    has_passed = result.verdict is Verdict.PASS
    yield Paragraph("tested", _tested(result), is_essential=True)
    yield from survived(result)
    yield Paragraph("assumed", result.fault_model)
    if result.table:
        yield Paragraph("table", _table(result.table), is_filler=True)
        yield Paragraph("failed at", named_cells(result.table.failed_cells), is_filler=has_passed)
    yield Paragraph("line coverage", summary_line(Path(result.directory)), is_filler=True)
    yield Paragraph("excused", _excused(result))
    yield Paragraph("in the logs", logged_errors(result.log_warnings), "yellow")
    if has_passed:
        yield Paragraph("left out", _largest_gap(result), is_essential=True)
        action, _, _measurement = result.advice.partition("; ")
        yield Paragraph("to find more", "" if caveats_of(result).never_happened else action)
    else:
        yield Paragraph("not tested", "; ".join(result.untested))
    yield Paragraph("time", _time(result), is_filler=not result.fault_model)


def _tested(result: CampaignResult) -> str:
    parts = []
    if result.slots or result.fault_model:
        parts.append(f"{count(result.slots, 'instance' if result.fault_model else 'slot')} compared")
    if not result.fault_model or (result.scope and result.scope.has_clients):  # the others only submit values
        parts.append(count(result.commands, "successful operation"))
    if faults := sum(result.cells.values()):
        parts.append(count(faults, "fault"))
    return f"{', '.join(parts)} ({result.system or result.backend})"


def _table(table: TableSummary) -> str:
    text = f"{table.filled:,} of {count(table.cells, 'cell')} at {named_steps(table)}"
    if table.crashes:
        text += f", with {count(table.crashes, 'crash test')}"
    if table.is_complete:
        return f"{text}; no cell is left to try"
    return f"{text}; first pass done" if table.is_first_pass_done else text


def _excused(result: CampaignResult) -> str:
    """The rarest first, as it is the most likely to hide a bug."""
    unusual = {row.rule for row in caveats_of(result).excused}
    totals = Counter({excuse.rule: excuse.count for excuse in result.excused if excuse.rule in unusual})
    if not totals:
        return ""
    *others, (rule, number) = totals.most_common()
    text = f"{number:,} × {RULES[rule].what} ({rule})"
    return f"{text}, and {count(len(others), 'other kind')}" if others else text


def _time(result: CampaignResult) -> str:
    text = span(result.wall_s * 1e9)
    if result.runs:  # a run reports its processor time at its end
        text += f"; processor time: {result.processor_s + result.findings_processor_s:.1f} s"
    if result.reruns and not result.mismatches:
        text += f"; {count(result.reruns, 'run')} repeated with identical results"
    return text


def _largest_gap(result: CampaignResult) -> str:
    if result.fault_model and not (result.scope and result.scope.has_storms):
        untried = fault_names(faults_not_tried(result))
        in_model = [f"no {joined(untried, 'or')} took effect"] if untried else []
        return "; ".join([*_skipped(result), *in_model, "faults beyond that model"])
    gaps = list(_gaps(result))
    return f"{gaps[0]}; more in the report" if gaps[1:] else "".join(gaps)


def _skipped(result: CampaignResult) -> Iterator[str]:
    if TIMED_RUNS in result.not_tried:
        yield "all that needs a clock, such as liveness and leases, so only safety was checked"
    if checks := caveats_of(result).not_checked:
        yield f"no run checked {checks}"
    yield from result.untested


def _gaps(result: CampaignResult) -> Iterator[str]:
    """What the campaign did not test, the most important first."""
    yield from _skipped(result)
    untried = _untried_faults(result)
    if main := [kind for kind in _main_faults(result) if kind in untried]:
        yield f"no {joined(fault_names(main), 'or')} took effect"
    search = reached(Path(result.directory))
    if search and search.avoided:
        features = [feature for feature, _runs in search.avoided]
        yield f"{abbreviated(features, MAX_POINTS_SHOWN)} in some runs, to get past the findings"
    if result.table:
        yield from _table_gaps(result.table)
    if search:
        yield from (f"could not trigger {effect}" for effect in search.never_seen)
    if never := [name for name, runs in result.situations.items() if not runs]:
        number = f"{len(never)} of the {len(result.situations)} coverage points"
        yield f"never reached: {number if result.coverage_points else abbreviated(never, MAX_POINTS_SHOWN)}"
    if untried:
        yield f"faults not tried: {abbreviated(fault_names(untried), MAX_POINTS_SHOWN)}"
    if result.table:
        yield from result.table.left_out


def _main_faults(result: CampaignResult) -> tuple[str, ...]:
    """In an application, the faults at requests matter more."""
    is_application = result.table is not None and result.table.request_steps > 0
    return ("kill",) if is_application else MAIN_FAULTS


def _untried_faults(result: CampaignResult) -> list[str]:
    """``not_tried`` knows only the faults of runs. If there were crash tests, the table says which crashes are left."""
    in_table = kinds_with(Trait.CRASHES) if result.table and result.table.crashes else ()
    return [name for name in faults_not_tried(result) if name.partition("/")[0] not in in_table]


def _table_gaps(table: TableSummary) -> Iterator[str]:
    if uncrashed := table.first_pass_steps - table.first_pass_tried:
        yield f"a crash at {uncrashed:,} of {count(table.first_pass_steps, 'step')}: the first pass is not done"
    if table.open:
        yield f"{count(table.open, 'cell')} (one fault at one step) not tried yet"
    if table.unchecked:
        yield f"{count(table.unchecked, 'cell')} whose checks proved nothing"
    if table.unreached:
        yield f"{count(table.unreached, 'cell')} whose fault never hit its step"
    if table.is_truncated:
        yield "the steps for which the table had no room"
