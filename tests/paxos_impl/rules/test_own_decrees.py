"""When a leader proposes the decrees for its epoch and for checksums."""

import pytest

from paxos_impl.extensions.epochs import WHICH_EPOCH
from paxos_impl.extensions.own_decrees import CHECKSUM, EPOCH
from paxos_impl.messages import BUSY, NOT_LEADER, OK
from tests.paxos_impl.rules.scripted_leader import Leader, command


def next_batch(leader):
    leader.requests.enqueue(command(leader.slots.take_next()))
    return [one.f for one in leader.decrees.next_batch()]


def checksum_slots(leader):
    return [slot for slot in range(1, 8) if next_batch(leader) == [CHECKSUM, "write"]]


def read_for(leader, intervals):
    for _ in range(intervals):
        leader.wait(leader.config.heartbeat_ns - 1)
        leader.decrees.note_read()
        leader.wait(1)
    return [one.f for one in leader.requests.queue]


def test_epoch_decree_is_first_even_if_a_checksum_is_due():
    leader = Leader(epochs=True, checksum_every=2)
    leader.slots.next_slot = 9
    leader.request(command())
    leader.decrees.on_leading()
    assert next_batch(leader) == [EPOCH, "write", "write"]
    assert next_batch(leader) == [CHECKSUM, "write"]


def test_each_ballot_has_its_own_epoch_decree():
    leader = Leader(epochs=True)
    ballots = [(round_, node) for round_ in range(3) for node in range(3)]
    for ballot in ballots:
        leader.leadership.ballot = ballot
        _, leader.decrees.node = ballot
        leader.decrees.begin_epoch()
    assert len(set(leader.requests.queue)) == len(ballots)


def test_only_a_leader_reports_its_epoch_and_only_once_it_is_chosen():
    leader = Leader(epochs=True)
    query = command(f=WHICH_EPOCH)
    replies = leader.request(query)
    leader.slots.commit = 1
    replies += leader.request(query)
    leader.yield_to(1)
    replies += leader.request(query)
    assert [(reply.status, reply.result) for reply in replies] == [(BUSY, None), (OK, 1), (NOT_LEADER, None)]


@pytest.mark.parametrize(
    ("every", "last", "busy", "slots"), [(2, 0, False, [3, 6]), (2, 2, False, [5]), (2, 0, True, []), (0, 0, False, [])]
)
def test_checksum_decrees_keep_their_distance(every, last, busy, slots):
    leader = Leader(checksum_every=every)
    leader.local.last_checksum = lambda: last
    leader.decrees.learners_busy = lambda: busy
    assert checksum_slots(leader) == slots


def test_unapplied_decree_of_an_earlier_leadership_does_not_count():
    leader = Leader(checksum_every=2)
    checksum_slots(leader)
    leader.decrees.on_leading()
    assert next_batch(leader) == [CHECKSUM, "write"]


def test_intervals_with_reads_make_a_checksum_due():
    leader = Leader(checksum_every=2)
    for _ in range(2):
        leader.decrees.note_read()  # in the same interval as the next read
        assert read_for(leader, 2) == []
        assert read_for(leader, 1) == [CHECKSUM]
        assert next_batch(leader) == [CHECKSUM, "write"]


@pytest.mark.parametrize(("every", "comparing", "queued"), [(0, False, []), (2, True, []), (2, False, [command()])])
def test_reads_add_no_needless_decree(every, comparing, queued):
    leader = Leader(checksum_every=every)
    leader.local.awaits_checksums = lambda: comparing
    leader.request(*queued)
    assert CHECKSUM not in read_for(leader, 4)
