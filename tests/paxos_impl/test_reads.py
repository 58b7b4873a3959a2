"""Reads by index: the leader answers from its state, when a quorum has confirmed that it still leads."""

from typing import Any

import pytest

from nemesis.plan import Cluster
from paxos_impl.messages import Accept, Accepted, Command, Heartbeat, HeartbeatReply, Reply

HEARTBEAT_NS, ELECTION_NS = 20_000_000, 100_000_000


@pytest.fixture
def cluster(hand_cluster: Any, client: int) -> Any:
    """Replica 0 leads, and "k" is "old"."""
    made = hand_cluster(reads="index")
    made.start()
    made.elect(0)
    made.session = made.open(0, client)
    made.request(0, Command(client, 1, made.session, "write", "k", "old"))
    made.quiet()
    made.replies.clear()
    return made


def read(cluster: Any, client: int, seq: int, agent: int = 0) -> None:
    cluster.request(agent, Command(client, seq, cluster.session, "read", "k"))


def answers(cluster: Any) -> list[tuple[int, str, Any]]:
    """The replies to the clients."""
    cluster.deliver(kind=Reply)
    return [(one.seq, one.status, one.result) for one in cluster.replies]


def test_a_read_takes_no_slot(cluster: Any, client: int) -> None:
    slots = cluster.agent(0).proposer.slots.next_slot
    read(cluster, client, 2)
    assert answers(cluster) == [], "a quorum must answer first"
    cluster.quiet()
    assert answers(cluster) == [(2, "ok", "old")]
    assert cluster.agent(0).proposer.slots.next_slot == slots
    assert cluster.violations == []


def test_reads_that_wait_share_one_heartbeat(cluster: Any, client: int) -> None:
    read(cluster, client, 2)
    for other in range(1, 5):
        read(cluster, client + other, 2)
    assert len(cluster.under_way(kind=Heartbeat)) == 2, "one to each other replica"
    cluster.quiet()
    assert len(cluster.replies) == 5
    beats = cluster.agent(0).proposer.followers.beat
    assert beats == cluster.agent(1).proposer.followers.beat + 3, (
        "the first heartbeat, that of the first read, that of all others"
    )


def test_answer_to_an_earlier_heartbeat_does_not_confirm_a_read(cluster: Any, client: int) -> None:
    cluster.fire(0, "heartbeat")
    cluster.deliver(kind=Heartbeat)
    late = cluster.lose(kind=HeartbeatReply)
    assert len(late) == 2
    read(cluster, client, 2)
    cluster.lose(kind=Heartbeat)
    for packet in late:
        cluster.inject(packet)
    assert answers(cluster) == []


def test_votes_for_a_later_proposal_confirm_a_read(cluster: Any, client: int) -> None:
    read(cluster, client, 2)
    cluster.lose(kind=Heartbeat)
    cluster.request(0, Command(client + 1, 0, 0, "open", ""))
    cluster.deliver(kind=Accept)
    assert cluster.deliver(kind=Accepted)
    assert (2, "ok", "old") in answers(cluster)


def test_a_deposed_leader_refuses_its_reads(cluster: Any, client: int) -> None:
    cluster.cut = {(0, 1), (0, 2), (1, 0), (2, 0)}
    cluster.elect(1)
    cluster.request(1, Command(client + 1, 0, 0, "open", ""))
    cluster.quiet()
    read(cluster, client, 2)
    cluster.quiet()
    assert [one for one in answers(cluster) if one[0] == 2] == []
    cluster.cut = set()
    cluster.pass_time(HEARTBEAT_NS)
    assert [one for one in answers(cluster) if one[0] == 2] == [(2, "not_leader", None)]


def test_new_leader_applies_inherited_slots_before_answering_reads(cluster: Any, client: int) -> None:
    """Replica 0 has answered a write that replica 1 has voted for but does not know as chosen."""
    cluster.cut = {(0, 2), (2, 0)}
    cluster.request(0, Command(client, 2, cluster.session, "write", "k", "new"))
    cluster.deliver(kind=Accept)
    cluster.deliver(kind=Accepted)
    assert answers(cluster) == [(2, "ok", None)]
    cluster.kill(0)
    cluster.wire.clear()
    cluster.now_ns += 2 * ELECTION_NS
    cluster.fire(1, "election")
    while cluster.agent(1).proposer.leadership.state != "leading":
        cluster.deliver()
    accepts = cluster.lose(kind=Accept)
    read(cluster, client, 3, agent=1)
    cluster.quiet()
    assert len(answers(cluster)) == 1, "still leading, but the state may be old"
    for packet in accepts:
        cluster.inject(packet)
    cluster.quiet()
    assert answers(cluster)[-1] == (3, "ok", "new")


def test_read_waits_for_its_clients_writes(cluster: Any, client: int) -> None:
    """The client has given up its write and reads."""
    cluster.request(0, Command(client, 2, cluster.session, "write", "k", "new"))
    read(cluster, client, 3)
    cluster.quiet()
    assert answers(cluster) == [(2, "ok", None), (3, "ok", "new")]


def test_retried_read_is_ignored_and_a_newer_read_replaces_it(cluster: Any, client: int) -> None:
    for seq in (2, 2, 3, 2):
        read(cluster, client, seq)
    assert len(cluster.agent(0).proposer.read_only.waiting) == 1
    cluster.quiet()
    assert answers(cluster) == [(3, "ok", "old")]
    read(cluster, client, 3)
    cluster.quiet()
    assert answers(cluster) == [(3, "ok", "old")] * 2, "its answer was lost, and it is read again"


def test_waiting_reads_are_bounded(hand_cluster: Any, client: int) -> None:
    cluster = hand_cluster(reads="index", queue_commands=1, window=1, batch_commands=1)
    cluster.start()
    cluster.elect(0)
    cluster.session = 1
    for other in range(3):
        read(cluster, client + other, 1)
    assert answers(cluster) == [(1, "busy", None)]


def test_read_inside_a_multi_op_takes_a_slot(cluster: Any, client: int) -> None:
    slots = cluster.agent(0).proposer.slots.next_slot
    cluster.request(0, Command(client, 2, cluster.session, "multi", "", [[["read", "k", None]], []], []))
    cluster.quiet()
    assert answers(cluster) == [(2, "ok", [True, ["old"]])]
    assert cluster.agent(0).proposer.slots.next_slot == slots + 1


def test_single_node_cluster_answers_reads_at_once(hand_cluster: Any, client: int) -> None:
    cluster = hand_cluster(Cluster(nodes=1), reads="index")
    cluster.start()
    cluster.elect(0)
    cluster.session = cluster.open(0, client)
    read(cluster, client, 1)
    assert answers(cluster)[-1] == (1, "ok", None)
