"""A classic learner loses its disk while the other one is away."""

from nemesis.plan import MILLISECOND, Cluster
from paxos_impl.messages import Command


def test_snapshot_lost_with_a_learners_disk_does_not_make_slots_stable(hand_cluster, client):
    cluster = hand_cluster(Cluster(deployment="classic"), founded=True, snapshot_every=10, keep_slots=2)
    cluster.start()
    cluster.elect(0)
    session = cluster.open(0, client)
    wiped, away = cluster.configs[0].learners
    for seq in range(1, 25):
        cluster.request(0, Command(client, seq, session, "write", "k", str(seq)))
        cluster.pass_time(10 * MILLISECOND)
        if seq == 15:
            cluster.kill(away)
    cluster.lose_disk(wiped)
    cluster.start(wiped)
    cluster.pass_time(1500 * MILLISECOND)
    cluster.start(away)
    cluster.pass_time(1500 * MILLISECOND)
    assert [cluster.agent(one).machine.store.read("k") for one in (wiped, away)] == ["24", "24"]
