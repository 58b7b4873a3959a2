"""The verdict in Markdown, for pull requests and step summaries, and as GitHub annotations.

Untrusted text cannot inject markup: sentences are escaped, values go into code spans, and @-mentions are disabled.
"""

import re
from collections.abc import Iterator, Sequence

from harness.record.log_warnings import LogWarnings
from harness.record.results import CheckResult, FaultResult, Verdict, Violation
from reports.log_warnings import frequency
from reports.model import RunModel, run_time
from reports.page import headline, reproduce
from reports.palette import VERDICT_SIGNS, VERDICT_WORDS
from reports.tables import evidence_text
from reports.wording import count, instant, shown, span

MAX_BYTES = 60_000
MAX_VIOLATIONS = 10
MAX_FAULTS = 60
MAX_WARNINGS = 15
MAX_ANNOTATIONS = 10
"""GitHub shows ten errors per step."""
_SPECIAL = re.compile(r"([\\`*_{}\[\]()#+.!|<>~&$-])")
_BACKTICKS = re.compile(r"`+")


def markdown(model: RunModel) -> str:
    return within_limit(_blocks(model))


def within_limit(blocks: Iterator[str]) -> str:
    """Join the blocks, up to ``MAX_BYTES`` bytes; what does not fit is left out, with a note."""
    kept: list[str] = []
    used = 0
    for block in blocks:
        size = len(block.encode()) + 2
        if used + size > MAX_BYTES - 200:
            kept.append("*Shortened: the rest is in report.html.*")
            break
        kept.append(block)
        used += size
    return "\n\n".join(kept) + "\n"


def github_annotations(model: RunModel) -> str:
    """GitHub workflow commands: an error for each violation, a warning for missing evidence; empty for a pass."""
    results = model.results
    if results is None:
        return workflow_command("error", "not checked", "results.json is missing or damaged: the run was not checked")
    lines = []
    for check in results.checks:
        if check.verdict is Verdict.FAIL:
            violations = check.violations or (Violation(check.name, check.summary),)
            lines += [workflow_command("error", violation.rule, violation.sentence) for violation in violations]
        elif check.verdict is not Verdict.PASS and not _had_no_input(check):
            level = "error" if check.verdict is Verdict.ERROR else "warning"
            lines.append(workflow_command(level, check.name, check.summary))
    if not lines and results.verdict is not Verdict.PASS:
        lines.append(workflow_command("warning", str(results.verdict), results.sentence))
    if len(lines) > MAX_ANNOTATIONS:
        more = len(lines) - MAX_ANNOTATIONS + 1
        lines = [*lines[: MAX_ANNOTATIONS - 1], workflow_command("notice", "more", f"{more} more, in results.json")]
    return "".join(lines)


def workflow_command(level: str, title: str, message: str) -> str:
    """One workflow command. ``shown`` has already replaced the line breaks, which GitHub would need escaped too."""
    name = shown(f"torture: {title}", 120).replace("%", "%25").replace(":", "%3A").replace(",", "%2C")
    return f"::{level} title={name}::{shown(message, 600).replace('%', '%25')}\n"


def _blocks(model: RunModel) -> Iterator[str]:
    results = model.results
    verdict = str(model.verdict or "NONE")
    yield f"## {VERDICT_SIGNS[verdict]} {VERDICT_WORDS[verdict]}: {text(model.name, 60)}, seed {model.seed}"
    yield text(results.sentence if results else "results.json is missing or damaged: the run was not checked.", 600)
    if results and results.interrupted:
        yield "**Interrupted:** the run stopped before its planned end."
    if results and results.mutant:
        yield f"Planted bug {code(results.mutant, 60)}: a violation is expected."
    yield f"Reproduce: {code(reproduce(model)['command'], 600)}"
    yield table(("", "", ""), [(name, f"**{value}**", about) for name, value, about in headline(model)])
    for check in model.checks:
        yield from _check(model, check)
    if results:
        yield from warning_blocks(results.warnings)
    if model.faults:
        yield f"### Faults ({sum(fault.landed for fault in model.faults)} of {len(model.faults)} took effect)"
        rows = [_fault_row(fault) for fault in model.faults[:MAX_FAULTS]]
        yield table(("#", "kind", "targets", "begin", "took effect", "recovery", "evidence"), rows)
        if len(model.faults) > MAX_FAULTS:
            yield f"{MAX_FAULTS} of {count(len(model.faults), 'fault')}."
    if model.warnings:
        yield "### Warnings\n\n" + "\n".join(f"- {text(warning, 300)}" for warning in model.warnings[:20])


def _fault_row(fault: FaultResult) -> tuple[str, ...]:
    return (
        str(fault.index),
        code(fault.kind, 20),
        code(" ".join(fault.targets), 60),
        instant(fault.begin_ns),
        "yes" if fault.landed else "**no**",
        "not healed" if fault.end_ns is None else span(fault.first_ok_after_heal_ns),
        code(evidence_text(fault.evidence, 100), 110),
    )


def warning_blocks(warnings: LogWarnings) -> Iterator[str]:
    """The section that lists the warnings of a run or a campaign, if any are notable."""
    listed = warnings.notable[:MAX_WARNINGS]
    if not listed:
        return
    yield "### Warnings in the logs"
    yield "The nodes logged these under faults. They do not change the verdict."
    yield table(("times", "message"), [(frequency(warning), code(warning.message, 260)) for warning in listed])
    if more := len(warnings.under_faults) - len(listed):
        yield f"The report lists {more:,} more."


def _had_no_input(check: CheckResult) -> bool:
    return check.not_tested and check.coverage is not None and not check.coverage.checked


def _check(model: RunModel, check: CheckResult) -> Iterator[str]:
    sign = VERDICT_SIGNS["NONE" if check.not_tested else str(check.verdict)]
    verdict = "NOT TESTED" if check.not_tested else check.verdict
    covered = f" ({text(str(check.coverage), 80)})" if check.coverage else ""
    yield f"- {sign} **{text(check.name, 60)}** {verdict}: {text(check.summary, 400)}{covered}"
    for violation in check.violations[:MAX_VIOLATIONS]:
        lines = [f"  - {code(violation.rule, 80)} {text(violation.sentence, 500)}"]
        if violation.time_ns:
            lines.append(f"    - at {instant(run_time(model, violation.time_ns))}")
        lines += [f"    - value {code(value, 120)}" for value in violation.values[:6]]
        lines += [f"    - {text(reason, 300)}" for reason in violation.because[:8]]
        yield "\n".join(lines)
    if len(check.violations) > MAX_VIOLATIONS:
        yield f"  - and {len(check.violations) - MAX_VIOLATIONS:,} more"


def text(value: object, limit: int) -> str:
    """Untrusted text as plain words in Markdown."""
    return _SPECIAL.sub(r"\\\1", shown(value, limit)).replace("@", "@<!-- -->")


def code(value: object, limit: int) -> str:
    """Untrusted text as a code span, also inside a table."""
    words = shown(value, limit).replace("|", "\\|") or " "
    fence = "`" * (max((len(run) for run in _BACKTICKS.findall(words)), default=0) + 1)
    pad = " " if words[0] in "` " or words[-1] in "` " else ""
    return f"{fence}{pad}{words}{pad}{fence}"


def table(head: tuple[str, ...], rows: Sequence[tuple[str, ...]]) -> str:
    """A Markdown table of cells that are Markdown already."""
    lines = [head, tuple("---" for _ in head), *rows]
    return "\n".join("| " + " | ".join(line) + " |" for line in lines)
