"""The results of a store's gates over commits, one JSON line each, in ``gate/history.jsonl``."""

import platform
import time
from collections.abc import Iterable, Sequence
from contextlib import suppress
from pathlib import Path

import msgspec

from harness.record import state_file
from harness.regression.decision import MUST_DETECT
from harness.regression.repository import Commit
from harness.regression.result import Broken, Finding, GateResult
from harness.regression.units import Unit

FILE = "history.jsonl"


class Reading(msgspec.Struct, frozen=True, array_like=True):
    """The value of a metric. The other fields are those of its ``Finding``."""

    value: float
    unit: Unit
    tolerance: float
    slack: float
    steady: bool
    headline: bool


class Entry(msgspec.Struct, frozen=True):
    """One version of the code."""

    series: str
    """What was measured, such as the name of the system. Only entries of one series are comparable."""
    time_s: float
    """When it was committed, or for uncommitted code, when it was measured."""
    commit: str
    """The short hash; empty outside a repository."""
    subject: str
    edited: bool
    readings: dict[str, Reading]
    python: str
    """The version of Python, on which counts of lines and bytes of memory depend."""
    verdict: str = ""
    """Empty if the commit was only measured, as the base of another one."""
    sentence: str = ""
    broken: tuple[Broken, ...] = ()

    @property
    def name(self) -> str:
        if not self.commit:
            return "this code"
        return f"{self.commit} with edits" if self.edited else self.commit


def entries_of(result: GateResult, series: str, commit: Commit | None = None) -> list[Entry]:
    """An entry for the base, if that was measured too, and one for the head."""
    change = result.change
    findings = tracked_findings(result)
    head = _entry(series, change.head if change else commit, [(one, one.head_value) for one in findings])
    head = msgspec.structs.replace(head, verdict=result.verdict, sentence=result.sentence, broken=result.broken)
    if change is None:
        return [msgspec.structs.replace(head, time_s=time.time())]
    if change.edited:
        head = msgspec.structs.replace(head, edited=True, time_s=time.time())
    if change.base is None or result.base != change.base.short:
        return [head]
    base = _entry(series, change.base, [(one, one.base_value) for one in findings])
    return [base, head] if base.readings else [head]


def tracked_findings(result: GateResult) -> list[Finding]:
    """The findings whose values depend neither on the machine nor on the budget."""
    over_plans = list(result.tracked)
    costs: list[Finding] = []
    for comparison in result.comparisons:
        if comparison.kind == "costs":
            costs += [finding for finding in comparison.findings if finding.exact]
        elif result.reach is None and not result.tracked:  # a baseline always has the same plans
            over_plans += comparison.findings
    # The history has no confidence intervals, so only a large change of a mean over plans is clear.
    return [msgspec.structs.replace(one, steady=True, tolerance=MUST_DETECT) for one in over_plans] + costs


def _entry(series: str, commit: Commit | None, values: Sequence[tuple[Finding, float | None]]) -> Entry:
    readings = {
        one.metric: Reading(float(f"{value:.6g}"), one.unit, one.tolerance, one.slack, one.steady, one.headline)
        for one, value in values
        if value is not None
    }
    python = ".".join(platform.python_version_tuple()[:2])
    if commit is None:
        return Entry(series, time.time(), "", "", False, readings, python)
    return Entry(series, commit.time_s, commit.short, commit.subject, False, readings, python)


def is_history(file: Path) -> bool:
    """A crash may have cut off even the first entry."""
    start = b'{"series":'
    content = file.read_bytes()
    return start in content or start.startswith(content)


def add(directory: Path, entries: Iterable[Entry]) -> None:
    for entry in entries:
        state_file.append(directory / FILE, entry)


def read(directory: Path, series: str) -> list[Entry]:
    """One entry for each version, oldest first. Damaged lines are skipped, so that they cost no later page."""
    stored = []
    for line in (directory / FILE).read_bytes().splitlines():
        with suppress(msgspec.DecodeError):
            stored.append(msgspec.json.decode(line, type=Entry))
    return sorted(_merged([entry for entry in stored if entry.series == series]), key=lambda entry: entry.time_s)


def _merged(entries: Sequence[Entry]) -> Iterable[Entry]:
    """Of the entries for one version, keep the newest verdict and the newest value of each metric."""
    versions: dict[object, Entry] = {}
    for entry in entries:
        key = (entry.commit, entry.edited) if entry.commit else entry.time_s
        earlier = versions.get(key)
        if earlier is None or entry.edited:
            versions[key] = entry
            continue
        readings = earlier.readings | entry.readings if earlier.python == entry.python else entry.readings
        judged = entry if entry.verdict else earlier
        versions[key] = msgspec.structs.replace(judged, readings=readings, python=entry.python)
    return versions.values()
