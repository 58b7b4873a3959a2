"""Generates ``docs/reference/kill-matrix.md`` from the recorded kill matrix."""

import math
from statistics import median

from harness.devtools.kill_matrix.page import BugRow, kill_matrix
from harness.devtools.kill_matrix.record import Recorded
from harness.devtools.markdown import markdown_table
from harness.paxos.mutation.aim import PORTFOLIO, strategy_for
from paxos_impl.mutants.registry import find


def document(recorded: Recorded) -> str:
    portfolio = [row for row in recorded.rows if row.strategy == PORTFOLIO]
    matrix = kill_matrix(portfolio)
    bugs = matrix.bugs
    medians = [math.inf if bug.schedules_median is None else bug.schedules_median for bug in bugs]
    within = ", ".join(f"{sum(one <= limit for one in medians)} within {limit}" for limit in (1, 5, 20, 100))
    longest = {row.mutant: row.most_schedules for row in portfolio}
    sometimes = ", ".join(f"{bug.id} ({bug.killed} of {bug.trials})" for bug in bugs if 0 < bug.killed < bug.trials)
    never = ", ".join(f"{bug.id} ({longest[bug.id]:,} schedules)" for bug in bugs if not bug.killed)
    aimed = sum(strategy_for(PORTFOLIO, find(bug.id)) != PORTFOLIO for bug in bugs)
    quantiles = ("schedules: median", "p95", "events: median", "p95")
    columns = ("id", "bug", "family", "trials", "killed", *quantiles, "rule", "clients")
    harmless_table = markdown_table(
        ("id", "change", "why it is harmless", "schedules survived", "killed"),
        ((one.id, one.about, one.why, one.schedules, one.killed) for one in matrix.harmless),
    )
    strategy_table = markdown_table(
        ("strategy", "bugs tried", "killed", "schedules to a kill (geometric mean)"),
        (
            (one.name, one.bugs, one.killed, "-" if one.typical is None else f"{one.typical:.1f}")
            for one in kill_matrix(recorded.rows).strategies
        ),
    )
    return f"""\
# The kill matrix

Generated from `docs/kill-matrix.json`; do not edit. It shows how many *schedules* (simulated runs) it takes to *kill* (detect)
each planted bug. A *trial* is one search with its own seeds, and a kill counts only if the same plan passes on the unmodified
code. *Rule* gives the rules that detected the bug, with their numbers of trials. *Clients* is the share of kills that are
visible in the client history alone.

{len(bugs)} planted bugs and pairs were measured, {sum(bug.killed == bug.trials for bug in bugs)} of them killed in every trial.
The median bug takes {_number(median(medians)) if bugs else "-"} schedules. By median number of schedules: {within}.\
{sometimes and f" Killed in some trials only: {sometimes}."}{never and f" Never killed: {never}."}

The strategies were tuned with these bugs in view. The harness also reads each bug's code: the {aimed} bugs in optional features
get three quarters of their plans from [the strategy for that feature](mutants.md#measure-many), which you could not choose for
an unknown bug. A few trials say little about a single row, and bugs without a row have not been measured. For a forecast, see
the [blind scores](../measured.md#blind-planted-bugs).

{markdown_table(columns, map(_cells, bugs))}
## Equivalent mutants

These changes are harmless, so a kill would be a false alarm.

{harmless_table}
## By strategy

{strategy_table}"""


def _cells(bug: BugRow) -> tuple[object, ...]:
    quantiles = bug.schedules_median, bug.schedules_p95, bug.events_median, bug.events_p95
    rules = ", ".join(f"{rule} {trials}" for rule, trials in list(bug.rules.items())[:3])
    visible = f"{bug.seen_by_clients / bug.killed:.0%}" if bug.killed else "-"
    return bug.id, bug.about, bug.family, bug.trials, bug.killed, *map(_number, quantiles), rules, visible


def _number(value: float | None) -> str:
    if value is None or math.isinf(value):
        return "over the budget"
    return f"{value:,.0f}" if value >= 10 else f"{value:g}"
