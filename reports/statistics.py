"""Statistics for reports and the regression gate: time windows, recovery times, and comparisons with few false alarms.

Rules
-----
* The sampling unit is the run or the fault, never the operation, since operations of one run are not independent.
* If nothing succeeds after a fault, its recovery time is unknown but longer than the run (right-censored): it ranks as
  infinite.
* A difference counts only if its whole confidence interval exceeds a threshold chosen in advance. Several metrics share
  one error probability (Holm's correction).
"""

import functools
import math
from collections.abc import Iterable, Mapping, Sequence

import msgspec
import numpy as np
import numpy.typing as npt

from harness.record.quantiles import rank

Ints = npt.NDArray[np.int64]
Floats = npt.NDArray[np.float64]


def _window_count(duration_ns: int, width_ns: int) -> int:
    return max(1, (duration_ns + width_ns - 1) // width_ns)


def nearest_rank(values: Floats, at: float) -> float:
    """``harness.quantile`` for an array, which must not be empty."""
    index = rank(len(values), at) - 1
    return float(np.partition(values, index)[index])


def windowed_quantiles(times_ns: Ints, values: Floats, duration_ns: int, width_ns: int, at: Sequence[float]) -> Floats:
    """Quantiles of ``values`` in each window of time: shape (len(at), windows); NaN where a window has none."""
    windows = _window_count(duration_ns, width_ns)
    table = np.full((len(at), windows), np.nan)
    window_of = np.clip(times_ns // width_ns, 0, windows - 1)
    order = np.argsort(window_of, kind="stable")
    occupied, starts = np.unique(window_of[order], return_index=True)
    for window, inside in zip(occupied, np.split(values[order], starts[1:]), strict=False):
        table[:, window] = [nearest_rank(inside, share) for share in at]
    return table


def windowed_counts(times_ns: Ints, duration_ns: int, width_ns: int) -> Ints:
    windows = _window_count(duration_ns, width_ns)
    return np.bincount(np.clip(times_ns // width_ns, 0, windows - 1), minlength=windows).astype(np.int64)


def censored_quantile(times: Iterable[float | None], at: float) -> float | None:
    """The nearest-rank quantile of times.

    It is infinite if it falls among the censored ones (None), and None without times.
    """
    values = np.array([math.inf if time is None else time for time in times], dtype=np.float64)
    return nearest_rank(values, at) if len(values) else None


class RatioInterval(msgspec.Struct, frozen=True):
    """A metric's ratio, new code / old, with a bootstrap interval.

    ``worse``: the whole interval exceeds 1 + ``floor``.
    """

    ratio: float
    low: float
    high: float
    floor: float
    p_value: float
    """Share of resamples whose ratio does not exceed 1 + floor (with add-one smoothing, so never 0)."""
    pairs: int

    @property
    def worse(self) -> bool:
        return self.low > 1.0 + self.floor


PAIRS_AT_LEAST = 5


def paired_ratio(
    base: Sequence[float | None],
    head: Sequence[float | None],
    *,
    floor: float,
    confidence: float = 0.95,
    resamples: int = 4000,
    seed: int = 0,
) -> RatioInterval:
    """Median over pairs of head / base, where larger is worse, with a percentile bootstrap over the pairs.

    None is a censored value (never recovered): infinite; a pair censored on both sides has ratio 1. The lower and upper
    bound are each one-sided at ``confidence``. Raises ValueError for unequal or fewer than 5 pairs, and values <= 0.
    """
    logs = _log_ratios(base, head)
    resampled = logs[_resampled_indexes(len(logs), resamples, seed)]
    return _interval(float(_median(logs)), _median(resampled), floor, confidence, pairs=len(logs))


def paired_mean_ratio(
    base: Sequence[float],
    head: Sequence[float],
    *,
    floor: float,
    confidence: float = 0.95,
    resamples: int = 4000,
    seed: int = 0,
) -> RatioInterval:
    """Like ``paired_ratio``, with the geometric mean. Suits many uncensored pairs of which only a few may change."""
    logs = _log_ratios(base, head)
    means = _weights(len(logs), resamples, seed) @ logs / len(logs)
    return _interval(float(logs.mean()), means, floor, confidence, len(logs))


def pooled_ratio(
    base: Sequence[tuple[float, float]],
    head: Sequence[tuple[float, float]],
    *,
    floor: float,
    confidence: float = 0.95,
    resamples: int = 4000,
    seed: int = 0,
) -> RatioInterval:
    """The ratio head / base of a proportion pooled over all pairs; larger is worse. Each value is (count, total).

    Use it for proportions that are 0 in many pairs. 0.5 is added to both pooled counts, so that 0 can be compared. The
    bootstrap is over pairs. Raises ValueError for unequal or fewer than 5 pairs, or if one side's total is 0.
    """
    _check_pairs(base, head)
    before = np.array(base, dtype=np.float64)
    after = np.array(head, dtype=np.float64)
    if not all(sum(total for _, total in side) > 0 for side in (base, head)):
        raise ValueError("pooled_ratio: the total of one side is zero")
    weights = _weights(len(before), resamples, seed)
    with np.errstate(divide="ignore", invalid="ignore"):
        logs = _log_share(weights @ after) - _log_share(weights @ before)
    estimate = _log_share(after.sum(axis=0)) - _log_share(before.sum(axis=0))
    return _interval(float(estimate), np.where(np.isnan(logs), 0.0, logs), floor, confidence, len(before))


def _log_share(sums: Floats) -> Floats:
    counts, totals = sums.T
    return np.asarray(np.log(counts + 0.5) - np.log(totals), dtype=np.float64)


def _check_pairs(base: Sequence[object], head: Sequence[object]) -> None:
    if len(base) != len(head):
        raise ValueError(f"{len(base)} base values but {len(head)} head values; pairs need both")
    if len(base) < PAIRS_AT_LEAST:
        raise ValueError(f"{len(base)} pairs are too few for a confidence interval; give at least {PAIRS_AT_LEAST}")


def _resampled_indexes(pairs: int, resamples: int, seed: int) -> Ints:
    return np.random.Generator(np.random.PCG64(seed)).integers(0, pairs, size=(resamples, pairs))


@functools.lru_cache(maxsize=8)
def _weights(pairs: int, resamples: int, seed: int) -> Floats:
    """How often each pair is drawn in each resample: shape (resamples, pairs)."""
    # Give each resample its own range of bins, so that one bincount counts them all.
    places = _resampled_indexes(pairs, resamples, seed) + pairs * np.arange(resamples)[:, None]
    return np.bincount(places.ravel(), minlength=pairs * resamples).reshape(resamples, pairs).astype(np.float64)


def _interval(estimate: float, logs: Floats, floor: float, confidence: float, pairs: int) -> RatioInterval:
    """Build the interval from the logarithms of the ratio and of its resamples."""
    low, high = np.quantile(logs, [1.0 - confidence, confidence], method="nearest")
    within_floor = int((logs <= math.log1p(floor)).sum())
    p_value = (within_floor + 1) / (len(logs) + 1)
    return RatioInterval(
        ratio=math.exp(estimate), low=math.exp(low), high=math.exp(high), floor=floor, p_value=p_value, pairs=pairs
    )


def sign_test(base_only: int, head_only: int) -> float:
    """One-sided p-value that an event is more frequent in head than in base.

    It is computed from the pairs in which only one side had it.
    """
    trials = base_only + head_only
    at_least = sum(math.comb(trials, count) for count in range(head_only, trials + 1))
    return float(at_least / 2**trials)


def _log_ratios(base: Sequence[float | None], head: Sequence[float | None]) -> Floats:
    """The logarithm of head / base for each pair. None counts as infinite, and equals another None."""
    _check_pairs(base, head)
    for value in (*base, *head):
        if value is not None and not value > 0:
            raise ValueError(f"{value} is not a positive value; a ratio needs positive numbers")
    return np.array([_log_ratio(old, new) for old, new in zip(base, head, strict=True)])


def _log_ratio(old: float | None, new: float | None) -> float:
    if old == new:
        return 0.0
    ratio = (new or math.inf) / (old or math.inf)
    return math.log(ratio) if ratio else -math.inf


def _median(values: Floats) -> Floats:
    """The median along the last axis. Unlike numpy's, it is 0 if the two middle values are -inf and +inf."""
    ordered = np.sort(values)
    size = ordered.shape[-1]
    lower = ordered[..., (size - 1) // 2]
    upper = ordered[..., size // 2]
    with np.errstate(invalid="ignore"):
        middle = (lower + upper) / 2
    return np.where(np.isnan(middle), 0.0, middle)


def holm(p_values: Mapping[str, float], alpha: float = 0.05) -> dict[str, bool]:
    """Which hypotheses are rejected when all are tested together (Holm 1979): family-wise error at most ``alpha``."""
    rejected = dict.fromkeys(p_values, False)
    ranked = sorted(p_values, key=lambda name: (p_values[name], name))
    for place, name in enumerate(ranked):
        if p_values[name] > alpha / (len(ranked) - place):
            break
        rejected[name] = True
    return rejected
