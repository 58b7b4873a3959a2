"""etcd: Raft in Go, from the Debian package ``etcd-server``. Three processes on loopback ports, logs on disk with sync.

One client process talks gRPC to the leader over one connection, as a client library would.
"""

import json
import shutil
import time
import urllib.error
import urllib.request
from pathlib import Path
from typing import Any

from benchmarks.children import Children
from benchmarks.measure import KEYS, VALUE_BYTES, WARM_UP_S, Load, Outcome, outcome
from benchmarks.peers import PeerFailed, free_ports
from benchmarks.peers.grpc_calls import CallFailed, Connection, bytes_field

NODES = 3
START_S = 20.0
ANSWER_S = 10.0
PUT = "/etcdserverpb.KV/Put"
KEY_FIELD = 1
VALUE_FIELD = 2


class Etcd:
    name = "etcd"

    def missing(self) -> str:
        return "" if shutil.which("etcd") else "apt-get install etcd-server"

    def remark(self, load: Load) -> str:
        return "etcd: clients in a separate process, over gRPC to the leader"

    def measure(self, load: Load, directory: Path) -> Outcome:
        ports = free_ports(2 * NODES)
        clients, peers = ports[:NODES], ports[NODES:]
        cluster = ",".join(f"n{index}=http://127.0.0.1:{port}" for index, port in enumerate(peers))
        log = directory / "etcd.log"
        with Children() as children:
            for index in range(NODES):
                client, peer = (f"http://127.0.0.1:{port}" for port in (clients[index], peers[index]))
                options = {
                    "name": f"n{index}",
                    "data-dir": str(directory / f"n{index}"),
                    "listen-client-urls": client,
                    "advertise-client-urls": client,
                    "listen-peer-urls": peer,
                    "initial-advertise-peer-urls": peer,
                    "initial-cluster": cluster,
                    "logger": "zap",
                    "log-level": "error",
                }
                children.start(["etcd", *(f"--{name}={value}" for name, value in options.items())], log)
            try:
                return _closed_loop(_leader_port(clients), load)
            except (CallFailed, TimeoutError, OSError) as error:
                raise PeerFailed(f"etcd: {error}; {log.read_text()[-500:]}") from error


def _closed_loop(port: int, load: Load) -> Outcome:
    connection = Connection(port, PUT)
    connection.settimeout(ANSWER_S)
    sent: dict[int, int] = {}
    latencies: list[int] = []
    count = 0
    now_ns = time.perf_counter_ns()
    begin_ns = now_ns + int(WARM_UP_S * 1e9)
    end_ns = begin_ns + int(load.seconds * 1e9)

    def send() -> None:
        nonlocal count
        count += 1
        key = f"key{count % KEYS}".encode()
        value = str(count).ljust(VALUE_BYTES, ".").encode()
        sent[connection.call(bytes_field(KEY_FIELD, key) + bytes_field(VALUE_FIELD, value))] = now_ns

    try:
        for _ in range(load.outstanding):
            send()
        while now_ns < end_ns:
            connection.flush()
            answered = connection.receive()
            now_ns = time.perf_counter_ns()
            for call in answered:
                sent_ns = sent.pop(call)
                if begin_ns <= now_ns < end_ns:
                    latencies.append(now_ns - sent_ns)
                send()
    finally:
        connection.close()
    return outcome(latencies, load.seconds)


def _leader_port(ports: list[int]) -> int:
    """The leader's client port. Raises TimeoutError."""
    until = time.monotonic() + START_S
    while time.monotonic() < until:
        for port in ports:
            status = _status(port)
            if status and status.get("leader") and status["leader"] == status["header"]["member_id"]:
                return port
        time.sleep(0.1)
    raise TimeoutError(f"no leader within {START_S:g} s")


def _status(port: int) -> dict[str, Any] | None:
    """A node's status, or None if it does not answer."""
    request = urllib.request.Request(f"http://127.0.0.1:{port}/v3/maintenance/status", b"{}")
    try:
        with urllib.request.urlopen(request, timeout=2) as answer:
            status: dict[str, Any] = json.load(answer)
            return status
    except urllib.error.URLError, OSError:
        return None
