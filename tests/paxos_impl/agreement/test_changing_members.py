"""Promises and votes count only among the members of their slot. With a window of 2, slot 1 decides those of slot 3."""

import pytest
from msgspec.structs import replace

from paxos_impl.extensions.decrees import MEMBER
from paxos_impl.extensions.members import Change, Members
from paxos_impl.messages import (
    NO_BALLOT,
    NO_BEAT,
    NO_NODE,
    NO_OP,
    Accept,
    Accepted,
    Command,
    Heartbeat,
    HeartbeatReply,
    Learn,
    PastVote,
    Prepare,
    Promise,
)
from paxos_impl.proposing.leadership import ROUNDS_APART
from tests.paxos_impl.agreement.one_node import (
    CLIENT,
    OLD,
    OneNode,
    chosen_values,
    of_type,
    old_votes,
    proposed_slots,
    snapshot_after,
    value,
)


def change(add=NO_NODE, remove=NO_NODE):
    return (Change(add, since=0, remove=remove, of=0).decree(CLIENT, 1),)


def readmission(node, incarnation):
    return (Command(0, incarnation, 0, MEMBER, str(node), str(incarnation)),)


def replica_after(*values, **settings):
    replica = OneNode("replica", by_decree=True, window=2, **settings)
    replica.ask(1, Learn(1, values, len(values)))
    return replica


@pytest.mark.parametrize(("chosen", "electors"), [(1, {0, 1, 3}), (2, {1, 3})])
def test_candidate_asks_the_members_of_all_open_slots(chosen, electors):
    candidate = replica_after(*(change(add=3, remove=0), NO_OP)[:chosen])
    assert set(candidate.proposer.quorums.electors()) == {2, *electors}
    assert {target for target, _ in candidate.campaign()} == electors


@pytest.mark.parametrize(("commit", "voters", "needed"), [(1, {0, 1, 2}, 2), (2, {0, 1, 2, 3}, 3)])
def test_leader_must_hear_the_members_of_its_first_open_slot(commit, voters, needed):
    proposer = replica_after(change(add=3)).proposer
    proposer.slots.commit = commit
    assert (set(proposer.quorums.voters()), proposer.quorums.voters_needed()) == (voters, needed)


def test_removed_node_does_not_campaign_once_it_knows_that_its_slots_are_chosen():
    proposer = replica_after(change(remove=2)).proposer
    assert proposer.quorums.may_campaign()
    proposer.slots.commit = 2
    assert not proposer.quorums.may_campaign()


def test_inherited_slot_waits_until_its_members_are_known():
    leader = replica_after()
    assert proposed_slots(leader.lead(old_votes(5))) == [1, 2]
    assert proposed_slots(leader.ask(0, Accepted(leader.ballot, 1))) == [3]


def test_new_slot_waits_until_its_members_are_known():
    leader = replica_after()
    leader.lead(floor=2)
    assert proposed_slots(leader.request(value(3))) == []
    assert proposed_slots(leader.ask(0, chosen_values(1, 1))) == [3]


@pytest.mark.parametrize(
    ("decree", "is_ready"),
    [(change(remove=1), True), (change(remove=0), False), (readmission(0, 2), False), (change(add=3), False)],
)
def test_leader_repeats_phase_1_unless_a_quorum_of_the_next_members_has_promised(decree, is_ready):
    leader = replica_after()
    leader.lead([PastVote(1, OLD, decree, chosen=False), *old_votes(5)])
    sent = leader.ask(0, Accepted(leader.ballot, 1))
    assert proposed_slots(sent) == ([3] if is_ready else [])
    assert bool(of_type(Prepare, sent)) != is_ready
    assert ("step_down" in leader.traced_kinds) != is_ready


def test_decree_that_a_promise_reveals_stops_the_inherited_slots_of_other_members():
    leader = replica_after()
    leader.campaign()
    votes = (PastVote(1, NO_BALLOT, change(remove=0), chosen=True), *old_votes(5))
    assert proposed_slots(leader.ask(0, Promise(leader.ballot, 1, last=True, floor=0, votes=votes))) == [2]


@pytest.mark.parametrize("removed", [0, 2])
def test_leader_closes_the_slots_of_the_old_members(removed):
    leader = replica_after(change(remove=removed))
    assert proposed_slots(leader.lead()) == [2]


def test_removed_leader_begins_no_slot_of_the_new_members():
    leader = replica_after(change(remove=2))
    assert proposed_slots(leader.lead(old_votes(3))) == [2]


def test_removed_leader_does_not_fill_the_slots_up_to_a_later_change():
    leader = replica_after(change(remove=2))
    leader.lead()
    assert proposed_slots(leader.ask(1, Learn(2, (readmission(1, 1),), 2))) == []


@pytest.mark.parametrize(("source", "incarnation", "counts"), [(0, 1, False), (0, 2, True), (3, 2, False)])
def test_only_votes_of_members_count(source, incarnation, counts):
    leader = replica_after(readmission(0, 2), NO_OP)
    leader.lead(old_votes(3), electors=[1])
    leader.ask(source, Accepted(leader.ballot, 3), incarnation)
    assert (3 in leader.traced["chosen"]) == counts


def test_votes_of_a_quorum_of_the_founders_choose_nothing_among_more_members():
    leader = replica_after(change(add=3), NO_OP, adaptive=True)
    assert proposed_slots(leader.lead(old_votes(3, 9))) == [3, 4]
    assert 3 not in leader.traced["chosen"]


def test_candidate_loses_a_quorum_of_the_old_members_if_one_restarts():
    candidate = replica_after(change(add=3, remove=0))
    candidate.campaign()
    whole = Promise(candidate.ballot, 2, last=True, floor=0, votes=())
    candidate.ask(0, whole)
    candidate.ask(0, replace(whole, last=False, votes=old_votes(2)), incarnation=2)
    candidate.ask(3, whole)
    assert "leader" not in candidate.traced_kinds


def test_decree_must_name_the_latest_membership():
    members = Members((0, 1, 2), window=2)
    assert not members.apply_decree(1, Change(3, since=0, remove=NO_NODE, of=1).decree(CLIENT, 1))
    assert members.apply_decree(1, *change(add=3))
    assert [decree.key for decree in change(add=3)] == ["+3"]
    members.admit(5, 0, since=7)
    assert [members.first_slot_of(0, since) for since in (6, 7, 8)] == [None, 7, None]


def test_change_is_logged_once_when_it_takes_effect():
    replica = replica_after(change(add=3))
    heartbeat = Heartbeat(OLD, 1, 0, 0)
    assert replica.receive(0, heartbeat)
    replica.ask(1, chosen_values(2, 2))
    assert not replica.receive(0, heartbeat)
    assert replica.sync()
    assert replica.receive(0, heartbeat)
    replica.cut_power_and_restart()
    assert replica.agent.applied_slot() == 2


@pytest.mark.parametrize(("by_decree", "applied"), [(False, 5), (True, 0)])
def test_installed_snapshot_counts_towards_a_change_only_when_it_is_durable(by_decree, applied):
    replica = OneNode("replica", by_decree=by_decree)
    replica.receive(1, snapshot_after(5))
    (reply,) = of_type(HeartbeatReply, replica.ask(0, Heartbeat(OLD, 1, 0, 0)))
    assert reply.applied == applied


# -- after the loss of a disk -------------------------------------------------------------------------------------------


def wiped_replica(**settings):
    """It has learned that it is a member again from slot 3 on."""
    replica = replica_after(founded=True, **settings)
    assert {"recovered", "recovered_round"} <= set(replica.traced_kinds)
    replica.disk.process_died()
    replica.disk.wipe()
    replica.start()
    replica.ask(1, Learn(1, (readmission(2, replica.incarnation),), 1))
    return replica


@pytest.mark.parametrize("snapshot_every", [0, 1])
def test_node_abstains_until_a_durable_snapshot_covers_the_slots_before_its_readmission(snapshot_every):
    replica = wiped_replica(snapshot_every=snapshot_every)
    assert replica.learner.snapshots.durable_slot == snapshot_every
    assert replica.ask(0, Prepare(OLD, 1)) == []
    replica.receive(1, chosen_values(2, 2))
    assert not {"recovered", "recovered_round"} & set(replica.traced_kinds)
    assert replica.ask(0, Prepare(OLD, 1)) == []
    assert {"recovered", "recovered_round"} <= set(replica.traced_kinds)
    assert replica.proposer.leadership.round >= ROUNDS_APART


@pytest.mark.parametrize("restarts", [False, True])
def test_readmitted_node_takes_part_from_its_first_slot_on(restarts):
    replica = wiped_replica()
    replica.ask(1, chosen_values(2, 2))
    if restarts:
        replica.cut_power_and_restart()
        assert "memory_lost" not in replica.traced_kinds
    assert [promise.floor for promise in of_type(Promise, replica.ask(0, Prepare(OLD, 1)))] == [2]
    assert not of_type(Accepted, replica.ask(0, Accept(OLD, 2, value(2), 0)))
    assert of_type(Accepted, replica.ask(0, Accept(OLD, 3, value(3), 0)))
    for commit, beat in ((1, NO_BEAT), (2, 7)):
        (reply,) = of_type(HeartbeatReply, replica.ask(0, Heartbeat(OLD, 7, commit, 0)))
        assert reply.beat == beat
