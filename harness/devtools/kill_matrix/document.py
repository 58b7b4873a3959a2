"""Generates ``docs/reference/kill-matrix.md`` from the recorded kill matrix."""

import math
from collections import Counter
from collections.abc import Sequence
from statistics import median

from harness.devtools.kill_matrix.page import BugRow, kill_matrix
from harness.devtools.kill_matrix.record import Recorded
from harness.devtools.markdown import markdown_table
from harness.paxos.mutation.aim import PORTFOLIO, strategy_for
from harness.paxos.mutation.state import bare
from paxos_impl.mutants.registry import find

SOON = 100
"""The page lists a bug if its median exceeds this many schedules, or if a trial missed it."""


def document(recorded: Recorded) -> str:
    portfolio = {bare(row.mutant): row for row in recorded.rows if row.strategy == PORTFOLIO}
    matrix = kill_matrix(list(portfolio.values()))
    bugs = matrix.bugs
    most_schedules = {id_: row.most_schedules for id_, row in portfolio.items()}
    aimed = sum(strategy_for(PORTFOLIO, find(bug.id)) != PORTFOLIO for bug in bugs)
    versions = Counter(recorded.versions(portfolio[bug.id]) for bug in bugs)
    measured_by = ", ".join(f"{version} ({count})" for version, count in versions.most_common())
    hardest = markdown_table(
        ("id", "bug", "killed in trials", "median schedules", "measured by"),
        ((*_cells(bug), recorded.versions(portfolio[bug.id])) for bug in bugs if _is_hard(bug)),
    )
    harmless_schedules = sum(row.schedules for row in matrix.harmless)
    false_alarms = ", ".join(row.id for row in matrix.harmless if row.killed) or "none"
    return f"""\
# The kill matrix

How many *schedules* (simulated runs) does it take to *kill* (detect) each planted bug? A *trial* is one search with its
own seeds, and a kill counts only if the same plan passes on the unmodified code.

This page is generated from `docs/kill-matrix.json`; do not edit it. `torture matrix --write` measures it again, and
`torture report docs/kill-matrix.json` writes a page with every bug and the rules that detected it.

{_totals(bugs)}{_misses(bugs, most_schedules)}

Measured with these versions of the harness, with their numbers of bugs: {measured_by}.
A later version may take longer, or miss a bug.

The strategies were tuned with these bugs in view. The harness also reads each bug's code: the {aimed} bugs in optional
features get three quarters of their plans from
the strategy for that feature, which you
could not choose for an unknown bug. A few trials say little about a single bug, and bugs without a record have not been
measured.

## The hardest bugs

These take more than {SOON} schedules, or were missed in a trial.

{hardest}
## Harmless changes

{len(matrix.harmless)} harmless changes ran for {harmless_schedules:,} schedules in all. False alarms: {false_alarms}.

## By strategy

{_strategy_table(recorded)}"""


def _is_hard(bug: BugRow) -> bool:
    return bug.killed < bug.trials or bug.schedules_median is None or bug.schedules_median > SOON


def _totals(bugs: Sequence[BugRow]) -> str:
    always_killed = sum(bug.killed == bug.trials for bug in bugs)
    medians = [math.inf if bug.schedules_median is None else bug.schedules_median for bug in bugs]
    typical = _number(median(medians)) if bugs else "-"
    within = []
    for limit in (1, 5, 20, 100):
        killed = sum(schedules <= limit for schedules in medians)
        within.append(f"{killed} within {limit}")
    return (
        f"{len(bugs)} planted bugs and pairs were measured, {always_killed} of them killed in every trial.\n"
        f"The median bug takes {typical} schedules. By median number of schedules: {', '.join(within)}."
    )


def _misses(bugs: Sequence[BugRow], most_schedules: dict[str, int]) -> str:
    sometimes = [f"{bug.id} ({bug.killed} of {bug.trials})" for bug in bugs if 0 < bug.killed < bug.trials]
    never = [f"{bug.id} ({most_schedules[bug.id]:,} schedules)" for bug in bugs if not bug.killed]
    text = ""
    if sometimes:
        text += f" Killed in some trials only: {', '.join(sometimes)}."
    if never:
        text += f" Never killed: {', '.join(never)}."
    return text


def _strategy_table(recorded: Recorded) -> str:
    rows = []
    for strategy in kill_matrix(recorded.rows).strategies:
        typical = "-" if strategy.typical is None else f"{strategy.typical:.1f}"
        rows.append((strategy.name, strategy.bugs, strategy.killed, typical))
    return markdown_table(("strategy", "bugs tried", "killed", "schedules to a kill (geometric mean)"), rows)


def _cells(bug: BugRow) -> tuple[str, ...]:
    return bug.id, bug.about, f"{bug.killed} of {bug.trials}", _number(bug.schedules_median)


def _number(value: float | None) -> str:
    if value is None or math.isinf(value):
        return "over the budget"
    return f"{value:,.0f}" if value >= 10 else f"{value:g}"
