"""Multicast and a shared localhost in virtual time. The boxes run the same checks on Linux."""

import json
import sys

import pytest

from harness.record.wire import WIRE
from nemesis.backend_interface import LinkRule
from tests.harness.backends import neighbours

COMMAND = (sys.executable, "-S", neighbours.__file__)


def serve(cluster, node):
    cluster.start_command(node, (*COMMAND, "serve", str(node + 1)))
    cluster.advance(1)


def check(cluster, *names):
    cluster.start_command(2, (*COMMAND, *names))
    assert cluster.finish(2) == ["ok"]


@pytest.fixture
def started(new_cluster):
    def start(shared_localhost):
        cluster = new_cluster(nodes=3, shared_localhost=shared_localhost)
        serve(cluster, 0)
        serve(cluster, 1)
        return cluster

    return start


@pytest.mark.slow
def test_multicast_between_separate_machines(started):
    check(started(False), "groups", "separate_machines", "node_addresses")


@pytest.mark.slow
def test_shared_localhost(started):
    check(started(True), "one_machine", "groups_of_one_machine", "groups", "node_addresses")


@pytest.mark.slow
def test_each_copy_has_its_own_fate_and_record(started):
    cluster = started(True)
    cluster.simulation.network.links.activate([LinkRule(0, "partition", 2, 0, {})])
    check(cluster, "n1_is_cut_off")
    cluster.simulation.finish(data="")
    rows = map(json.loads, (cluster.directory / WIRE).read_text().splitlines())
    fates = [(target, arrival is not None) for _, _, arrival, source, target, *_ in rows if source == "n3"]
    assert fates == [("n1", False), ("n2", True)] * 2


@pytest.mark.slow
def test_port_of_dead_node_refuses(started):
    cluster = started(True)
    cluster.simulation.cut_power(0, "lost", "")
    check(cluster, "n1_is_dead")
    serve(cluster, 0)
    check(cluster, "n1_is_back")


@pytest.mark.slow
def test_ipv6_is_shared_but_a_numeric_node_address_is_not(new_cluster):
    cluster = new_cluster(shared_localhost=True)
    listen = "server = socket.socket(socket.AF_INET6); server.bind(('::', PORT)); server.listen()"
    cluster.start(1, "execute", listen, "print(server.accept()[1][0])")
    to_itself = "time.sleep(1); print(errno.errorcode[socket.socket().connect_ex((N1, PORT))])"
    to_loopback = "socket.socket(socket.AF_INET6).connect(('::1', PORT))"
    assert cluster.run(0, "execute", to_itself, to_loopback) == ["ECONNREFUSED"]
    assert cluster.finish(1) == ["::1"]
