"""Each file call fails in turn. A node must tolerate that or stop with ``StorageFault``, and recover afterwards."""

import errno
import math
from contextlib import suppress

import pytest

from paxos_impl.messages import Command
from paxos_impl.storage.files import Files
from paxos_impl.storage.log import StorageFault

ELECTION_NS = 100_000_000
FOLLOWER = 1


class FailingDisk:
    def __init__(self, disk, first, count):
        self.disk = disk
        self.first = first
        self.count = count
        self.calls = []

    def __getattr__(self, name):
        if name in vars(Files):
            self.calls.append(name)
            if self.first < len(self.calls) <= self.first + self.count:
                raise OSError(errno.EIO, f"{name} has failed")
        return getattr(self.disk, name)


def write_and_rejoin(cluster, client):
    cluster.start(0, 2)
    cluster.elect(0)
    cluster.start(FOLLOWER)
    session = cluster.open(0, client)
    for serial in range(1, 7):
        cluster.request(0, Command(client, serial, session, "write", "k", str(serial)))
        cluster.quiet()
    cluster.power_cut(FOLLOWER)
    cluster.start(FOLLOWER)
    cluster.lose_disk(FOLLOWER)
    cluster.start(FOLLOWER)
    cluster.pass_time(4 * ELECTION_NS)


@pytest.mark.parametrize("count", [1, 2, math.inf])
def test_node_survives_an_error_at_each_file_call(hand_cluster, client, count):
    def run(first):
        cluster = hand_cluster(founded=True, by_decree=True, window=2, snapshot_every=3)
        disk = cluster.disks[FOLLOWER] = FailingDisk(cluster.disks[FOLLOWER], first, count)
        with suppress(StorageFault):
            write_and_rejoin(cluster, client)
        return cluster, disk

    healthy, recorded = run(math.inf)
    assert "rejoined" in {kind for _, kind, *_ in healthy.trace}
    assert {"create", "rename", "remove"} <= set(recorded.calls)

    for first in range(len(recorded.calls)):
        cluster, disk = run(first)
        disk.count = 0
        cluster.kill(FOLLOWER)
        cluster.start(FOLLOWER)
        cluster.pass_time(6 * ELECTION_NS)
        assert not cluster.node(FOLLOWER).context.forgot, first
        assert cluster.agent(FOLLOWER).state_digest() == cluster.agent(0).state_digest(), first
        assert cluster.violations == [], first
