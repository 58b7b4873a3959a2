"""The tables of the page: faults with their recovery, what the test covered, environment, files."""

import json
from collections import Counter
from dataclasses import dataclass
from typing import Any, NamedTuple

import numpy as np

from harness.record.results import CheckResult, FaultResult
from harness.record.rows import UNPLANNED
from harness.text.lists import joined
from harness.text.plurals import count
from harness.text.times import span
from nemesis.faults import KINDS
from nemesis.faults.custom import CUSTOM
from nemesis.faults.verify import VERIFY
from reports.figures.lanes import nodes_hit
from reports.model import OUTCOMES, RunModel
from reports.text.fault_evidence import evidence_text as evidence_text
from reports.wording import shown

MAX_FAULTS = 200
MAX_FILES = 200
MAX_KEYS = 60
PURPOSES = {
    "plan.json": "the plan, which reproduces the run",
    "env.json": "the machine and the versions",
    "results.json": "verdict, checks, faults and metrics; all reports are generated from it",
    "report.html": "this page",
    "timeline.png": "faults, latency, throughput and availability over time",
    "latency.png": "latency quantiles over time, and the distribution",
    "spacetime.png": "the steps that led to the violation, one lane per process",
    "availability.png": "successes, outages and recovery after each fault",
    "messages.html": "all messages between nodes, to step through",
    "coverage.json": "the source lines that ran",
    "coverage.lcov": "the same for genhtml, editors and build servers",
    "junit.xml": "the checks as test cases, for build servers",
    "summary.md": "the verdict in Markdown, for pull requests",
    "shrink.json": "the plan that this one was shrunk from, and how",
    "shrunk.json": "the smallest plan that still fails",
    "test_shrunk.py": "a pytest test that fails until the bug is fixed",
    "explanation.json": "the events that the failure depends on",
    "reruns.json": "what happened when the plan ran again without each fault",
    "symptom.json": "the finding for which a campaign has kept this run",
    "annotations.txt": "violations as annotations, for build servers",
}
FOLDERS = {
    "history": "the clients' requests and responses",
    "faults": "when each fault began and ended, with evidence",
    "decided": "what each learner learned and applied",
    "trace": "each node's other steps or its messages (size-limited)",
    "logs": "what each process printed",
    "data": "the nodes' disks at the end of the run",
    "assertions": "the assertions that the nodes reported",
    "shrunk": "a run of the shrunk plan, with its own report",
}


PAGE_STYLE = "report.css"
"""The page's style sheet. It is not listed, because it does not exist yet when the page is first rendered."""
OWN_OUTPUT = frozenset({"report.html", "index.html"})
"""These are written after the table is made, so their sizes would make a second rendering differ from the first."""
_IN_THE_TABLE = ("by_type", "by_f", "operations")
"""Counts that are omitted because the table of operations already shows them."""
_COUNT_WORDS = {
    "clients": "clients",
    "slots": "slots decided",
    "commands": "commands chosen",
    "no_ops": "no-ops chosen",
    "executed": "commands executed",
    "leaders": "leaderships won",
    "torn_files": "truncated record files",
    "shed": "operations shed",
}


@dataclass(frozen=True)
class FaultRow:
    fault: FaultResult
    evidence: str
    silence: str
    """The time in the outages that overlap the fault."""
    recovered: str
    """yes, never, or not healed"""


def fault_rows(model: RunModel) -> list[FaultRow]:
    """One row per fault, in plan order. Beyond ``MAX_FAULTS``, faults without effect or recovery are kept first."""
    faults = sorted(model.faults, key=lambda one: (one.landed and one.first_ok_after_heal_ns is not None, one.index))
    rows = []
    for fault in sorted(faults[:MAX_FAULTS], key=lambda fault: fault.index):
        if fault.end_ns is None:
            recovered = "not healed"
        elif fault.first_ok_after_heal_ns is None:
            recovered = "never"
        else:
            recovered = "yes"
        outage = _outage(model, fault)
        rows.append(FaultRow(fault, evidence_text(fault.evidence), outage, recovered))
    return rows


def _outage(model: RunModel, fault: FaultResult) -> str:
    if fault.begin_ns is None:
        return "—"
    outage_ns = model.outage_during_ns(fault)
    return span(outage_ns) if outage_ns else "none"


class CheckRow(NamedTuple):
    """A check as text. The page shows more, and so reads ``RunModel.checks``."""

    name: str
    verdict: str
    summary: str
    about: str


@dataclass(frozen=True)
class Coverage:
    """What a run exercised: operations, faults, nodes (``agents``) and checks."""

    functions: tuple[tuple[str, tuple[int, ...]], ...]
    """(function, operations by outcome in the order of OUTCOMES)"""
    inside: int
    """Operations that succeeded while a fault was active."""
    planned: int
    landed: int
    """How many of the ``planned`` faults took effect."""
    agents: tuple[str, ...]
    cells: tuple[tuple[str, tuple[int, ...]], ...]
    """(kind of fault, how often it took effect on each agent)"""
    empty: tuple[str, ...]
    """For each fault kind in this run, a phrase that names the agents that it never hit."""
    unused: tuple[str, ...]
    """The fault kinds that this run did not use."""
    checks: tuple[CheckRow, ...]
    counts: tuple[tuple[str, str], ...]
    """(what was counted, the number as text)"""
    situations: tuple[str, ...]
    """The coverage points that the run reached, as far as the record shows."""
    not_tested: tuple[tuple[str, str], ...] = ()
    """(fault kinds, why they were unavailable)"""


def _check_row(check: CheckResult) -> CheckRow:
    return CheckRow(shown(check.name, 60), str(check.verdict), shown(check.summary, 400), shown(check.about, 400))


def _outcomes_by_function(model: RunModel) -> tuple[tuple[str, tuple[int, ...]], ...]:
    totals = Counter(zip(model.operations["f"], model.operations["outcome"], strict=True))
    rows = []
    for function in sorted({function for function, _ in totals}):
        counts = tuple(totals[function, outcome] for outcome in OUTCOMES)
        rows.append((shown(function, 24), counts))
    return tuple(rows)


def _successes_during_faults(model: RunModel) -> int:
    done = model.completions_ns("ok")
    inside = np.zeros(len(done), dtype=np.bool_)
    for fault, begin_ns, end_ns in model.fault_spans(0, model.duration_ns):
        if fault.index != UNPLANNED:
            inside |= (done >= begin_ns) & (done <= end_ns)
    return int(inside.sum())


def _coverage_points(model: RunModel) -> tuple[str, ...]:
    points = []
    for check in model.checks:
        names = check.stats.get("situations")
        if isinstance(names, list | tuple):
            points += [shown(str(name), 40) for name in names[:MAX_KEYS]]
    return tuple(points)


def coverage(model: RunModel) -> Coverage:
    landed = [fault for fault in model.faults if fault.landed]
    kinds = list(dict.fromkeys(fault.kind for fault in model.faults))
    cells = []
    empty = []
    for kind in kinds:
        hits = Counter(name for fault in landed if fault.kind == kind for name in nodes_hit(fault, model.agents))
        cells.append((kind, tuple(hits[name] for name in model.agents)))
        spared = [name for name in model.agents if not hits[name]]
        if spared:
            empty.append(f"{shown(kind, 24)} never hit {joined(spared, 'or')}")
    results = model.results
    return Coverage(
        functions=_outcomes_by_function(model),
        inside=_successes_during_faults(model),
        planned=len(model.faults),
        landed=len(landed),
        agents=model.agents,
        cells=tuple(cells),
        empty=tuple(empty),
        unused=tuple(kind for kind in KINDS if kind not in (*kinds, VERIFY, CUSTOM)),
        checks=tuple(map(_check_row, model.checks)),
        not_tested=_by_reason(results.not_tested) if results else (),
        counts=tuple(_counts(results.counts))[:MAX_KEYS] if results else (),
        situations=_coverage_points(model),
    )


def _by_reason(missing: dict[str, str]) -> tuple[tuple[str, str], ...]:
    """(fault kinds, why they were unavailable)"""
    kinds_by_reason: dict[str, list[str]] = {}
    for kind, why in missing.items():
        kinds_by_reason.setdefault(why, []).append(kind)
    return tuple((shown(", ".join(kinds), 200), shown(why, 400)) for why, kinds in kinds_by_reason.items())


def _counts(counts: dict[str, Any]) -> list[tuple[str, str]]:
    rows = _flat({name: value for name, value in counts.items() if name not in _IN_THE_TABLE and value != {}})
    return [(_COUNT_WORDS.get(name, name.replace(".", ": ").replace("_", " ")), value) for name, value in rows]


def environment_rows(model: RunModel) -> list[tuple[str, str]]:
    system = model.plan.get("system")
    settings = {"setting": system["settings"]} if isinstance(system, dict) and system.get("settings") else {}
    return _flat(settings | model.environment)[:MAX_KEYS]


def _flat(data: dict[str, Any], prefix: str = "") -> list[tuple[str, str]]:
    """Flatten a nested dictionary to (dotted name, value as one line of text)."""
    rows: list[tuple[str, str]] = []
    for name, value in data.items():
        label = f"{prefix}{shown(name, 40)}"
        if isinstance(value, dict) and value:
            rows += _flat(value, f"{label}.")
        elif isinstance(value, int | float) and not isinstance(value, bool):
            rows.append((label, f"{value:,}"))
        elif value != "":
            text = value if isinstance(value, str) else json.dumps(value, default=repr)
            rows.append((label, shown(text, 200)))
    return rows


class FileRow(NamedTuple):
    name: str
    size: str
    purpose: str
    is_linked: bool = True


def file_rows(model: RunModel) -> list[FileRow]:
    """Everything in the run directory. A folder gets one row, unless it has no content."""
    purposes = PURPOSES | FOLDERS | (dict(model.results.files) if model.results else {})
    rows = []
    for path in sorted(model.directory.iterdir()):
        name = path.name
        purpose = purposes.get(name, "")
        if name.startswith(".") or name.endswith(".tmp") or name == PAGE_STYLE:
            continue
        if not path.is_dir():
            size = 0 if name in OWN_OUTPUT else path.stat().st_size
            rows.append(FileRow(name, _size(size) if size else "", purpose))
            continue
        sizes = [item.stat().st_size for item in path.rglob("*") if item.is_file()]
        if any(sizes):
            is_linked = name != "data"  # the disks are large, so copies of a run leave them out
            rows.append(FileRow(f"{name}/", f"{count(len(sizes), 'file')}, {_size(sum(sizes))}", purpose, is_linked))
    if not (model.directory / "report.html").exists():
        rows.append(FileRow("report.html", "", purposes["report.html"]))
    return sorted(rows)[:MAX_FILES]


def _size(number: int) -> str:
    for unit, name in ((1 << 20, "MB"), (1 << 10, "kB")):
        if number >= unit:
            return f"{number / unit:.1f} {name}"
    return count(number, "byte")
