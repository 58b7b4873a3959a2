"""The acceptor's part in elections, and the pace of its promises."""

import pytest

from paxos_impl.acceptor import PAGES_AT_ONCE, promise_pages_at_once
from paxos_impl.messages import (
    NO_OP,
    UNKNOWN_SLOT,
    Accept,
    Heartbeat,
    Prepare,
    PreVote,
    PreVoteReply,
    Probe,
    ProbeReply,
    Promise,
    Resign,
)
from paxos_impl.timing.repeated_promises import RepeatedPromises
from tests.paxos_impl.agreement.one_node import (
    OLD,
    chosen_values,
    config_of,
    of_type,
    old_votes,
    value,
)
from tests.paxos_impl.rules.clocked_node import (
    MS,
    TIMEOUT,
    ClockedNode,
)

HEARTBEAT = Heartbeat(OLD, 1, 0, 0)
ACCEPT = Accept(OLD, 2, value(2), 0)
PREPARE = Prepare(OLD, 1)


def grants(node, ballot=(9, 1), learned=UNKNOWN_SLOT):
    (reply,) = of_type(PreVoteReply, node.ask(1, PreVote(ballot, learned)))
    return reply.granted


@pytest.mark.parametrize(
    ("message", "adaptive", "wait_ns"),
    [
        (HEARTBEAT, False, TIMEOUT),
        (ACCEPT, False, TIMEOUT),
        (HEARTBEAT, True, TIMEOUT + 2 * MS),
        (ACCEPT, True, TIMEOUT + 2 * MS),
        (PREPARE, True, TIMEOUT + 2 * MS),
    ],
)
def test_pre_vote_is_denied_until_the_leader_is_missed(message, adaptive, wait_ns):
    node = ClockedNode("acceptor", adaptive=adaptive)
    node.ask(0, message)
    node.note_syncs(MS)
    node.set_clock_back()
    node.wait(wait_ns - 1)
    assert not grants(node)
    node.wait(1)
    assert grants(node)


@pytest.mark.parametrize(
    ("message", "adaptive", "granted"),
    [
        (ACCEPT, True, True),
        (ACCEPT, False, False),
        (Accept(OLD, 1, NO_OP, 0), True, True),
        (Accept(OLD, 3, NO_OP, 0), True, False),
        (PREPARE, True, True),
        (Prepare(OLD, 1, OLD, 1), True, True),
        (Prepare(OLD, 1, OLD, 2), True, False),
    ],
)
def test_only_progress_is_a_sign_of_life(message, adaptive, granted):
    node = ClockedNode("acceptor", adaptive=adaptive)
    node.ask(0, ACCEPT)
    node.wait(TIMEOUT)
    node.ask(0, message)
    assert grants(node) == granted
    assert not grants(node, OLD)


@pytest.mark.parametrize(
    ("message", "granted"), [(Resign((0, 1)), True), (Prepare((2, 0), 1), False), (Heartbeat((2, 0), 1, 0, 0), False)]
)
def test_resignation_frees_pre_votes_unless_a_later_ballot_is_known(message, granted):
    node = ClockedNode("acceptor")
    for one in (HEARTBEAT, Resign(OLD), message):
        node.ask(0, one)
    assert grants(node) == granted


def test_lease_outlasts_a_resignation():
    node = ClockedNode("replica", reads="lease")
    node.ask(0, HEARTBEAT)
    node.ask(0, Resign(OLD))
    node.set_clock_back()
    assert not grants(node)
    node.wait(TIMEOUT)
    assert grants(node)


@pytest.mark.parametrize("message", [HEARTBEAT, PREPARE])
def test_denial_because_of_one_slow_sync_times_another(message):
    node = ClockedNode("acceptor")
    node.ask(0, message)
    node.note_syncs(10 * TIMEOUT)
    node.wait(TIMEOUT)
    assert [grants(node), grants(node)] == [False, True]


@pytest.mark.parametrize(("adaptive", "ballot"), [(True, (9, 1)), (False, OLD)])
def test_other_pre_votes_cost_no_sync(adaptive, ballot):
    node = ClockedNode("acceptor", adaptive=adaptive)
    node.ask(0, PREPARE)
    node.ask(0, Resign(OLD))
    node.note_syncs(10 * TIMEOUT)
    node.wait(TIMEOUT)
    assert node.receive(1, PreVote(ballot))
    assert not node.node.wants_sync


@pytest.mark.parametrize(("keep_slots", "window"), [(3, 1), (1, 3)])
def test_lagging_candidate_is_denied(keep_slots, window):
    node = ClockedNode("replica", keep_slots=keep_slots, window=window)
    node.ask(0, chosen_values(1, 5))
    assert [grants(node, learned=slot) for slot in (UNKNOWN_SLOT, 0, 1, 2)] == [True, False, False, True]
    assert grants(ClockedNode("acceptor"), learned=0)


@pytest.mark.parametrize("role", ["acceptor", "replica"])
def test_probe_is_answered_unless_the_disk_was_lost(role):
    node = ClockedNode(role)
    node.note_syncs(MS)
    assert node.ask(0, Probe(7)) == [(0, ProbeReply(7, MS))]
    node.context.forgot = "disk lost"
    assert not node.ask(0, Probe(8))
    assert not node.ask(0, PreVote(OLD))


def test_more_pages_go_at_once_if_they_are_large():
    assert promise_pages_at_once(config_of("acceptor", page_bytes=1)) == PAGES_AT_ONCE
    assert promise_pages_at_once(config_of("acceptor")) > PAGES_AT_ONCE


@pytest.mark.parametrize(("size", "sent_at"), [(1, list(range(12))), (10_000, [0, 1, 3, 7, 11])])
def test_long_promise_is_repeated_less_and_less_often(size, sent_at):
    repeats = RepeatedPromises(election_timeout_ns=2)
    pages = [Promise(OLD, 1, last=True, floor=0, votes=old_votes(1, size=size))]
    assert [now_ns for now_ns in range(12) if repeats.permit(0, PREPARE, pages, now_ns)] == sent_at
    assert repeats.permit(0, Prepare(OLD, 2), pages, 11)


def test_denial_with_a_fast_disk_costs_no_sync():
    node = ClockedNode("acceptor")
    node.ask(0, HEARTBEAT)
    assert node.receive(1, PreVote((9, 1)))
    assert not node.node.wants_sync
