"""Multicast and a shared localhost through the switch."""

import os
import random
import sys
from contextlib import closing
from functools import partial
from pathlib import Path

import pytest

from harness.backends.boxes.packets import Packet
from harness.backends.boxes.resets import resets_for
from harness.backends.probe.abilities import abilities
from nemesis.port import LinkRule
from tests.harness.backends import neighbours, unix_neighbours
from tests.harness.backends.boxes.conftest import Echo, Running


def execute(run, number, *words, program=(neighbours.__file__,)):
    node = run.world.cluster.nodes[number]
    run.replace_program(node, sys.executable, "-S", *program, *words)
    while run.world.last_lines(node.name) != ["ok"] and run.world.agents()[number].up:
        run.world.listen(0.02)
    assert "\n".join(run.world.last_lines(node.name)) == "ok"


@pytest.fixture
def cluster(tmp_path, shared_localhost):
    if why := abilities().network or abilities().disks:
        pytest.skip(why)
    run = Running(Echo(), 3, tmp_path, tmp_path / "data", shared_localhost)
    with closing(run.world):
        run.world.start()
        execute(run, 0, "serve", "1")
        execute(run, 1, "serve", "2")
        yield run


@pytest.mark.slow
@pytest.mark.parametrize("shared_localhost", [False])
def test_multicast_between_separate_machines(cluster):
    execute(cluster, 2, "groups", "separate_machines", "node_addresses")
    assert "refused_calls" not in cluster.world.network()


@pytest.mark.slow
@pytest.mark.parametrize("shared_localhost", [True])
def test_shared_localhost_with_faults(cluster):
    execute(cluster, 2, "one_machine", "groups_of_one_machine", "groups", "node_addresses")
    cluster.world.add_links([LinkRule(0, "partition", 2, 0, {})])
    execute(cluster, 2, "n1_is_cut_off")
    assert "contradicted" not in cluster.world.remove_links(0)
    cluster.world.kill([0])
    execute(cluster, 2, "n1_is_dead")
    cluster.world.power_cut([0], "lost", 1)
    execute(cluster, 2, "n1_is_dead")
    execute(cluster, 0, "serve", "1")
    execute(cluster, 2, "n1_is_back")
    assert "refused_calls" not in cluster.world.network()
    if Path("/proc/net/snmp6").exists():
        execute(cluster, 2, "sends_to_ipv6_loopback")
        assert cluster.world.network()["refused_calls"] == ["shared ::1"]


@pytest.mark.slow
@pytest.mark.parametrize("shared_localhost", [True])
def test_unix_sockets_with_faults(cluster):
    directory = f"/tmp/unix-neighbours-{os.getpid()}"
    on_node = partial(execute, cluster, program=(unix_neighbours.__file__, directory))
    on_node(0, "serve", "1")
    on_node(1, "serve", "2")
    on_node(2, "connections", "datagrams")
    client = cluster.world.run_in_clients_box(unix_neighbours.ask_as_client, directory)
    assert client.queue.get(timeout=180) == b"2 1, 1 7"
    assert not Path(directory).exists()
    cluster.world.add_links([LinkRule(0, "partition", 2, 0, {})])
    on_node(2, "n1_is_cut_off")
    assert "contradicted" not in cluster.world.remove_links(0)
    cluster.world.power_cut([0], "lost", 1)
    on_node(2, "n1_is_dead")
    on_node(0, "serve", "1")
    on_node(2, "connections")


def test_replacing_an_address_keeps_the_checksums_right():
    draw = random.Random(1)
    for _ in range(200):
        segment = draw.randbytes(20)
        old, new = (Packet(resets_for(b"\x45" + bytes(11) + draw.randbytes(4) * 2 + segment)[0]) for _ in range(2))
        assert old.with_address_replaced(old.source, new.source).data == new.data


def test_truncated_packet_is_no_error():
    draw = random.Random(1)
    for size in range(60):
        for protocol in (1, 6, 17):
            whole = b"\x45" + bytes(8) + bytes([protocol]) + draw.randbytes(10) + b"\x03" + draw.randbytes(39)
            packet = Packet(whole[:size])
            assert (packet.refused_flow() is not None) == (protocol == 1 and size > 20)
            assert size > 33 or not packet.opens_connection()
