"""The kill matrix as an HTML page: which planted bugs are found, how fast, and by which rule.

A *trial* is one search for a planted bug (*mutant*), a *schedule* one simulated run, and a *kill* a detection.
"""

import math
from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from statistics import geometric_mean

from harness.host.ownership import containing
from harness.paxos.mutation.override_calls import sentence
from harness.paxos.mutation.state import bare
from harness.paxos.mutation.summary import MatrixRow
from harness.paxos.mutation.trial import is_equivalent
from paxos_impl.mutants.pairs import PAIRS
from paxos_impl.mutants.registry import Mutant, MutantError, find
from reports.pages import templating

ALWAYS = "always"
SOMETIMES = "sometimes"
NEVER = "never"
NOT_YET = "not yet"


@dataclass(frozen=True)
class BugRow:
    """The results for one planted bug. A quantile is None if too few trials found the bug to determine it."""

    id: str
    about: str
    family: str
    trials: int
    killed: int
    schedules_median: float | None
    schedules_p95: float | None
    events_median: float | None
    rules: dict[str, int]
    """Rule id -> the number of trials in which that rule detected the bug."""
    seen_by_clients: int
    """The number of kills that are visible in the client history alone."""
    survived: str = ""
    """How many runs the bug survived, and how often its code was called in them."""
    unfinished: int = 0
    """Trials that an interrupt ended before their budget was used up."""
    events_p95: float | None = None

    @property
    def found(self) -> str:
        if self.killed == self.trials:
            return ALWAYS
        if self.killed:
            return SOMETIMES
        return NOT_YET if self.unfinished else NEVER

    @property
    def bar(self) -> float:
        """The length of the median's bar, from 0 to 1, on a logarithmic scale from 1 to 10,000 runs."""
        if self.schedules_median is None:
            return 1.0
        return min(1.0, 0.03 + math.log10(max(1.0, self.schedules_median)) / 4)


@dataclass(frozen=True)
class HarmlessRow:
    id: str
    about: str
    why: str
    schedules: int
    killed: int


@dataclass(frozen=True)
class StrategyRow:
    name: str
    bugs: int
    killed: int
    typical: float | None
    """The geometric mean of the runs that the strategy needs, over the bugs that it finds."""


@dataclass(frozen=True)
class KillMatrix:
    bugs: tuple[BugRow, ...]
    """Sorted by difficulty, easiest first."""
    harmless: tuple[HarmlessRow, ...]
    strategies: tuple[StrategyRow, ...]


def kill_matrix(rows: Sequence[MatrixRow]) -> KillMatrix:
    """Split the rows into bugs and harmless changes. The row of the default strategy, ``portfolio``, is preferred."""
    by_mutant: dict[str, MatrixRow] = {}
    by_strategy: dict[str, list[MatrixRow]] = defaultdict(list)
    for row in (row for row in rows if row.mutant):
        if row.strategy == "portfolio" or row.mutant not in by_mutant:
            by_mutant[row.mutant] = row
        if not is_equivalent(_find(row.mutant)):
            by_strategy[row.strategy].append(row)
    harmless = [row for row in by_mutant.values() if is_equivalent(_find(row.mutant))]
    bugs = [row for row in by_mutant.values() if row not in harmless]
    return KillMatrix(
        tuple(map(_bug_row, sorted(bugs, key=lambda row: (row.schedules_mean, row.mutant)))),
        tuple(map(_harmless_row, harmless)),
        tuple(_strategy_row(name, many) for name, many in sorted(by_strategy.items())),
    )


def _find(ids: str) -> list[Mutant]:
    """Returns an empty list for a bug that this version does not know."""
    try:
        return find(ids)
    except MutantError:
        return []


def _bug_row(row: MatrixRow) -> BugRow:
    known = _find(row.mutant)
    bug = known[0] if len(known) == 1 else None
    if "+" in row.mutant:
        family = "pair"
    elif bug is None or ":" in row.mutant:
        family = "own"
    else:
        family = bug.family
    about_pair = next((pair.why for pair in PAIRS if pair.ids == row.mutant), "")
    return BugRow(
        id=bare(row.mutant),
        about=bug.about if bug else about_pair,
        family=family,
        survived=sentence(row.calls),
        seen_by_clients=row.seen_by_clients,
        unfinished=row.unfinished,
        trials=row.trials,
        killed=row.killed,
        schedules_median=row.schedules_median,
        schedules_p95=row.schedules_p95,
        events_median=row.events_median,
        events_p95=row.events_p95,
        rules=row.rules,
    )


def _harmless_row(row: MatrixRow) -> HarmlessRow:
    (bug,) = find(row.mutant)
    schedules = round(row.schedules_mean * max(1, row.killed))
    return HarmlessRow(bare(row.mutant), bug.about, bug.equivalent, schedules, row.killed)


def _strategy_row(name: str, rows: Sequence[MatrixRow]) -> StrategyRow:
    means = [row.schedules_mean for row in rows if row.killed]
    return StrategyRow(name, len(rows), len(means), geometric_mean(means) if means else None)


def write_page(rows: Sequence[MatrixRow], path: Path) -> Path:
    """Raises NotReplaced if the user has a file of that name."""
    mark = containing(b"<title>The kill matrix</title>", b'http-equiv="Content-Security-Policy"')
    templating.write_shared_page(path, kill_matrix_html(kill_matrix(rows)), mark)
    return path


def kill_matrix_html(matrix: KillMatrix) -> str:
    found = Counter(row.found for row in matrix.bugs)
    families = Counter(row.family for row in matrix.bugs)
    always_found = Counter(row.family for row in matrix.bugs if row.found == ALWAYS)
    checks: Counter[str] = Counter()
    for row in matrix.bugs:
        checks.update(sorted({rule.split("/")[0] for rule in row.rules}))
    states = [ALWAYS, SOMETIMES, NEVER]
    if found[NOT_YET]:
        states.append(NOT_YET)
    context = {
        "matrix": matrix,
        "found": [(state, found[state]) for state in states],
        "families": [(name, families[name], always_found[name]) for name in sorted(families)],
        "first": checks.most_common(),
    }
    return templating.render("kill_matrix.html.j2", context, scripts=("report.js",))
