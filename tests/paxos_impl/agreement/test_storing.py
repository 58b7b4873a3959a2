"""What a node logs, compacts and recovers of the chosen values."""

import pytest
from msgspec.structs import replace

from paxos_impl.learning.chosen import read_chosen
from paxos_impl.messages import NO_OP, Accept, FetchPage, Heartbeat, HeartbeatReply, Learn, Vote
from paxos_impl.storage.log import EMPTY_CHECKPOINT, CommitRecord, VoteRecord
from tests.paxos_impl.agreement.one_node import OLD, OneNode, chosen_values, snapshot_after, value

CHOSEN_AND_VOTED = [(value(1), value(1)), (value(1), value(2)), (value(1), NO_OP), (NO_OP, value(1))]


@pytest.mark.parametrize("votes_first", [False, True])
@pytest.mark.parametrize(("chosen", "voted"), CHOSEN_AND_VOTED)
def test_restart_recovers_the_chosen_value_and_not_the_vote(chosen, voted, votes_first):
    replica = OneNode("replica")
    messages = [Learn(1, (chosen,), 1), Accept(OLD, 1, voted, 0)]
    for message in reversed(messages) if votes_first else messages:
        replica.ask(0, message)
    replica.ask(0, Accept(OLD, 2, value(2), 0))
    end = replica.node.log.end
    replica.cut_power_and_restart()
    assert replica.traced["applied"] == {1: chosen}
    assert replica.node.log.end == end


@pytest.mark.parametrize(("chosen", "late"), CHOSEN_AND_VOTED)
def test_late_vote_does_not_replace_a_chosen_vote_after_a_gap(chosen, late):
    replica = OneNode("replica")
    replica.ask(0, Accept(OLD, 2, chosen, 0))
    replica.ask(0, Learn(2, (chosen,), 0))
    replica.ask(0, Accept((2, 0), 2, late, 0))
    replica.ask(0, chosen_values(1, 1))
    replica.ask(0, Accept((2, 0), 3, value(3), 0))
    replica.cut_power_and_restart()
    assert replica.traced["applied"] == {1: value(1), 2: chosen}


def test_chosen_value_is_not_logged_beside_an_equal_vote():
    replica = OneNode("replica")
    replica.ask(0, Accept(OLD, 1, value(1), 0))
    vote_bytes = replica.node.log.end
    replica.ask(0, chosen_values(1, 1))
    replica.ask(0, Accept((2, 0), 1, value(1), 0))
    assert replica.node.log.end == 2 * vote_bytes


@pytest.mark.parametrize("in_checkpoint", [False, True])
def test_vote_that_a_commit_index_has_covered_stays_the_chosen_value(in_checkpoint):
    checkpoint = EMPTY_CHECKPOINT
    records = [VoteRecord(OLD, 1, value(1), 0), VoteRecord(OLD, 2, value(2), 0), CommitRecord(2)]
    if in_checkpoint:
        checkpoint = replace(checkpoint, votes=((1, OLD, value(1)), (2, OLD, value(2))), commit=2)
        records = []
    records += [VoteRecord((2, 0), slot, NO_OP, 0) for slot in (1, 2)]
    assert read_chosen(checkpoint, records) == (2, {1: value(1), 2: value(2)})


def test_recovery_stops_at_a_slot_whose_value_is_missing_and_fetches_the_rest():
    learner = OneNode("replica").learner
    learner.replay_log(EMPTY_CHECKPOINT, [VoteRecord(OLD, 1, value(1), 0), VoteRecord(OLD, 3, value(3), 3)])
    assert (learner.applied_slot(), learner.catch_up.known_commit) == (1, 3)
    assert learner.context.log.end == 0


def test_checkpoint_after_an_installed_snapshot_keeps_the_later_chosen_values():
    replica = OneNode("replica")
    replica.ask(0, Accept(OLD, 6, value(6), 0))
    replica.ask(0, Heartbeat(OLD, 1, commit=6, stable=0))
    replica.receive(1, snapshot_after(5))
    checkpoint = replica.agent.checkpoint()
    assert checkpoint.chosen == ((6, value(6)),)
    assert read_chosen(checkpoint, []) == (5, {6: value(6)})


def test_separate_learner_keeps_nothing_of_compacted_slots():
    learner = OneNode("learner", snapshot_every=2, keep_slots=0)
    learner.ask(3, Vote(OLD, 2, value(2)))
    for _ in range(2):
        learner.ask(6, chosen_values(1, 2))
        learner.ask(4, Vote(OLD, 2, value(2)))
    chosen = learner.learner.chosen
    assert (chosen.decided, chosen.tally.slots, learner.node.log.end) == ({}, {}, 0)


def test_values_are_compacted_only_as_far_as_the_durable_snapshot_reaches():
    learner = OneNode("learner", snapshot_every=2, keep_slots=1)
    learner.receive(6, chosen_values(1, 2))
    learner.receive(6, chosen_values(3, 4))
    learner.learner.on_checkpoint_durable(2)
    assert learner.learner.chosen.floor == 2
    learner.sync()
    assert learner.learner.chosen.floor == 3
    learner.learner.on_checkpoint_durable(2)
    assert learner.learner.snapshots.durable_slot == 4


def test_acceptor_keeps_its_votes_until_an_installed_snapshot_is_durable():
    replica = OneNode("replica")
    replica.ask(0, Accept(OLD, 1, value(1), 0))
    replica.receive(1, snapshot_after(5))
    replica.agent.on_peers_silent()
    assert (replica.acceptor.floor, list(replica.acceptor.votes)) == (0, [1])


def test_acceptor_writes_one_checkpoint_at_a_time_and_never_lowers_its_compaction_point():
    acceptor = OneNode("acceptor", snapshot_every=2)
    for stable in (2, 4):
        acceptor.receive(0, Heartbeat(OLD, 1, stable, stable))
    acceptor.acceptor.cut(1)
    assert acceptor.acceptor.floor == 2


def test_checkpoint_holds_only_the_votes_after_its_snapshot():
    replica = OneNode("replica", snapshot_every=2)
    for slot in (4, 3, 2, 1):
        replica.ask(0, Accept(OLD, slot, value(slot), 0))
    replica.ask(0, chosen_values(1, 2))
    assert [slot for slot, _, _ in replica.agent.checkpoint().votes] == [3, 4]
    end = replica.node.log.end
    replica.ask(0, Accept((2, 0), 2, value(2), 0))
    replica.cut_power_and_restart()
    assert sorted(replica.acceptor.votes) == [3, 4]
    assert replica.learner.snapshots.logged_before == end


# -- a damaged state ----------------------------------------------------------------------------------------------------


def damaged_replica(**settings):
    replica = OneNode("replica", snapshot_every=2, by_decree=True, **settings)
    replica.ask(1, chosen_values(1, 3))
    replica.learner.checksums.damaged = 3
    replica.learner.set_timer("rebuild", 1)
    replica.learner.discard_state()
    return replica


def test_damaged_state_is_rebuilt_from_the_first_slot_after_a_pause():
    replica = damaged_replica()
    assert replica.agent.learned() == 0
    replica.ask(1, chosen_values(4, 4))
    assert replica.agent.applied_slot() == 0
    replica.fire("rebuild")
    assert replica.agent.applied_slot() == 4


def test_damaged_replica_does_not_report_values_as_applied_during_the_pause():
    replica = damaged_replica(keep_slots=0)
    replica.ask(1, chosen_values(1, 2))
    assert replica.ask(0, Heartbeat(OLD, 1, 0, 0)) == [(0, HeartbeatReply(OLD, 1, applied=0, durable=2))]


def test_peers_snapshot_repairs_a_damaged_state_at_once():
    replica = damaged_replica()
    replica.learner.checksums.undecided = 3
    replica.ask(1, snapshot_after(5))
    assert replica.agent.is_sound()
    assert replica.learner.checksums.undecided == 0
    replica.ask(1, chosen_values(6, 6))
    assert replica.agent.applied_slot() == 6


def test_damaged_replica_neither_compacts_its_log_nor_sends_a_snapshot():
    replica = OneNode("replica", snapshot_every=2, keep_slots=0)
    replica.receive(1, chosen_values(1, 2))
    replica.learner.checksums.damaged = 2
    assert replica.ask(1, FetchPage(2, 0)) == []
    assert replica.learner.chosen.floor == 0
