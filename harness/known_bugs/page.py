"""``docs/reference/real-bugs.md``: what is found again of real systems, from the rows and the committed state."""

from __future__ import annotations

import re
from collections.abc import Sequence
from statistics import median

from harness.known_bugs.rows import Row
from harness.known_bugs.state import Smallest, State, Trial

NUMBER = re.compile(r"^#\d+ ")
"""Of a fault in its plan, which nobody sees here."""
MANY = 5
"""More faults of a plan that may be too large are not told one by one."""
INTRODUCTION = """\
# Real bugs, found again

What is known of real systems, looked for from outside: each row names a system, its settings and what clients do. Faults and
their times are left to the default strategy. Most rows are *weak promises*: documented, or plainly so by design, and no bug.
A *bug* is known in public, or plain from the source. For a *new* one no public report was found.

`torture matrix --systems` goes on with this record, `--ids ID` with one row of it. Generated from `docs/real-bugs.jsonl` and
`harness/known_bugs/rows.toml`; do not edit.
"""


def document(rows: Sequence[Row], state: State) -> str:
    bugs = [row for row in rows if row.kind != "control"]
    found = [
        row for row in bugs if not row.why_not and any(trial.found_s is not None for trial in state.trials[row.id])
    ]
    tried = [row for row in bugs if row not in found and state.trials[row.id]]
    waiting = [row for row in bugs if not state.trials[row.id]]
    systems = {row.system.split()[0] for row in found}
    lines = [INTRODUCTION, f"{len(found)} of {len(bugs)} rows are found, in {len(systems)} systems.", ""]
    lines += [
        "| row | kind | system | what a client sees | found after | in runs | smallest plan |",
        "|---|---|---|---|---:|---:|---|",
    ]
    lines += [_line(row, state.trials[row.id], state.smallest.get(row.id)) for row in found]
    lines += ["", "*Found after*: seconds of load until a client had seen it, median of the runs that show it."]
    lines += [
        "*Smallest plan*: it has shown the row once, and was then run again; in brackets how often it showed, if not always."
    ]
    if tried:
        lines += [
            "",
            "## Not found",
            "",
            "| row | system | what a client would see | runs | why |",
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
        "They should keep their promises: an alarm is a mistake of the harness or a new bug. Only judged runs count.",
        "",
    ]
    lines += ["| control | system | promised | runs | minutes of load | alarms |", "|---|---|---|---:|---:|---:|"]
    lines += [_control(row, state) for row in rows if row.kind == "control" and not row.broken_by]
    if broken := [row for row in rows if row.broken_by]:
        lines += ["", "These were tried as controls and are none: their alarms are bugs of the systems.", ""]
        lines += ["| tried | system | promised | runs | minutes of load | alarms |", "|---|---|---|---:|---:|---|"]
        lines += [_control(row, state) for row in broken]
    lines += ["", "## Each row"]
    for row in rows:
        lines += ["", *_details(row)]
    return "\n".join(lines) + "\n"


def _system(row: Row, state: State) -> str:
    versions = dict.fromkeys(trial.version for trial in state.trials[row.id] if trial.version)
    return " ".join((row.system.split()[0], ", ".join(versions))).strip()


def _line(row: Row, trials: Sequence[Trial], smallest: Smallest | None) -> str:
    times = [trial.found_s for trial in trials if trial.found_s is not None]
    version = trials[-1].version
    cells = [
        f"[{row.id}](#{row.id})",
        row.kind,
        f"{row.system.split()[0]} {version}".strip(),
        row.seen,
        f"{median(times):.0f} s",
        f"{len(times)} of {len(trials)}",
        _smallest(smallest),
    ]
    return f"| {' | '.join(cells)} |"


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
    share += "" if smallest.minimal else "; less may do"
    return (text[0].upper() + text[1:] + share).replace("|", "\\|")


def _control(row: Row, state: State) -> str:
    trials = [trial for trial in state.trials[row.id] if trial.verdict in ("PASS", "FAIL")]
    minutes = sum(trial.load_s for trial in trials) / 60
    count = sum(trial.verdict == "FAIL" for trial in trials)
    alarms = f"{count}: [{row.broken_by}](#{row.broken_by})" if row.broken_by else str(count)
    return (
        f"| [{row.id}](#{row.id}) | {_system(row, state)} | {row.promised} | {len(trials)} | {minutes:.0f} | {alarms} |"
    )


def _details(row: Row) -> list[str]:
    source = f"[{row.source}]({row.link})" if row.link else row.source
    kind = "Tried as a control" if row.broken_by else row.kind.capitalize()
    lines = [f"### {row.id}", "", f"{kind}. Promised: {row.promised}"]
    lines += [f"Seen: {row.seen}"] if row.seen else []
    lines += [f"Cause: {row.cause}"] if row.cause else []
    lines += [f"Source: {source}"] if source else []
    return [
        *(line if not line or line[0] == "#" else f"{line.rstrip('.')}.  " for line in lines),
        "",
        "```console",
        f"$ {row.command}",
        "```",
    ]
