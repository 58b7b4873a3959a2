"""The ratio between two systems, and its confidence interval."""

import random

import pytest

from benchmarks.contests import PAIRS, ratio_cells


@pytest.mark.slow
def test_interval_holds_the_true_ratio_in_95_percent_of_noisy_measurements():
    draw = random.Random(1)
    hits = 0
    for _ in range(1000):
        machine_speeds = [draw.uniform(1, 5) for _ in range(PAIRS)]
        first = [20 * speed * draw.lognormvariate(0, 0.1) for speed in machine_speeds]
        other = [speed * draw.lognormvariate(0, 0.1) for speed in machine_speeds]
        _, interval = ratio_cells(first, other)
        low, high = map(float, interval.split(" to "))
        hits += low <= 20 <= high
    assert 930 <= hits <= 970


def test_few_pairs_give_no_interval_and_unpaired_samples_no_ratio():
    assert ratio_cells([2, 8], [1, 1]) == ("4.00 ×", "–")
    assert ratio_cells([2, 8], [1]) == ("–", "–")
