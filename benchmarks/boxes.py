"""The overhead of boxes: etcd in boxes and on loopback, the CPU that the harness uses, and a network round trip.

The same three etcd processes with the same client. On loopback they sync to the disk of this machine, or to memory; in boxes a
sync ends at our disk, which need not reach the real one.
"""

from __future__ import annotations

import json
import os
import shutil
import socket
import statistics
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
from harness.backends.boxes.backend import BoxesBackend
from harness.backends.boxes.machine import why_no_boxes
from harness.ipc.seq_queue import SeqQueue
from harness.systems.etcd import CLIENTS, Etcd
from harness.systems.system import Cluster, Node
from nemesis.faults.messages import CLIENTS as CLIENTS_END
from nemesis.plan import Cluster as PlannedCluster
from nemesis.plan import Plan
from nemesis.port import LinkRule

RATE = 1000
"""Puts a second, sent by the clock, while our processor time is measured."""
NODES = 3
ROUND_TRIP_BYTES = 100
ECHO_PORT = 7000
START_S = 30.0
BOXES = "boxes"


def report(quick: bool, say: Callable[[str], None]) -> Report:
    if missing := why_no_boxes():
        raise PeerFailed(f"no boxes on this machine: {missing}")
    if missing := Etcd().missing if shutil.which("etcd") is None else "":
        raise PeerFailed(f"etcd is missing: {missing}")
    turns, puts, seconds = (2, 100, 1.0) if quick else (12, 100, 5.0)
    places = {"loopback, disk": "/var/tmp", "loopback, memory": "/dev/shm", BOXES: ""}
    measured: dict[str, dict[str, float]] = {}
    times: dict[str, list[float]] = {name: [] for name in places}
    with ExitStack() as stack:
        clusters: dict[str, _Asked] = {}
        for name, place in places.items():
            say(f"etcd: {name}")
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=place or None)))
            cluster = _on_loopback(folder, network=len(clusters) + 1) if place else _in_boxes(folder)
            clusters[name], ready_s = stack.enter_context(cluster)
            measured[name] = {"ready_s": ready_s}
        say("puts, in turns")
        for turn in range(turns):
            for name in reversed(places) if turn % 2 else places:
                times[name] += clusters[name].one_by_one(puts)
        for name in places:
            say(f"{RATE} puts a second: {name}")
            found = sorted(times[name])
            by_turn = {"p50_ms": statistics.median(found), "p99_ms": found[len(found) * 99 // 100]}
            measured[name] |= by_turn | clusters[name].by_the_clock(seconds)
    rows = [
        (
            name,
            f"{found['ready_s']:.1f}",
            f"{found['p50_ms']:.2f}",
            f"{found['p99_ms']:.2f}",
            f"{found['answered_per_s']:.0f}",
            f"{found['ours']:.2f}" if "ours" in found else "",
        )
        for name, found in measured.items()
    ]
    say("round trips")
    trips = {name: _round_trips(2000 if quick else 10_000, fault=name == "on") for name in ("off", "on")}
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


class _Asked:
    """A cluster with its client. ``ours``: processes of ours that it needs, whose time is counted."""

    def __init__(self, client: SeqQueue, ours: list[psutil.Process] | None = None) -> None:
        self.client = client
        self.ours = ours

    def one_by_one(self, count: int) -> list[float]:
        """The time of each of so many puts, in ms."""
        times: list[float] = self._ask({"puts": count})["times"]
        return times

    def by_the_clock(self, seconds: float) -> dict[str, float]:
        """``RATE`` puts a second; how many were answered, and how many cores we used meanwhile."""
        before_s = self._used_s()
        found: dict[str, float] = self._ask({"seconds": seconds})
        return found if self.ours is None else {**found, "ours": (self._used_s() - before_s) / seconds}

    def _used_s(self) -> float:
        return sum(sum(one.cpu_times()[:2]) for one in self.ours or ())

    def _ask(self, order: dict[str, float]) -> dict[str, Any]:
        self.client.put(json.dumps(order).encode())
        found: dict[str, Any] = json.loads(self.client.get(timeout=120))
        return found


@contextmanager
def _on_loopback(folder: Path, network: int) -> Iterator[tuple[_Asked, float]]:
    cluster = Cluster(tuple(Node(f"n{n + 1}", n, f"127.0.{network}.{n + 1}", folder / str(n)) for n in range(NODES)))
    began = time.monotonic()
    with Children() as children:
        for node in cluster.nodes:
            node.folder.mkdir()
            children.start(Etcd().command(node, cluster), folder / "log", stdout=-3)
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
            yield _Asked(near), time.monotonic() - began
        finally:
            near.close()
            os.waitpid(client, 0)


@contextmanager
def _in_boxes(folder: Path) -> Iterator[tuple[_Asked, float]]:
    plan = Plan(cluster=PlannedCluster(deployment="system", nodes=NODES))
    world = BoxesBackend(plan, Etcd(), folder, folder / "data", lambda *_: None)
    began = time.monotonic()
    try:
        world.start()
        client = world.run_in_clients_box(puts, [node.address for node in world.cluster.nodes])
        client.queue.get(timeout=START_S)
        yield _Asked(client.queue, _our_processes()), time.monotonic() - began
    finally:
        world.close()


def _our_processes() -> list[psutil.Process]:
    below = psutil.Process().children(recursive=True)
    return [one for one in below if one.name().startswith(("supervisor", "switch", "disk", "node"))]


def puts(orders: SeqQueue, addresses: list[str]) -> None:
    """The client: says when etcd answers, then does what it is told."""
    until = time.monotonic() + START_S
    while True:
        try:
            line = Connection(CLIENTS, PUT, addresses[0])
            line.settimeout(ANSWER_S)
            _put(line, 0)
            break
        except (OSError, CallFailed):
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
            _in_turn(line, order["puts"]) if "puts" in order else _by_the_clock(line, order["seconds"])
        )
        orders.put(json.dumps(found).encode())


def _message(number: int) -> bytes:
    return bytes_field(KEY_FIELD, b"key%d" % (number % 64)) + bytes_field(VALUE_FIELD, b"v" * VALUE_BYTES)


def _put(line: Connection, number: int) -> None:
    line.call(_message(number))
    line.flush()
    while not line.receive():
        line.flush()


def _in_turn(line: Connection, count: int) -> dict[str, list[float]]:
    times = []
    for number in range(count):
        began = time.perf_counter()
        _put(line, number)
        times.append(round((time.perf_counter() - began) * 1000, 4))
    return {"times": times}


def _by_the_clock(line: Connection, seconds: float) -> dict[str, float]:
    """Every 5 ms so many calls as are due; answers are taken as they come."""
    line.settimeout(0.005)
    began = time.perf_counter()
    sent = answered = 0
    while (now := time.perf_counter() - began) < seconds:
        while sent < now * RATE:
            line.call(_message(sent))
            sent += 1
        line.flush()
        try:
            answered += len(line.receive())
        except TimeoutError:
            continue
    line.settimeout(ANSWER_S)
    while answered < sent:
        line.flush()
        answered += len(line.receive())
    return {"answered_per_s": answered / (time.perf_counter() - began)}


def _round_trips(count: int, fault: bool) -> dict[str, float]:
    """Between the clients' box and a node that answers every packet; ``fault``: while one is on that spares them all."""

    class Echo(Etcd):
        def command(self, node: Node, cluster: Cluster) -> list[str]:
            code = (
                "import socket; s = socket.socket(type=socket.SOCK_DGRAM); "
                f"s.bind(('{node.address}', {ECHO_PORT}))\nwhile True: s.sendto(*s.recvfrom(2000))"
            )
            return [sys.executable, "-S", "-c", code]

    with tempfile.TemporaryDirectory() as folder:
        plan = Plan(cluster=PlannedCluster(deployment="system", nodes=1))
        world = BoxesBackend(plan, Echo(), Path(folder), Path(folder) / "data", lambda *_: None)
        try:
            world.start()
            if fault:
                world.add_links([LinkRule(0, "drop", CLIENTS_END, 0, {"probability": 0.0, "limit": 0})])
            found: dict[str, float] = json.loads(
                world.run_in_clients_box(trips, world.cluster.nodes[0].address, count).queue.get(timeout=120)
            )
        finally:
            world.close()
    return found


def trips(answer: SeqQueue, address: str, count: int) -> None:
    times: list[float] = []
    with socket.socket(type=socket.SOCK_DGRAM) as line:
        line.connect((address, ECHO_PORT))
        line.settimeout(0.1)
        while len(times) < count:
            began = time.perf_counter()
            try:
                line.send(bytes(ROUND_TRIP_BYTES))
                line.recv(2000)
            except OSError:
                time.sleep(0.01)  # it does not listen yet
                continue
            times.append((time.perf_counter() - began) * 1e6)
    times.sort()
    answer.put(json.dumps({"p50_us": times[count // 2], "p99_us": times[count * 99 // 100]}).encode())
