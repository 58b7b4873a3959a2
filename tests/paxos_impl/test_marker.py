"""The marker: how a node detects that it has lost durable data, and what it does then."""

from typing import Any

import pytest

from harness.paxos.backends.simulated.disk import SimulatedDisk
from paxos_impl.messages import Accepted, Command, HeartbeatReply, PreVote, PreVoteReply, Promise
from paxos_impl.storage.marker import FIRST_MARKER, Marker

ELECTION_NS = 100_000_000


def opened(disk: SimulatedDisk, incarnation: int, end: int = 0) -> Marker:
    marker = Marker(disk, incarnation)
    marker.open()
    marker.compare(end)
    return marker


def test_new_disk_is_not_mistaken_for_a_lost_one() -> None:
    disk = SimulatedDisk()
    disk.initialise()
    assert opened(disk, 1).forgot == ""


def test_empty_disk_is_detected_as_lost_across_restarts() -> None:
    disk = SimulatedDisk()
    assert opened(disk, 4).forgot == "its disk is empty"
    assert disk.names() == ["marker-4"]
    assert opened(disk, 5).forgot == "it has forgotten what it did before its incarnation 4"


def test_the_log_of_an_earlier_release_gets_a_marker() -> None:
    disk = SimulatedDisk()
    disk.create("log-00000000")
    assert opened(disk, 3, end=500).forgot == ""
    assert FIRST_MARKER in disk.names()


@pytest.mark.parametrize(("end", "forgot"), [(299, True), (300, False), (301, False)])
def test_log_shorter_than_the_marker_counts_as_data_loss(end: int, forgot: bool) -> None:
    disk = SimulatedDisk()
    disk.initialise()
    marker = opened(disk, 1)
    for durable in (100, 300):
        marker.note(durable)
    assert bool(opened(disk, 2, end).forgot) == forgot


@pytest.mark.parametrize("tail", [b"400 40", b"400 4000\n", b"\x00" * 20, b"\n\n", b"\xff\xfe 1"])
def test_damaged_marker_line_is_ignored(tail: bytes) -> None:
    disk = SimulatedDisk()
    disk.initialise()
    opened(disk, 1).note(300)
    disk.append(FIRST_MARKER, tail)
    assert opened(disk, 2, 300).durable == 300


def test_marker_file_size_is_bounded() -> None:
    disk = SimulatedDisk()
    disk.initialise()
    marker = opened(disk, 1)
    for durable in range(1, 10_000):
        marker.note(durable)
    assert len(disk.read(FIRST_MARKER)) < 100_000
    assert opened(disk, 2, 9999).durable == 9999


def test_failed_marker_write_on_a_full_disk_does_not_break_later_writes() -> None:
    disk = SimulatedDisk()
    disk.initialise()
    marker = opened(disk, 1)
    marker.note(300)
    disk.full = True
    marker.note(400)
    disk.full = False
    marker.note(500)
    marker.note(600)
    assert opened(disk, 2, 600).durable == 600


def test_a_replica_that_lost_its_disk_abstains_and_the_others_continue(hand_cluster: Any, client: int) -> None:
    cluster = hand_cluster(founded=True)
    cluster.start()
    cluster.elect(0)
    session = cluster.open(0, client)
    cluster.lose_disk(1)
    begun = len(cluster.trace)
    cluster.start(1)
    cluster.request(0, Command(client, 1, session, "write", "k", "v"))
    assert not cluster.under_way(source=1)
    cluster.quiet()
    cluster.pass_time(ELECTION_NS)
    assert not [kind for agent, kind, *_ in cluster.trace[begun:] if agent == 1 and kind in ("promised", "accepted")]
    assert cluster.agent(1).learner.machine.store.data == {"k": "v"}, "it still learns"
    assert cluster.violations == []


def test_replica_that_lost_its_disk_answers_no_protocol_messages(hand_cluster: Any, client: int) -> None:
    cluster = hand_cluster(founded=True)
    cluster.start()
    cluster.elect(0)
    cluster.lose_disk(1)
    cluster.start(1)
    cluster.now_ns += 3 * ELECTION_NS
    cluster.fire(1, "election")
    assert not cluster.under_way(kind=PreVote)
    cluster.fire(2, "election")
    said: list[Any] = []
    for _ in range(20):
        said += cluster.under_way(source=1)
        cluster.deliver()
    assert not [one for one in said if isinstance(one.message, Promise | Accepted | PreVoteReply | HeartbeatReply)]
    assert cluster.agent(2).proposer.leadership.state == "leading", "the others are a quorum"
