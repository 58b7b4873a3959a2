"""Measuring and fitting the processing costs of a real node."""

import sys
from pathlib import Path

import pytest

from harness.devtools import costs
from harness.devtools.costs import COST_FIELDS, Load, fit, measure


def load(messages: int, coded: float, commands: int, logged: float, state: float, prices: list[int]) -> Load:
    done = (messages, coded, commands, logged, state)
    return Load("made up", *done, round(sum(many * price for many, price in zip(done, prices, strict=True))))


def loads(prices: list[int]) -> list[Load]:
    return [
        load(6000, 200, 0, 0, 0, prices),
        load(6000, 250, 3000, 150, 0, prices),
        load(1200, 9600, 600, 9600, 0, prices),
        load(3000, 24_000, 0, 0, 0, prices),
        load(160, 8, 80, 4400, 8800, prices),
    ]


def test_fit_recovers_known_unit_costs() -> None:
    prices = [11_000, 1800, 33_000, 9700, 12_000]
    assert list(fit(loads(prices)).values()) == prices


def test_fitted_costs_are_never_negative() -> None:
    found = fit(loads([11_000, -300, 33_000, 9700, 12_000]))
    assert found["coding_ns_per_kb"] == 0 and min(found.values()) == 0 and found["command_ns"] > 30_000


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="agents need Linux")
def test_costs_of_a_real_node_are_measured(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(costs, "MANY_KEYS", 500)
    found = measure(tmp_path, 1)
    small, writes, large, _, snapshots = found.loads
    assert small.commands == 0 and writes.commands == 3000 and snapshots.state_kb > 2 * 500 * 100 / 1000
    assert large.logged_kb > 600 * 16
    assert all(getattr(found.costs, price) >= 0 for price in COST_FIELDS) and found.costs.command_ns > 0
