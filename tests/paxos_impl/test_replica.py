"""A replica has one log for all roles, and compacts it only after its own snapshots."""

from typing import Any

from paxos_impl.messages import Command

HEARTBEAT_NS = 20_000_000


def test_checkpoint_always_contains_the_state_and_the_round(hand_cluster: Any, client: int) -> None:
    """Other nodes' snapshots must not compact this replica's log, or in the end no node would have the state."""
    cluster = hand_cluster(snapshot_every=4, keep_slots=8)
    cluster.start()
    cluster.elect(0)
    session = cluster.open(0, client)
    for seq in range(1, 13):
        cluster.cut = {(0, 2)} if 2 <= seq < 9 else set()
        cluster.request(0, Command(client, seq, session, "write", "k", f"v{seq}"))
        cluster.quiet()
        cluster.pass_time(HEARTBEAT_NS)
        for agent in range(3):
            checkpoint = cluster.node(agent).log.checkpoint
            if checkpoint.offset:
                assert checkpoint.slot > 0 and checkpoint.state and checkpoint.round == 1, (agent, seq)
    assert all(cluster.node(agent).log.checkpoint.offset for agent in range(3))


def test_state_survives_a_cluster_wide_power_cut_after_every_command(hand_cluster: Any, client: int) -> None:
    """Regression: a replica compacted its log at the leader's durable snapshots, with neither state nor round in its
    checkpoint. A power cut of all nodes then lost every acknowledged write."""
    for commands in range(1, 13):
        cluster = hand_cluster(snapshot_every=3, keep_slots=6)
        cluster.start()
        cluster.elect(0)
        session = cluster.open(0, client)
        for seq in range(1, commands + 1):
            cluster.request(0, Command(client, seq, session, "write", "k", f"v{seq}"))
            cluster.quiet()
            cluster.pass_time(HEARTBEAT_NS)
        cluster.power_cut(0, 1, 2)
        cluster.start()
        cluster.elect(1)
        cluster.quiet()
        assert cluster.agent(1).learner.machine.store.data["k"] == f"v{commands}"
        assert not cluster.violations
