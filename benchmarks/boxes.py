"""The overhead of boxes: etcd in boxes and on loopback, the CPU that the harness uses, and a network round trip.

Each variant has three etcd nodes and the same client. On loopback the nodes sync to this machine's disk or to memory.
In boxes they sync to the simulated disk, which does not wait for the real one.
"""

import json
import os
import shutil
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import psutil

from benchmarks.children import Children
from benchmarks.measure import VALUE_BYTES, Report, Table
from benchmarks.peers import PeerFailed
from benchmarks.peers.etcd import ANSWER_S, KEY_FIELD, PUT, VALUE_FIELD
from benchmarks.peers.grpc_calls import CallFailed, Connection, bytes_field
from harness.backends.probe.abilities import why_no_boxes
from harness.programs.boxes.backend import BoxesBackend
from harness.systems.bundled.etcd import Etcd
from harness.systems.bundled.etcd_gateway import CLIENTS
from harness.systems.system import Cluster, Node
from nemesis.backend_interface import LinkRule
from nemesis.faults.messages import CLIENTS as CLIENTS_END
from nemesis.plan import Cluster as PlannedCluster
from nemesis.plan import Plan
from paxos_impl.ipc.seq_queue import SeqQueue

RATE = 1000
"""Puts per second while the harness's processor time is measured."""
NODES = 3
ROUND_TRIP_BYTES = 100
ECHO_PORT = 7000
START_S = 30.0
BOXES = "boxes"


def report(quick: bool, say: Callable[[str], None]) -> Report:
    if missing := why_no_boxes():
        raise PeerFailed(f"no boxes on this machine: {missing}")
    if shutil.which("etcd") is None and Etcd().missing:
        raise PeerFailed(f"etcd is missing: {Etcd().missing}")
    turns, puts, seconds = (2, 100, 1.0) if quick else (12, 100, 5.0)
    locations = {"loopback, disk": "/var/tmp", "loopback, memory": "/dev/shm", BOXES: ""}
    measured: dict[str, dict[str, float]] = {}
    times: dict[str, list[float]] = {name: [] for name in locations}
    with ExitStack() as stack:
        clusters: dict[str, _LoadedCluster] = {}
        for name, location in locations.items():
            say(f"etcd: {name}")
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=location or None)))
            cluster = _on_loopback(folder, network=len(clusters) + 1) if location else _in_boxes(folder)
            clusters[name], ready_s = stack.enter_context(cluster)
            measured[name] = {"ready_s": ready_s}
        say("puts, in turns")
        for turn in range(turns):
            order = reversed(locations) if turn % 2 else locations
            for name in order:
                times[name] += clusters[name].put_latencies_ms(puts)
        for name in locations:
            say(f"{RATE} puts a second: {name}")
            found = sorted(times[name])
            latencies = {"p50_ms": statistics.median(found), "p99_ms": found[len(found) * 99 // 100]}
            measured[name] |= latencies | clusters[name].at_fixed_rate(seconds)
    rows = [
        (
            name,
            f"{found['ready_s']:.1f}",
            f"{found['p50_ms']:.2f}",
            f"{found['p99_ms']:.2f}",
            f"{found['answered_per_s']:.0f}",
            f"{found['harness_cores']:.2f}" if "harness_cores" in found else "",
        )
        for name, found in measured.items()
    ]
    say("round trips")
    trip_count = 2000 if quick else 10_000
    trips = {"off": _round_trips(trip_count, fault=False), "on": _round_trips(trip_count, fault=True)}
    ratio = measured[BOXES]["p50_ms"] / measured["loopback, disk"]["p50_ms"]
    return Report(
        (
            Table(
                "etcd, three nodes",
                ("where", "ready s", "put p50 ms", "put p99 ms", f"of {RATE} puts/s", "cores used by the harness"),
                tuple(rows),
                (
                    f"a put in boxes takes {ratio:.2f} times as long as on loopback with this machine's disk",
                    "the three clusters run at the same time, and single puts alternate between them",
                ),
            ),
            Table(
                "a round trip between two boxes, 100 bytes over UDP",
                ("link faults", "p50 µs", "p99 µs"),
                tuple((name, f"{trip['p50_us']:.0f}", f"{trip['p99_us']:.0f}") for name, trip in trips.items()),
                ("while a link fault is active, every packet passes through the harness",),
            ),
        ),
        {"etcd": measured, "ratio": ratio, "round_trip": trips},
    )


class _LoadedCluster:
    """Controls the client of a cluster. ``harness`` lists the helper processes whose processor time is counted."""

    def __init__(self, client: SeqQueue, harness: list[psutil.Process] | None = None) -> None:
        self.client = client
        self.harness = harness

    def put_latencies_ms(self, count: int) -> list[float]:
        """Send ``count`` puts, one at a time."""
        times: list[float] = self._ask({"puts": count})["times"]
        return times

    def at_fixed_rate(self, seconds: float) -> dict[str, float]:
        """Send ``RATE`` puts per second. Returns the rate of replies, and the cores that the harness used meanwhile."""
        before_s = self._processor_s()
        found: dict[str, float] = self._ask({"seconds": seconds})
        if self.harness is None:
            return found
        return {**found, "harness_cores": (self._processor_s() - before_s) / seconds}

    def _processor_s(self) -> float:
        return sum(sum(one.cpu_times()[:2]) for one in self.harness or ())

    def _ask(self, order: dict[str, float]) -> dict[str, Any]:
        self.client.put(json.dumps(order).encode())
        found: dict[str, Any] = json.loads(self.client.get(timeout=120))
        return found


@contextmanager
def _on_loopback(folder: Path, network: int) -> Iterator[tuple[_LoadedCluster, float]]:
    cluster = Cluster(tuple(Node(f"n{n + 1}", n, f"127.0.{network}.{n + 1}", folder / str(n)) for n in range(NODES)))
    began = time.monotonic()
    with Children() as children:
        for node in cluster.nodes:
            node.folder.mkdir()
            children.start(Etcd().command(node, cluster), folder / "log", stdout=subprocess.DEVNULL)
        near, far = SeqQueue.pair()
        client = os.fork()
        if client == 0:
            near.close()
            try:
                puts(far, [node.address for node in cluster.nodes])
            finally:
                os._exit(0)
        far.close()
        try:
            near.get(timeout=START_S)
            yield _LoadedCluster(near), time.monotonic() - began
        finally:
            near.close()
            os.waitpid(client, 0)


@contextmanager
def _in_boxes(folder: Path) -> Iterator[tuple[_LoadedCluster, float]]:
    plan = Plan(cluster=PlannedCluster(deployment="system", nodes=NODES))
    boxes = BoxesBackend(plan, Etcd(), folder, folder / "data", lambda *_: None)
    began = time.monotonic()
    try:
        boxes.start()
        client = boxes.run_in_clients_box(puts, [node.address for node in boxes.cluster.nodes])
        client.queue.get(timeout=START_S)
        yield _LoadedCluster(client.queue, _harness_processes()), time.monotonic() - began
    finally:
        boxes.close()


def _harness_processes() -> list[psutil.Process]:
    below = psutil.Process().children(recursive=True)
    return [one for one in below if one.name().startswith(("supervisor", "switch", "disk", "node"))]


def puts(orders: SeqQueue, addresses: list[str]) -> None:
    """The client process. It reports when etcd is ready, and then executes the commands from ``orders``."""
    until = time.monotonic() + START_S
    while True:
        try:
            connection = Connection(CLIENTS, PUT, addresses[0])
            connection.settimeout(ANSWER_S)
            _put(connection, 0)
            break
        except OSError, CallFailed:
            if time.monotonic() > until:
                raise
            time.sleep(0.02)
    orders.put(b"ready")
    while True:
        try:
            order = json.loads(orders.get())
        except EOFError:
            return
        found: dict[str, Any] = (
            _sequentially(connection, order["puts"])
            if "puts" in order
            else _at_fixed_rate(connection, order["seconds"])
        )
        orders.put(json.dumps(found).encode())


def _message(number: int) -> bytes:
    return bytes_field(KEY_FIELD, b"key%d" % (number % 64)) + bytes_field(VALUE_FIELD, b"v" * VALUE_BYTES)


def _put(connection: Connection, number: int) -> None:
    connection.call(_message(number))
    connection.flush()
    while not connection.receive():
        connection.flush()


def _sequentially(connection: Connection, count: int) -> dict[str, list[float]]:
    times = []
    for number in range(count):
        began = time.perf_counter()
        _put(connection, number)
        times.append(round((time.perf_counter() - began) * 1000, 4))
    return {"times": times}


def _at_fixed_rate(connection: Connection, seconds: float) -> dict[str, float]:
    """Every 5 ms, send the calls that are due, without waiting for replies."""
    connection.settimeout(0.005)
    began = time.perf_counter()
    sent = answered = 0
    while (now := time.perf_counter() - began) < seconds:
        while sent < now * RATE:
            connection.call(_message(sent))
            sent += 1
        connection.flush()
        try:
            answered += len(connection.receive())
        except TimeoutError:
            continue
    connection.settimeout(ANSWER_S)
    while answered < sent:
        connection.flush()
        answered += len(connection.receive())
    return {"answered_per_s": answered / (time.perf_counter() - began)}


def _round_trips(count: int, fault: bool) -> dict[str, float]:
    """Time UDP round trips from the clients' box to an echo node.

    With ``fault``, a link fault that drops nothing is active.
    """

    class Echo(Etcd):
        def command(self, node: Node, cluster: Cluster) -> list[str]:
            code = (
                "import socket; s = socket.socket(type=socket.SOCK_DGRAM); "
                f"s.bind(('{node.address}', {ECHO_PORT}))\nwhile True: s.sendto(*s.recvfrom(2000))"
            )
            return [sys.executable, "-S", "-c", code]

    with tempfile.TemporaryDirectory() as folder:
        plan = Plan(cluster=PlannedCluster(deployment="system", nodes=1))
        boxes = BoxesBackend(plan, Echo(), Path(folder), Path(folder) / "data", lambda *_: None)
        try:
            boxes.start()
            if fault:
                boxes.add_links([LinkRule(0, "drop", CLIENTS_END, 0, {"probability": 0.0, "limit": 0})])
            found: dict[str, float] = json.loads(
                boxes.run_in_clients_box(trips, boxes.cluster.nodes[0].address, count).queue.get(timeout=120)
            )
        finally:
            boxes.close()
    return found


def trips(answer: SeqQueue, address: str, count: int) -> None:
    times: list[float] = []
    with socket.socket(type=socket.SOCK_DGRAM) as connection:
        connection.connect((address, ECHO_PORT))
        connection.settimeout(0.1)
        while len(times) < count:
            began = time.perf_counter()
            try:
                connection.send(bytes(ROUND_TRIP_BYTES))
                connection.recv(2000)
            except OSError:
                time.sleep(0.01)  # the node is not listening yet
                continue
            times.append((time.perf_counter() - began) * 1e6)
    times.sort()
    answer.put(json.dumps({"p50_us": times[count // 2], "p99_us": times[count * 99 // 100]}).encode())
