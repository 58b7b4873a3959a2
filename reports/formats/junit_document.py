"""Writes JUnit XML, for a run, a campaign or a gate."""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Literal, NamedTuple
from xml.etree import ElementTree as ET

from reports.wording import shown

Tag = Literal["failure", "error", "skipped", "system-out"]


class CaseOutcome(NamedTuple):
    """Both ``failure`` and ``error`` fail the build, but only the first says that the tested system is wrong."""

    tag: Tag
    message: str = ""
    type: str = ""
    text: str = ""
    """Lines that have passed through ``shown``."""


class Case(NamedTuple):
    classname: str
    name: str
    outcome: CaseOutcome | None = None
    """None for a plain pass."""


def junit_document(
    suite_name: str, cases: Sequence[Case], seconds: float | None = None, properties: Mapping[str, object] | None = None
) -> str:
    tags = Counter(case.outcome.tag for case in cases if case.outcome)
    totals = {"tests": len(cases), "failures": tags["failure"], "errors": tags["error"], "skipped": tags["skipped"]}
    attributes = {name: str(total) for name, total in totals.items()}
    if seconds is not None:
        attributes["time"] = f"{seconds:.3f}"
    root = ET.Element("testsuites", attributes)
    suite = ET.SubElement(root, "testsuite", {"name": suite_name, **attributes})
    if properties is not None:
        listed = ET.SubElement(suite, "properties")
        for name, value in properties.items():
            ET.SubElement(listed, "property", name=name, value=shown(value, 500))
    suite.extend(map(_element, cases))
    ET.indent(root)
    return '<?xml version="1.0" encoding="UTF-8"?>\n' + ET.tostring(root, encoding="unicode") + "\n"


def _element(case: Case) -> ET.Element:
    element = ET.Element("testcase", name=case.name, classname=case.classname, time="0")
    if outcome := case.outcome:
        attributes = {"type": shown(outcome.type, 120), "message": shown(outcome.message, 500)}
        child = ET.SubElement(element, outcome.tag, {name: value for name, value in attributes.items() if value})
        child.text = outcome.text or None
    return element
