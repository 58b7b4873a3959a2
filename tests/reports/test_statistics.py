"""Windows, availability, censored recovery, and comparisons with few false alarms."""

import math

import numpy as np
import pytest

from reports.statistics import (
    censored_quantile,
    holm,
    paired_mean_ratio,
    paired_ratio,
    pooled_ratio,
    sign_test,
    windowed_counts,
    windowed_quantiles,
)

MS = 1_000_000


def _ints(*values: int) -> np.ndarray[tuple[int], np.dtype[np.int64]]:
    return np.array(values, dtype=np.int64)


def test_quantiles_and_counts_are_computed_per_window() -> None:
    times = _ints(1 * MS, 2 * MS, 3 * MS, 25 * MS)
    values = np.array([1.0, 2.0, 3.0, 9.0])
    found = windowed_quantiles(times, values, 30 * MS, 10 * MS, (0.5, 1.0))
    assert found[:, 0].tolist() == [2.0, 3.0]
    assert np.isnan(found[:, 1]).all()
    assert found[:, 2].tolist() == [9.0, 9.0]
    assert windowed_counts(times, 30 * MS, 10 * MS).tolist() == [3, 0, 1]


def test_quantile_treats_a_missing_recovery_time_as_infinite() -> None:
    assert censored_quantile([], 0.5) is None
    assert censored_quantile([3, None, 1], 0.5) == 3
    assert censored_quantile([3, None, 1, None], 0.75) == math.inf
    assert censored_quantile([5], 0.99) == 5


def _runs(rng: np.random.Generator, slower: float) -> tuple[list[float], list[float]]:
    shared = rng.normal(0, 0.1, 12)
    base = np.exp(shared + rng.normal(0, 0.03, 12)) * 100
    head = np.exp(shared + rng.normal(0, 0.03, 12)) * 100 * slower
    return base.tolist(), head.tolist()


@pytest.mark.slow
def test_twenty_percent_slowdown_is_detected_without_false_alarms() -> None:
    rng = np.random.Generator(np.random.PCG64(1))
    seen = sum(paired_ratio(*_runs(rng, 1.2), floor=0.05, resamples=500).worse for _ in range(100))
    cried = sum(paired_ratio(*_runs(rng, 1.0), floor=0.05, resamples=500).worse for _ in range(100))
    assert seen >= 95
    assert cried <= 1


def test_bootstrap_interval_contains_the_ratio_and_is_deterministic() -> None:
    base, head = _runs(np.random.Generator(np.random.PCG64(2)), 1.5)
    first, again = (paired_ratio(base, head, floor=0.05) for _ in range(2))
    assert first == again
    assert first.low <= first.ratio <= first.high
    assert first.p_value < 0.01 and first.worse


def test_paired_ratio_treats_censored_values_as_infinite_and_two_as_equal() -> None:
    base: list[float | None] = [10.0] * 8
    never: list[float | None] = [None] * 8
    assert paired_ratio(base, never, floor=0.05).low == math.inf
    assert paired_ratio(never, base, floor=0.05).high == 0.0
    assert paired_ratio(never, never, floor=0.05).ratio == 1.0


@pytest.mark.parametrize(
    ("base", "head", "words"),
    [
        ([1.0] * 5, [1.0] * 4, "pairs need both"),
        ([1.0] * 4, [1.0] * 4, "at least 5"),
        ([0.0] * 5, [1.0] * 5, "positive"),
    ],
)
def test_invalid_pairs_are_rejected(base: list[float], head: list[float], words: str) -> None:
    with pytest.raises(ValueError, match=words):
        paired_ratio(base, head, floor=0.05)


def test_holm_correction_controls_the_family_wise_error() -> None:
    assert holm({"a": 0.01, "b": 0.04, "c": 0.03}) == {"a": True, "b": False, "c": False}
    assert holm({"a": 0.01, "b": 0.02, "c": 0.03}) == {"a": True, "b": True, "c": True}
    assert holm({}) == {}


def test_mean_ratio_detects_a_change_in_few_pairs_that_the_median_misses() -> None:
    base = [10.0] * 40
    head = [20.0 if place % 3 == 0 else 10.0 for place in range(40)]
    assert paired_mean_ratio(base, head, floor=0.05).worse
    assert not paired_ratio(base, head, floor=0.05).worse


def test_equal_pairs_give_ratio_one_and_a_zero_width_interval() -> None:
    found = paired_mean_ratio([3.0, 5.0, 7.0, 9.0, 1.0], [3.0, 5.0, 7.0, 9.0, 1.0], floor=0.05)
    assert (found.low, found.ratio, found.high, found.worse) == (1.0, 1.0, 1.0, False)


def test_pooled_ratio_works_when_most_pairs_are_zero() -> None:
    base = [(0, 100)] * 20 + [(50, 100)] * 20
    head = [(0, 100)] * 20 + [(65, 100)] * 20
    assert pooled_ratio(base, head, floor=0.05).ratio == pytest.approx(1.3, abs=0.01)
    assert pooled_ratio(base, head, floor=0.05).worse
    assert not pooled_ratio(head, base, floor=0.05).worse
    assert not pooled_ratio([(0, 100)] * 9, [(0, 100)] * 9, floor=0.05).worse
    with pytest.raises(ValueError, match="is zero"):
        pooled_ratio([(0, 0)] * 9, [(0, 100)] * 9, floor=0.05)


def test_sign_test_matches_the_binomial_distribution() -> None:
    assert sign_test(0, 5) == 1 / 32
    assert sign_test(5, 0) == 1.0
    assert sign_test(0, 0) == 1.0
    assert sign_test(1, 9) == pytest.approx(11 / 1024)
