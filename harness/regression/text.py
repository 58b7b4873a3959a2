"""The regression gate's result as a terminal table, Markdown or JUnit XML."""

from collections.abc import Iterator
from xml.etree import ElementTree as ET

from harness.regression.result import DECISION_WORDS, Comparison, Finding, GateResult
from reports.palette import VERDICT_SIGNS
from reports.summary import code, table, text
from reports.wording import count, shown

DECISION_SIGNS = {"same": "✓", "better": "✓", "worse": "✕", "unknown": "?"}
MAX_VIOLATIONS = 20


def lines(result: GateResult) -> Iterator[str]:
    """The lines that a terminal shows below the verdict."""
    yield f"  {count(result.schedules, 'run')} checked, {len(result.broken)} broke a rule"
    for broken in result.broken[:MAX_VIOLATIONS]:
        yield f"  {DECISION_SIGNS['worse']} {broken.what}: {broken.rule}: {shown(broken.sentence, 300)}"
        if broken.run_directory:
            yield f"      torture replay {broken.run_directory}"
    for unknown in result.unknown:
        yield f"  {DECISION_SIGNS['unknown']} {unknown}"
    for comparison in result.comparisons:
        yield f"  {title(comparison)}"
        for finding in comparison.findings:
            yield (
                f"    {DECISION_SIGNS[finding.decision]} {finding.metric:32} {finding.base:>12} → {finding.head:>12}  "
                f"{DECISION_WORDS[finding.decision]}: {finding.sentence}"
            )
        for note in comparison.notes:
            yield f"    {note}"


def title(comparison: Comparison) -> str:
    return f"{comparison.kind}, {'hard' if comparison.hard else 'advisory'}"


def markdown(result: GateResult) -> str:
    """A summary for a pull request."""
    return "\n\n".join(_blocks(result)) + "\n"


def _blocks(result: GateResult) -> Iterator[str]:
    yield f"## {VERDICT_SIGNS[result.verdict]} {text(result.head, 60)} against {text(result.base, 60)}"
    yield text(result.sentence, 600)
    yield f"{count(result.schedules, 'simulated run')} checked, {len(result.broken)} broke a rule."
    for broken in result.broken[:MAX_VIOLATIONS]:
        again = f", again: {code(f'torture replay {broken.run_directory}', 300)}" if broken.run_directory else ""
        yield f"- {code(broken.rule, 80)} {text(broken.what, 80)}: {text(broken.sentence, 400)}{again}"
    for unknown in result.unknown:
        yield f"- {VERDICT_SIGNS['INCONCLUSIVE']} {text(unknown, 400)}"
    for comparison in result.comparisons:
        yield f"### {text(title(comparison), 80)}"
        rows = [_markdown_row(finding) for finding in comparison.findings]
        yield table(("", "metric", "base", "head", "decision", "change and interval"), rows)
        if comparison.notes:
            yield "\n".join(f"- {text(note, 300)}" for note in comparison.notes)


def _markdown_row(finding: Finding) -> tuple[str, ...]:
    return (
        DECISION_SIGNS[finding.decision],
        text(finding.metric, 60),
        text(finding.base, 30),
        text(finding.head, 30),
        text(DECISION_WORDS[finding.decision], 30),
        text(finding.sentence, 200),
    )


def junit_xml(result: GateResult) -> str:
    """One case for safety and one for each metric. A regression in an advisory metric is reported, but passes."""
    cases = [_safety(result)]
    cases += [_case(comparison, finding) for comparison in result.comparisons for finding in comparison.findings]
    cases += [_unknown(number, why) for number, why in enumerate(result.unknown, 1)]
    failures = sum(case.find("failure") is not None for case in cases)
    errors = sum(case.find("error") is not None for case in cases)
    totals = {"tests": str(len(cases)), "failures": str(failures), "errors": str(errors)}
    root = ET.Element("testsuites", totals)
    suite = ET.SubElement(root, "testsuite", {"name": "torture gate", **totals}, skipped="0")
    suite.extend(cases)
    ET.indent(root)
    return '<?xml version="1.0" encoding="UTF-8"?>\n' + ET.tostring(root, encoding="unicode") + "\n"


def _safety(result: GateResult) -> ET.Element:
    case = ET.Element("testcase", classname="gate.safety", name="no rule is broken")
    if result.broken:
        first = result.broken[0]
        failure = ET.SubElement(case, "failure", type=shown(first.rule, 120), message=shown(first.sentence, 500))
        failure.text = "\n".join(
            f"{shown(broken.what, 80)}: {shown(broken.rule, 120)}: {shown(broken.sentence, 400)}"
            for broken in result.broken[:MAX_VIOLATIONS]
        )
    elif result.interrupted:
        ET.SubElement(case, "error", type="interrupted", message=result.sentence)
    return case


def _case(comparison: Comparison, finding: Finding) -> ET.Element:
    case = ET.Element("testcase", classname=f"gate.{comparison.kind.replace(' ', '-')}", name=finding.metric)
    message = f"{finding.base} to {finding.head}: {DECISION_WORDS[finding.decision]}: {finding.sentence}"
    if finding.decision == "worse" and comparison.hard:
        ET.SubElement(case, "failure", type="regression", message=shown(message, 500))
    elif finding.decision == "unknown" and comparison.hard:
        ET.SubElement(case, "error", type="cannot tell", message=shown(message, 500))
    else:
        ET.SubElement(case, "system-out").text = shown(message, 500)
    return case


def _unknown(number: int, why: str) -> ET.Element:
    case = ET.Element("testcase", classname="gate", name=f"comparison {number}")
    ET.SubElement(case, "error", type="cannot tell", message=shown(why, 500))
    return case
