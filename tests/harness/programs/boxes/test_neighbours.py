"""Multicast and a shared localhost through the switch.

n1 and n2 run echo servers. The sockets must be used inside a box, so n3 runs the checks: a word such as ``n1_is_dead``
names a function in ``neighbours.py`` or ``unix_neighbours.py``, and n3 prints "ok" if its assertions hold.
"""

import os
import random
import sys
from contextlib import closing
from functools import partial
from pathlib import Path

import pytest

from harness.backends.probe.abilities import abilities
from harness.programs.boxes.packets import Packet
from harness.programs.boxes.resets import resets_for
from nemesis.backend_interface import LinkRule
from tests.harness.backends import neighbours, unix_neighbours, unix_parity
from tests.harness.programs.boxes.conftest import Echo, Running
from tests.processes import wait_until


def output_of(run, name, *arguments, program=(neighbours.__file__,)):
    """Run the program on a node until it prints "ok" or exits. Returns its output, which may be a traceback."""
    node = next(node for node in run.backend.cluster.nodes if node.name == name)
    run.replace_program(node, sys.executable, "-S", *program, *arguments)

    def has_finished():
        run.backend.listen(0.02)
        return run.backend.last_lines(name) == ["ok"] or not run.backend.agents()[node.number].up

    wait_until(has_finished, f"{name} had finished {arguments}")
    return "\n".join(run.backend.last_lines(name))


@pytest.fixture
def cluster(tmp_path, shared_localhost):
    if why := abilities().network or abilities().disks:
        pytest.skip(why)
    run = Running(Echo(), 3, tmp_path, tmp_path / "data", shared_localhost)
    with closing(run.backend):
        run.backend.start()
        assert output_of(run, "n1", "serve", "1") == "ok"
        assert output_of(run, "n2", "serve", "2") == "ok"
        yield run


@pytest.mark.slow
@pytest.mark.parametrize("shared_localhost", [False])
def test_multicast_between_separate_machines(cluster):
    assert output_of(cluster, "n3", "groups", "separate_machines", "node_addresses") == "ok"
    assert "refused_calls" not in cluster.backend.network()


@pytest.mark.slow
@pytest.mark.parametrize("shared_localhost", [True])
def test_shared_localhost_with_faults(cluster):
    assert output_of(cluster, "n3", "one_machine", "groups_of_one_machine", "groups", "node_addresses") == "ok"
    cluster.backend.add_links([LinkRule(0, "partition", 2, 0, {})])
    assert output_of(cluster, "n3", "n1_is_cut_off") == "ok"
    assert "contradicted" not in cluster.backend.remove_links(0)
    cluster.backend.kill([0])
    assert output_of(cluster, "n3", "n1_is_dead") == "ok"
    cluster.backend.power_cut([0], "lost", 1)
    assert output_of(cluster, "n3", "n1_is_dead") == "ok"
    assert output_of(cluster, "n1", "serve", "1") == "ok"
    assert output_of(cluster, "n3", "n1_is_back") == "ok"
    assert "refused_calls" not in cluster.backend.network()
    if Path("/proc/net/snmp6").exists():
        assert output_of(cluster, "n3", "sends_to_ipv6_loopback") == "ok"
        assert cluster.backend.network()["refused_calls"] == ["shared ::1"]


@pytest.mark.slow
@pytest.mark.parametrize("shared_localhost", [True])
def test_unix_sockets_with_faults(cluster):
    directory = f"/tmp/unix-neighbours-{os.getpid()}"
    unix_output_of = partial(output_of, cluster, program=(unix_neighbours.__file__, directory))
    assert unix_output_of("n1", "serve", "1") == "ok"
    assert unix_output_of("n2", "serve", "2") == "ok"
    assert unix_output_of("n3", "connections", "datagrams") == "ok"
    client = cluster.backend.run_in_clients_box(unix_neighbours.ask_as_client, directory)
    assert client.queue.get(timeout=180) == b"2 1, 1 7"
    assert not Path(directory).exists()
    cluster.backend.add_links([LinkRule(0, "partition", 2, 0, {})])
    assert unix_output_of("n3", "n1_is_cut_off") == "ok"
    assert "contradicted" not in cluster.backend.remove_links(0)
    cluster.backend.power_cut([0], "lost", 1)
    assert unix_output_of("n3", "n1_is_dead") == "ok"
    assert unix_output_of("n1", "serve", "1") == "ok"
    assert unix_output_of("n3", "connections") == "ok"


@pytest.mark.slow
@pytest.mark.parametrize("shared_localhost", [True])
def test_generated_conversations_over_unix_sockets_end_as_on_one_machine(cluster):
    parity_output_of = partial(output_of, cluster, program=(unix_parity.__file__, "/parity"))
    assert parity_output_of("n1", "serve") == "ok"
    assert parity_output_of("n2", "talk", unix_parity.outcomes_on_one_machine()) == "ok"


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
