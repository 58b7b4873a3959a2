"""``docs/reference/real-bugs.md``: generated from the rows and the committed measurements."""

from __future__ import annotations

import re
from collections.abc import Sequence
from statistics import median

from harness.devtools.known_bugs.rows import Row
from harness.devtools.known_bugs.state import Smallest, State, Trial
from harness.runs.system_plan import DEFAULT_STRATEGY

NUMBER = re.compile(r"^#\d+ ")
"""A fault's index in its plan, which this page does not show."""
MANY = 5
"""A plan that is not minimal is only counted if it has more faults than this."""
INTRODUCTION = """\
# Bugs of other programs

Each row names a system, its settings and the load. Faults and their times are left to the
[default strategy](../search.md). `torture matrix --systems` continues this record;
`--ids ID` runs one row.
This page is generated from `docs/real-bugs.jsonl` and `harness/devtools/known_bugs/rows.toml`; do not edit it.

* *Options* are what the row changes from `torture run --system NAME`. They were chosen with the bug in view, so a row with
  options does not show that the defaults find it.
* *Needs* is read from the smallest plan found: no fault, one fault, or a schedule (several, or one at a particular event).
* *Found after* is the median over the trials that show it: seconds of load, or processor time of a search in virtual time.
* The figures were recorded with the fixed scenarios of release 0bcf380, or with the strategy `outside` (marked †).
  [Measurements](../measured.md#the-search) has those of the current search.
"""
SECTIONS = (
    (
        "Real bugs",
        ("bug", "new"),
        "Publicly known or evident from the source. For those marked *new*, no public report was found.",
    ),
    (
        "Documented limitations",
        ("limitation", "weak promise"),
        "The system is documented or evidently designed to behave so.",
    ),
    (
        "Planted bugs",
        ("planted",),
        "Classic mistakes, planted in the example Raft server `harness/examples/raft_kv.py`.",
    ),
)


def document(rows: Sequence[Row], state: State) -> str:
    bugs = [row for row in rows if row.kind != "control"]
    found = [
        row for row in bugs if not row.why_not and any(trial.found_s is not None for trial in state.trials[row.id])
    ]
    tried = [row for row in bugs if row not in found and state.trials[row.id]]
    waiting = [row for row in bugs if not state.trials[row.id]]
    systems = {row.system.split()[0] for row in found}
    lines = [INTRODUCTION, f"{len(found)} of {len(bugs)} rows are found, in {len(systems)} systems."]
    for title, kinds, about in SECTIONS:
        if listed := [row for row in found if row.kind in kinds]:
            lines += ["", f"## {title}", "", f"{about} {_counts(listed, state)}", ""]
            lines += [
                "| row | system | options | symptom | needs | found after | in trials | smallest plan |",
                "|---|---|---|---|---|---:|---:|---|",
            ]
            lines += [_line(row, state.trials[row.id], state.smallest.get(row.id)) for row in listed]
    if tried:
        lines += [
            "",
            "## Not found",
            "",
            "| row | system | symptom | trials | why |",
            "|---|---|---|---:|---|",
        ]
        lines += [
            f"| [{row.id}](#{row.id}) | {_system(row, state)} | {row.seen} | {len(state.trials[row.id])} | "
            f"{row.why_not or 'not known'} |"
            for row in tried
        ]
    if waiting:
        lines += ["", f"Not run yet: {', '.join(f'[{row.id}](#{row.id})' for row in waiting)}."]
    lines += [
        "",
        "## Controls",
        "",
        "These should pass: an alarm is a mistake of the harness or a new bug. Inconclusive runs do not count.",
        "",
    ]
    lines += ["| control | system | promised | runs | minutes of load | alarms |", "|---|---|---|---:|---:|---:|"]
    lines += [_control(row, state) for row in rows if row.kind == "control" and not row.broken_by]
    if broken := [row for row in rows if row.broken_by]:
        lines += ["", "These were tried as controls, but their alarms turned out to be bugs of the systems.", ""]
        lines += ["| tried | system | promised | runs | minutes of load | alarms |", "|---|---|---|---:|---:|---|"]
        lines += [_control(row, state) for row in broken]
    lines += ["", "## Each row"]
    for row in rows:
        lines += ["", *_details(row, state.smallest.get(row.id))]
    return "\n".join(lines) + "\n"


def _options(row: Row) -> list[str]:
    numbers = {"nodes": row.nodes, "clients": row.clients, "rate": row.rate}
    chosen = [f"--{name} {value:g}" for name, value in numbers.items() if value is not None]
    return [*row.system.split(maxsplit=1)[1:], *(f"{name}={value}" for name, value in row.settings.items()), *chosen]


def _counts(rows: Sequence[Row], state: State) -> str:
    plain = sum(not _options(row) for row in rows)
    only_cut = sum(one.last_cut and not one.faults for row in rows if (one := state.smallest.get(row.id)))
    once = sum(len(state.trials[row.id]) == 1 for row in rows)
    return (
        f"Of these {len(rows)}: found without options, {plain}; needing only the power cut that ends every run, {only_cut}; "
        f"tried only once, {once}."
    )


def _system(row: Row, state: State) -> str:
    versions = dict.fromkeys(trial.version for trial in state.trials[row.id] if trial.version)
    return " ".join((row.system.split()[0], ", ".join(versions))).strip()


def _line(row: Row, trials: Sequence[Trial], smallest: Smallest | None) -> str:
    times = [trial.cpu_s or trial.found_s for trial in trials if trial.found_s is not None]
    cells = [
        f"[{row.id}](#{row.id}){' (new)' * (row.kind == 'new')}",
        f"{row.system.split()[0]} {trials[-1].version}".strip(),
        ", ".join(f"`{one}`" for one in _options(row)) or "none",
        row.seen,
        "not shrunk" if smallest is None else ("" if smallest.minimal else "at most ") + smallest.needs,
        f"{median(times):.0f} s{' of CPU' * bool(row.search_s)}",
        f"{len(times)} of {len(trials)}{_mark(trials)}",
        _smallest(smallest),
    ]
    return f"| {' | '.join(cells)} |"


def _mark(trials: Sequence[Trial]) -> str:
    return " †" * any(trial.strategy != DEFAULT_STRATEGY for trial in trials)


def _smallest(smallest: Smallest | None) -> str:
    if smallest is None:
        return "none yet"
    if not smallest.minimal and len(smallest.faults) > MANY:
        return f"{len(smallest.faults)} faults; fewer may do"
    faults = [NUMBER.sub("", fault) for fault in smallest.faults]
    if smallest.last_cut:
        faults.append("the power cut of all nodes that ends every run")
    text = "; ".join(faults) or "no fault at all"
    share = "" if smallest.shown == smallest.of else f" ({smallest.shown} of {smallest.of} more runs)"
    share += "" if smallest.minimal else "; fewer faults may do"
    return (text[0].upper() + text[1:] + share).replace("|", "\\|")


def _control(row: Row, state: State) -> str:
    trials = [trial for trial in state.trials[row.id] if trial.verdict in ("PASS", "FAIL")]
    minutes = sum(trial.load_s for trial in trials) / 60
    count = sum(trial.verdict == "FAIL" for trial in trials)
    alarms = (
        f"{count}: [{row.broken_by}](#{row.broken_by})" if row.broken_by else f"{count}{', unexplained' * (count > 0)}"
    )
    runs = f"{sum(trial.runs for trial in trials)}{_mark(trials)}"
    return f"| [{row.id}](#{row.id}) | {_system(row, state)} | {row.promised} | {runs} | {minutes:.0f} | {alarms} |"


def _file_systems(row: Row, smallest: Smallest | None) -> str:
    """The simulated disk keeps only what both ext4 and xfs guarantee, so a real one may hide a finding."""
    if row.file_systems or smallest is None:
        return row.file_systems
    if smallest.last_cut or any(re.search("power|sync|disk", fault) for fault in smallest.faults):
        return "found on the [simulated disk](../disk.md) only; not repeated on ext4 or xfs"
    return "any; its smallest plan has no power cut or disk fault"


def _details(row: Row, smallest: Smallest | None) -> list[str]:
    source = f"[{row.source}]({row.link})" if row.link else row.source
    kind = "Tried as a control" if row.broken_by else row.kind.capitalize()
    lines = [f"### {row.id}", "", f"{kind}. Promised: {row.promised}"]
    lines += [f"Seen: {row.seen}"] if row.seen else []
    lines += [f"Cause: {row.cause}"] if row.cause else []
    lines += [f"File systems: {where}"] if (where := _file_systems(row, smallest)) else []
    lines += [f"Install: {row.install}"] if row.install else []
    lines += [f"Unaffected version: {row.unaffected}"] if row.unaffected else []
    lines += [f"Source: {source}"] if source else []
    return [
        *(line if not line or line[0] == "#" else f"{line.rstrip('.')}.  " for line in lines),
        "",
        "```console",
        f"$ {row.command}",
        "```",
    ]
