"""When a leader may answer a read without the log."""

import pytest

from paxos_impl.extensions.leases import BY_LEASE
from paxos_impl.extensions.reads import BY_INDEX, IN_LOG
from paxos_impl.messages import BUSY, NOT_LEADER, OK, Accepted, Reply
from tests.paxos_impl.rules.scripted_leader import CLIENT, Leader, command

READ = command(f="read")
ANSWER = Reply(CLIENT, 1, OK, "found", 2)


def answers(leader):
    leader.read_only.answer_reads()
    return leader.replies()


def proofs(leader):
    details = [event[-1] for event in leader.traced if event[0] == "read"]
    return [proof for _, _, proof, _ in details]


@pytest.mark.parametrize(
    ("mode", "functions", "logged"),
    [
        (IN_LOG, "read", [1]),
        (BY_INDEX, "read read", []),
        (BY_INDEX, "write read", [1, 2]),
        (BY_INDEX, "read write read", [2, 3]),
    ],
)
def test_read_skips_the_log_unless_it_follows_a_write(mode, functions, logged):
    leader = Leader(reads=mode)
    for seq, f in enumerate(functions.split(), start=1):
        leader.request(command(seq=seq, f=f))
    assert [queued.seq for queued in leader.requests.queue] == logged


def test_read_needs_a_quorum_for_a_later_heartbeat():
    leader = Leader(reads=BY_INDEX, checksum_every=5)
    assert not leader.read_only.needs_heartbeat()
    leader.request(READ)
    leader.answered_by(0, 1, 2)
    assert leader.read_only.needs_heartbeat()
    leader.heartbeat_round(0)
    assert not leader.request(READ)
    assert not leader.read_only.needs_heartbeat()
    leader.answered_by(1)
    assert answers(leader) == [ANSWER]
    assert proofs(leader) == [BY_INDEX]
    assert not leader.requests.in_progress
    assert leader.decrees.read_intervals


def test_votes_confirm_a_read_only_for_a_later_proposal():
    leader = Leader(reads=BY_INDEX)
    leader.request(command(1))
    leader.pump()
    leader.request(READ, command(2))
    leader.pump()
    assert not leader.read_only.needs_heartbeat()
    for slot, expected in [(1, []), (2, [ANSWER])]:
        for source in (0, 1):
            leader.receive(source, 1, Accepted(leader.leadership.ballot, slot))
        assert answers(leader) == expected


@pytest.mark.parametrize(("field", "value"), [("commit", 3), ("last_open", 3), ("chosen_above", {2, 3})])
def test_read_waits_for_every_slot_that_may_be_acknowledged(field, value):
    leader = Leader(reads=BY_INDEX)
    setattr(leader.slots, field, value)
    leader.local.applied = 2
    leader.request(READ)
    leader.heartbeat_round(0, 1)
    assert not answers(leader)
    leader.local.applied = 3
    assert answers(leader) == [ANSWER]


def test_replaced_read_does_not_hold_up_earlier_ones():
    leader = Leader(reads=BY_INDEX)
    leader.request(command(1, 1, "read"), READ, command(2, 1, "read"))
    leader.heartbeat_round()
    leader.request(command(1, 2, "read"))
    leader.answered_by(0, 1)
    assert [reply.client for reply in leader.replies()] == [CLIENT, CLIENT + 2]


def test_damaged_leader_answers_nothing_and_refuses_when_deposed():
    leader = Leader(reads=BY_INDEX)
    leader.request(READ)
    leader.local.is_sound = lambda: False
    leader.heartbeat_round(0, 1)
    leader.yield_to(1)
    assert leader.replies() == [Reply(CLIENT, 1, NOT_LEADER)]
    assert not leader.read_only.waiting


def test_waiting_reads_are_bounded():
    leader = Leader(reads=BY_INDEX, queue_commands=1, window=2, batch_commands=3)
    (reply,) = leader.request(*(command(client, f="read") for client in range(8)))
    assert (reply.client, reply.status) == (CLIENT + 7, BUSY)


def test_lease_saves_the_round_trip():
    leader = Leader(reads=BY_LEASE)
    leader.answered_by(0, 1)
    leader.request(READ)
    assert answers(leader) == [ANSWER]
    assert proofs(leader) == [BY_LEASE]


@pytest.mark.parametrize("mode", [BY_INDEX, BY_LEASE])
@pytest.mark.parametrize(("first_slot", "expected"), [(1, []), (2, [ANSWER])])
def test_members_of_the_next_slot_confirm_a_read(mode, first_slot, expected):
    leader = Leader(reads=mode, by_decree=True)
    leader.local.membership.terms = [(first_slot, {2: 0, 3: 0, 4: 0})]
    leader.answered_by(0, 1)
    leader.request(READ)
    if mode == BY_INDEX:
        leader.heartbeat_round(0, 1)
    assert answers(leader) == expected
    assert proofs(leader) == [mode] * len(expected)
