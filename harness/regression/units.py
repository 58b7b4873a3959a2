"""Writes the gate's values with three significant digits, and percentages that agree with those digits."""

from typing import Literal

from harness.text.times import span

Unit = Literal["", "ns", "bytes", "share"]
"""The empty unit is that of counts."""


def written(value: float, unit: Unit) -> str:
    value = _rounded(value)
    if unit == "ns":
        return span(value)
    if unit == "share":
        return f"{_digits(100 * value)} %"
    if unit == "bytes":
        for factor, name in ((1e9, "GB"), (1e6, "MB"), (1e3, "kB")):
            if value >= factor:
                return f"{_digits(value / factor)} {name}"
        return f"{_digits(value)} B"
    return _digits(value)


def change_between(before: float, after: float) -> str:
    """The change between two values as they are written, such as ``+12.3 %``."""
    if before == 0:
        return "new" if after else percent(1.0)
    return percent(_rounded(after) / _rounded(before))


def percent(ratio: float) -> str:
    """Format a ratio as a change."""
    return "unbounded" if ratio == float("inf") else f"{100 * (ratio - 1):+,.1f} %"


def _rounded(value: float) -> float:
    return float(f"{value:.3g}")


def _digits(value: float) -> str:
    if value >= 100 or value == 0:
        return f"{value:,.0f}"
    return f"{value:#.3g}"
