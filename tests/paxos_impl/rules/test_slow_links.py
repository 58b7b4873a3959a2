"""Which links count as slow, what a node then sends on them, and how long it waits."""

import pytest

from paxos_impl.messages import (
    NO_OP,
    Accept,
    Accepted,
    Detour,
    Heartbeat,
    HeartbeatReply,
    Pace,
    PreVote,
    PreVoteReply,
    Probe,
    Relayed,
)
from paxos_impl.proposing.states import LEADING
from paxos_impl.timing.slow_links import ALLOWANCE_TIMEOUTS, SILENT_TIMEOUTS, TEST_TIMEOUTS, WATCH_TIMEOUTS
from tests.paxos_impl.agreement.one_node import OLD, of_type, proposed_slots, value
from tests.paxos_impl.rules.clocked_node import BEAT, TIMEOUT, ClockedNode, leading

GAP = TIMEOUT // 2
ANSWER = PreVoteReply(OLD, False, OLD)
HEARTBEAT = Heartbeat(OLD, 1, 0, 0)
ALLOWANCE = ALLOWANCE_TIMEOUTS * TIMEOUT


def hear(node, gaps, peers=(0,), sent_per_gap=2, message=ANSWER, sent=ANSWER):
    """The node is in trouble, and gets a message from each peer before and after each gap."""
    links = node.context.timing.delays.slow_links
    links.watch()
    for gap_ns in (0, *gaps):
        node.wait(gap_ns)
        for peer in peers:
            links.note_arrival(peer, message)
            for _ in range(sent_per_gap):
                links.admit(peer, sent)
    return links


def with_slow_link():
    node = ClockedNode("replica")
    return node, hear(node, [GAP] * 3)


@pytest.mark.parametrize(
    ("gaps", "is_slow"),
    [
        ([GAP] * 3, True),
        ([GAP] * 2, False),
        ([GAP, 2 * GAP] * 3, True),
        ([GAP, 2 * GAP] * 2 + [GAP], False),
        ([BEAT] * 20, False),
        ([GAP, GAP, BEAT, GAP, GAP], False),
        ([GAP, GAP, 4 * TIMEOUT, GAP, GAP], False),
    ],
    ids=["even", "few", "uneven", "few and uneven", "heartbeats", "two close together", "a pause"],
)
def test_link_is_slow_if_its_messages_keep_arriving_far_apart(gaps, is_slow):
    assert hear(ClockedNode("replica"), gaps).is_slow(0) == is_slow


def test_peer_that_answers_everything_has_no_slow_link():
    assert not hear(ClockedNode("replica"), [GAP] * 10, sent_per_gap=1).is_slow(0)


def test_relay_to_a_silent_node_has_no_slow_link():
    for_silent_node = Relayed(source=2, incarnation=1, target=1, message=Detour())
    assert not hear(ClockedNode("replica"), [GAP] * 10, sent=for_silent_node).is_slow(0)


def test_only_a_node_in_trouble_watches_its_links():
    node = ClockedNode("replica")
    node.expire("election")
    assert not node.context.timing.delays.slow_links.is_watching
    node.expire("election")
    assert node.context.timing.delays.slow_links.is_watching
    node.wait(2 * TIMEOUT)
    node.ask(0, HEARTBEAT)
    assert not node.context.timing.delays.slow_links.is_watching


def test_gaps_prolong_the_watch_up_to_a_limit():
    node = ClockedNode("replica")
    assert hear(node, [TIMEOUT] * (WATCH_TIMEOUTS - 1), sent_per_gap=1).is_watching
    assert not hear(node, [TIMEOUT] * (WATCH_TIMEOUTS + 2), sent_per_gap=1).is_watching


def test_fixed_timeouts_ignore_slow_links():
    node = ClockedNode("replica", adaptive=False)
    for _ in range(3):
        node.expire("election")
    assert node.context.gate.admits is None


def test_one_close_pair_may_be_jitter_but_two_end_the_slowness():
    node, links = with_slow_link()
    assert hear(node, []).is_slow(0)
    assert not hear(node, []).is_slow(0)
    assert links.admit(0, Detour())


@pytest.mark.parametrize("event", ["silence", "clock set back"])
def test_slow_link_is_forgotten(event):
    node, links = with_slow_link()
    if event == "silence":
        node.wait(SILENT_TIMEOUTS * TIMEOUT + 1)
    else:
        node.set_clock_back()
    assert not links.is_slow(0)


def test_slow_link_carries_answers_and_new_requests_but_no_reports():
    node, _ = with_slow_link()
    needed = [Accepted(OLD, 1), Accepted(OLD, 1), Accept(OLD, 1, NO_OP, 0), Accept(OLD, 2, NO_OP, 0)]
    optional = [Pace(OLD, 1, 0, TIMEOUT, 0), Detour(), HEARTBEAT]
    for target in (0, 1):
        for message in (*needed, *optional):
            node.context.gate.send(target, message)
    sent = node.sync()
    assert [message for target, message in sent if target == 0] == needed
    assert [message for target, message in sent if target == 1] == needed + optional


@pytest.mark.parametrize(("message", "wait_ns"), [(PreVote(OLD), 2 * GAP), (HEARTBEAT, 3 * GAP)])
def test_repetition_waits_for_room(message, wait_ns):
    node, links = with_slow_link()
    assert links.admit(0, message)
    node.wait(wait_ns - 1)
    assert not links.admit(0, message)
    node.wait(1)
    assert links.admit(0, message)


def test_silent_link_is_not_full():
    node, links = with_slow_link()
    node.wait(3 * TIMEOUT)
    assert all(links.admit(0, PreVote(OLD)) for _ in range(2))


@pytest.mark.parametrize("message", [Probe(1), HEARTBEAT])
def test_slow_link_is_tested_now_and_then(message):
    node, links = with_slow_link()
    for _ in range(2):
        node.wait(TEST_TIMEOUTS * TIMEOUT)
        links.note_arrival(0, ANSWER)
        links.admit(0, PreVote(OLD))
        assert [links.admit(0, message) for _ in range(2)] == [True, False]


def test_waits_are_longer_only_without_a_fast_quorum():
    node, links = with_slow_link()
    assert (links.allowance_ns(for_acceptors=True), links.allowance_ns(for_acceptors=False)) == (ALLOWANCE, 0)
    hear(node, [GAP], message=HEARTBEAT)
    assert links.allowance_ns(for_acceptors=False) == ALLOWANCE
    hear(node, [], peers=[1], message=HEARTBEAT)
    assert links.are_needed()  # that peer may be deaf
    hear(node, [], peers=[1])
    assert not links.are_needed()


def test_acceptor_protects_a_leader_behind_a_slow_link():
    node = ClockedNode("replica")
    hear(node, [GAP] * 2, message=HEARTBEAT)
    node.wait(GAP)
    node.ask(0, HEARTBEAT)
    node.wait(TIMEOUT + ALLOWANCE - 1)
    assert not node.acceptor.may_pre_vote((9, 1))
    node.wait(1)
    assert node.acceptor.may_pre_vote((9, 1))


def test_leader_on_slow_links_proposes_waiting_commands_in_one_slot():
    node = leading()
    hear(node, [GAP] * 3, peers=[3, 4], message=HeartbeatReply(node.ballot, 1, 0, 0))
    sent = [one for number in range(3) for one in node.request(value(number))]
    assert proposed_slots(sent) == [1]
    sent = node.ask(3, Accepted(node.ballot, 1)) + node.ask(4, Accepted(node.ballot, 1))
    assert [len(accept.value) for accept in of_type(Accept, sent, to=3)] == [2]
    assert node.state == LEADING
