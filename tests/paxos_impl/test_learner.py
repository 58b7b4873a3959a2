"""The learner: which values it takes as chosen, the order in which it applies them, and how it catches up."""

from typing import Any

import pytest

from nemesis.plan import Cluster
from paxos_impl.messages import NO_OP, Accept, CatchUp, Command, Heartbeat, HeartbeatReply, Learn
from paxos_impl.runtime.agent import ProtocolViolation


def write(client: int, seq: int, session: int = 1) -> tuple[Command, ...]:
    return (Command(client, seq, session, "write", "k", f"v{seq}"),)


def test_recovery_keeps_the_chosen_value_despite_a_later_vote(hand_cluster: Any, client: int) -> None:
    """A slot is chosen, and then a late Accept of an intermediate ballot overwrites the vote, which is allowed. Regression:
    a restart took that last vote for the chosen value."""
    cluster = hand_cluster()
    cluster.start()
    cluster.inject((0, 1, 2, Accept((2, 0), 1, NO_OP, 0)))
    cluster.inject((1, 1, 2, Learn(1, (NO_OP,), 1)))
    cluster.inject((1, 1, 2, Accept((4, 1), 1, write(client, 1), 0)))
    assert cluster.agent(2).acceptor.votes[1] == ((4, 1), write(client, 1))
    cluster.kill(2)
    cluster.start(2)
    assert cluster.agent(2).learner.chosen.decided == {1: NO_OP}
    assert cluster.agent(2).acceptor.votes[1] == ((4, 1), write(client, 1))


def test_recovery_keeps_a_chosen_value_after_a_gap_despite_a_later_vote(hand_cluster: Any, client: int) -> None:
    """As above, but slot 2 was learned while slot 1 was missing, so no commit index had covered it before the late vote."""
    cluster = hand_cluster()
    cluster.start()
    cluster.inject((0, 1, 2, Accept((2, 0), 2, NO_OP, 0)))
    cluster.inject((1, 1, 2, Learn(2, (NO_OP,), 2)))
    cluster.inject((1, 1, 2, Accept((4, 1), 2, write(client, 1), 0)))
    cluster.inject((1, 1, 2, Learn(1, (NO_OP,), 2)))
    cluster.inject((1, 1, 2, Accept((4, 1), 3, NO_OP, 2)))
    cluster.kill(2)
    cluster.start(2)
    assert cluster.agent(2).learner.chosen.decided == {1: NO_OP, 2: NO_OP}


def test_snapshot_is_not_durable_before_its_rename_is_synced(hand_cluster: Any, client: int) -> None:
    """A learner that is killed after renaming its checkpoint recovers it, but a power cut may still undo the rename.
    Regression: it was reported as durable at once, and acceptors compacted their logs."""
    cluster = hand_cluster(Cluster("classic", proposers=2, acceptors=3, learners=2), snapshot_every=2)
    cluster.start()
    cluster.elect(0)
    learner, disk = cluster.agent(5), cluster.disks[5]
    cluster.inject((6, 1, 5, Learn(1, (NO_OP, NO_OP), 2)), sync=False)
    node = cluster.node(5)
    assert learner.applier.applied == 2 and node.log.checkpointing
    while not any(name.startswith("checkpoint") and "tmp" not in name for name in disk.names()):
        node.begin_sync()
        disk.end_sync()
        node.end_sync(cluster.now_ns)
    cluster.kill(5)
    cluster.start(5, sync=False)
    assert cluster.agent(5).snapshots.durable_slot == 2
    cluster.inject((0, 1, 5, Heartbeat((1, 0), 7, 2, 0)), sync=False)
    assert not cluster.under_way(kind=HeartbeatReply, source=5)
    cluster.sync(5)
    assert cluster.under_way(kind=HeartbeatReply, source=5)


# -- what may be taken as chosen --------------------------------------------------------------------------------------


def test_commit_index_confirms_only_votes_of_its_leaders_ballot(hand_cluster: Any, client: int) -> None:
    cluster = hand_cluster()
    cluster.start()
    x, y = write(client, 1), write(client, 2)
    cluster.inject((0, 1, 2, Accept((1, 0), 1, x, 0)))
    cluster.inject((1, 1, 2, Heartbeat((2, 1), 1, 1, 0)))
    assert cluster.agent(2).learner.chosen.decided == {}
    cluster.inject((1, 1, 2, Accept((2, 1), 1, y, 0)))
    assert cluster.agent(2).learner.chosen.decided == {}
    cluster.inject((1, 1, 2, Heartbeat((2, 1), 2, 1, 0)))
    assert cluster.agent(2).learner.chosen.decided == {1: y}


def test_commit_index_in_an_accept_confirms_votes(hand_cluster: Any, client: int) -> None:
    cluster = hand_cluster()
    cluster.start()
    cluster.inject((0, 1, 2, Accept((1, 0), 1, NO_OP, 0)))
    cluster.inject((0, 1, 2, Accept((1, 0), 2, NO_OP, 1)))
    assert cluster.agent(2).learner.chosen.decided == {1: NO_OP}


def test_waiting_slots_are_applied_in_order(hand_cluster: Any) -> None:
    cluster = hand_cluster()
    cluster.start()
    for slot in (3, 2):
        cluster.inject((1, 1, 2, Learn(slot, (NO_OP,), 3)))
        assert cluster.agent(2).applied_slot() == 0
    cluster.inject((1, 1, 2, Learn(1, (NO_OP,), 3)))
    assert [row[3] for row in cluster.trace if row[1] == "applied"] == [1, 2, 3]


def test_second_chosen_value_stops_the_learner(hand_cluster: Any, client: int) -> None:
    cluster = hand_cluster()
    cluster.start()
    cluster.inject((1, 1, 2, Learn(1, (write(client, 1),), 1)))
    cluster.inject((1, 1, 2, Learn(1, (write(client, 1),), 1)))
    with pytest.raises(
        ProtocolViolation, match=r"slot 1: write k \(client .*, operation 1\) is chosen, and now a no-op too"
    ):
        cluster.inject((1, 1, 2, Learn(1, (NO_OP,), 1)))


def test_only_chosen_values_are_served_never_votes(hand_cluster: Any, client: int) -> None:
    cluster = hand_cluster()
    cluster.start()
    cluster.inject((0, 1, 2, Accept((1, 0), 1, NO_OP, 0)))
    cluster.inject((0, 1, 2, Accept((1, 0), 2, write(client, 1), 1)))
    cluster.wire.clear()
    cluster.inject((1, 1, 2, CatchUp(1)))
    assert [packet.message for packet in cluster.lose()] == [Learn(1, (NO_OP,), 1)]
    cluster.inject((1, 1, 2, CatchUp(2)))
    assert cluster.lose() == []


# -- the classic deployment -------------------------------------------------------------------------------------------


def test_learners_recover_slots_above_their_snapshots(hand_cluster: Any, client: int) -> None:
    """Both classic learners lose power, and keep only their snapshots. Later slots come from the leader, which keeps all
    values that are not stable, or from a new leader, which proposes them again."""
    for leader_dies in (False, True):
        cluster = hand_cluster(Cluster("classic", proposers=2, acceptors=3, learners=2), snapshot_every=4, keep_slots=0)
        cluster.start()
        cluster.elect(0)
        session = cluster.open(0, client)
        for seq in range(1, 11):
            cluster.request(0, write(client, seq, session)[0])
            cluster.quiet()
        before = [cluster.agent(learner).state_digest() for learner in (5, 6)]
        cluster.power_cut(5, 6)
        if leader_dies:
            cluster.power_cut(0)
        cluster.start(5, 6)
        assert [cluster.agent(learner).applied_slot() for learner in (5, 6)] == [8, 8]
        cluster.pass_time(500_000_000)
        assert [cluster.agent(learner).applied_slot() for learner in (5, 6)] == [11, 11]
        assert [cluster.agent(learner).state_digest() for learner in (5, 6)] == before
        assert not cluster.violations


def test_learner_behind_the_leaders_retained_slots_catches_up_from_a_peers_snapshot(
    hand_cluster: Any, client: int
) -> None:
    shape = Cluster("classic", proposers=2, acceptors=3, learners=3)
    cluster = hand_cluster(shape, snapshot_every=4, keep_slots=0)
    cluster.start(0, 1, 2, 3, 4, 5, 6)
    cluster.elect(0)
    session = cluster.open(0, client)
    for seq in range(1, 11):
        cluster.request(0, write(client, seq, session)[0])
        cluster.quiet()
        cluster.pass_time(20_000_000)
    assert min(cluster.agent(0).learners.decided) > 4
    cluster.start(7)
    cluster.pass_time(500_000_000)
    assert cluster.agent(7).applied_slot() == 11
    assert cluster.agent(7).state_digest() == cluster.agent(5).state_digest()


def test_learner_requests_more_pages_only_after_the_last_of_a_batch(hand_cluster: Any, client: int) -> None:
    """One page per round trip would be less than the clients write meanwhile, so the learner would lag forever."""
    values = tuple((Command(client, seq, 1, "write", "k", "x" * 60_000),) for seq in range(1, 41))
    cluster = hand_cluster(snapshot_every=0)
    cluster.start()
    for slot, value in enumerate(values, 1):
        cluster.inject((1, 1, 0, Learn(slot, (value,), slot)))
    cluster.wire.clear()
    cluster.inject((0, 1, 2, Heartbeat((1, 0), 1, 40, 0)))
    cluster.fire(2, "catch_up")
    questions = 0
    while cluster.agent(2).learner.chosen.learned < 40:
        assert len(cluster.under_way(kind=CatchUp)) == 1
        questions += 1
        cluster.deliver(kind=CatchUp)
        cluster.deliver(kind=Learn)
    assert questions == 3, "eight pages of two values each time"


def test_checkpoint_stores_each_value_once_and_marks_chosen_ones(hand_cluster: Any, client: int) -> None:
    value = (Command(client, 1, 1, "write", "k", "x" * 60_000),)
    cluster = hand_cluster()
    cluster.start()
    for slot in range(1, 9):
        cluster.inject((0, 1, 2, Accept((1, 0), slot, value, slot - 1)))
    cluster.inject((1, 1, 2, Learn(9, (value,), 9)))
    replica = cluster.agent(2)
    checkpoint = replica.checkpoint()
    assert (len(checkpoint.votes), [slot for slot, _ in checkpoint.chosen]) == (8, [9])
    assert replica.learner.chosen.recover_chosen(checkpoint, []) == (7, dict.fromkeys(range(1, 10), value))
