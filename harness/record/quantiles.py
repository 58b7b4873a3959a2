"""The one definition of a quantile: the smallest value that at least that share of the values do not exceed."""

import math
from collections.abc import Iterable

REPORTED = {"p50": 0.5, "p90": 0.9, "p99": 0.99, "p99.9": 0.999, "max": 1.0}


def rank(count: int, at: float) -> int:
    """The place of a quantile among ``count`` sorted values, counted from 1."""
    if not 0 <= at <= 1:
        raise ValueError(f"a quantile is a share from 0 to 1, such as 0.99, and not {at!r}")
    return max(1, math.ceil(round(at * count, 6)))  # in floating point, 0.07 × 100 is above 7


def quantile[Number: float](values: Iterable[Number], at: float) -> Number:
    """The quantile as all reports define it, by the nearest rank. ``quantile(latencies, 0.99)`` is the p99.

    It is always one of the values, whereas pandas and NumPy interpolate by default. NaNs are skipped.
    Raises ValueError if there is no value.
    """
    ordered = sorted(value for value in values if not math.isnan(value))
    if not ordered:
        raise ValueError("a quantile needs at least one value")
    return ordered[rank(len(ordered), at) - 1]


def quantiles(values: Iterable[int]) -> dict[str, int]:
    """The quantiles that results.json lists; empty if there are no values."""
    ordered = sorted(values)
    return {name: ordered[rank(len(ordered), at) - 1] for name, at in REPORTED.items() if ordered}
