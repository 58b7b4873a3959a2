"""Which promises a proposer has acted on decides whether it had to choose between different reports."""

import math

import pytest

from harness.programs.consensus.checkers.mistake_opportunities import Electorate, Observed, count_exposures
from harness.record.arrivals import Arrivals, Transmission
from harness.record.situations import DIFFERENT_REPORTS
from tests.harness.programs.consensus.checkers.step_order.given_uncertainty import READING, promise, vote

ELECTORATE = Electorate({name: name for name in "ABC"}, vote_quorum=2, downtimes={})


@pytest.mark.parametrize(
    ("heard_ns", "count"),
    [
        pytest.param({"A": 31, "B": 33, "C": 32}, 1, id="the other value is in the first quorum"),
        pytest.param({"A": 31, "B": math.inf, "C": 32}, 1, id="it is in the only quorum"),
        pytest.param({"A": 31, "B": 32, "C": 33}, 0, id="it comes after the first quorum"),
        pytest.param({"A": 31, "B": math.inf, "C": math.inf}, 0, id="the quorum is unknown"),
    ],
)
def test_only_the_first_quorum_of_promises_counts(heard_ns, count):
    votes = [vote("C", 1, 10, "y"), vote("A", 2, 20), vote("B", 2, 20), vote("A", 3, 40)]
    promises = [promise(name, 3, 30) for name in "ABC"]
    replies = Arrivals(Transmission(30, time_ns, name, "P", 1, "") for name, time_ns in heard_ns.items())
    observed = Observed(proposers={"3": "P"}, arrivals=replies)
    assert count_exposures(promises, votes, READING, ELECTORATE, observed)[DIFFERENT_REPORTS] == count


@pytest.mark.parametrize(("third_value", "count"), [("x", 0), ("y", 1)])
def test_retry_counts_only_if_the_earlier_ballot_had_two_values(third_value, count):
    votes = [vote("A", 1, 10), vote("B", 1, 10), vote("C", 1, 11, third_value), vote("A", 2, 40)]
    promises = [promise(name, 2, 30) for name in "AC"]
    observed = Observed(proposers={"1": "P", "2": "P"})
    assert count_exposures(promises, votes, READING, ELECTORATE, observed)[DIFFERENT_REPORTS] == count
