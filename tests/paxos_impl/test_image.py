"""Snapshots of a large state: in pieces, between other events, at other slots in each process."""

import errno
from typing import Any

import msgspec
import pytest

from harness.paxos.backends.simulated.disk import SimulatedDisk
from nemesis.plan import Cluster
from paxos_impl.messages import Command
from paxos_impl.state.image import ImageInPieces
from paxos_impl.state.kv import KeyValueStore
from paxos_impl.state.sessions import StateMachine
from paxos_impl.storage.log import Checkpoint, Log, frame_in_pieces

LONG = "x" * 60_000


def machine(keys: int) -> StateMachine:
    state = StateMachine(KeyValueStore(), 4096)
    state.execute(1, 0, Command(7, 0, 0, "open", ""))
    for number in range(keys):
        state.store.write(f"key{number}", f"{number}" * 30)
    state.store.append("list", "first")
    return state


@pytest.mark.parametrize("keys", [0, 14, 15, 70_000])
def test_incremental_snapshot_ignores_later_writes(keys: int) -> None:
    state, other = machine(keys), machine(0)
    digest = state.digest()
    image = ImageInPieces(state, 7, 99)
    pieces = 0
    while not image.step():
        pieces += 1
        state.store.append("list", "later")
        state.store.write(f"key{pieces}", "later")
        state.store.write(f"new{pieces}", "later")
    assert pieces > keys // 5000
    back = other.restore(bytes(image.content))
    assert (back.slot, back.outcomes, other.digest()) == (7, 99, digest)


@pytest.mark.parametrize("slot", [7, 300, 70_000])
def test_incremental_checkpoint_has_the_same_bytes_as_one_written_at_once(slot: int) -> None:
    """The bytes in the log do not depend on whether the checkpoint was written in pieces."""
    checkpoint = Checkpoint(
        slot, b"s" * 1_500_000, (3, 1), 5, 2, ((slot + 1, (1, 0), ()),), ((slot + 2, ()),), 4, 12345
    )
    assert b"".join(frame_in_pieces(checkpoint)) == Log(SimulatedDisk()).frame(checkpoint, 0, 0)


def write_much(cluster: Any, client: int, first: int, last: int) -> None:
    session = cluster.agent(0).learner.machine.sessions[client].id if first > 1 else cluster.open(0, client)
    for seq in range(first, last + 1):
        cluster.request(0, Command(client, seq, session, "write", f"k{seq % 40}", LONG))
        cluster.quiet()
        cluster.pass_time(5_000_000)


def snapshots(cluster: Any) -> list[tuple[int, int]]:
    return [(agent, slot) for agent, kind, _, slot, _, _ in cluster.trace if kind == "snapshot"]


def test_replicas_with_a_large_state_stagger_their_snapshots_and_compact(hand_cluster: Any, client: int) -> None:
    cluster = hand_cluster(snapshot_every=20, keep_slots=0)
    cluster.start()
    cluster.elect(0)
    write_much(cluster, client, 1, 160)
    cluster.pass_time(500_000_000)
    taken = snapshots(cluster)
    assert {agent for agent, _ in taken} == {0, 1, 2}
    assert len({slot for _, slot in taken}) == len(taken)
    for agent in range(3):
        assert cluster.agent(agent).learner.chosen.floor == max(slot for one, slot in taken if one == agent)
    digest = cluster.agent(0).state_digest()
    cluster.power_cut(0, 1, 2)
    cluster.start()
    cluster.elect(1)
    cluster.pass_time(100_000_000)
    assert {cluster.agent(agent).state_digest() for agent in range(3)} == {digest}
    assert cluster.violations == []


def test_a_power_cut_while_a_checkpoint_is_written_loses_nothing(hand_cluster: Any, client: int) -> None:
    cluster = hand_cluster(snapshot_every=20, keep_slots=0)
    cluster.start()
    cluster.elect(0)
    write_much(cluster, client, 1, 70)
    node = cluster.node(1)
    node.agent.learner.snapshots.take_snapshot()
    while not node.log.checkpointing:
        node.wake(node.deadline_ns())
        node.finish()
    for _ in range(5):
        node.begin_sync()
        cluster.disks[1].end_sync()
        node.end_sync(cluster.now_ns)
    assert any(name.endswith(".tmp") for name in cluster.disks[1].names())
    applied = node.agent.applied_slot()
    cluster.power_cut(1)
    cluster.start(1)
    assert cluster.agent(1).applied_slot() >= applied - 1
    assert cluster.violations == []


def test_classic_learner_with_a_large_state_compacts_repeatedly(hand_cluster: Any, client: int) -> None:
    cluster = hand_cluster(Cluster("classic", proposers=1, acceptors=1, learners=1), snapshot_every=20, keep_slots=0)
    cluster.start()
    cluster.elect(0)
    session = cluster.open(0, client)
    for seq in range(1, 160):
        cluster.request(0, Command(client, seq, session, "write", f"k{seq % 20}", LONG))
        cluster.quiet()
        cluster.pass_time(5_000_000)
    cluster.pass_time(500_000_000)
    assert len(snapshots(cluster)) >= 3
    assert cluster.agent(1).floor >= 100


def test_a_checkpoint_that_cannot_be_written_is_traced(hand_cluster: Any, client: int) -> None:
    """The log is not compacted then, and the trace must show why it grows."""
    cluster = hand_cluster(snapshot_every=5)
    cluster.start()
    cluster.elect(0)
    disk = cluster.disks[0]
    create = disk.create

    def refuse(name: str) -> None:
        if name.endswith(".tmp"):
            raise OSError(errno.ENOSPC, "no space left on device")
        create(name)

    disk.create = refuse
    session = cluster.open(0, client)
    for seq in range(1, 5):
        cluster.request(0, Command(client, seq, session, "write", "k", str(seq)))
        cluster.quiet()
    (failed,) = [row for row in cluster.trace if row[1] == "checkpoint_failed"]
    assert (failed[0], failed[3]) == (0, 5)
    assert "no space left" in failed[5]


def test_snapshot_encoded_in_pieces_equals_one_encoded_at_once() -> None:
    state = machine(3)
    image = ImageInPieces(state, 7, 99)
    while not image.step():
        pass
    assert msgspec.msgpack.decode(image.content, strict=False) == msgspec.msgpack.decode(
        state.image(7, 99), strict=False
    )
