"""Comparing the default strategy with a Jepsen-style nemesis."""

import msgspec
import pytest

from harness.devtools.kill_matrix.power import compare, compare_all, exit_code, table
from harness.paxos.mutation.trial import Trial


def trial(mutant: str, strategy: str, base: int, events: int, killed: bool = True) -> Trial:
    return Trial(mutant, "", strategy, base, 100, killed, 1, events)


def test_ratio_compares_events_needed_to_find_a_bug() -> None:
    trials = [trial("A02", "portfolio", base, 100) for base in range(5)]
    trials += [trial("A02", "jepsen", base, 1000) for base in range(5)]
    result = compare(trials, "jepsen", resamples=200)
    assert result.mean == pytest.approx(10) and result.low == pytest.approx(10) and result.exit_code == 0
    assert not result.ratios[0].at_least


def test_mean_is_geometric_and_interval_reflects_variation_between_bugs() -> None:
    trials = [trial("A02", "portfolio", 0, 100), trial("A02", "jepsen", 0, 400)]
    trials += [trial("A05", "portfolio", 0, 100), trial("A05", "jepsen", 0, 10_000)]
    result = compare(trials, "jepsen", resamples=500)
    assert result.mean == pytest.approx(20)
    assert result.low == pytest.approx(4) and result.high == pytest.approx(100)


def test_ratio_is_a_lower_bound_if_the_other_strategy_never_found_the_bug() -> None:
    trials = [trial("A02", "portfolio", 0, 100), trial("A02", "jepsen", 0, 5000, killed=False)]
    result = compare(trials, "jepsen", resamples=50)
    assert result.bounds == 1 and result.ratios[0].ratio == 50
    assert "| ≥ 5,000 | ≥ 50.0 |" in table(result)
    assert "Geometric mean of the ratios: at least 50.0 (95 %: at least 50.0 to 50.0) over 1 bugs" in table(result)
    assert result.exit_code == 0


def test_comparison_is_inconclusive_if_the_ratio_is_only_a_lower_bound_below_one() -> None:
    trials = [trial("A02", "portfolio", 0, 10_000), trial("A02", "jepsen", 0, 73, killed=False)]
    unknown = compare(trials, "jepsen", resamples=50)
    assert unknown.exit_code == 3
    assert "| 10,000 | ≥ 73 | ≥ 0.0073 |" in table(unknown) and "at least 0.0073 (95 %" in table(unknown)
    known = compare([trials[0], trial("A02", "jepsen", 0, 8300)], "jepsen", resamples=50)
    assert known.exit_code == 1 and "ratios: 0.83 (95 %: 0.83 to 0.83)" in table(known)
    assert exit_code([unknown, known]) == 1


def test_cost_of_finding_a_bug_includes_trials_that_missed_it() -> None:
    trials = [trial("A02", "portfolio", 0, 100), trial("A02", "portfolio", 1, 300, killed=False)]
    trials += [trial("A02", "jepsen", 0, 400)]
    assert compare(trials, "jepsen", resamples=10).ratios[0].ratio == 1


def test_bugs_not_measured_with_both_strategies_are_listed_as_left_out() -> None:
    trials = [trial("A02", "portfolio", 0, 100), trial("AQ1", "portfolio", 0, 100), trial("AQ1", "jepsen", 0, 100)]
    result = compare(trials, "jepsen")
    assert result.left_out == ("A02",) and result.exit_code == 3 and not result.ratios
    unsteady = msgspec.structs.replace(trial("A02", "jepsen", 0, 100, killed=False), unsteady="seed 0 …")
    assert compare([*trials, unsteady], "jepsen") == result


def test_worst_comparison_decides_the_exit_code() -> None:
    trials = [trial("A02", "portfolio", 0, 100), trial("A02", "jepsen", 0, 400), trial("A02", "jepsen_fixed", 0, 50)]
    by_rival = {result.rival: result for result in compare_all(trials)}
    assert by_rival["jepsen"].mean == pytest.approx(4) and by_rival["jepsen_fixed"].mean == pytest.approx(0.5)
    assert exit_code(list(by_rival.values())) == 1
    assert exit_code(compare_all(trials[:2])) == 3
    assert exit_code([by_rival["jepsen"]]) == 0


def test_the_budgets_of_both_sides_are_reported() -> None:
    longer = msgspec.structs.replace(trial("A02", "portfolio", 0, 100), budget=400)
    assert "400 schedules for the portfolio and 100 " in table(
        compare([longer, trial("A02", "jepsen", 0, 400)], "jepsen", resamples=10)
    )
