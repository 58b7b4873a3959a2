"""Failures of the machine or the application, which no injected fault causes."""

import asyncio
from unittest.mock import Mock

import pytest

from paxos_impl import Cluster, KeyValueStore, OutcomeUnknown
from paxos_impl.process.clients.channel import Channel
from paxos_impl.process.tcp.dialer import Dialer
from tests.paxos_impl.process.safety.nodes import Nodes, Till


def test_node_that_cannot_fork_takes_no_unchecked_snapshot_and_keeps_serving(monkeypatch):
    monkeypatch.setattr("paxos_impl.process.safety.snapshots.SMALL_STATE_BYTES", -1)
    monkeypatch.setattr("paxos_impl.process.safety.snapshots.Forked", Mock(side_effect=OSError("no memory")))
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
