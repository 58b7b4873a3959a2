"""JUnit XML for build servers: one test suite per run, one test case per check.

A violation is a ``failure``; a check that crashed or lacked evidence is an ``error``. Both fail the build, but only
``failure`` says that the tested system is wrong.

A case is named after the test, its backend and the check, not after the seed: build servers use the name to tell
whether a failure is new. The seed is a property of the suite.
"""

from collections import Counter
from xml.etree import ElementTree as ET

from harness.record.results import CheckResult, Verdict, Violation, worst
from reports.model import RunModel
from reports.wording import shown

MAX_VIOLATIONS = 20
FIGURES = ("availability", "served_share", "no_majority_outage_ns", "avoidable_outage_ns", "longest_outage_ns")
"""The metrics that become properties of the suite."""


def junit_xml(model: RunModel) -> str:
    """The run as JUnit XML. A run without results becomes a single test case with an error."""
    results = model.results
    name = shown(model.name, 80) + (f".{results.world}" if results else "")
    seconds = f"{model.duration_ns / 1e9:.3f}"
    cases = [_case(check, name) for check in model.checks]
    tested = [check.verdict for check in model.checks if not check.not_tested]
    if not cases or model.verdict is not worst(tested):
        cases.append(_whole_run(model, name))
    tags = Counter(child.tag for case in cases for child in case)
    totals = {"tests": str(len(cases)), "failures": str(tags["failure"]), "errors": str(tags["error"])}
    root = ET.Element("testsuites", totals, time=seconds)
    suite = ET.SubElement(root, "testsuite", {"name": name, **totals}, skipped=str(tags["skipped"]), time=seconds)
    properties = ET.SubElement(suite, "properties")
    if results:
        facts = {
            "verdict": str(results.verdict),
            "exit_code": results.exit_code,
            "seed": results.seed,
            "world": results.world,
            "deployment": results.deployment,
            "reproduce": results.reproduce,
        }
        facts |= {name: results.metrics[name] for name in FIGURES if results.metrics.get(name) is not None}
        for key, value in facts.items():
            ET.SubElement(properties, "property", name=key, value=shown(value, 500))
    suite.extend(cases)
    ET.indent(root)
    return '<?xml version="1.0" encoding="UTF-8"?>\n' + ET.tostring(root, encoding="unicode") + "\n"


def _case(check: CheckResult, suite: str) -> ET.Element:
    case = ET.Element("testcase", name=shown(check.name, 120), classname=suite, time="0")
    if check.verdict is Verdict.FAIL:
        first = check.violations[0] if check.violations else Violation(check.name, check.summary)
        failure = ET.SubElement(case, "failure", type=shown(first.rule, 120), message=shown(first.sentence, 500))
        failure.text = _text(check)
    elif check.not_tested:
        ET.SubElement(case, "skipped", message=shown(check.summary, 500))
    elif check.verdict is not Verdict.PASS:
        ET.SubElement(case, "error", type=str(check.verdict), message=shown(check.summary, 500)).text = _text(check)
    return case


def _text(check: CheckResult) -> str:
    lines = [shown(check.summary, 500)]
    for violation in check.violations[:MAX_VIOLATIONS]:
        lines.append(f"{shown(violation.rule, 120)}: {shown(violation.sentence, 500)}")
        lines += [f"  because {shown(reason, 300)}" for reason in violation.because[:12]]
    left_out = len(check.violations) - MAX_VIOLATIONS
    if left_out > 0:
        lines.append(f"and {left_out:,} more, in results.json")
    return "\n".join(lines)


def _whole_run(model: RunModel, suite: str) -> ET.Element:
    """A test case for the overall verdict when no check explains it.

    That happens in an interrupted run or one without results.
    """
    case = ET.Element("testcase", name="run", classname=suite, time="0")
    results = model.results
    if results is None:
        ET.SubElement(case, "error", type="NONE", message="results.json is missing or damaged: the run was not checked")
    elif results.verdict is Verdict.FAIL:
        ET.SubElement(case, "failure", type="FAIL", message=shown(results.sentence, 500))
    elif results.verdict is not Verdict.PASS:
        ET.SubElement(case, "error", type=str(results.verdict), message=shown(results.sentence, 500))
    return case
