"""The gate's page: the verdict, each metric over the stored commits, and the failed runs."""

import datetime
import os
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from harness.host.ownership import containing
from harness.regression import text
from harness.regression.history import Entry, entries_of, tracked_findings
from harness.regression.result import Broken, Finding, GateResult
from harness.regression.units import change_between, written
from reports.pages.templating import render, write_shared_page

PAGE = "report.html"
WEEK_S = 7 * 24 * 3600
MAX_COMMITS = 60
WIDTH = 220
HEIGHT = 56
_MARK = containing(b"<title>Gate: ", b'http-equiv="Content-Security-Policy"')
MARGIN = 5
MIN_RANGE = 0.2
"""A chart spans at least this share of its highest value, so that a negligible change looks flat."""


class Point(NamedTuple):
    x: float
    y: float
    label: str
    failed: bool


class Trend(NamedTuple):
    """One metric over the commits, and its change since the reference commit."""

    finding: Finding
    points: list[Point]
    before: str = ""
    change: str = ""
    direction: str = ""
    """Either "worse" or "better" if it has changed by more than its tolerance."""


class Failure(NamedTuple):
    entry: Entry
    broken: Broken
    link: str
    """Empty if the run is no longer in the store."""


def write_gate_page(directory: Path, result: GateResult, history: Sequence[Entry]) -> Path:
    """``history`` ends with the entries of ``result``, unless that is about an older commit."""
    current = entries_of(result, "")[-1]
    comparable = [entry for entry in history if entry.readings and entry.python == current.python]
    reference = _reference(comparable, current)
    trends = [_trend(finding, comparable[-MAX_COMMITS:], reference) for finding in _followed(result, comparable)]
    listed = list(reversed(history[-MAX_COMMITS:]))
    context = {
        "result": result,
        "text": text,
        "trends": trends,
        "shown_trends": [trend for trend in trends if trend.finding.headline or trend.direction],
        "reference": reference,
        "commits": listed,
        "failures": [_failure(directory, entry, broken) for entry in listed for broken in entry.broken[:3]],
        "links": {broken.run_directory: _link(directory, broken) for broken in result.broken},
        "search_report": _search_report(directory, result),
        "date": _date,
        "size": (WIDTH, HEIGHT),
    }
    html = render("gate.html.j2", context, scripts=(), index_link="../index.html")
    write_shared_page(directory / PAGE, html, _MARK, "--store")
    return directory / PAGE


def _followed(result: GateResult, history: Sequence[Entry]) -> list[Finding]:
    """The metrics to chart. If this gate has measured nothing, they are those of the newest commit that has values."""
    findings = [finding for finding in tracked_findings(result) if finding.head_value is not None]
    if findings or not history:
        return findings
    return [
        Finding(
            metric,
            base="-",
            head=written(reading.value, reading.unit),
            decision="same",
            sentence="",
            interval=None,
            head_value=reading.value,
            unit=reading.unit,
            tolerance=reading.tolerance,
            slack=reading.slack,
            steady=reading.steady,
            headline=reading.headline,
        )
        for metric, reading in history[-1].readings.items()
    ]


def _reference(history: Sequence[Entry], current: Entry) -> Entry | None:
    """The newest commit that is at least a week older than the current one, or else the oldest one."""
    earlier = [entry for entry in history[:-1] if not entry.edited and entry.time_s <= current.time_s]
    a_week_older = [entry for entry in earlier if entry.time_s <= current.time_s - WEEK_S]
    if a_week_older:
        return a_week_older[-1]
    return earlier[0] if earlier else None


def _trend(finding: Finding, history: Sequence[Entry], reference: Entry | None) -> Trend:
    trend = Trend(finding, _points(finding, [entry for entry in history if finding.metric in entry.readings]))
    if reference is None or finding.metric not in reference.readings or finding.head_value is None:
        return trend
    before = reference.readings[finding.metric].value
    after = finding.head_value
    trend = trend._replace(before=written(before, finding.unit), change=change_between(before, after))
    if finding.steady and abs(after - before) > max(finding.tolerance * before, finding.slack):
        return trend._replace(direction="worse" if after > before else "better")
    return trend


def _points(finding: Finding, entries: Sequence[Entry]) -> list[Point]:
    values = [entry.readings[finding.metric].value for entry in entries]
    if not values:
        return []
    middle = (max(values) + min(values)) / 2
    extent = max(max(values) - min(values), MIN_RANGE * max(values), finding.slack) or 1.0
    points = []
    for index, (entry, value) in enumerate(zip(entries, values, strict=True)):
        across = index / (len(entries) - 1) if len(entries) > 1 else 1.0
        x = MARGIN + across * (WIDTH - 2 * MARGIN)
        y = HEIGHT / 2 - (value - middle) / extent * (HEIGHT - 2 * MARGIN)
        label = f"{written(value, finding.unit)} at {entry.name}, {_date(entry)}: {entry.subject}"
        points.append(Point(round(x, 1), round(y, 1), label, entry.verdict == "FAIL"))
    return points


def _failure(directory: Path, entry: Entry, broken: Broken) -> Failure:
    return Failure(entry, broken, _link(directory, broken))


def _link(directory: Path, broken: Broken) -> str:
    """Runs are kept beside the page, so the link holds when the store is moved."""
    if not broken.run_directory:
        return ""
    kept = Path(broken.run_directory)
    for run in (directory / kept.name, directory / kept.parent.name / kept.name):  # the second is in a campaign
        for file in (run / "report.html", run / "plan.json"):
            if file.is_file():
                return os.path.relpath(file, directory)
    return ""


def _search_report(directory: Path, result: GateResult) -> str:
    report = directory / Path(result.search_directory).name / PAGE
    return os.path.relpath(report, directory) if result.search_directory and report.is_file() else ""


def _date(entry: Entry) -> str:
    return datetime.datetime.fromtimestamp(entry.time_s, datetime.UTC).strftime("%Y-%m-%d")
