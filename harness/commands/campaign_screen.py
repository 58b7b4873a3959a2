"""The few lines that qualify a campaign's verdict: its warnings, what it checked and survived, and what it left out.

A PASS has twelve lines in all, in the words of the README. The report and the JSON have the complete lists.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import groupby, islice
from pathlib import Path

from harness.campaigns.tally import CampaignResult
from harness.commands.campaign_evidence import checked, served, survived
from harness.commands.one_screen import Paragraph, print_ranked, rows_at
from harness.commands.pass_screen import MAX_FINDINGS, abbreviated, fault_names, print_pass
from harness.failures.findings.finding import Finding
from harness.record.excuses import RULES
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
MAX_VERDICT_ROWS = 2
ROWS_BELOW_FINDINGS = 8
MAX_INCIDENTS = 3
"""With more warnings than this, those of one rule share a line."""
MAX_POINTS_SHOWN = 3
MAIN_FAULTS = ("kill", "power", "partition")
"""Nearly every system must survive these, so leaving one out matters more than any other gap."""


def print_passed_campaign(result: CampaignResult, warnings: Sequence[str], columns: int, rows_below: int) -> None:
    """``rows_below``: how many of the twelve rows the caller needs."""
    rows = PASS_ROWS - rows_below - print_pass(result.sentence, columns, MAX_VERDICT_ROWS)
    undecided = [f"{count(group.count, 'run')} without a verdict: {group.first.sentence}" for group in result.undecided]
    summary = [
        Paragraph("checked", checked(result), is_essential=True),
        Paragraph("served", served(result), is_essential=True),
        Paragraph("survived", survived(result), is_essential=True),
        Paragraph("not tested", _not_tested(result), "yellow", is_essential=True),
        _tracer(result),
    ]
    rows_for_warnings = rows - sum(bool(paragraph.text) for paragraph in summary)
    paragraphs = [
        *_at_most(rows_for_warnings, list(_warnings(result, [*warnings, *undecided]))),
        *_old_findings(result),
        *summary,
        *_remarks(result),
        Paragraph("to find more", _advice(result)),
        Paragraph("pace", caveats_of(result).pace),
    ]
    print_ranked(paragraphs, rows, columns)


def print_summary(result: CampaignResult, warnings: Sequence[str], columns: int) -> None:
    """For a campaign that has not passed. It belongs below the findings."""
    print_ranked([*_warnings(result, warnings), *_summary(result)], rows_at(columns, ROWS_BELOW_FINDINGS), columns)


def _at_most(rows: int, warnings: list[Paragraph]) -> list[Paragraph]:
    """The last one that is shown counts those for which there is no row."""
    shown = warnings[: max(1, rows)]
    if hidden := len(warnings) - len(shown):
        shown[-1] = shown[-1]._replace(text=f"({hidden} more in the report) {shown[-1].text}")
    return shown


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
    yield Paragraph("tested", _tested(result), is_essential=True)
    yield _tracer(result)
    yield Paragraph("assumed", result.fault_model)
    if result.table:
        yield Paragraph("table", _table(result.table), is_filler=True)
        yield Paragraph("failed at", named_cells(result.table.failed_cells))
    yield from _remarks(result)
    yield Paragraph("not tested", "; ".join(result.untested))
    yield Paragraph("time", _time(result), is_filler=True)


def _tracer(result: CampaignResult) -> Paragraph:
    """The verdict has said how many runs it made."""
    if result.why_tracer:
        return Paragraph("why traced", result.why_tracer, is_essential=True)
    return Paragraph("no tracer", result.why_no_tracer, is_essential=True)


def _remarks(result: CampaignResult) -> Iterator[Paragraph]:
    yield Paragraph("line coverage", summary_line(Path(result.directory)), is_filler=True)
    yield Paragraph("excused", _excused(result))
    yield Paragraph("in the logs", logged_errors(result.log_warnings), "yellow")


def _advice(result: CampaignResult) -> str:
    """What never happened comes with its own advice."""
    action, _, _measurement = result.advice.partition("; ")
    return "" if caveats_of(result).never_happened else action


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


def _not_tested(result: CampaignResult) -> str:
    """The checks that no run has made, and then the mistakes that could hide, or else the largest gap."""
    gaps = list(_skipped(result))
    if never_happened := caveats_of(result).never_happened:
        return ". ".join([*gaps, never_happened])
    return "; ".join(gaps or islice(_gaps(result), 1))


def _skipped(result: CampaignResult) -> Iterator[str]:
    if TIMED_RUNS in result.not_tried:
        yield "all that needs a clock, such as liveness and leases, so only safety was checked"
    if checks := caveats_of(result).not_checked:
        yield checks
    yield from result.untested


def _gaps(result: CampaignResult) -> Iterator[str]:
    """What the campaign did not test, the most important first."""
    untried = _untried_faults(result)
    if main := [kind for kind in _main_faults(result) if kind in untried]:
        yield f"no {joined(fault_names(main), 'or')} took effect"
    if result.scope and result.scope.size_advice:
        yield result.scope.size_advice
    search = reached(Path(result.directory))
    if search and search.avoided:
        features = [feature for feature, _runs in search.avoided]
        yield f"{abbreviated(features, MAX_POINTS_SHOWN)} in some runs, to get past the findings"
    if result.table and (uncrashed := result.table.first_pass_steps - result.table.first_pass_tried):
        yield f"a crash at {uncrashed:,} of {count(result.table.first_pass_steps, 'step')} of your program"
    if search:
        yield from (f"could not trigger {effect}" for effect in search.never_seen)
    if not result.fault_model and (never := [name for name, runs in result.situations.items() if not runs]):
        number = f"{len(never)} of the {len(result.situations)} rare situations that the report lists"
        yield f"never reached: {number if result.coverage_points else abbreviated(never, MAX_POINTS_SHOWN)}"
    if untried:
        yield f"these faults: {abbreviated(fault_names(untried), MAX_POINTS_SHOWN)}"


def _main_faults(result: CampaignResult) -> tuple[str, ...]:
    """In an application, the faults at requests matter more."""
    is_application = result.table is not None and result.table.request_steps > 0
    return ("kill",) if is_application else MAIN_FAULTS


def _untried_faults(result: CampaignResult) -> list[str]:
    """``not_tried`` knows only the faults of runs. If there were crash tests, the table says which crashes are left."""
    in_table = kinds_with(Trait.CRASHES) if result.table and result.table.crashes else ()
    return [name for name in faults_not_tried(result) if name.partition("/")[0] not in in_table]
