"""Heartbeats and repeated requests leave room on a link whose answers come late."""

import pytest

from paxos_impl.messages import Heartbeat, Pace, PreVote
from paxos_impl.timing.spacing import REMEMBERED_ROUNDS
from tests.paxos_impl.rules.clocked_node import BEAT, HOUR, TIMEOUT, ClockedNode, leading, targets


@pytest.mark.parametrize(("round_trip_ns", "wait_ns"), [(BEAT, 2 * BEAT), (HOUR, TIMEOUT * 3 // 4)])
def test_only_a_peer_that_answers_late_is_asked_less_often(round_trip_ns, wait_ns):
    node = ClockedNode()
    late, _, silent = node.config.acceptors
    node.measure(round_trip_ns)
    take_due = node.proposer.timing.round_trips.spacing.take_due
    assert take_due(PreVote, [late, silent]) == [late, silent]
    node.wait(wait_ns - 1)
    assert take_due(PreVote, [late, silent]) == [silent]
    assert take_due(Pace, [late]) == [late]
    node.wait(1)
    assert take_due(PreVote, [late]) == [late]
    node.set_clock_back()
    assert take_due(PreVote, [late]) == [late]


@pytest.mark.parametrize(
    ("round_trip_ns", "sent"), [(TIMEOUT, [1, 1, 1, 1]), (TIMEOUT + 1, [1, 0, 0, 1]), (HOUR, [1, 0, 0, 1])]
)
def test_heartbeats_slow_down_while_answers_are_late(round_trip_ns, sent):
    node = leading()
    node.proposer.timing.round_trips.latest_ns = round_trip_ns
    assert [targets(Heartbeat, node.expire("heartbeat")).count(3) for _ in sent] == sent


@pytest.mark.parametrize("sign", [1, -1], ids=["heartbeats", "probes"])
def test_answer_to_a_forgotten_round_is_late_but_one_to_an_untimed_round_is_not(sign):
    spacing = ClockedNode().proposer.timing.round_trips.spacing
    for number in range(1, REMEMBERED_ROUNDS + 2):
        spacing.note_round(sign * number)
    for peer, number in ((3, 1), (4, 2), (5, 99)):
        spacing.note_answer(peer, sign * number)
    assert spacing.round_trip_ns == {3: TIMEOUT, 4: 0}


def test_reports_at_which_a_follower_compares_and_decides_are_urgent():
    node = leading()
    reports = node.proposer.timing.takeover.reports
    urgent = []
    for beat in range(12):
        assert 0 in reports.recipients(TIMEOUT)
        if reports.is_urgent(0):
            urgent.append(beat)
        node.wait(BEAT)
    assert urgent == [1, 1 + TIMEOUT // BEAT, 2 + TIMEOUT // BEAT]
