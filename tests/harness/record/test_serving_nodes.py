"""A ``System``'s outages must not depend on the time between its requests."""

import pytest

from harness.record.availability import Attempt, quorum_availability

MS = 1_000_000
BEGIN_MS = 3000
END_MS = 6000


def outage_s(rate, outcome, absent=(2,), follower=None):
    """The requests go to three nodes in turn. Those to an ``absent`` one have this outcome from 3 s to 6 s."""
    attempts = []
    for turn, due_ms in enumerate(range(0, 9000, 1000 // rate)):
        node = turn % 3
        ended_ms, ok = due_ms + 2, node != follower
        if node in absent and BEGIN_MS <= due_ms < END_MS:
            ended_ms, ok = {"refused": (due_ms + 1, False), "lost": (due_ms + 2000, False), "held": (END_MS, True)}[
                outcome
            ]
        attempts.append(Attempt(due_ms * MS, due_ms * MS, ended_ms * MS, ok, node=node))
    return quorum_availability(attempts, 9000 * MS, None).outage_ns / 1e9


@pytest.mark.parametrize("rate", [2, 5, 20, 100])
@pytest.mark.parametrize("outcome", ["refused", "lost", "held"])
class TestAtEveryRate:
    def test_one_absent_node_is_no_outage(self, rate, outcome):
        assert outage_s(rate, outcome) == 0

    def test_nor_is_it_beside_a_follower_that_refuses(self, rate, outcome):
        assert outage_s(rate, outcome, follower=1) == 0

    def test_stop_of_all_nodes_is_an_outage(self, rate, outcome):
        assert outage_s(rate, outcome, absent=(0, 1, 2)) == pytest.approx(3, abs=0.01)


def test_long_wait_of_busy_clients_is_an_outage_although_another_node_then_serves():
    before = [Attempt(ms * MS, ms * MS, (ms + 2) * MS, True, node=0) for ms in range(0, 1000, 2)]
    stuck = Attempt(1000 * MS, 1000 * MS, 3000 * MS, False, node=0)
    after = Attempt(3000 * MS, 3000 * MS, 3002 * MS, True, node=1)
    assert quorum_availability([*before, stuck, after], 4000 * MS, None).outages == ((1000 * MS, 3002 * MS),)


def test_node_that_was_not_asked_does_not_outweigh_two_that_stopped():
    assert outage_s(2, "refused", absent=(0, 1)) == pytest.approx(1, abs=0.01)
