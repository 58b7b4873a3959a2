"""Checksums: replicas compare their states after one slot, and a damaged one rebuilds its state."""

from typing import Any

import pytest

from nemesis.plan import Cluster
from paxos_impl.messages import Command, LocalRead, LocalValue, Reply, StateChecksum
from paxos_impl.state.kv import KeyValueStore
from paxos_impl.state.sessions import StateMachine
from paxos_impl.state.state_sum import StateSum

HEARTBEAT_NS, ELECTION_NS = 20_000_000, 100_000_000


class Writers:
    """A cluster of three whose replicas compare their states, and one client that writes."""

    def __init__(self, make: Any, client: int, *shape: Cluster, up: tuple[int, ...] = (), **settings: Any) -> None:
        self.cluster = make(*shape, **{"checksum_every": 2} | settings)
        self.client = client
        self.cluster.start(*up)
        self.cluster.elect(0)
        self.session = self.cluster.open(0, client)
        self.seq = 0

    def write(self, count: int, leader: int = 0) -> None:
        for _ in range(count):
            self.seq += 1
            command = Command(self.client, self.seq, self.session, "write", f"key{min(self.seq, 3)}", f"v{self.seq}")
            self.cluster.request(leader, command)
            self.cluster.quiet()

    def state(self, agent: int) -> dict[str, Any]:
        found: dict[str, Any] = self.cluster.agent(agent).learner.machine.store.data
        return found

    def traced(self, kind: str) -> list[tuple[int, int]]:
        return [(agent, slot) for agent, one, _, slot, _, _ in self.cluster.trace if one == kind]


@pytest.fixture
def writers(hand_cluster: Any, client: int) -> Any:
    return lambda *shape, **settings: Writers(hand_cluster, client, *shape, **settings)


def test_replicas_checksum_the_same_slots_and_agree(writers: Any) -> None:
    one = writers()
    one.write(12)
    by_slot: dict[int, set[Any]] = {}
    for _, kind, _, slot, _, extra in one.cluster.trace:
        if kind == "checksum":
            by_slot.setdefault(slot, set()).add(extra)
    assert len(by_slot) >= 3
    assert all(len(sums) == 1 for sums in by_slot.values())
    assert one.traced("state_damaged") == one.traced("state_doubted") == []


def test_damaged_follower_rebuilds_its_state(writers: Any) -> None:
    one = writers()
    one.write(4)
    one.state(1)["key1"] = "damaged"
    one.write(4)
    assert {agent for agent, _ in one.traced("state_damaged")} == {1}
    one.cluster.pass_time(3 * HEARTBEAT_NS)
    assert {agent for agent, _ in one.traced("state_trusted")} == {1}
    assert one.state(1) == one.state(0) == one.state(2)


def test_damaged_leader_steps_down_and_another_answers(writers: Any) -> None:
    one = writers()
    one.write(4)
    one.state(0)["key1"] = "damaged"
    one.write(4)
    assert {agent for agent, _ in one.traced("state_damaged")} == {0}
    assert (0, 0) in one.traced("step_down")


def test_a_damaged_replica_answers_nobody(writers: Any, client: int) -> None:
    one = writers()
    one.write(4)
    one.state(1)["key1"] = "damaged"
    one.write(4)
    one.cluster.replies.clear()
    one.cluster.inject((client >> 32, 0, 1, LocalRead(client, 99, "key1", 0)))
    answers = [packet.message for packet in one.cluster.wire if isinstance(packet.message, Reply | LocalValue)]
    assert [answer.status for answer in answers + one.cluster.replies if isinstance(answer, Reply)] == ["busy"]


def test_two_replicas_with_differing_checksums_stop_leading_until_a_third_breaks_the_tie(writers: Any) -> None:
    one = writers()
    one.write(4)
    one.cluster.kill(2)
    one.state(1)["key1"] = "damaged"
    one.write(4)
    one.cluster.pass_time(3 * ELECTION_NS)
    assert {agent for agent, _ in one.traced("state_doubted")} == {0, 1}
    assert one.traced("state_damaged") == []
    assert [one.cluster.agent(agent).proposer.leadership.state for agent in (0, 1)] == ["following"] * 2
    one.cluster.start(2)
    one.cluster.pass_time(12 * ELECTION_NS)
    assert {agent for agent, _ in one.traced("state_damaged")} == {1}, "the third one knows"
    assert one.state(0) == one.state(1) == one.state(2)


def test_snapshot_is_used_only_after_a_majority_confirms_it(writers: Any) -> None:
    one = writers(snapshot_every=2)
    learner = one.cluster.agent(0).learner
    one.write(8)
    assert learner.snapshots.slot in learner.checksums.confirmed
    learner.snapshots.unconfirmed, learner.checksums.decree_slot = None, 100
    learner.snapshots.on_snapshot_taken(100, b"nobody has confirmed this", None)
    assert learner.snapshots.slot < 100


def test_non_members_need_not_confirm_snapshots(writers: Any) -> None:
    one = writers(Cluster(nodes=3, spares=2), up=(0, 1, 2), snapshot_every=2)
    one.write(8)
    assert one.cluster.agent(0).learner.snapshots.slot > 0


def test_damage_never_reaches_a_stored_snapshot(writers: Any) -> None:
    one = writers(snapshot_every=1)
    one.write(4)
    one.state(1)["key1"] = "damaged"
    one.write(6)
    one.cluster.power_cut(1)
    one.cluster.start(1)
    assert "damaged" not in one.state(1).values()
    assert all(b"damaged" not in file.data for file in one.cluster.disks[1].files.values())


def test_checksums_of_different_slots_are_not_compared(writers: Any) -> None:
    one = writers()
    one.write(6)
    slot = max(slot for _, slot in one.traced("checksum"))
    for other in (1, 2):
        one.cluster.inject((other, 1, 0, StateChecksum(slot + 7, 12345)))
    assert one.traced("state_damaged") == []


def machine_with(count: int, **entries: Any) -> StateMachine:
    machine = StateMachine(KeyValueStore(), 10)
    machine.store.data = {f"k{number}": "x" * 100 for number in range(count)} | entries
    return machine


def sum_of(machine: StateMachine) -> int:
    summing = StateSum(machine, 7, 3)
    while not summing.step():
        pass
    return summing.total


def test_checksum_includes_every_entry_and_ignores_order() -> None:
    machine = machine_with(3000)
    total = sum_of(machine)
    machine.store.data = dict(reversed(list(machine.store.data.items())))
    assert sum_of(machine) == total
    machine.store.data["k1500"] = "x" * 99 + "y"
    assert sum_of(machine) != total


def test_checksum_ignores_later_writes() -> None:
    machine = machine_with(12_000)
    total = sum_of(machine)
    summing = StateSum(machine, 7, 3)
    pieces = 1
    while not summing.step():
        machine.store.write(f"k{pieces}", "later")
        pieces += 1
    assert summing.total == total
    assert pieces > 4, "the loop of the agent goes on between them"
