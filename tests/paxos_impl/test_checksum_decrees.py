"""States are compared also if clients only read, and if a replica lags."""

from collections import Counter

import pytest

from nemesis.plan import MILLISECOND, Cluster
from paxos_impl.learning.scans import PIECES_PAUSE_NS
from paxos_impl.messages import Command, StateChecksum
from paxos_impl.state.state_sum import StateSum


def led_by_0(hand_cluster, client, **options):
    cluster = hand_cluster(Cluster(nodes=3), **options)
    cluster.start()
    cluster.pass_time(400 * MILLISECOND)
    return cluster, cluster.open(0, client)


@pytest.mark.parametrize("reads", ["index", "lease"])
def test_corruption_is_repaired_under_a_read_only_load_that_uses_no_slots(hand_cluster, client, reads):
    cluster, session = led_by_0(hand_cluster, client, checksum_every=5, reads=reads)
    cluster.agent(0).learner.machine.store.data["k"] = "damaged"
    for seq in range(1, 20):
        cluster.request(0, Command(client, seq, session, "read", "k"))
        cluster.pass_time(10 * MILLISECOND)
    assert "k" not in cluster.agent(0).learner.machine.store.data


def test_replica_still_confirms_checksums_when_a_peer_is_many_checksums_ahead(hand_cluster, client):
    cluster, session = led_by_0(hand_cluster, client, checksum_every=1)
    for slot in range(100, 200):
        cluster.inject((1, 1, 2, StateChecksum(slot, 0)))
    for seq in range(1, 6):
        cluster.request(0, Command(client, seq, session, "write", "k", "v"))
        cluster.pass_time(30 * MILLISECOND)
    assert cluster.agent(2).learner.checksums.confirmed == cluster.agent(0).learner.checksums.confirmed != []


def test_wiped_replica_breaks_the_checksum_tie_between_two_replicas_with_large_states(hand_cluster, client):
    cluster, session = led_by_0(hand_cluster, client, checksum_every=5, founded=True, by_decree=True)
    cluster.kill(2)
    for seq in range(1, 70):
        if seq == 60:
            cluster.agent(1).learner.machine.store.data["1"] = "damaged"
        cluster.request(0, Command(client, seq, session, "write", str(seq), "x" * (30_000 if seq < 30 else 1)))
        cluster.pass_time(30 * MILLISECOND)
    assert not cluster.agent(0).is_sound()
    cluster.lose_disk(2)
    cluster.start(2)
    cluster.pass_time(2000 * MILLISECOND)
    assert all(cluster.agent(agent).is_sound() for agent in range(3))
    assert cluster.agent(1).learner.machine.store.data["1"] != "damaged"


def test_reads_trigger_no_checksum_decree_while_one_is_computed(hand_cluster, client, monkeypatch):
    cluster, session = led_by_0(hand_cluster, client, checksum_every=2, reads="index")
    monkeypatch.setattr(StateSum, "step", lambda self: False)
    before = cluster.agent(0).applied_slot()
    for seq in range(1, 40):
        cluster.request(0, Command(client, seq, session, "read", "k"))
        cluster.pass_time(10 * MILLISECOND)
    assert cluster.agent(0).applied_slot() == cluster.agent(0).learner.checksums.decree_slot == before + 1


def test_reads_trigger_no_checksum_decree_while_slower_replicas_compute(hand_cluster, client, monkeypatch):
    """Otherwise each replica skips different decrees, and no slot has the checksums of a majority."""
    cluster, session = led_by_0(hand_cluster, client, checksum_every=2, reads="index")
    pieces, fast = Counter(), cluster.agent(0).learner

    def step(summing):
        pieces[summing] += 1
        return pieces[summing] * PIECES_PAUSE_NS > (100 if summing is fast.scans.summing else 250) * MILLISECOND

    monkeypatch.setattr(StateSum, "step", step)
    for seq in range(1, 150):
        cluster.request(0, Command(client, seq, session, "read", "k"))
        cluster.pass_time(10 * MILLISECOND)
    assert len(fast.checksums.confirmed) > 2
    assert fast.checksums.confirmed == list(range(fast.checksums.confirmed[0], fast.checksums.confirmed[-1] + 1))


@pytest.mark.parametrize("leader_is_ahead", [False, True])
def test_replicas_with_mismatches_at_different_slots_compare_checksums_at_a_common_slot(
    hand_cluster, client, leader_is_ahead
):
    cluster, session = led_by_0(hand_cluster, client, checksum_every=1000)
    cluster.pass_time(30 * MILLISECOND)
    learners = [cluster.agent(one).learner for one in range(3)]
    cluster.agent(0).trace("state_rotted", None, learners[0].applier.applied)
    learners[0].machine.store.data["k"] = "damaged"
    for seq in (1, 2, 3):
        if seq < 3:
            learners[0].checksums.begin_checksum()
            learners[seq].checksums.begin_checksum()
        cluster.request(0, Command(client, seq, session, "write", "other", "v"))
        cluster.quiet()
        if seq < 3 or not leader_is_ahead:
            cluster.fire(0, "heartbeat")
            cluster.quiet()
    for one in range(3):
        cluster.fire(one, "compare")
    assert all(learner.checksums.doubted for learner in learners)
    cluster.pass_time(1500 * MILLISECOND)
    assert all(learner.checksums.is_sound() and learner.machine.store.data == {"other": "v"} for learner in learners)


def test_spare_that_lost_its_disk_compacts_its_log_under_load(hand_cluster, client):
    cluster = hand_cluster(Cluster(spares=1), founded=True, by_decree=True, checksum_every=5, snapshot_every=20)
    cluster.lose_disk(3)
    cluster.start()
    cluster.elect(0)
    session = cluster.open(0, client)
    for seq in range(1, 600):
        cluster.request(0, Command(client, seq, session, "write", str(seq % 60), "x" * 5000))
        cluster.pass_time(MILLISECOND // 2)
    assert cluster.agent(3).learner.snapshots.durable_slot > 300
