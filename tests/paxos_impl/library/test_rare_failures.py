"""Failures that generated runs reach rarely or never."""

import asyncio
import os
import signal
from unittest.mock import Mock

import pytest

from paxos_impl import Cluster, KeyValueStore, OutcomeUnknown
from paxos_impl.library.clients.channel import Channel
from paxos_impl.library.tcp.dialer import Dialer
from paxos_impl.messages import NO_OP, Accept
from paxos_impl.proposer import PATIENCE_TIMEOUTS
from paxos_impl.storage.log import StorageFault
from tests.paxos_impl.library.safety.nodes import Nodes, Till
from tests.processes import wait_until


def test_node_that_cannot_fork_takes_no_unchecked_snapshot_and_keeps_serving(monkeypatch):
    monkeypatch.setattr("paxos_impl.library.safety.snapshots.QUICK_NS", -(10**9))
    monkeypatch.setattr("paxos_impl.library.safety.snapshots.Forked", Mock(side_effect=OSError("no memory")))
    nodes = Nodes(Till, snapshot_every=2)
    assert [nodes.call("add", 1) for _ in range(4)] == [1, 2, 3, 4]
    assert "no memory" in nodes.events("checkpoint_failed")[0]
    assert not nodes.events("snapshot")


def test_unknown_name_counts_as_failed_only_after_many_lookups():
    dialer = Dialer(Mock(resolve=Mock(side_effect=OSError("unknown name"))))
    assert dialer.next_target() is None
    assert not dialer.has_failed_to_resolve()
    for _ in range(50):
        dialer.next_target()
    assert dialer.has_failed_to_resolve()


@pytest.mark.slow
def test_interrupted_async_call_has_an_unknown_outcome_and_the_client_goes_on(monkeypatch):
    async def use(client):
        await client.call("write", "kept", "value")
        with monkeypatch.context() as patch:
            patch.setattr(Channel, "step", Mock(side_effect=MemoryError))
            with pytest.raises(OutcomeUnknown, match="interrupted"):
                await client.call("write", "other", "value")
        async with client:
            return await client.call("read", "kept")

    with Cluster(KeyValueStore, 1) as cluster:
        assert asyncio.run(use(cluster.async_client(60))) == "value"


@pytest.mark.slow
def test_paused_node_catches_up_after_its_queue_was_full():
    with Cluster(KeyValueStore) as cluster, cluster.client(60) as client:
        os.kill(cluster.processes["r2"].pid, signal.SIGSTOP)
        for _ in range(150):
            client.call("write", "key", "v" * 60_000)
        os.kill(cluster.processes["r2"].pid, signal.SIGCONT)
        wait_until(lambda: all(node.lag == 0 for node in cluster.status().nodes), "r2 has caught up")


def test_disk_error_at_either_end_of_a_sync_stops_the_node(monkeypatch):
    nodes = Nodes(Till)
    monkeypatch.setattr(nodes.node(0).log, "begin_sync", Mock(side_effect=OSError("bad sector")))
    with pytest.raises(StorageFault, match="bad sector"):
        nodes.node(0).begin_sync()
    with pytest.raises(StorageFault, match="bad sector"):
        nodes.node(1).fail_sync(OSError("bad sector"))


def test_readmitted_node_votes_only_from_the_slot_of_its_readmission():
    nodes = Nodes(Till)
    leader = nodes.leader()
    follower = (leader + 1) % 3
    acceptor = nodes.agent(follower).acceptor
    acceptor.context.votes_from = 10
    for slot in (9, 10):
        acceptor.on_accept(leader, Accept(nodes.agent(leader).proposer.leadership.ballot, slot, NO_OP, 0))
    assert acceptor.votes.keys() & {9, 10} == {10}


def test_leaders_catch_up_is_stalled_only_after_a_while_without_progress():
    nodes = Nodes(Till)
    leader = nodes.agent(nodes.leader())
    leader.proposer.slots.commit += 5
    leader.learner.catch_up.progress_ns = leader.context.now_ns
    leader.context.now_ns += PATIENCE_TIMEOUTS * leader.context.config.election_timeout_ns - 1
    assert not leader.proposer.is_catch_up_stalled()
    leader.context.now_ns += 1
    assert leader.proposer.is_catch_up_stalled()
