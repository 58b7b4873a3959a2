"""Which answers keep a leader in office, and what they prove."""

import pytest

from paxos_impl.messages import (
    NO_BEAT,
    NO_OP,
    Accepted,
    HeartbeatReply,
)
from paxos_impl.proposing.followers import Followers
from paxos_impl.proposing.states import LEADING
from tests.paxos_impl.rules.clocked_node import (
    BEAT,
    MS,
    TIMEOUT,
    after_change,
    leading,
)


def followers_of(node) -> Followers:
    return node.proposer.followers


@pytest.mark.parametrize(
    ("source", "rounds_later", "beat", "counts"),
    [(3, 0, 1, True), (6, 0, 1, False), (3, -1, 1, False), (3, 1, 1, False), (3, 0, NO_BEAT, False)],
)
def test_only_acceptors_that_follow_this_ballot_keep_the_leader(source, rounds_later, beat, counts):
    node = leading(reads="index")
    reply = HeartbeatReply((node.ballot[0] + rounds_later, 2), beat, 0, 0)
    node.wait(2 * TIMEOUT)
    node.proposer.heartbeat_due_ns = node.now_ns  # the leader has been running
    node.ask(source, reply)
    assert bool(followers_of(node).answered_after(0)) == counts
    node.answer_heartbeat(4)
    node.fire("heartbeat")
    assert (node.state == LEADING) == counts
    node.proposer.election.step_down("test")
    assert not followers_of(node).is_sign_of_life(source, reply)


@pytest.mark.parametrize(("adaptive", "limit_ns"), [(False, TIMEOUT), (True, TIMEOUT + 2 * MS)])
def test_quorum_is_missed_after_a_timeout_and_the_allowance(adaptive, limit_ns):
    node = leading(adaptive=adaptive)
    node.note_syncs(MS)
    node.set_clock_back()
    node.wait(limit_ns)
    assert followers_of(node).hears_quorum()
    node.wait(1)
    followers_of(node).hear(3)
    followers_of(node).hear(6)
    assert not followers_of(node).hears_quorum()


@pytest.mark.parametrize(
    ("adaptive", "sync_ns", "leads"), [(True, 0, True), (False, 0, False), (True, 2 * BEAT, False)]
)
def test_pause_of_the_leader_is_no_silence_of_its_followers(adaptive, sync_ns, leads):
    node = leading(adaptive=adaptive)
    node.note_syncs(sync_ns)
    node.wait(3 * TIMEOUT)
    node.fire("heartbeat")
    assert (node.state == LEADING) == leads


def test_leader_misses_its_quorum_a_timeout_after_a_pause():
    node = leading()
    node.wait(3 * TIMEOUT)
    for _ in range(TIMEOUT // BEAT):
        node.expire("heartbeat")
    assert node.state == LEADING
    node.expire("heartbeat")
    assert node.state != LEADING


@pytest.mark.parametrize("paused_after_ns", [0, 1, TIMEOUT])
def test_only_the_part_of_a_pause_after_an_answer_excuses_silence(paused_after_ns):
    """A leader that wakes up may read the waiting answers before it notices its pause."""
    node = leading(adaptive=False)
    followers = followers_of(node)
    followers.note_pause(TIMEOUT)  # an earlier one
    node.wait(10 * TIMEOUT)
    for source in (3, 4):
        followers.hear(source)
    node.wait(paused_after_ns)
    followers.note_pause(10 * TIMEOUT)
    node.wait(TIMEOUT)
    assert followers.hears_quorum()
    node.wait(1)
    assert not followers.hears_quorum()


def test_quorum_was_heard_when_the_earliest_of_its_latest_answers_came():
    node = leading()
    assert followers_of(node).quorum_heard_ns() == node.now_ns
    for source in (5, 4, 3):
        node.wait(1)
        node.answer_heartbeat(source)
    assert followers_of(node).quorum_heard_ns() == node.now_ns - 1


def test_highest_answer_and_vote_count_until_the_next_leadership():
    node = leading()
    followers = followers_of(node)
    for number in (5, 2):
        followers.note_answer(3, number)
        followers.note_vote(4, Accepted(node.ballot, number))
    assert (followers.answered_after(4), followers.voted_from(5)) == ({3}, {4})
    assert not followers.answered_after(5) | followers.voted_from(6)
    node.lead()
    assert not followers.answered_after(0) | followers.voted_from(0)


@pytest.mark.parametrize(
    ("applied", "slot", "nodes", "is_quorum"),
    [(1, 2, {0, 2}, True), (1, 3, {0, 2}, False), (1, 3, {1, 2}, True), (2, 1, {0, 2}, False)],
)
def test_proof_needs_the_members_of_an_unapplied_slot(applied, slot, nodes, is_quorum):
    node = after_change(*[NO_OP] * (applied - 1), remove=0)
    node.lead()
    followers = followers_of(node)
    followers.note_answer(0, 1)
    followers.note_vote(1, Accepted(node.ballot, 1))
    assert followers.is_quorum_of(slot, nodes) == is_quorum
    node.campaign()
    assert not followers.is_quorum_of(slot, nodes)


def test_proof_with_fixed_members_needs_a_majority():
    followers = followers_of(leading())
    assert followers.is_quorum_of(1, {3, 4})
    assert not followers.is_quorum_of(1, {3})
