"""What a leader does with chosen and compacted slots, how much it proposes at once, and what it forgets."""

import pytest

from paxos_impl.messages import (
    NO_BALLOT,
    NOT_LEADER,
    Accept,
    Accepted,
    Applied,
    CatchUp,
    Command,
    Heartbeat,
    HeartbeatReply,
    Nack,
    PastVote,
    Prepare,
    Promise,
    Reply,
    Truncated,
)
from paxos_impl.proposing.phases import RECOVERY_WINDOW
from paxos_impl.timing.interface import FLIGHT_BYTES
from tests.paxos_impl.agreement.one_node import (
    CLIENT,
    OLD,
    OneNode,
    chosen_values,
    of_type,
    old_votes,
    proposed_slots,
    value,
)


def commit_of(leader):
    return of_type(Heartbeat, leader.fire("heartbeat"))[0].commit


def choose(leader, slot):
    first, second, _ = leader.config.acceptors
    return leader.ask(first, Accepted(leader.ballot, slot)) + leader.ask(second, Accepted(leader.ballot, slot))


# -- ballots ------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("campaigns_per_start", [1, 2, 7])
def test_ballot_is_never_reused_although_the_log_stays_short(campaigns_per_start):
    proposer = OneNode("proposer", rounds_kept=2)
    ballots = []
    for _ in range(8):
        for _ in range(campaigns_per_start):
            proposer.campaign()
            ballots.append(proposer.ballot)
        assert any(name.startswith("checkpoint") for name in proposer.disk.names()) == (len(ballots) > 2)
        proposer.cut_power_and_restart()
    assert ballots == sorted(set(ballots))


def test_round_that_is_logged_during_a_checkpoint_is_recovered():
    proposer = OneNode("proposer", rounds_kept=0)
    for _ in range(2):
        proposer.proposer.begin_phase_1()
        proposer.node.finish()
    proposer.sync()
    proposer.cut_power_and_restart()
    assert proposer.proposer.leadership.next_ballot() == (3, 2)


def test_promises_of_two_ballots_do_not_add_up():
    candidate = OneNode("proposer")
    for acceptor in (3, 4):
        candidate.campaign()
        candidate.ask(acceptor, Promise(candidate.ballot, 1, last=True, floor=0, votes=()))
    assert candidate.state == "preparing"


# -- slots that are already chosen --------------------------------------------------------------------------------------


@pytest.mark.parametrize("role", ["proposer", "replica"])
@pytest.mark.parametrize("knowing", [0, 1])
def test_value_that_is_reported_as_chosen_wins_over_any_vote(role, knowing):
    leader = OneNode(role, voters=5 if role == "replica" else 3)
    leader.campaign()
    for index in (0, 1):
        votes = (PastVote(1, NO_BALLOT, value(9), chosen=True),) if index == knowing else old_votes(1)
        sent = leader.ask(leader.config.acceptors[index], Promise(leader.ballot, 1, last=True, floor=0, votes=votes))
    proposed = {accept.value for accept in of_type(Accept, sent)}
    if role == "replica":
        assert (proposed, leader.traced["chosen"], commit_of(leader)) == (set(), {1: value(9)}, 1)
    else:
        assert (proposed, commit_of(leader)) == ({value(9)}, 0)


@pytest.mark.parametrize(
    ("adaptive", "size", "proposed"), [(True, 1, [3, 4]), (True, 100, [1, 2, 3, 4]), (False, 1, [1, 2, 3, 4])]
)
def test_small_values_that_a_quorum_reports_are_not_proposed_again(adaptive, size, proposed):
    leader = OneNode("proposer", adaptive=adaptive, window=2, page_bytes=8000)
    assert proposed_slots(leader.lead(old_votes(1, 2, 3, 4, size=size))) == proposed


@pytest.mark.parametrize("role", ["proposer", "replica"])
@pytest.mark.parametrize("floors", [(0, 3), (3, 0), (2, 3)])
def test_leader_proposes_in_no_slot_that_any_elector_has_compacted(role, floors):
    leader = OneNode(role, voters=5 if role == "replica" else 3)
    leader.campaign()
    for source, floor in zip(leader.config.acceptors, floors, strict=False):
        sent = leader.ask(source, Promise(leader.ballot, 1, last=True, floor=floor, votes=old_votes(5)))
    assert proposed_slots(sent) == [4, 5]
    assert of_type(Heartbeat, sent)[0].stable == (3 if role == "proposer" else 0)
    if role == "replica":
        assert leader.fire("catch_up") == [(floors.index(3), CatchUp(1))]


@pytest.mark.parametrize("ballot", [(5, 2), (6, 2), (7, 2)])
@pytest.mark.parametrize("leads", [False, True])
def test_truncation_counts_only_for_the_ballot_that_leads(leads, ballot):
    node = OneNode("proposer")
    if leads:
        node.lead()
    else:
        node.campaign()
    node.ask(3, Truncated(ballot, floor=4))
    assert node.proposer.slots.commit == (4 if leads and ballot == (6, 2) else 0)


def test_leader_goes_on_with_the_inherited_slots_after_a_truncation():
    floor = RECOVERY_WINDOW + 3
    leader = OneNode("proposer")
    leader.lead(old_votes(floor + 2))
    choose(leader, 2)
    assert proposed_slots(leader.ask(3, Truncated(leader.ballot, floor))) == [floor + 1, floor + 2]
    assert proposed_slots(leader.request(value(0))) == [floor + 3]
    choose(leader, floor + 2)
    leader.ask(3, Truncated(leader.ballot, floor + 2))
    choose(leader, floor + 3)
    assert (commit_of(leader), leader.proposer.slots.chosen_above) == (floor + 3, set())


@pytest.mark.parametrize(
    ("role", "leads", "commit"), [("proposer", True, 4), ("proposer", False, 0), ("replica", True, 0)]
)
def test_only_a_separate_leader_skips_the_slots_in_durable_snapshots(role, leads, commit):
    """A replica's commit index would make its followers learn its own proposals there."""
    node = OneNode(role)
    if leads:
        node.lead()
    for learner in node.config.learners[:2]:
        node.ask(learner, HeartbeatReply(node.ballot, 1, applied=4, durable=4))
    assert node.proposer.slots.commit == commit


def test_stable_slot_needs_a_majority_of_current_snapshots_and_never_falls():
    leader = OneNode("proposer")
    leader.lead()
    for learner, durable, stable in ((6, 9, 0), (6, 0, 0), (7, 5, 0), (8, 7, 5), (8, 0, 5)):
        leader.now_ns += 1
        leader.ask(learner, HeartbeatReply(leader.ballot, 1, applied=9, durable=durable))
        assert leader.proposer.learners.stable == stable
        assert leader.proposer.learners.heard_ns[learner] == leader.now_ns


def test_electors_compaction_point_does_not_lower_the_stable_slot():
    leader = OneNode("proposer")
    leader.campaign()
    leader.ask(0, Heartbeat(OLD, 1, commit=9, stable=9))
    for acceptor in (3, 4):
        leader.ask(acceptor, Promise(leader.ballot, 1, last=True, floor=3, votes=()))
    assert leader.proposer.learners.stable == 9


@pytest.mark.parametrize(("adaptive", "overdue_ns", "first_slot"), [(False, 0, 8), (False, 1, 4), (True, 1, 8)])
def test_separate_proposer_prepares_after_what_learners_have_reported(adaptive, overdue_ns, first_slot):
    candidate = OneNode("proposer", adaptive=adaptive)
    for stable in (3, 2):
        candidate.ask(0, Heartbeat(OLD, 1, commit=20, stable=stable))
    candidate.ask(6, Applied(5))
    candidate.ask(7, Applied(7))
    candidate.now_ns = candidate.config.election_timeout_ns + overdue_ns
    assert {prepare.slot for prepare in of_type(Prepare, candidate.campaign())} == {first_slot}


def test_separate_leader_sends_each_chosen_value_once_and_keeps_none_after_its_term():
    leader = OneNode("proposer")
    leader.lead(old_votes(1, 2))
    choose(leader, 1)
    assert leader.ask(6, CatchUp(1)) == [(6, chosen_values(1, 1))]
    leader.ask(3, Nack(leader.ballot, (9, 0)))
    assert leader.proposer.learners.decided == {}
    assert leader.proposer.collector.book.votes == {}


# -- proposals in flight ------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("window", [2, RECOVERY_WINDOW + 2])
def test_inherited_slots_in_flight_are_limited(window):
    leader = OneNode("proposer", window=window)
    assert len(proposed_slots(leader.lead(old_votes(100)))) == max(window, RECOVERY_WINDOW)


def test_bytes_in_flight_are_limited():
    leader = OneNode("proposer")
    assert proposed_slots(leader.lead(old_votes(1, 2, size=FLIGHT_BYTES))) == [1]
    assert proposed_slots(leader.request(value(3))) == []
    leader.now_ns = leader.config.election_timeout_ns
    assert proposed_slots(choose(leader, 1)) == [2]
    assert leader.proposer.phases.timing.flight_bytes == FLIGHT_BYTES
    assert proposed_slots(choose(leader, 2)) == [3]


def test_adaptive_limit_grows_with_prompt_votes_only_while_slots_wait_for_room():
    leader = OneNode("proposer", adaptive=True)
    phases = leader.proposer.phases
    limits = [phases.timing.flight_bytes]
    leader.now_ns = leader.config.election_timeout_ns
    leader.lead(old_votes(1, 2, size=20_000))
    for slot in (1, 2):
        leader.now_ns += leader.config.heartbeat_ns
        choose(leader, slot)
        limits.append(phases.timing.flight_bytes)
    assert limits[0] < limits[1] == limits[2]


def test_proposal_is_repeated_once_in_an_interval_to_those_that_have_not_voted():
    leader = OneNode("proposer")
    leader.lead(old_votes(1))
    leader.ask(3, Accepted(leader.ballot, 1))
    leader.fire("heartbeat")
    leader.now_ns = leader.config.retransmit_ns
    assert leader.fire("retransmit") == [(node, Accept(leader.ballot, 1, value(1), 0)) for node in (4, 5)]
    assert leader.fire("retransmit") == []


def test_votes_keep_a_leader_in_office():
    leader = OneNode("proposer")
    leader.lead(old_votes(1))
    leader.now_ns = 2 * leader.config.election_timeout_ns
    choose(leader, 1)
    assert commit_of(leader) == 1


def test_separate_leader_proposes_a_retry_again_once_the_command_is_chosen():
    leader = OneNode("proposer")
    leader.lead()
    assert proposed_slots(leader.request(value(1)) + leader.request(value(1))) == [1]
    choose(leader, 1)
    assert proposed_slots(leader.request(value(1))) == [2]


def test_vote_for_a_later_proposal_confirms_a_read():
    leader = OneNode("replica", reads="index")
    leader.lead()
    leader.request((Command(CLIENT, 1, 1, "read", "key"),))
    leader.request(value(1))
    assert CLIENT in {reply.client for reply in of_type(Reply, leader.ask(0, Accepted(leader.ballot, 1)))}


def test_deposed_leader_refuses_waiting_requests_and_forgets_its_proposals():
    leader = OneNode("replica", reads="index", by_decree=True)
    leader.lead(old_votes(RECOVERY_WINDOW + 1))
    leader.request(value(1))
    leader.request((Command(CLIENT, 1, 1, "read", "key"),))
    assert leader.proposer.changes.progress_of
    replies = of_type(Reply, leader.ask(0, Nack(leader.ballot, (9, 0))))
    assert [reply.status for reply in replies] == [NOT_LEADER] * 2
    slots = leader.proposer.slots
    assert (slots.proposals, list(slots.inherited), leader.proposer.changes.progress_of) == ({}, [], {})


def test_read_waits_for_the_inherited_slots():
    leader = OneNode("replica", reads="index")
    leader.lead(old_votes(1))
    leader.request((Command(CLIENT, 1, 1, "read", "key"),))
    beat = of_type(Heartbeat, leader.fire("heartbeat"))[0].beat
    assert of_type(Reply, leader.ask(0, HeartbeatReply(leader.ballot, beat, 0, 0))) == []
    assert CLIENT in {reply.client for reply in of_type(Reply, leader.ask(0, Accepted(leader.ballot, 1)))}
