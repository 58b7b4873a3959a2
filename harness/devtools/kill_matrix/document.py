"""Generates ``docs/reference/kill-matrix.md`` from the recorded kill matrix."""

from __future__ import annotations

import math
import re
from collections import defaultdict
from collections.abc import Sequence
from statistics import fmean, median

from harness.devtools.kill_matrix.record import Recorded
from harness.paxos.mutation.aim import strategy_for
from harness.paxos.mutation.summary import MatrixRow
from harness.paxos.mutation.trial import is_equivalent
from paxos_impl.mutants.registry import Mutant, all_mutants, find
from paxos_impl.mutants.waiting import PAIRS


def document(recorded: Recorded) -> str:
    known = all_mutants()
    rows = [row for row in recorded.rows if row.strategy == "portfolio"]
    real = [row for row in rows if not is_equivalent(find(row.mutant))]
    killed = [row for row in real if row.killed == row.trials]
    aimed = sum(strategy_for("portfolio", find(row.mutant)) != "portfolio" for row in real)
    typical = _number(median(_or_infinite(row.schedules_median) for row in real)) if real else "-"
    lines = [
        "# The kill matrix",
        "",
        "Generated from `docs/kill-matrix.json`; do not edit. It shows how many *schedules* (simulated runs) it "
        "takes to *kill* (detect) each planted bug.\n"
        "A *trial* is one search with its own seeds. A kill counts only if the same plan passes on the unmodified",
        "code. *Fired first* is the rule that detected the bug. *Clients* is the share of kills that are visible in "
        "the client history alone.",
        f"The harness reads the code of each bug. The {aimed} bugs in optional features get three quarters of their plans from "
        "[the strategy for that feature](mutants.md#measure-many), which you could not choose for an unknown bug.",
        "",
        f"{len(real)} planted bugs and pairs were measured, {len(killed)} of them killed "
        f"in every trial. The median bug takes {typical} schedules. {_within(real)}{_outlived(real)}",
        "",
        "This is a score after tuning: strategies were improved with the surviving bugs in view. A few trials say little",
        "about a single row, and bugs without a row have not been measured. For a forecast, see the",
        "[blind scores](../measured.md#blind-planted-bugs).",
        "",
        "| id | bug | family | trials | killed | schedules: median | p95 | events: median | p95 | fired first | clients |",
        "|---|---|---|---:|---:|---:|---:|---:|---:|---|---:|",
    ]
    lines += [_line(row, known) for row in sorted(real, key=lambda row: (row.schedules_mean, row.mutant))]
    lines += ["", "## Equivalent mutants", "", "These changes are harmless, so a kill would be a false alarm.", ""]
    lines += ["| id | change | why it is harmless | schedules survived | killed |", "|---|---|---|---:|---:|"]
    for row in rows:
        if row.mutant in known and known[row.mutant].equivalent:
            one = known[row.mutant]
            survived = row.trials * row.most_schedules
            lines.append(f"| {one.id} | {one.about} | {one.equivalent} | {survived} | {row.killed} |")
    lines += ["", "## Single strategies", "", *_strategies(recorded.rows)]
    return "\n".join(lines) + "\n"


def origin(source: str) -> str:
    """The system in which a bug was found, without the report number."""
    text = re.sub(r" \(docs/[^)]*\)|\s(?:#|PR )\d+", "", source)
    text = re.sub(r"the seed package(?: \([^)]*\)|, [^;]*)?", "an earlier Paxos", text)
    return re.sub(r"CASSANDRA-\d+", "cassandra", text)


def _within(rows: Sequence[MatrixRow]) -> str:
    """A sentence on how many bugs have a median within 1, 5, 20 and 100 schedules."""
    medians = [_or_infinite(row.schedules_median) for row in rows]
    counts = [f"{sum(one <= most for one in medians)} within {most}" for most in (1, 5, 20, 100)]
    return f"Bugs killed, by median number of schedules: {', '.join(counts)}."


def _outlived(rows: Sequence[MatrixRow]) -> str:
    """Sentences on the bugs that survived some or all trials."""
    some = [f"{row.mutant} ({row.killed} of {row.trials})" for row in rows if 0 < row.killed < row.trials]
    never = [f"{row.mutant} ({row.most_schedules:,} schedules)" for row in rows if not row.killed]
    told = f" Killed in some trials only: {', '.join(some)}." if some else ""
    return told + (f" Never killed: {', '.join(never)}." if never else "")


def _line(row: MatrixRow, known: dict[str, Mutant]) -> str:
    one = known.get(row.mutant)
    about = one.about if one else next((pair.why for pair in PAIRS if pair.ids == row.mutant), "")
    rules = ", ".join(f"{rule} {count}" for rule, count in list(row.rules.items())[:3])
    seen = f"{row.seen_by_clients / row.killed:.0%}" if row.killed else "-"
    cells = (
        row.mutant, about, one.family if one else "pair", row.trials, row.killed, _number(row.schedules_median),
        _number(row.schedules_p95), _number(row.events_median), _number(row.events_p95), rules, seen,
    )  # fmt: skip
    return "| " + " | ".join(map(str, cells)) + " |"


def _strategies(rows: Sequence[MatrixRow]) -> list[str]:
    by_strategy: dict[str, list[MatrixRow]] = defaultdict(list)
    for row in rows:
        if not is_equivalent(find(row.mutant)):
            by_strategy[row.strategy].append(row)
    lines = ["| strategy | mutants | killed | schedules to a kill (geometric mean) |", "|---|---:|---:|---:|"]
    for strategy, many in sorted(by_strategy.items()):
        logs = [math.log(row.schedules_mean) for row in many if row.killed]
        typical = f"{math.exp(fmean(logs)):.1f}" if logs else "-"
        lines.append(f"| {strategy} | {len(many)} | {sum(row.killed > 0 for row in many)} | {typical} |")
    return lines


def _number(value: float | None) -> str:
    if value is None or math.isinf(value):
        return "over the budget"
    return f"{value:,.0f}" if value >= 10 else f"{value:g}"


def _or_infinite(value: float | None) -> float:
    return math.inf if value is None else value
