"""When a leader proposes a membership change, and when it reports the change as done."""

import pytest

from paxos_impl.defaults import ELECTION_TIMEOUT_NS
from paxos_impl.extensions.changes import ANSWER_TIMEOUTS, REQUESTS_KEPT
from paxos_impl.extensions.decrees import MEMBER
from paxos_impl.extensions.members import Change
from paxos_impl.messages import (
    BUSY,
    FIRST_CLIENT_ADDRESS,
    MALFORMED,
    NO_BEAT,
    NO_NODE,
    NOT_LEADER,
    OK,
    ChangeMembers,
    Command,
    HeartbeatReply,
    Join,
    MembersReply,
)
from tests.paxos_impl.rules.scripted_leader import CLIENT, Leader

IN_FORCE = 3
"""The first slot of the members that slot 1 decrees."""


@pytest.fixture
def leader():
    leader = Leader(by_decree=True, window=IN_FORCE - 1)
    leader.answered_by(0, 1, 2)
    return leader


def ask(leader, client=0, seq=1, of=0, **change):
    leader.receive(FIRST_CLIENT_ADDRESS, 1, ChangeMembers(CLIENT + client, seq, of=of, **change))
    (reply,) = leader.replies(MembersReply)
    return reply


def proposes(leader, **request):
    before = len(leader.requests.queue)
    reply = ask(leader, **request)
    queued = len(leader.requests.queue) > before
    assert reply.status == BUSY
    assert reply.why
    assert (reply.why == "proposed") == queued
    return queued


def remove_node_0(leader, commit=IN_FORCE - 1):
    """Both remaining members have promised."""
    leader.quorums.promised_by = lambda members: True
    assert proposes(leader, remove=0)
    assert leader.local.membership.apply_decree(1, leader.requests.queue.pop())
    leader.slots.commit = leader.local.applied = commit


def test_member_that_lost_its_disk_is_readmitted_by_one_decree(leader):
    for _ in range(2):
        leader.receive(1, 4, Join(4))
    assert list(leader.requests.queue) == [Command(0, 4, 0, MEMBER, "1", "4")]
    leader.pump()
    leader.receive(1, 4, Join(4))
    assert not leader.requests.queue


def test_join_needs_a_leader_and_a_member_with_a_newer_disk(leader):
    leader.local.membership.admit(1, 1, 4)
    for source, since in [(1, 3), (1, 4), (3, 4)]:
        leader.receive(source, 4, Join(since))
    assert not leader.requests.queue
    leader.yield_to(0)
    leader.receive(1, 5, Join(5))
    assert not leader.requests.queue


def test_request_without_a_client_is_ignored(leader):
    leader.sent.clear()
    leader.receive(0, 1, ChangeMembers(1, 1, remove=0, of=0))
    assert not leader.sent
    assert not leader.requests.queue


def test_deposed_leader_redirects_and_forgets_what_it_heard(leader):
    assert proposes(leader, remove=0)
    leader.yield_to(1)
    assert ask(leader, remove=0) == MembersReply(CLIENT, 1, NOT_LEADER, leader=1)
    changes = leader.changes
    assert not (changes.proposed or changes.beat_at_request or changes.last_answered_beat or changes.recent_commits)
    leader.get_elected()
    assert not proposes(leader, remove=0)


def test_damaged_leader_changes_nothing(leader):
    leader.local.is_sound = lambda: False
    assert ask(leader, remove=0).status == NOT_LEADER


@pytest.mark.parametrize(
    ("change", "status"),
    [
        ({}, MALFORMED),
        ({"add": 1, "remove": 1}, MALFORMED),
        ({"add": 5}, MALFORMED),
        ({"remove": -2}, MALFORMED),
        ({"add": 0}, OK),
        ({"remove": 4}, OK),
    ],
)
def test_final_answer_needs_a_quorum_after_the_first_request(leader, change, status):
    assert not proposes(leader, **change)
    leader.heartbeat_round(0)
    assert not proposes(leader, **change)
    leader.answered_by(1)
    assert ask(leader, **change).status == status
    assert not proposes(leader, seq=2, **change)


@pytest.mark.parametrize(("first_slot", "status"), [(2, BUSY), (3, MALFORMED)])
def test_members_of_the_first_open_slot_confirm_the_leader(leader, first_slot, status):
    ask(leader)
    leader.heartbeat_round(0, 1)
    leader.slots.commit = 1
    leader.local.membership.terms = [(first_slot, {2: 0, 3: 0, 4: 0})]
    assert ask(leader).status == status


def test_last_member_can_be_replaced_but_not_removed(leader):
    leader.local.membership.founders = {2: 0}
    assert ask(leader, remove=2).why == "nobody would be left"
    leader.heartbeat_round(3)
    assert proposes(leader, add=3, remove=2)


def test_only_the_latest_requests_are_remembered(leader):
    leader.changes.beat_at_request = {(CLIENT, seq): 0 for seq in range(REQUESTS_KEPT - 1)}
    ask(leader, seq=REQUESTS_KEPT - 1)
    ask(leader, seq=REQUESTS_KEPT)
    assert [seq for _, seq in leader.changes.beat_at_request] == list(range(1, REQUESTS_KEPT + 1))


@pytest.mark.parametrize(("own", "peer", "expected"), [(4, 5, False), (5, 4, False), (5, 5, True)])
def test_inherited_slots_are_applied_before_a_change(leader, own, peer, expected):
    leader.slots.last_open = 5
    leader.local.applied = own
    leader.answered_by(1, applied=peer)
    assert proposes(leader, remove=0) == expected


def test_change_must_name_the_latest_members(leader):
    assert not proposes(leader, remove=0, of=7)


def test_change_waits_for_one_that_is_queued_or_in_flight(leader):
    assert proposes(leader, remove=0)
    assert not proposes(leader, remove=0)
    leader.pump()
    assert not proposes(leader, client=1, remove=1)


@pytest.mark.parametrize(("commit", "expected"), [(IN_FORCE - 2, False), (IN_FORCE - 1, True)])
def test_change_waits_until_the_last_is_in_force(leader, commit, expected):
    remove_node_0(leader, commit)
    assert proposes(leader, client=1, remove=1, of=IN_FORCE) == expected


def test_change_without_effect_holds_up_no_other(leader):
    assert proposes(leader, remove=0)
    leader.requests.queue.clear()
    assert proposes(leader, client=1, remove=1)


def test_new_node_must_answer_after_the_request(leader):
    assert "3 has not caught up" in ask(leader, add=3).why
    leader.answered_by(3)
    assert not proposes(leader, add=3)
    leader.heartbeat_round(3)
    assert proposes(leader, add=3)
    assert list(leader.requests.queue) == [Change(3, 0, NO_NODE, 0).decree(CLIENT, 1)]


def test_node_with_a_new_disk_is_added_as_that_incarnation(leader):
    leader.receive(3, 1, Join(4))
    leader.answered_by(3, beat=NO_BEAT)
    assert proposes(leader, add=3, remove=0)
    assert list(leader.requests.queue) == [Change(3, 4, 0, 0).decree(CLIENT, 1)]


def test_member_without_its_disk_does_not_count_as_live(leader):
    leader.answered_by(1, beat=NO_BEAT)
    why = ask(leader, remove=0).why
    assert "1 has lost its memory" in why
    assert "2 has lost" not in why
    assert proposes(leader, remove=1)


@pytest.mark.parametrize("set_back_ns", [0, 1000])
@pytest.mark.parametrize(("excess_ns", "expected"), [(0, True), (1, False)])
def test_member_is_live_for_an_election_timeout_after_answering_this_ballot(leader, set_back_ns, excess_ns, expected):
    leader.changes.on_clock_set_back(set_back_ns)
    leader.wait(ELECTION_TIMEOUT_NS + excess_ns - set_back_ns)
    leader.receive(1, 1, HeartbeatReply((0, 0), 1, 0, 0))
    assert proposes(leader, remove=0) == expected


@pytest.mark.parametrize("set_back_ns", [0, 1000])
@pytest.mark.parametrize(("excess_ns", "applied", "expected"), [(0, 0, True), (1, 4, False), (1, 5, True)])
def test_member_may_lag_by_an_election_timeout(leader, set_back_ns, excess_ns, applied, expected):
    leader.changes.on_clock_set_back(set_back_ns)
    leader.wait(ELECTION_TIMEOUT_NS + excess_ns - set_back_ns)
    leader.slots.commit = 5
    leader.heartbeat_round(1, applied=applied)
    assert proposes(leader, remove=0) == expected


@pytest.mark.parametrize(
    ("commit", "applied", "beat", "status"),
    [(2, 2, None, OK), (1, 2, None, BUSY), (2, 1, None, BUSY), (2, 2, NO_BEAT, BUSY)],
)
def test_change_is_done_when_in_force_and_known_to_a_quorum_of_new_voters(leader, commit, applied, beat, status):
    remove_node_0(leader, commit)
    leader.heartbeat_round(0, 1, 2, applied=IN_FORCE - 1)
    leader.answered_by(1, applied=applied, beat=beat)
    reply = ask(leader, remove=0)
    assert (reply.status, reply.of) == (status, IN_FORCE)


@pytest.mark.parametrize(
    ("informed", "waited_ns", "expected"),
    [
        (0, 0, True),
        (2, 0, False),
        (2, -1, True),
        (2, ANSWER_TIMEOUTS * ELECTION_TIMEOUT_NS - 1, False),
        (2, ANSWER_TIMEOUTS * ELECTION_TIMEOUT_NS, True),
    ],
)
def test_change_is_not_undone_while_its_operator_awaits_the_reply(leader, informed, waited_ns, expected):
    remove_node_0(leader)
    opposite = {"client": 1, "add": 0, "of": IN_FORCE}
    assert not proposes(leader, **opposite)
    ask(leader, client=informed, remove=0)
    leader.wait(waited_ns)
    leader.heartbeat_round(0, 1, 2, applied=IN_FORCE - 1)
    assert ask(leader, client=informed, remove=0).status == OK
    assert proposes(leader, **opposite) == expected
