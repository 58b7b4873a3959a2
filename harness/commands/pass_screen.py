"""The summary of a passing run or campaign on a terminal: one screen, in plain words.

Piped output, the JSON and the report have the details.
"""

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from harness.checkers import not_tested
from harness.checkers.recorded import availability
from harness.commands.one_screen import COLUMNS, ROWS, Paragraph, print_fitted
from harness.commands.output import MARKS, MAX_SENTENCE, print_headline
from harness.commands.wrapping import wrapped_to
from harness.findings.finding import NOT_CONFIRMED
from harness.record.log_warnings import LogWarnings
from harness.record.results import CheckResult, Results, Verdict
from nemesis.faults import KINDS
from nemesis.narrative import noun, plain_noun
from reports import log_warnings
from reports.caveats import VARIANT_WORDS, Outcome, caveats_of
from reports.fault_table import table_lines
from reports.findings import description, headline
from reports.line_coverage import summary_line
from reports.sites import reached
from reports.wording import count, printed, share, span

if TYPE_CHECKING:
    from harness.campaigns.tally import CampaignResult

BOOKKEEPING_CHECKS = ("record", "set-up", "evidence")
MAIN_CHECKS = ("agreement", "durability", "linearizability", "crashes", "recovery", "liveness", "availability")
MAX_CHECKS = 10
"""If there are more, only the main ones get a line, and those that could not check everything."""
MAX_NAMES = 5
MAX_EXCUSES = 3
MAX_FINDINGS = 5
PASS_MARK, PASS_COLOUR = MARKS[Verdict.PASS]


def print_passed_run(results: Results, directory: Path, warnings: Sequence[str], columns: int) -> None:
    """Leaves three rows for the paths."""
    sentence = results.sentence.removesuffix(not_tested.mention(results.checks, results.not_tested))
    sentence = sentence.removesuffix(availability.mention(results.checks))
    paragraphs = [
        *_warnings(results, warnings),
        *_log_warnings(results.warnings),
        *_checks(results),
        *_faults(results),
        *_excuses(results),
        *_coverage(directory),
    ]
    _print(sentence, paragraphs, ROWS - 3, columns)


def print_passed_campaign(result: "CampaignResult", warnings: Sequence[str], columns: int) -> None:
    """Leaves two rows for the paths."""
    operations = count(result.commands, "successful operation")
    paragraphs = [
        *_warnings(result, warnings),
        *_findings(result),
        Paragraph("tested", f"{result.system}: {operations} in {span(result.wall_s * 1e9)}"),
        *_table(result),
        *_not_tried(result),
        *_gaps(result),
        *_log_warnings(result.log_warnings),
        *_excuses(result),
        *_coverage(Path(result.directory)),
    ]
    _print(result.sentence, paragraphs, ROWS - 2, columns)


def _print(sentence: str, paragraphs: Sequence[Paragraph], rows: int, columns: int) -> None:
    sentence = printed(sentence, MAX_SENTENCE)
    print_headline(Verdict.PASS, sentence)
    headline_rows = len(wrapped_to(columns, f"{PASS_MARK} PASS  ", sentence).splitlines())
    rows = max(rows, rows * COLUMNS // columns)
    print_fitted(paragraphs, rows - headline_rows, columns)


def abbreviated(names: Sequence[str], limit: int = MAX_NAMES) -> str:
    return ", ".join(names[:limit]) + (f" and {len(names) - limit} more" if len(names) > limit else "")


def _warnings(outcome: Outcome, others: Sequence[str]) -> Iterator[Paragraph]:
    caveats = caveats_of(outcome)
    texts = [f"{row.example} ({row.frequency} {row.rule}) {row.directory}" for row in caveats.warnings]
    if caveats.refused:
        texts.append(f"refused or ignored by the harness: {caveats.refused}")
    for text in (*texts, *others):
        yield Paragraph("WARNING", text, "yellow", is_essential=True)


def _log_warnings(warnings: LogWarnings) -> Iterator[Paragraph]:
    for number, line in enumerate(log_warnings.terminal_lines(warnings)[1:]):
        yield Paragraph("" if number else "warnings in logs", line.strip(), "yellow", is_essential=not number)


def _not_tried(outcome: Outcome) -> Iterator[Paragraph]:
    if limits := caveats_of(outcome).limits:
        yield Paragraph("limits", limits, is_essential=True)
    elif outcome.not_tried:
        yield Paragraph("faults not tried", abbreviated(_fault_names(outcome.not_tried)), is_essential=True)


def _fault_names(names: Sequence[str]) -> list[str]:
    """The kinds, and then the variants of other kinds. Similar kinds share a name only if all of them are listed."""
    kinds = [name for name in names if "/" not in name]
    ambiguous = {plain_noun(kind) for kind in KINDS if kind not in kinds}
    words = [noun(kind) if plain_noun(kind) in ambiguous else plain_noun(kind) for kind in kinds]
    for name in names:
        kind, _, variant = name.partition("/")
        if kind not in kinds:
            words.append(f"{noun(kind)} ({VARIANT_WORDS.get(name, variant)})")
    return list(dict.fromkeys(words))


def _excuses(outcome: Outcome) -> Iterator[Paragraph]:
    caveats = caveats_of(outcome)
    texts = [f"{row.example} ({row.frequency})" for row in caveats.excused]
    if len(texts) > MAX_EXCUSES:
        texts[MAX_EXCUSES:] = [f"and {len(texts) - MAX_EXCUSES} more in the report"]
    for number, text in enumerate(texts):
        yield Paragraph("" if number else "excused", text, is_essential=not number)
    if caveats.usual:
        yield Paragraph("as in most runs", caveats.usual)


def _coverage(directory: Path) -> Iterator[Paragraph]:
    search = reached(directory)
    if search and search.never_seen:
        yield Paragraph("could not trigger", "; ".join(search.never_seen))
    if search and search.avoided:
        features = ", ".join(f"{feature} in {count(runs, 'run')}" for feature, runs in search.avoided)
        yield Paragraph("left out", f"{features}, to get past the findings")
    if lines := summary_line(directory):
        yield Paragraph("line coverage", lines)


# -- a run -------------------------------------------------------------------------------------------------------------


def _checks(results: Results) -> Iterator[Paragraph]:
    checks = [check for check in results.checks if check.name not in BOOKKEEPING_CHECKS]
    if len(checks) > MAX_CHECKS:
        checks = [check for check in checks if check.name in MAIN_CHECKS or check.not_tested or _is_partial(check)]
    for check in checks:
        if not check.not_tested:
            yield Paragraph(f"{PASS_MARK} {check.name}", _check_text(check), PASS_COLOUR)
        elif check.summary not in results.sentence:
            yield Paragraph(f"- {check.name}", check.summary)


def _is_partial(check: CheckResult) -> bool:
    return check.coverage is not None and check.coverage.checked < check.coverage.total


def _check_text(check: CheckResult) -> str:
    stats = check.stats
    if check.name == availability.NAME and stats.get("operations_due"):
        served = f"served {share(stats['served_share'])} of {count(stats['operations_due'], 'operation')}"
        if not stats["outage_ns"]:
            return f"{served}; no outage"
        return f"{served}; outages of {span(stats['outage_ns'])}, the longest {span(stats['longest_outage_ns'])}"
    text = check.summary.replace(f" ({stats.get('engine')})", "")
    return f"{text} [{check.coverage}]" if _is_partial(check) else text


def _faults(results: Results) -> Iterator[Paragraph]:
    if not results.faults and not caveats_of(results).limits:
        yield Paragraph("faults", "none were injected during the load", is_essential=True)
        return
    if kinds := dict.fromkeys(fault.kind for fault in results.faults if fault.landed):
        yield Paragraph("faults", abbreviated(list(kinds)))
    yield from _not_tried(results)
    virtual = [kind for kind in results.not_tested if not_tested.needs_virtual_time(kind)]
    others = [kind for kind in results.not_tested if kind not in virtual]
    for why, missing in (("unavailable here", others), ("only in `torture simulate`", virtual)):
        if missing:
            yield Paragraph("not tested", f"{abbreviated(_fault_names(missing), 3)} ({why})", is_essential=True)


# -- a campaign --------------------------------------------------------------------------------------------------------


def _findings(result: "CampaignResult") -> Iterator[Paragraph]:
    for finding in result.findings[:MAX_FINDINGS]:
        yield Paragraph(finding.label, ": ".join(filter(None, (headline(finding), description(finding)))))
    for finding in result.earlier_findings[:MAX_FINDINGS]:
        yield Paragraph(finding.label, f"{finding.title}. {description(finding)}")
        if finding.state == NOT_CONFIRMED and finding.plan:
            yield Paragraph("", f"`{finding.command}`", is_essential=True)
    if others := [*result.findings[MAX_FINDINGS:], *result.earlier_findings[MAX_FINDINGS:]]:
        yield Paragraph("", f"and {count(len(others), 'more finding')} in the report")
    if result.absent:
        yield Paragraph("known, not seen", abbreviated(result.absent))


def _table(result: "CampaignResult") -> Iterator[Paragraph]:
    if result.table is None:
        return
    progress, *cells = table_lines(result.table)
    yield Paragraph("table", progress.removeprefix("table: "), is_essential=True)
    yield Paragraph("", "A cell is one fault at one step, such as a full disk at a write to the log.")
    for line in cells:
        yield Paragraph("", line)


def _gaps(result: "CampaignResult") -> Iterator[Paragraph]:
    for gap in result.untested:
        yield Paragraph("not tested", gap, is_essential=True)
    for group in result.undecided:
        first = f"the first is in {group.directory}: {group.first.sentence}"
        yield Paragraph("no verdict", f"{count(group.count, 'run')}; {first}", is_essential=True)
    never = [name for name, runs in result.situations.items() if not runs]
    if never and result.coverage_points:  # their names need the descriptions in the report
        yield Paragraph(
            "never reached", f"{len(never)} of the {len(result.situations)} situations that the report lists"
        )
    elif never:
        yield Paragraph("never reached", abbreviated(never))
    if result.advice:
        yield Paragraph("to find more", result.advice)
