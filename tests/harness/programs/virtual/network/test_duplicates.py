"""The record says that a duplicated datagram has arrived if, and only if, one of its copies has."""

from math import inf

import pytest

from harness.record.arrivals import read_transmissions
from nemesis.backend_interface import LinkRule
from nemesis.plan import SECOND

pytestmark = pytest.mark.slow
SENT = 40
OPEN = "peer = socket.socket(type=socket.SOCK_DGRAM)"
BIND = "peer.bind(('', PORT))"
WAIT = "time.sleep(1.5)"
SEND = f"for n in range({SENT}): time.sleep(0.01); peer.sendto(b'%d' % n, (N1, PORT))"
READ = "import select\nwhile select.select([peer], [], [], 5)[0]: print(int(peer.recv(9)))"
RECEIVERS = {
    "closed port": (OPEN, WAIT, BIND, READ),
    "full buffer": (OPEN, "peer.setsockopt(1, socket.SO_RCVBUF, 1)", BIND, WAIT, READ),
    "partition": (OPEN, BIND, READ),
}


@pytest.mark.parametrize(
    ("obstacle", "follows_steps"),
    [("closed port", False), ("closed port", True), ("full buffer", False), ("full buffer", True), ("partition", True)],
)
def test_copy_that_comes_after_an_obstacle_counts(cluster, obstacle, follows_steps):
    network = cluster.simulation.network
    if follows_steps:
        cluster.simulation.follow_steps({})
    network.links.activate([LinkRule(0, "duplicate", 1, 0, {"probability": 1.0, "jitter_ns": 3 * SECOND, "limit": 0})])
    if obstacle == "partition":
        network.links.activate([LinkRule(1, "partition", 1, 0, {"in_flight": "lost", "spread_ns": 0, "window_ns": 0})])
    cluster.start(0, "execute", *RECEIVERS[obstacle])
    cluster.start(1, "execute", OPEN, SEND)
    cluster.advance(1.5)
    if obstacle == "partition":
        network.remove_links(1)
    received = set(cluster.finish(0))
    cluster.simulation.finish("")
    recorded = {one.preview for one in read_transmissions(cluster.directory, 0) if one.arrived_ns < inf}
    assert SENT / 4 < len(received) < SENT
    assert recorded == received
