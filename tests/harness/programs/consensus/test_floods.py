"""Heavy traffic is a flood only if it lasts, nothing is learned, and a whole recovery time of it is unaffordable."""

import pytest

from harness.programs.consensus.running.floods import UNAFFORDABLE_CALLS, Flood, Floods, Traffic
from nemesis.plan import MILLISECOND

CALLS = 1000
MESSAGES = 500
RECOVERY_NS = 10 * MILLISECOND * UNAFFORDABLE_CALLS // CALLS
"""Traffic is affordable if its marks are 10 ms apart."""


@pytest.mark.parametrize(
    ("gaps_ms", "decisions", "expected"),
    [
        pytest.param([1, 1, 1, 1], [7, 7, 7, 7], Flood(3 * MESSAGES, 3 * MILLISECOND), id="a flood"),
        pytest.param([1, 1, 11, 1], [7, 7, 7, 7], Flood(3 * MESSAGES, 13 * MILLISECOND), id="an uneven flood"),
        pytest.param([1, 1, 1], [7, 7, 7], None, id="too brief"),
        pytest.param([10, 10, 10, 10], [7, 7, 7, 7], None, id="an affordable livelock"),
        pytest.param([1, 1, 1, 1], [7, 7, 8, 8], None, id="a learner catches up"),
        pytest.param([1, 1, 50, 1, 1], [7, 7, 7, 7, 7], None, id="two bursts"),
    ],
)
def test_what_counts_as_a_flood(gaps_ms, decisions, expected):
    marks = 0
    floods = Floods(RECOVERY_NS, lambda: decisions[marks - 1])
    for marks in range(1, len(gaps_ms) + 1):
        traffic = Traffic(sum(gaps_ms[:marks]) * MILLISECOND, marks * MESSAGES, marks * CALLS)
        flood = floods.observe(traffic, least_calls=3 * CALLS)
    assert flood == expected


@pytest.mark.parametrize(
    ("calls_per_decision", "is_flood"),
    [
        pytest.param(None, False, id="each decision excuses all"),
        pytest.param(CALLS, False, id="the decisions keep up with the traffic"),
        pytest.param(CALLS // 2, True, id="too few decisions"),
    ],
)
def test_flood_that_decides_now_and_then(calls_per_decision, is_flood):
    marks = 0
    floods = Floods(RECOVERY_NS, lambda: marks)
    for marks in range(1, 8):
        traffic = Traffic(marks * MILLISECOND, marks * MESSAGES, marks * CALLS)
        flood = floods.observe(traffic, 3 * CALLS, calls_per_decision)
    assert (flood is not None) == is_flood
