"""How a replica passes events between its roles, and how it behaves outside the membership. It is node 2."""

from unittest.mock import Mock

import pytest

from paxos_impl.defaults import ELECTION_TIMEOUT_NS
from paxos_impl.messages import (
    NO_BEAT,
    NO_OP,
    CatchUp,
    Command,
    Heartbeat,
    HeartbeatReply,
    Join,
    Learn,
    Prepare,
    PreVote,
    PreVoteReply,
    Promise,
    Reply,
    Resign,
)
from paxos_impl.replica import LEADING, learner_of
from paxos_impl.state.sessions import PLACES_IN_VALUE
from tests.paxos_impl.agreement.one_node import CLIENT, OLD, of_type, proposed_slots, value
from tests.paxos_impl.agreement.test_changing_members import change, readmission
from tests.paxos_impl.rules.clocked_node import ClockedNode
from tests.paxos_impl.rules.learning_node import LearningNode

HEARTBEAT = Heartbeat(OLD, 7, 0, 0)


def replica_after(*values, wiped=False, by_decree=True, founded=True):
    node = LearningNode("replica", by_decree=by_decree, founded=founded, window=2)
    if wiped:
        node.disk.wipe()
        node.start()
    node.learn(*values)
    return node


def spy(part, name):
    setattr(part, name, Mock(wraps=getattr(part, name)))
    return getattr(part, name)


def test_new_replica_waits_for_a_leader():
    assert "election" in replica_after().node.timers


@pytest.mark.parametrize(("source", "ballot", "is_new"), [(1, (4, 1), True), (1, (2, 1), False), (2, (4, 2), False)])
def test_proposer_gives_way_to_a_new_candidate(source, ballot, is_new):
    node = LearningNode("replica", adaptive=True)
    node.acceptor.on_prepare(0, Prepare((3, 0), 1))
    give_way = spy(node.proposer.election, "give_way")
    end_takeover = spy(node.proposer.timing.takeover, "on_other_candidate")
    assert bool(of_type(Promise, node.ask(source, Prepare(ballot, 1)), to=1)) == is_new
    assert give_way.called == end_takeover.called == is_new


def test_proposer_gives_way_once_while_the_promise_is_delayed():
    node = LearningNode("replica", adaptive=True)
    node.acceptor.on_prepare = Mock()
    give_way = spy(node.proposer.election, "give_way")
    for _ in range(2):
        node.ask(0, Prepare(OLD, 1))
    give_way.assert_called_once_with(OLD)


def test_resignation_reaches_acceptor_and_proposer():
    node = LearningNode("replica", adaptive=True)
    handlers = [spy(part, "on_resign") for part in (node.acceptor, node.proposer.election)]
    node.ask(0, Resign(OLD))
    for handler in handlers:
        handler.assert_called_once_with(0, Resign(OLD))


def test_clock_change_reaches_all_roles():
    node = replica_after()
    handlers = [spy(role, "on_clock_set_back") for role in (node.acceptor, node.proposer, node.learner)]
    node.set_clock_back(5)
    for handler in handlers:
        handler.assert_called_once_with(5)


@pytest.mark.parametrize(
    ("wiped", "by_decree", "removed", "beats"),
    [(True, True, 2, [NO_BEAT]), (True, True, 1, []), (True, False, 2, []), (False, True, 2, [7])],
)
def test_node_that_abstains_reports_its_progress_only_to_be_added(wiped, by_decree, removed, beats):
    node = replica_after(change(remove=removed), wiped=wiped, by_decree=by_decree)
    assert [reply.beat for reply in of_type(HeartbeatReply, node.ask(0, HEARTBEAT))] == beats


@pytest.mark.parametrize("decree", [change(remove=1), change(add=3)])
def test_change_is_traced_once_and_logged_at_a_heartbeat(decree):
    node = replica_after(decree, NO_OP)
    node.ask(0, HEARTBEAT)
    assert node.traced_kinds.count("members") == 1
    node.cut_power_and_restart()
    assert node.applied == 2


def test_only_a_sound_leader_serves_clients():
    node = LearningNode("replica", checksum_every=99)
    assert not of_type(Reply, node.learn(value(1)))
    node.lead()
    assert proposed_slots(node.request(value(2))) == [2]
    assert of_type(Reply, node.learn(value(2)))
    node.learner.checksums.doubted = 1
    node.sync()
    assert node.state != LEADING


def test_results_are_repeated_only_from_a_sound_state():
    write = Command(CLIENT, 1, PLACES_IN_VALUE, "write", "key", "new")
    node = replica_after((Command(CLIENT, 0, 0, "open", ""), write))
    assert node.agent.outcome_of(write) is not None
    node.learner.checksums.doubted = 1
    assert node.agent.outcome_of(write) is None


def test_checkpoints_are_written_one_after_the_other():
    node = LearningNode("replica", snapshot_every=1)
    for slot in (1, 2):
        node.receive(0, Learn(slot, (NO_OP,), slot))
    node.sync()
    assert node.learner.snapshots.durable_slot == 2
    assert node.disk.names() == ["checkpoint-00000002", "log-00000002"]


@pytest.mark.parametrize(
    ("removed", "learned_here", "learned", "granted"),
    [(0, 1, 1, True), (0, 2, 2, False), (0, 2, 3, True), (1, 2, 2, True), (1, 150, 0, False), (2, 150, 0, True)],
)
def test_pre_vote_is_refused_to_a_removed_candidate_and_by_members_to_a_lagging_one(
    removed, learned_here, learned, granted
):
    node = replica_after(change(remove=removed), *[NO_OP] * (learned_here - 1))
    assert [reply.granted for reply in of_type(PreVoteReply, node.ask(0, PreVote(OLD, learned)))] == [granted]


def test_candidate_that_does_not_know_of_its_removal_counts_as_removed():
    assert replica_after(change(remove=0)).agent.knows_as_removed(0, learned=0)


def test_node_that_abstains_does_not_even_refuse_a_pre_vote():
    assert replica_after(change(remove=0), wiped=True).ask(0, PreVote(OLD, 0)) == []


def test_non_member_polls_for_values():
    node = replica_after(change(remove=2))
    node.agent.ask_for_missing_values()
    assert node.sync() == [(0, CatchUp(2))]


def test_node_that_lost_its_disk_polls_its_peers_in_turn_while_it_hears_no_leader():
    node = replica_after(wiped=True)
    assert node.fire("election") == [(0, CatchUp(1))]
    assert node.fire("election") == [(1, CatchUp(1))]


def test_node_that_lost_its_disk_asks_a_known_leader_until_it_is_readmitted():
    node = replica_after(wiped=True)
    assert node.fire("join") == []
    node.ask(0, HEARTBEAT)
    assert node.fire("join") == [(0, Join(node.incarnation))]
    assert node.delay_ns("join") == ELECTION_TIMEOUT_NS
    node.learn(readmission(2, node.incarnation))
    assert node.fire("join") == []
    node.learn(NO_OP)
    assert node.fire("join") == []
    assert node.delay_ns("join") is None
    assert node.traced_kinds.count("rejoined") == 1


def test_node_cannot_join_without_decrees():
    assert replica_after(wiped=True, by_decree=False).delay_ns("join") is None


@pytest.mark.parametrize("founded", [False, True])
def test_removed_node_with_a_marker_announces_itself(founded):
    node = replica_after(founded=founded)
    node.ask(0, HEARTBEAT)
    node.learner.machine.members.terms = [(0, {0: 0, 1: 0, 2: 0})]
    assert node.learn(change(remove=2)) == [(0, Join(0))] * founded


@pytest.mark.parametrize("candidate", [0, 2])
def test_promise_to_another_node_is_recent_for_an_election_timeout(candidate):
    node = replica_after()
    node.ask(candidate, Prepare((1, candidate), 1))
    node.wait(ELECTION_TIMEOUT_NS - 1)
    assert node.agent.promised_other_node() == (candidate == 0)
    node.wait(1)
    assert not node.agent.promised_other_node()


def test_candidate_with_a_higher_id_is_another_node_too():
    node = LearningNode("replica", node_id=1, adaptive=True)
    give_way = spy(node.proposer.election, "give_way")
    node.ask(2, Prepare((1, 2), 1))
    assert give_way.called
    assert node.agent.promised_other_node()


@pytest.mark.parametrize("role", ["replica", "learner", "acceptor"])
def test_learner_is_found_in_the_roles_that_have_one(role):
    node = ClockedNode(role)
    assert learner_of(node.agent) is (None if role == "acceptor" else node.learner)
