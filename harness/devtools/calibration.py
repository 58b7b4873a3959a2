"""Measures the regression gate's false-alarm rate and statistical power, by comparing the same code with itself.

The gate compares an older version, *base*, with a newer one, *head*. Its *power* is how often it detects a slowdown.

* In virtual time, every stored plan is run with several salts (different random numbers). Each comparison samples plans
  with replacement, and gives base and head different salts. To measure power, head's metrics are artificially made 20 %
  worse. A real slowdown (a longer election timeout) is measured as well.
* In real time, each comparison samples blocks of ``BLOCK`` consecutive runs with replacement, and treats each block as
  base, head, head, base. This preserves the correlation between neighbouring runs.
* Decisions are made by ``harness.regression.decision``, but with fewer bootstrap resamples.
"""

import math
from collections import Counter
from collections.abc import Sequence
from random import Random

import msgspec
from msgspec.structs import replace

from harness.devtools.markdown import markdown_table
from harness.record.figures import Figures, WallFigures, pooled
from harness.regression.decision import (
    LOST,
    MESSAGES,
    MUST_DETECT,
    OUTAGES,
    P99,
    RECOVERY,
    compare_virtual,
    compare_wall,
)
from harness.regression.gate import SALTS, Progress, measure_all
from nemesis.draws import Draw, below, choice
from nemesis.plan import Plan

POOL_SALTS = 10
FIRST_POOL_SALT = 10
"""Calibration numbers its salts from this value upwards, so that they differ from those of the baseline."""
REAL_SLOWDOWNS = (("election timeout × 2", 2.0), ("election timeout × 1.2", 1.2))
BLOCK = 4
RESAMPLES = 2000
"""Enough to resolve the smallest p-value that the Holm correction requires for six metrics."""
_Runs = Sequence[Sequence[Figures]]
"""The figures of each run, by plan and then by salt."""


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


def _worsened(figures: Figures, metric: str, factor: float) -> Figures:
    if metric == RECOVERY:
        return replace(figures, recovery_ns=round(figures.recovery_ns * factor))
    if metric == P99:
        return replace(figures, p99_ns=round(figures.p99_ns * factor))
    if metric == MESSAGES:
        return replace(figures, messages=round(figures.messages * factor))
    if metric == OUTAGES:
        return replace(figures, outage_ns=round(figures.outage_ns * factor))
    return replace(
        figures,
        succeeded=figures.wanted - round((figures.wanted - figures.succeeded) * factor),
        served=figures.due - round((figures.due - figures.served) * factor),
    )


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
    # Runs with the same salt are correlated, which would make a slowdown easier to detect than it is.
    other_salts = range(pool.stop, pool.stop + SALTS)
    measurements = [(1.0, pool), *((factor, other_salts) for _, factor in REAL_SLOWDOWNS)]
    all_figures = []
    for timeout_factor, salts in measurements:
        scaled = [with_election_timeout(plan, timeout_factor) for plan in plans]
        measured = measure_all(scaled, salts, jobs=jobs, progress=progress)
        if measured.interrupted:
            return _interrupted()
        all_figures.append([[run.figures for run in runs_of_plan] for runs_of_plan in measured.runs])
    unchanged, *slowed = all_figures
    return _compare_samples(unchanged, slowed, pool_salts, comparisons)


def _interrupted() -> Calibration:
    nothing = Rate("interrupted", times=0, of=0)
    return Calibration("virtual time", "interrupted", nothing, nothing, power=(), interrupted=True)


def _compare_samples(unchanged: _Runs, slowed: Sequence[_Runs], pool_salts: int, comparisons: int) -> Calibration:
    """Count the gate's decisions on random samples of the runs. ``slowed`` corresponds to ``REAL_SLOWDOWNS``."""
    plans = range(len(unchanged))
    draw = Random(0).random
    alarms = undecided = 0
    detections: Counter[str] = Counter()
    for _ in range(comparisons):
        unused = list(range(pool_salts))
        salts = [unused.pop(below(draw, len(unused))) for _ in range(2 * SALTS)]
        sample = [choice(draw, plans) for _ in plans]
        base = _pooled_figures(unchanged, sample, salts[:SALTS])
        head = _pooled_figures(unchanged, sample, salts[SALTS:])
        comparison = compare_virtual(base, head, resamples=RESAMPLES)
        alarms += bool(comparison.having("worse"))
        undecided += bool(comparison.having("unknown"))
        for metric in (RECOVERY, P99, MESSAGES, LOST):
            slower = [_worsened(run, metric, 1.0 + MUST_DETECT) for run in head]
            worse = compare_virtual(base, slower, resamples=RESAMPLES).having("worse")
            detections[f"{metric} + {MUST_DETECT:.0%}"] += metric in worse
        for (name, _), figures in zip(REAL_SLOWDOWNS, slowed, strict=True):
            slower = _pooled_figures(figures, sample, range(SALTS))
            detections[name] += bool(compare_virtual(base, slower, resamples=RESAMPLES).having("worse"))
    what = f"{len(plans)} plans, {pool_salts} salts each, {comparisons} comparisons of {SALTS} salts against {SALTS}"
    return _calibration("virtual time", what, alarms, undecided, detections, comparisons)


def _calibration(
    kind: str, what: str, alarms: int, undecided: int, detections: Counter[str], total: int
) -> Calibration:
    power = tuple(Rate(name, times, total) for name, times in detections.items())
    return Calibration(kind, what, Rate("no change", alarms, total), Rate("no change", undecided, total), power)


def _pooled_figures(figures: _Runs, plans: Sequence[int], salts: Sequence[int]) -> list[Figures]:
    return [pooled([figures[plan][salt] for salt in salts]) for plan in plans]


def calibrate_wall(runs: Sequence[WallFigures], *, pairs: int, comparisons: int) -> Calibration:
    """``runs`` are runs of one version in chronological order. Raises ValueError if there are fewer than two blocks."""
    if len(runs) < 2 * BLOCK:
        raise ValueError(f"{len(runs)} runs are too few for block resampling; make at least {2 * BLOCK}")
    draw = Random(0).random
    factor = 1.0 + MUST_DETECT
    alarms = undecided = 0
    detections: Counter[str] = Counter()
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
            detections[f"{finding.metric} {size}"] += finding.metric in worse
        detections[f"any metric, all {size}"] += bool(worse)
        detections[f"cannot tell, all {size}"] += bool(slower.having("unknown")) and not worse
    what = f"{len(runs)} real runs, {comparisons} comparisons of {pairs} pairs, in blocks of {BLOCK} consecutive runs"
    return _calibration("wall clock", what, alarms, undecided, detections, comparisons)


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
