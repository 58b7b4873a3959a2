"""States are compared also if clients only read, and if a replica lags."""

import pytest

from nemesis.plan import MILLISECOND, Cluster
from paxos_impl.messages import Command, StateChecksum
from paxos_impl.state_sum import StateSum


def led_by_0(hand_cluster, client, **options):
    cluster = hand_cluster(Cluster(nodes=3), **options)
    cluster.start()
    cluster.pass_time(400 * MILLISECOND)
    return cluster, cluster.open(0, client)


@pytest.mark.parametrize("reads", ["index", "lease"])
def test_damage_is_noticed_though_no_read_takes_a_slot(hand_cluster, client, reads):
    cluster, session = led_by_0(hand_cluster, client, checksum_every=5, reads=reads)
    cluster.agent(0).learner.machine.store.data["k"] = "damaged"
    for seq in range(1, 20):
        cluster.request(0, Command(client, seq, session, "read", "k"))
        cluster.pass_time(10 * MILLISECOND)
    assert "k" not in cluster.agent(0).learner.machine.store.data


def test_a_replica_compares_its_state_though_another_is_many_decrees_ahead(hand_cluster, client):
    cluster, session = led_by_0(hand_cluster, client, checksum_every=1)
    for slot in range(100, 200):
        cluster.inject((1, 1, 2, StateChecksum(slot, 0)))
    for seq in range(1, 6):
        cluster.request(0, Command(client, seq, session, "write", "k", "v"))
        cluster.pass_time(30 * MILLISECOND)
    assert cluster.agent(2).learner.confirmed == cluster.agent(0).learner.confirmed != []


def test_a_replica_that_comes_back_empty_ends_the_doubt_of_two_with_large_states(hand_cluster, client):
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


def test_reads_ask_for_no_decree_while_a_checksum_is_computed(hand_cluster, client, monkeypatch):
    cluster, session = led_by_0(hand_cluster, client, checksum_every=2, reads="index")
    monkeypatch.setattr(StateSum, "go_on", lambda self: False)
    before = cluster.agent(0).applied_slot()
    for seq in range(1, 40):
        cluster.request(0, Command(client, seq, session, "read", "k"))
        cluster.pass_time(10 * MILLISECOND)
    assert cluster.agent(0).applied_slot() == cluster.agent(0).learner.decree_slot == before + 1
