"""A leader stops relying on a lease before the acceptors stop honouring it."""

import pytest

from paxos_impl.defaults import ELECTION_TIMEOUT_NS
from paxos_impl.extensions.leader_leases import Leases
from paxos_impl.extensions.leases import BY_LEASE, Grants
from paxos_impl.extensions.reads import BY_INDEX
from tests.paxos_impl.rules.scripted_leader import Leader

DRIFT = 0.25
LEASE_NS = ELECTION_TIMEOUT_NS * 3 // 5


def blocked(grants, after_ns=0):
    grants.context.now_ns += after_ns
    return [node for node in range(3) if grants.must_wait_for_leases((9, node))]


def holds(leases, after_ns=0):
    leases.context.now_ns += after_ns
    return leases.holds_lease(1)


def grant(leases, beat):
    for source in (0, 1):
        leases.note_lease(source, beat)


@pytest.fixture
def grants():
    return Grants(Leader(reads=BY_LEASE).context)


@pytest.fixture
def leases():
    leader = Leader(reads=BY_LEASE, clock_drift=DRIFT)
    leases = Leases(leader.context, leader.followers)
    leases.note_heartbeat_sent(1)
    return leases


def test_each_grant_blocks_the_other_nodes_for_an_election_timeout(grants):
    grants.grant_lease((5, 0))
    assert blocked(grants, ELECTION_TIMEOUT_NS - 1) == [1, 2]
    grants.grant_lease((6, 1))
    assert blocked(grants) == [0, 1, 2]
    assert blocked(grants, 1) == [0, 2]


@pytest.mark.parametrize("set_back_ns", [0, 1000])
def test_restart_blocks_all_nodes_for_an_election_timeout(grants, set_back_ns):
    grants.recover_leases()
    grants.on_clock_set_back(set_back_ns)
    assert blocked(grants, ELECTION_TIMEOUT_NS - set_back_ns - 1) == [0, 1, 2]
    assert not blocked(grants, 1)


def test_other_read_modes_block_nobody():
    grants = Grants(Leader(reads=BY_INDEX).context)
    grants.recover_leases()
    grants.grant_lease((5, 0))
    assert not blocked(grants)


def test_lease_needs_a_quorum_and_counts_from_the_heartbeat(leases):
    leases.note_lease(0, 1)
    assert not holds(leases, LEASE_NS - 1)
    leases.note_heartbeat_sent(2)
    grant(leases, 1)
    assert holds(leases)
    assert not holds(leases, 1)
    leases.note_heartbeat_sent(3)
    assert list(leases.beat_sent_ns) == [2, 3]


def test_late_answer_does_not_shorten_a_lease(leases):
    leases.context.now_ns += 10
    leases.note_heartbeat_sent(2)
    for beat in (1, 2, 1):
        grant(leases, beat)
    assert holds(leases, LEASE_NS - 1)


def test_late_answer_does_not_revive_a_lease_that_was_given_up(leases):
    grant(leases, 1)
    leases.give_up_leases()
    grant(leases, 1)
    assert not holds(leases)
