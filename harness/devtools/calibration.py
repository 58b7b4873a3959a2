"""Measures the regression gate's false-alarm rate and statistical power, by comparing the same code with itself.

* In virtual time, every stored plan is run with several salts (different random numbers). Each comparison samples plans
  with replacement, and gives base and head different salts. To measure power, head's metrics are artificially made 20 %
  worse. A real slowdown (a longer election timeout) is measured as well.
* In real time, each comparison samples blocks of ``BLOCK`` consecutive runs with replacement, and treats each block as
  base, head, head, base. This preserves the correlation between neighbouring runs.
* Decisions are made by ``harness.regression.decision``, but with fewer bootstrap resamples.
"""

import math
from collections import Counter
from collections.abc import Callable, Sequence
from random import Random

import msgspec
from msgspec.structs import replace

from harness.devtools.markdown import markdown_table
from harness.record.figures import Figures, WallFigures, pooled
from harness.regression.decision import LOST, MESSAGES, MUST_DETECT, P99, RECOVERY, compare_virtual, compare_wall
from harness.regression.gate import SALTS, Progress, measure_all
from nemesis.draws import Draw, below, choice
from nemesis.plan import Plan

POOL_SALTS = 10
FIRST_POOL_SALT = 10
"""Calibration numbers its salts from this value upwards, so that they differ from those of the baseline."""
REAL_SLOWDOWNS = (("election timeout × 2", 2.0), ("election timeout × 1.2", 1.2))
BLOCK = 4
RESAMPLES = 2000
"""Enough to resolve the smallest p-value that the Holm correction requires for five metrics."""
Slowdown = Callable[[Figures], Figures]


class Rate(msgspec.Struct, frozen=True):
    """An observed rate, with its 95 % Wilson interval."""

    what: str
    times: int
    of: int

    @property
    def share(self) -> float:
        return self.times / self.of if self.of else math.nan

    @property
    def interval(self) -> tuple[float, float]:
        z = 1.96
        n = self.of
        p = self.share
        middle = p + z * z / (2 * n)
        half = z * math.sqrt(p * (1 - p) / n + z * z / (4 * n * n))
        return max(0.0, (middle - half) / (1 + z * z / n)), min(1.0, (middle + half) / (1 + z * z / n))


class Calibration(msgspec.Struct, frozen=True):
    kind: str
    of_what: str
    """A description of what was run, and how often."""
    false_alarms: Rate
    cannot_tell: Rate
    """The rate of inconclusive results when base and head are the same code."""
    power: tuple[Rate, ...]
    """The detection rate for a slowdown of ``MUST_DETECT`` in each metric, and for planted slowdowns."""
    interrupted: bool = False


def _slower(metric: str, factor: float) -> Slowdown:
    if metric == LOST:
        return lambda plan: replace(plan, succeeded=plan.wanted - round((plan.wanted - plan.succeeded) * factor))
    name = {RECOVERY: "recovery_ns", P99: "p99_ns", MESSAGES: "messages"}[metric]
    return lambda plan: replace(plan, **{name: round(getattr(plan, name) * factor)})


def with_election_timeout(plan: Plan, factor: float) -> Plan:
    """Scale the election timeout, but not the times of the faults."""
    timeout_ns = round(plan.timing.election_timeout_ns * factor)
    return replace(plan, timing=replace(plan.timing, election_timeout_ns=timeout_ns))


def calibrate_virtual(
    plans: Sequence[Plan],
    *,
    comparisons: int,
    pool_salts: int = POOL_SALTS,
    jobs: int = 1,
    progress: Progress | None = None,
) -> Calibration:
    """Runs each plan ``pool_salts`` (at least 2 × SALTS) times, and SALTS times with each planted slowdown."""
    pool = range(FIRST_POOL_SALT, FIRST_POOL_SALT + pool_salts)
    slowdowns = [(factor, pool[:SALTS]) for _, factor in REAL_SLOWDOWNS]
    all_figures = []
    for factor, salts in [(1.0, pool), *slowdowns]:
        longer = [with_election_timeout(plan, factor) for plan in plans]
        measured = measure_all(longer, salts, jobs=jobs, progress=progress)
        if measured.interrupted:
            nothing = Rate("interrupted", 0, 0)
            return Calibration(
                kind="virtual time",
                of_what="interrupted",
                false_alarms=nothing,
                cannot_tell=nothing,
                power=(),
                interrupted=True,
            )
        all_figures.append([[run.figures for run in runs_of_plan] for runs_of_plan in measured.runs])
    same, *slow = all_figures
    draw = Random(0).random
    alarms = undecided = 0
    seen: Counter[str] = Counter()
    for _ in range(comparisons):
        unused = list(range(pool_salts))
        chosen = [unused.pop(below(draw, len(unused))) for _ in range(2 * SALTS)]
        sample = [choice(draw, range(len(plans))) for _ in plans]
        base = _pooled_figures(same, sample, chosen[:SALTS])
        head = _pooled_figures(same, sample, chosen[SALTS:])
        comparison = compare_virtual(base, head, resamples=RESAMPLES)
        alarms += bool(comparison.having("worse"))
        undecided += bool(comparison.having("unknown"))
        for metric in (RECOVERY, P99, MESSAGES, LOST):
            slower = [_slower(metric, 1.0 + MUST_DETECT)(run) for run in head]
            worse = compare_virtual(base, slower, resamples=RESAMPLES).having("worse")
            seen[f"{metric} + {MUST_DETECT:.0%}"] += metric in worse
        for (name, _), figures in zip(REAL_SLOWDOWNS, slow, strict=True):
            slower = _pooled_figures(figures, sample, range(SALTS))
            seen[name] += bool(compare_virtual(base, slower, resamples=RESAMPLES).having("worse"))
    what = f"{len(plans)} plans, {pool_salts} salts each, {comparisons} comparisons of {SALTS} salts against {SALTS}"
    return _calibration("virtual time", what, alarms, undecided, seen, comparisons)


def _calibration(kind: str, what: str, alarms: int, undecided: int, seen: Counter[str], total: int) -> Calibration:
    power = tuple(Rate(name, times, total) for name, times in seen.items())
    return Calibration(kind, what, Rate("no change", alarms, total), Rate("no change", undecided, total), power)


def _pooled_figures(figures: Sequence[Sequence[Figures]], plans: Sequence[int], salts: Sequence[int]) -> list[Figures]:
    return [pooled([figures[plan][salt] for salt in salts]) for plan in plans]


def calibrate_wall(runs: Sequence[WallFigures], *, pairs: int, comparisons: int) -> Calibration:
    """``runs`` are runs of one version in chronological order. Raises ValueError if there are fewer than two blocks."""
    if len(runs) < 2 * BLOCK:
        raise ValueError(f"{len(runs)} runs are too few for block resampling; make at least {2 * BLOCK}")
    draw = Random(0).random
    factor = 1.0 + MUST_DETECT
    alarms = undecided = 0
    seen: Counter[str] = Counter()
    for _ in range(comparisons):
        base, head = _sample_pairs(runs, pairs, draw)
        comparison = compare_wall(base, head, resamples=RESAMPLES)
        alarms += bool(comparison.having("worse"))
        undecided += bool(comparison.having("unknown"))
        head = [WallFigures(run.throughput_per_s / factor, run.p50_ns * factor, run.p99_ns * factor) for run in head]
        slower = compare_wall(base, head, resamples=RESAMPLES)
        worse = slower.having("worse")
        size = f"+ {MUST_DETECT:.0%}"
        for finding in slower.findings:
            seen[f"{finding.metric} {size}"] += finding.metric in worse
        seen[f"any metric, all {size}"] += bool(worse)
        seen[f"cannot tell, all {size}"] += bool(slower.having("unknown")) and not worse
    what = f"{len(runs)} real runs, {comparisons} comparisons of {pairs} pairs, in blocks of {BLOCK} consecutive runs"
    return _calibration("wall clock", what, alarms, undecided, seen, comparisons)


def _sample_pairs(runs: Sequence[WallFigures], pairs: int, draw: Draw) -> tuple[list[WallFigures], list[WallFigures]]:
    """Sample the runs of base and of head, in blocks of four consecutive runs: base, head, head, base."""
    base: list[WallFigures] = []
    head: list[WallFigures] = []
    while len(base) < pairs:
        start = below(draw, len(runs) - BLOCK + 1)
        one, two, three, four = runs[start : start + BLOCK]
        base += [one, four]
        head += [two, three]
    return base[:pairs], head[:pairs]


def table(found: Calibration) -> str:
    rows = [_cells(found.false_alarms, "worse (a false alarm)"), _cells(found.cannot_tell, "cannot tell")]
    for rate in found.power:
        decision = "cannot tell" if rate.what.startswith("cannot tell") else "worse (found)"
        rows.append(_cells(rate, decision))
    columns = ("what was done to head", "decision", "times", "share", "95 % interval")
    return f"{found.kind}: {found.of_what}.\n\n{markdown_table(columns, rows)}"


def _cells(rate: Rate, decision: str) -> tuple[str, ...]:
    if not rate.of:
        return rate.what, decision, "-", "-", "-"
    low, high = rate.interval
    what = rate.what.removeprefix("cannot tell, ")
    return what, decision, f"{rate.times} of {rate.of}", f"{rate.share:.1%}", f"{low:.1%} to {high:.1%}"
