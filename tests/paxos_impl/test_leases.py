"""Leases: no other node can become leader while the leader relies on one, as long as the clock drift is within its bound."""

from typing import Any

import pytest

from harness.paxos.backends.simulated.simulation import simulate
from nemesis.faults import Fault
from nemesis.plan import MILLISECOND, Cluster, Plan, Workload
from paxos_impl.messages import Command, Heartbeat, HeartbeatReply, Prepare, Promise, Reply

ELECTION_NS = 100 * MILLISECOND
LEASE_NS = ELECTION_NS * 9 // 11
"""As a leader counts it: clocks run at 0.9 to 1.1 times their rate."""


@pytest.fixture
def cluster(hand_cluster: Any, client: int) -> Any:
    """Replica 0 leads and has a lease from every acceptor."""
    made = hand_cluster(reads="lease")
    made.start()
    made.elect(0)
    made.session = made.open(0, client)
    made.replies.clear()
    return made


def read(cluster: Any, client: int, seq: int) -> bool:
    """Whether replica 0 answers at once."""
    cluster.request(0, Command(client, seq, cluster.session, "read", "k"))
    return any(packet.message.seq == seq for packet in cluster.lose(kind=Reply))


def promises(cluster: Any, candidate: int, acceptor: int) -> bool:
    """Whether the acceptor promises a ballot of the candidate that is above all others."""
    cluster.inject((candidate, cluster.incarnations[candidate], acceptor, Prepare((99, candidate), 1)))
    return bool(cluster.lose(kind=Promise, source=acceptor))


def test_a_leader_with_leases_answers_at_once(cluster: Any, client: int) -> None:
    cluster.now_ns += LEASE_NS - MILLISECOND
    assert read(cluster, client, 1)
    assert not cluster.under_way(kind=Heartbeat), "nobody is asked"
    cluster.now_ns += 2 * MILLISECOND
    assert not read(cluster, client, 2), "they have ended, for a clock that may be slow"
    cluster.quiet()
    assert cluster.replies[-1].seq == 2, "as by index"


def test_an_acceptor_promises_no_other_ballot_until_its_lease_ends(cluster: Any) -> None:
    cluster.now_ns += ELECTION_NS - 1
    assert not promises(cluster, 2, 1)
    assert promises(cluster, 0, 1), "the node that holds the lease may begin a new ballot"
    cluster.now_ns += 1
    assert promises(cluster, 2, 1)


def test_restarted_acceptor_waits_one_lease_period_before_promising(cluster: Any) -> None:
    cluster.now_ns += ELECTION_NS // 2
    cluster.kill(1)
    cluster.start(1)
    cluster.now_ns += ELECTION_NS - 1
    assert not promises(cluster, 2, 1)
    assert not promises(cluster, 0, 1), "it does not know to whom"
    cluster.now_ns += 1
    assert promises(cluster, 2, 1)


def test_old_leaders_lease_does_not_cancel_a_new_one(cluster: Any) -> None:
    """Replica 1 hears replica 0 once more, after replica 2 has been elected without it."""
    cluster.now_ns += ELECTION_NS
    for ballot in ((50, 2), (40, 0)):
        cluster.inject((ballot[1], 1, 1, Heartbeat(ballot, 1, 0, 0)))
    assert not promises(cluster, 0, 1)
    assert not promises(cluster, 2, 1)


def test_lease_period_starts_when_the_heartbeat_was_sent(cluster: Any, client: int) -> None:
    cluster.now_ns += LEASE_NS
    cluster.fire(0, "heartbeat")
    cluster.deliver(kind=Heartbeat)
    cluster.now_ns += LEASE_NS - MILLISECOND
    cluster.deliver(kind=HeartbeatReply)
    assert read(cluster, client, 1)
    cluster.now_ns += MILLISECOND
    assert not read(cluster, client, 2)


def test_a_leader_whose_clock_is_set_back_has_no_lease(cluster: Any, client: int) -> None:
    cluster.now_ns -= 10 * MILLISECOND
    assert not read(cluster, client, 1)


def drifting(rate: float) -> Plan:
    """The leader's clock runs at this rate when it loses the others. Clients that only read go on asking it."""
    return Plan(
        cluster=Cluster(reads="lease"),
        duration_ns=900 * MILLISECOND,
        workload=Workload(clients=64, rate=400.0, keys=1, mix={"read": 0.8, "write": 0.2}),
        faults=(
            Fault("clock_drift", "leader", at_ns=400 * MILLISECOND, duration_ns=-1, params={"rate": rate}),
            Fault("partition", "leader", at_ns=450 * MILLISECOND, duration_ns=400 * MILLISECOND),
        ),
    )


def test_excessive_clock_drift_causes_stale_reads() -> None:
    """The bound on clock drift matters, and the checks notice when it is exceeded."""
    assert simulate(drifting(0.9)).violations == []
    rules = {violation.rule.partition("/")[0] for violation in simulate(drifting(0.2)).violations}
    assert rules >= {"lease", "read", "linearizability"}
