"""Which links count as full, and what a leader then sends on them."""

import pytest

from paxos_impl.messages import Accept, Accepted, Heartbeat, HeartbeatReply, Pace
from paxos_impl.timing.full_link import FULL_TIMEOUTS
from tests.paxos_impl.agreement.one_node import OLD, proposed_slots, value
from tests.paxos_impl.rules.clocked_node import BEAT, TIMEOUT, ClockedNode, leading
from tests.paxos_impl.rules.test_slow_links import hear

VOTE = Accepted(OLD, 1)
ACCEPTORS = (3, 4, 5)


def fill(node, peers=ACCEPTORS):
    return hear(node, [BEAT] * 6, peers, message=VOTE)


def next_burst(node, to):
    """The kinds of message that the node sends when its next heartbeat is due, apart from tests of silent links."""
    kinds = [type(message) for target, message in node.expire("heartbeat") if target == to]
    return [kind for kind in kinds if kind in (Accept, Heartbeat, Pace)]


@pytest.mark.parametrize(
    ("gaps", "is_full"),
    [
        pytest.param([BEAT] * 6, True, id="the rate of heartbeats"),
        pytest.param([BEAT // 2] * 6, True, id="twice that rate"),
        pytest.param([BEAT, BEAT * 5 // 4] * 3, True, id="around the limit of a slow link"),
        pytest.param([BEAT] * 5, False, id="few"),
        pytest.param([BEAT // 5] * 6, False, id="fast"),
        pytest.param([BEAT, BEAT // 2] * 3, False, id="uneven"),
        pytest.param([BEAT] * 5 + [0] + [BEAT] * 5, False, id="two together"),
        pytest.param([BEAT * 5 // 4] * 6, False, id="slow instead"),
    ],
)
def test_link_is_full_if_votes_arrive_evenly(gaps, is_full):
    assert hear(ClockedNode(), gaps, ACCEPTORS, message=VOTE).are_full() == is_full


def test_link_that_carries_everything_is_not_full():
    assert not hear(ClockedNode(), [BEAT] * 20, ACCEPTORS, sent_per_gap=1, message=VOTE).are_full()


def test_peer_that_answers_only_heartbeats_may_have_a_slow_disk():
    assert not hear(ClockedNode(), [BEAT] * 20, ACCEPTORS, message=HeartbeatReply(OLD, 1, 0, 0)).are_full()


def test_full_link_does_not_matter_beside_a_fast_quorum():
    node = ClockedNode()
    assert fill(node, peers=[3]).are_full()
    assert not hear(node, [], peers=[4, 5], message=VOTE).are_full()


def test_links_are_full_for_a_fixed_time_and_lengthen_no_wait():
    node = ClockedNode()
    links = fill(node)
    assert links.allowance_ns(for_acceptors=True) == 0
    node.wait(FULL_TIMEOUTS * TIMEOUT)
    assert links.are_full()
    node.wait(1)
    assert not links.are_full()


def test_leader_on_full_links_opens_one_slot():
    node = leading()
    fill(node)
    assert proposed_slots([one for number in range(3) for one in node.request(value(number))]) == [1]


def test_leader_on_full_links_sends_one_heartbeat_or_copy_at_a_time():
    node = leading()
    for number in range(3):
        node.request(value(number))
    fill(node)
    node.answer_heartbeat(*ACCEPTORS)
    assert [next_burst(node, to=3) for _ in range(4)] == [[Heartbeat], [Accept], [Accept], [Heartbeat]]


def test_unanswered_heartbeats_and_reports_take_turns_at_going_first():
    node = leading("replica")
    bursts = [next_burst(node, to=0) for _ in range(5)]
    assert bursts[2:] == [[Pace, Heartbeat], [Heartbeat, Pace], [Pace, Heartbeat]]
