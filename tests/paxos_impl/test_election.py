"""Election: pre-vote, timeouts, backoff, check-quorum, yielding."""

from typing import Any

import pytest

from nemesis.plan import Cluster
from paxos_impl.messages import Command, Heartbeat, HeartbeatReply, Nack, Prepare, PreVote, PreVoteReply

MILLISECOND = 1_000_000
ELECTION_NS = 100 * MILLISECOND


def test_restarted_node_wins_its_first_pre_vote(hand_cluster: Any) -> None:
    """The node's log holds no round, but the granted pre-votes name one. They still count, and phase 1 takes a higher
    round. Ignoring them would delay the first election after a restart of all nodes by an election timeout."""
    cluster = hand_cluster()
    cluster.start()
    cluster.elect(0)
    cluster.power_cut(0, 1, 2)
    cluster.start()
    cluster.elect(1)
    assert cluster.agent(1).proposer.leadership.ballot > (1, 0)


def test_a_node_that_returns_does_not_depose_a_healthy_leader(hand_cluster: Any) -> None:
    cluster = hand_cluster()
    cluster.start()
    cluster.elect(0)
    cluster.cut = {(0, 2), (1, 2), (2, 0), (2, 1)}
    cluster.pass_time(20 * ELECTION_NS)
    cluster.cut = set()
    cluster.pass_time(20 * ELECTION_NS)
    assert cluster.agent(0).proposer.leadership.state == "leading"
    assert [row[:3] for row in cluster.trace if row[1] == "leader"] == [(0, "leader", (1, 0))]


def test_a_leader_that_can_send_but_not_hear_steps_down(hand_cluster: Any) -> None:
    cluster = hand_cluster()
    cluster.start()
    cluster.elect(0)
    cluster.cut = {(1, 0), (2, 0)}
    cluster.pass_time(10 * ELECTION_NS)
    assert cluster.agent(0).proposer.leadership.state != "leading"
    assert [cluster.agent(other).proposer.leadership.state for other in (1, 2)].count("leading") == 1


def test_a_leader_that_can_hear_but_not_send_is_replaced_and_follows(hand_cluster: Any) -> None:
    cluster = hand_cluster()
    cluster.start()
    cluster.elect(0)
    cluster.cut = {(0, 1), (0, 2)}
    cluster.pass_time(10 * ELECTION_NS)
    assert cluster.agent(0).proposer.leadership.state != "leading"
    leader = next(node for node in (1, 2) if cluster.agent(node).proposer.leadership.state == "leading")
    assert cluster.agent(0).proposer.leadership.leader == leader


@pytest.mark.parametrize("shape", [Cluster(), Cluster(deployment="classic")], ids=lambda shape: shape.deployment)
def test_a_leader_that_died_before_the_clocks_were_set_back_is_replaced(hand_cluster: Any, shape: Cluster) -> None:
    """Regression: the leader's last heartbeat stayed in the future, so no election began until the clocks had caught up."""
    cluster = hand_cluster(shape)
    cluster.start()
    cluster.elect(0)
    cluster.now_ns += 100 * ELECTION_NS
    cluster.pass_time(2 * ELECTION_NS)
    leader = _leaders(cluster)[0]
    cluster.kill(leader)
    cluster.now_ns -= 100 * ELECTION_NS
    for agent, node in enumerate(cluster.nodes):
        if node is not None:
            cluster.wake(agent)
    cluster.pass_time(10 * ELECTION_NS)
    assert len(_leaders(cluster)) == 1


def test_isolated_leader_steps_down_after_its_clock_is_set_back(hand_cluster: Any) -> None:
    cluster = hand_cluster()
    cluster.start()
    cluster.elect(0)
    cluster.cut = {(1, 0), (2, 0)}
    cluster.now_ns -= ELECTION_NS
    cluster.wake(0)
    cluster.pass_time(2 * ELECTION_NS, agents=(0,))
    assert cluster.agent(0).proposer.leadership.state != "leading"


def _leaders(cluster: Any) -> list[int]:
    up = [agent for agent, node in enumerate(cluster.nodes) if node is not None]
    proposers = [(agent, getattr(cluster.agent(agent), "proposer", cluster.agent(agent))) for agent in up]
    return [
        agent
        for agent, proposer in proposers
        if hasattr(proposer, "leadership") and proposer.leadership.state == "leading"
    ]


def test_node_cut_off_from_the_leader_alone_does_not_depose_it(hand_cluster: Any) -> None:
    """A bridge: 1 hears both, 0 and 2 do not hear each other. The leader 0 has its quorum, 2 must wait."""
    cluster = hand_cluster()
    cluster.start()
    cluster.elect(0)
    cluster.cut = {(0, 2), (2, 0)}
    cluster.pass_time(30 * ELECTION_NS)
    assert cluster.agent(0).proposer.leadership.state == "leading"
    assert cluster.agent(0).proposer.leadership.ballot == (1, 0)


def test_pre_votes_cause_no_promises(hand_cluster: Any) -> None:
    cluster = hand_cluster()
    cluster.start()
    cluster.now_ns = 3 * ELECTION_NS
    cluster.fire(0, "election")
    assert len(cluster.under_way(kind=PreVote)) == 2 and not cluster.under_way(kind=Prepare)
    cluster.deliver(kind=PreVote)
    assert [cluster.agent(node).acceptor.promised for node in range(3)] == [(-1, -1)] * 3


def test_an_acceptor_that_hears_a_leader_grants_no_pre_vote(hand_cluster: Any) -> None:
    cluster = hand_cluster()
    cluster.start()
    cluster.elect(0)
    asked = PreVote((9, 2))
    cluster.inject((2, 1, 1, asked))
    assert cluster.lose(kind=PreVoteReply)[0].message == PreVoteReply((9, 2), False, (1, 0))
    cluster.now_ns += ELECTION_NS
    cluster.inject((2, 1, 1, asked))
    assert cluster.lose(kind=PreVoteReply)[0].message == PreVoteReply((9, 2), True, (1, 0))


def test_pre_votes_for_an_earlier_ballot_do_not_count(hand_cluster: Any) -> None:
    cluster = hand_cluster()
    cluster.start()
    cluster.now_ns = 3 * ELECTION_NS
    cluster.fire(0, "election")
    proposer = cluster.agent(0).proposer
    cluster.lose()
    proposer.election.pre_votes.clear()
    proposer.election.on_pre_vote_reply(1, PreVoteReply((0, 0), True, (-1, -1)))
    proposer.election.on_pre_vote_reply(2, PreVoteReply((0, 0), True, (-1, -1)))
    assert proposer.leadership.state == "polling"
    proposer.election.on_pre_vote_reply(1, PreVoteReply(proposer.election.polled, True, (-1, -1)))
    proposer.election.on_pre_vote_reply(1, PreVoteReply(proposer.election.polled, True, (-1, -1)))
    assert proposer.leadership.state == "polling"
    proposer.election.on_pre_vote_reply(2, PreVoteReply(proposer.election.polled, True, (-1, -1)))
    assert proposer.leadership.state == "preparing"


def test_the_next_ballot_lies_above_every_round_seen(hand_cluster: Any) -> None:
    cluster = hand_cluster()
    cluster.start()
    proposer = cluster.agent(1).proposer
    proposer.on_heartbeat(2, Heartbeat((7, 2), 1, 0, 0))
    assert proposer.leadership.next_ballot() == (8, 1)
    proposer.on_nack(0, Nack((1, 1), (9, 0)))
    assert proposer.leadership.next_ballot() == (10, 1)


def test_leader_steps_down_only_for_a_nack_of_its_current_ballot(hand_cluster: Any) -> None:
    cluster = hand_cluster()
    cluster.start()
    cluster.elect(0)
    proposer = cluster.agent(0).proposer
    proposer.on_nack(1, Nack((0, 0), (5, 1)))
    assert proposer.leadership.state == "leading"
    proposer.on_nack(1, Nack((1, 0), (5, 1)))
    assert proposer.leadership.state == "following" and proposer.leadership.ballot == (1, 0)


def test_leader_ignores_heartbeats_of_lower_ballots(hand_cluster: Any) -> None:
    cluster = hand_cluster()
    cluster.start()
    cluster.elect(0)
    cluster.cut = {(0, 1), (0, 2), (1, 0), (2, 0)}
    cluster.elect(1)
    cluster.agent(1).proposer.on_heartbeat(0, Heartbeat((1, 0), 9, 0, 0))
    assert cluster.agent(1).proposer.leadership.state == "leading"


@pytest.mark.parametrize("failures", [0, 1, 2, 3, 6])
def test_backoff_grows_with_lost_elections_and_is_bounded(hand_cluster: Any, failures: int) -> None:
    """Regression: three lost elections led to a wait of up to sixteen election timeouts."""
    cluster = hand_cluster()
    cluster.start()
    proposer = cluster.agent(0).proposer
    proposer.election.failures = failures
    proposer.context.draw = lambda: 0.999
    assert proposer.election.backoff_factor() == {0: 1, 1: 2, 2: 4, 3: 4, 6: 4}[failures]
    assert proposer.election.election_wait_ns() < 16 * ELECTION_NS


def test_failed_pre_votes_cause_no_backoff(hand_cluster: Any) -> None:
    """Regression: unanswered pre-votes counted as lost elections, so nodes waited for up to 1.6 s after a partition healed."""
    cluster = hand_cluster()
    cluster.start(0, 1)
    cluster.cut = {(0, 1), (1, 0)}
    cluster.pass_time(50 * ELECTION_NS)
    cluster.cut = set()
    cluster.pass_time(4 * ELECTION_NS)
    assert [cluster.agent(node).proposer.leadership.state for node in (0, 1)].count("leading") == 1


def test_election_wait_is_between_one_and_two_timeouts(hand_cluster: Any) -> None:
    cluster = hand_cluster()
    cluster.start()
    proposer = cluster.agent(0).proposer
    draws = iter([0.0, 0.25, 0.999])
    proposer.context.draw = lambda: next(draws)
    assert [round(proposer.election.election_wait_ns() / ELECTION_NS, 2) for _ in range(3)] == [1.0, 1.25, 2.0]


def test_check_quorum_counts_only_acceptors(hand_cluster: Any) -> None:
    cluster = hand_cluster(Cluster("classic", proposers=2, acceptors=3, learners=2))
    cluster.start()
    cluster.elect(0)
    proposer = cluster.agent(0)
    proposer.followers.heard_ns.clear()
    for learner in (5, 6):
        proposer.on_heartbeat_reply(learner, HeartbeatReply(proposer.leadership.ballot, 1, 0, 0))
    assert not proposer.followers.hears_quorum()
    for acceptor in (2, 3):
        proposer.on_heartbeat_reply(acceptor, HeartbeatReply(proposer.leadership.ballot, 1, 0, 0))
    assert proposer.followers.hears_quorum()


def test_a_replica_that_lags_does_not_lead_before_it_has_caught_up(hand_cluster: Any, client: int) -> None:
    """All clients would wait until it has fetched what it misses."""
    cluster = hand_cluster(keep_slots=2, window=2)
    cluster.start()
    cluster.elect(0)
    session = cluster.open(0, client)
    cluster.cut = {(0, 2), (2, 0), (1, 2), (2, 1)}
    for seq in range(1, 6):
        cluster.request(0, Command(client, seq, session, "write", "k", str(seq)))
        cluster.quiet()
    cluster.kill(0)
    cluster.cut = set()
    cluster.now_ns += 300_000_000
    cluster.fire(2, "election")
    cluster.quiet()
    assert cluster.agent(2).proposer.leadership.state == "polling"
    cluster.elect(1)
    cluster.pass_time(100_000_000, agents=(1, 2))
    assert cluster.agent(2).learner.chosen.learned >= 5
    cluster.kill(1)
    cluster.start(0)
    cluster.elect(2)
