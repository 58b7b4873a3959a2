"""Compares a run's figures with those of another run, the baseline. It gives no verdict.

One pair of runs cannot tell a slower program from a busy machine or from chance. For that, ``torture compare`` uses many runs.
"""

import math
from collections.abc import Callable
from dataclasses import dataclass

import numpy as np

from reports.agreement import leaders
from reports.model import RunModel
from reports.statistics import censored_quantile
from reports.wording import count, share, span

QUANTILES = ((0.5, "p50"), (0.9, "p90"), (0.99, "p99"), (0.999, "p99.9"), (1.0, "max"))
CHART_WIDTH = 900
CHART_GUTTER = 84
CHART_ROW = 26


@dataclass(frozen=True)
class Figure:
    """One metric of both runs. ``change`` is the ratio of this run to the baseline, or empty if there is none."""

    name: str
    before: str
    after: str
    change: str


@dataclass(frozen=True)
class QuantileRow:
    """A quantile of latency in both runs; x in pixels, None if that run has none."""

    name: str
    y: float
    before_x: float | None
    after_x: float | None
    title: str


@dataclass(frozen=True)
class Chart:
    height: float
    rows: tuple[QuantileRow, ...]
    ticks: tuple[tuple[float, str], ...]


@dataclass(frozen=True)
class Comparison:
    baseline: RunModel
    same_plan: bool
    figures: tuple[Figure, ...]
    chart: Chart | None


def compare_runs(model: RunModel, baseline: RunModel) -> Comparison:
    same_plan = model.plan | {"name": ""} == baseline.plan | {"name": ""}
    return Comparison(baseline, same_plan, _figures(model, baseline), _chart(model, baseline))


def _figures(model: RunModel, baseline: RunModel) -> tuple[Figure, ...]:
    rows: list[tuple[str, Callable[[RunModel], float | None], Callable[[float | None], str]]] = [
        ("operations", lambda run: len(run.operations), count),
        ("succeeded", lambda run: len(run.succeeded) / len(run.operations) if len(run.operations) else None, share),
        ("successes per second", lambda run: len(run.succeeded) * 1e9 / run.duration_ns, count),
        *[(f"latency {name}", lambda run, at=quantile: _quantile(run, at), _span) for quantile, name in QUANTILES[:3]],
        ("available windows", lambda run: run.availability.share, share),
        ("time in outages", lambda run: run.availability.outage_ns, _span),
        ("faults that took effect", lambda run: sum(fault.landed for fault in run.faults), count),
        ("recovery after a heal, median", lambda run: censored_quantile(run.recovery_times, 0.5), _span),
        ("never recovered", lambda run: run.recovery_times.count(None), count),
        ("leaderships", lambda run: leaders(run).total, count),
    ]
    found = []
    for name, measure, formatted in rows:
        before, after = measure(baseline), measure(model)
        found.append(Figure(name, formatted(before), formatted(after), _change(before, after)))
    return tuple(found)


def _quantile(model: RunModel, at: float) -> float | None:
    latency = model.succeeded["latency_ns"].to_numpy(np.float64)
    return float(np.quantile(latency, at)) if len(latency) else None


def _span(number: float | None) -> str:
    return "—" if number is None else span(number)


def _change(before: float | None, after: float | None) -> str:
    if before is None or after is None or not math.isfinite(before) or not math.isfinite(after):
        return ""
    if before == after:
        return "equal"
    return f"× {after / before:.2f}" if before > 0 else ""


def _chart(model: RunModel, baseline: RunModel) -> Chart | None:
    """Latency quantiles of both runs on one logarithmic scale; None if neither has a success."""
    pairs = [(name, _quantile(baseline, at), _quantile(model, at)) for at, name in QUANTILES]
    known = [value for _, *pair in pairs for value in pair if value is not None]
    if not known:
        return None
    low = max(1_000.0, min(known))
    high = max(2_000.0, *known)
    first = math.log10(low) - 0.1
    last = math.log10(high) + 0.1

    def x(value: float | None) -> float | None:
        if value is None:
            return None
        part = (math.log10(max(value, low)) - first) / (last - first)
        return CHART_GUTTER + (CHART_WIDTH - CHART_GUTTER - 20) * part

    rows = tuple(
        QuantileRow(name, 16 + CHART_ROW * row, x(before), x(after), f"{name}: {_span(before)}, now {_span(after)}")
        for row, (name, before, after) in enumerate(pairs)
    )
    powers = range(math.ceil(first), math.floor(last) + 1)
    ticks = tuple((x(10.0**power) or 0.0, span(10.0**power)) for power in powers)
    return Chart(CHART_ROW * len(rows) + 30, rows, ticks)
