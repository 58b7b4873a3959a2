"""Unix sockets between nodes in virtual time. The boxes run the same checks."""

import subprocess
import sys

import pytest

from nemesis.backend_interface import LinkRule
from nemesis.faults import Fault, fault_params
from tests.harness.backends import unix_neighbours, unix_parity

PROGRAM = (sys.executable, "-S", unix_neighbours.__file__)
COMMAND = (*PROGRAM, "/tmp/unix-neighbours")
NOISE = {"reorder": {"probability": 0.5, "jitter_ns": 10**8}, "drop": {"probability": 0.3}, "duplicate": {}}


def serve(cluster, node):
    cluster.start_command(node, (*COMMAND, "serve", str(node + 1)))
    cluster.advance(1)


def check(cluster, *names):
    cluster.start_command(2, (*COMMAND, *names))
    assert cluster.finish(2) == ["ok"]


def started(new_cluster):
    cluster = new_cluster(nodes=3, shared_unix_sockets=True)
    serve(cluster, 0)
    serve(cluster, 1)
    return cluster


@pytest.mark.slow
def test_checks_hold_on_one_machine(tmp_path_factory):
    directory = tmp_path_factory.mktemp("u")
    command = (*PROGRAM, ".")
    servers = [subprocess.Popen((*command, "serve", n), cwd=directory, stdout=subprocess.PIPE) for n in "12"]
    try:
        assert [server.stdout.readline() for server in servers] == [b"ok\n"] * 2
        subprocess.run((*command, "connections", "datagrams"), cwd=directory, check=True, timeout=600)
    finally:
        for server in servers:
            server.kill()
            server.communicate()


@pytest.mark.slow
def test_noisy_links_lose_nothing_and_replay_exactly(new_cluster):
    digests = set()
    for _ in range(2):
        cluster = started(new_cluster)
        for fault, (kind, given) in enumerate(NOISE.items()):
            params = fault_params(Fault(kind, "all", params=given))
            cluster.simulation.network.links.activate(
                [LinkRule(fault, kind, *link, params) for link in ((2, 1), (1, 2))]
            )
        check(cluster, "connections", "datagrams")
        assert cluster.simulation.network.remove_links(0)["reordered"] > 0
        digests.add(cluster.simulation.finish("")["digest"])
    assert len(digests) == 1


@pytest.mark.slow
def test_partition_crash_and_restart(new_cluster):
    cluster = started(new_cluster)
    cluster.simulation.network.links.activate([LinkRule(0, "partition", 2, 0, {})])
    check(cluster, "n1_is_cut_off")
    cluster.simulation.network.remove_links(0)
    cluster.simulation.cut_power(0, "lost", "1")
    check(cluster, "n1_is_dead")
    serve(cluster, 0)
    check(cluster, "connections")


def test_late_datagram_keeps_the_name_of_its_dead_sender(new_cluster):
    cluster = new_cluster(nodes=3, shared_unix_sockets=True)
    params = fault_params(Fault("delay", "all", params={"delay_ns": 10**9}))
    cluster.simulation.network.links.activate([LinkRule(0, "delay", 2, 0, params)])
    cluster.start_command(0, (*COMMAND, "shows_senders"))
    cluster.advance(1)
    check(cluster, "sends_and_ends")
    assert cluster.finish(0) == ["ended.sock", "ok"]


def test_calls_that_never_succeeded_are_reported(new_cluster):
    cluster = new_cluster(shared_unix_sockets=True)
    script = """
import contextlib, os, socket
late = socket.socket()
socket.socket().connect_ex(("127.0.0.1", 7000))
late.bind(("127.0.0.1", 7000))
late.listen()
for address in (("127.0.0.1", 7000), ("127.0.0.1", 7001), ("10.77.0.99", 80)):
    socket.socket().connect_ex(address)
with contextlib.suppress(OSError):
    socket.socket(socket.AF_UNIX).bind("/usr/agent.sock")
os.mkfifo("pipe")
open("pipe")
"""
    cluster.start_command(0, (sys.executable, "-S", "-c", script))
    cluster.advance(1)
    assert sorted(cluster.simulation.finish("")["failed_calls"]) == [
        "n1: bind to the Unix socket '/usr/agent.sock' failed once (Read-only file system)",
        "n1: connect to 10.77.0.99:80 failed once (Network is unreachable)",
        "n1: connect to 127.0.0.1:7001 failed once (Connection refused)",
        "n1: nobody opened the other end of the named pipe 'pipe'",
    ]


@pytest.mark.slow
def test_generated_conversations_end_as_on_one_machine(new_cluster):
    command = (sys.executable, "-S", unix_parity.__file__, "/parity")
    cluster = new_cluster(nodes=2, shared_unix_sockets=True)
    cluster.start_command(0, (*command, "serve"))
    cluster.advance(1)
    cluster.start_command(1, (*command, "talk", unix_parity.outcomes_on_one_machine()))
    assert cluster.finish(1) == ["ok"]
