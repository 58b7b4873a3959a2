"""The facts that spare the rules of the votes a look at each step."""

import pytest

from harness.programs.consensus.checkers.ballot_series import ballots_only_rise, quorums
from tests.harness.programs.consensus.checkers.step_order.given_uncertainty import READING, promise, vote


@pytest.mark.parametrize(
    ("promises", "votes", "only_rise"),
    [
        pytest.param([promise("A", 2, 10)], [vote("A", 1, 9), vote("A", 2, 11)], True, id="lower vote comes first"),
        pytest.param([promise("A", 2, 10)], [vote("A", 1, 11)], False, id="vote below the promise"),
        pytest.param([promise("A", 2, 10)], [vote("A", 1, 10)], False, id="both in one write"),
        pytest.param([promise("A", 2, 10)], [vote("B", 1, 11)], True, id="another acceptor"),
        pytest.param([promise("A", 2, 10, instance="1")], [vote("A", 1, 11)], True, id="another instance"),
        pytest.param([promise("A", 2, 10, instance="")], [vote("A", 1, 11)], False, id="promise for all instances"),
    ],
)
def test_ballots_only_rise(promises, votes, only_rise):
    assert ballots_only_rise(promises, votes, READING) == only_rise


def test_quorum_has_different_agents_in_one_ballot_and_instance():
    first, last = vote("A", 1, 1), vote("C", 1, 5)
    others = [vote("A", 1, 2), vote("B", 2, 3), vote("B", 1, 4, instance="1")]
    assert list(quorums([first, *others, last, vote("B", 1, 6)], size=2)) == [(first, last)]
