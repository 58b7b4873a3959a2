"""The clients of a system under test, against stores in this process."""

import asyncio
import gc
import random
import threading
import time
import weakref
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from harness.errors import UserError
from harness.programs.clients.black_box import BlackBoxClients
from harness.programs.clients.final_reads import FinalReads
from harness.record.rows import Operation
from harness.systems.system import Cluster, Node, Refused, System
from harness.workloads.catalogue import choose_workload, find_workload, with_options
from nemesis.plan import SECOND, Plan, Timing, Workload

CLUSTER = Cluster(tuple(Node(f"n{number + 1}", number, "", Path()) for number in range(3)))


class Store(System):
    """``before(node)`` runs ahead of every operation."""

    def __init__(self, before: Callable[[int], object] = lambda node: None) -> None:
        self.data: dict[str, Any] = {}
        self.before = before

    def connect(self, node: Node, cluster: Cluster) -> Any:
        return Connection(self, node.number)


class Connection:
    def __init__(self, store: Any, node: int) -> None:
        self.store, self.node = store, node

    def read(self, key: str) -> Any:
        self.store.before(self.node)
        return self.store.data.get(key)

    def write(self, key: str, value: str) -> Any:
        self.store.before(self.node)
        self.store.data[key] = value


@contextmanager
def load(system: System) -> Iterator[tuple[BlackBoxClients, list[Operation]]]:
    rows: list[Operation] = []
    plan = Plan(workload=Workload(clients=3, rate=500, pinned=True), timing=Timing(operation_timeout_ns=600 * SECOND))
    workload = find_workload("plain-register")(random.Random(1).random, "v", 3)
    clients = BlackBoxClients(plan, system, CLUSTER, workload, rows.append)
    clients.start()
    try:
        yield clients, rows
    finally:
        clients.stop()


def until(clients: BlackBoxClients, done: Callable[[], object]) -> None:
    deadline = time.monotonic() + 30
    while not done():
        assert time.monotonic() < deadline
        clients.poll()
        time.sleep(0.01)


def test_writes_resume_while_every_earlier_request_is_still_stuck() -> None:
    healthy, released = threading.Event(), threading.Event()
    with load(Store(lambda node: (healthy.is_set() and node != 0) or released.wait())) as (clients, rows):
        until(clients, lambda: clients.progress()["in_flight"] >= 9)
        healthy.set()
        until(clients, lambda: clients.ledger.changes > 20)
        assert clients.ledger.ok_counts == [0, 0, 0]
        clients.stop()
        released.set()
        until(clients, lambda: not clients.progress()["in_flight"])
    assert clients.counts["ok"] == clients.counts["invoke"], "late answers are recorded too"
    assert {row.node for row in rows if row.type == "invoke"} == {0, 1, 2}


def test_a_client_reconnects_ever_less_often_to_a_node_that_refuses():
    connections = []

    def refuse(node):
        raise Refused("not the leader")

    class Counting(Store):
        def connect(self, node, cluster):
            connections.append(node)
            return super().connect(node, cluster)

    workload = find_workload("plain-register")(random.Random(1).random, "v", 3)
    plan = Plan()
    clients = BlackBoxClients(plan, Counting(refuse), CLUSTER, workload, lambda row: None)
    client = clients.extra_client(0)
    for _ in range(64):
        clients.ask(client, workload.next(0), 0)
    assert len(connections) == 4


def test_a_client_that_fails_halfway_through_connecting_is_freed_at_once():
    alive = weakref.WeakSet()

    class HalfConnected(Store):
        def connect(self, node, cluster):
            first = Connection(self, node.number)
            alive.add(first)
            raise ConnectionError("the second socket is refused")

    gc.disable()
    try:
        with load(HalfConnected()) as (clients, _):
            until(clients, lambda: clients.counts["fail"] > 20)
        until(clients, lambda: not alive)
    finally:
        gc.enable()


class NotLeader(Refused):
    pass


@pytest.mark.parametrize("error", [NotLeader("n1"), RuntimeError("not the primary"), ValueError("ask 10.0.0.1")])
def test_final_reads_do_not_wait_for_followers_that_refuse_requests(error: Exception) -> None:
    def only_the_leader(node: int) -> None:
        if node:
            raise error

    with load(Store(only_the_leader)) as (clients, rows):
        until(clients, lambda: {row.node for row in rows if row.error and row.f == "read"} == {1, 2})
    reads = FinalReads(clients)
    until(clients, lambda: reads.states() == {"n1": "answered", "n2": "refuses", "n3": "refuses"})
    clients.system.before = lambda node: None  # lets the readers end


def test_node_that_served_and_then_fails_is_not_mistaken_for_a_follower() -> None:
    def broken(node: int) -> None:
        if node == 2:
            raise ValueError("table is corrupt")

    store = Store()
    with load(store) as (clients, rows):
        until(clients, lambda: any(row.type == "ok" and row.node == 2 and row.f == "read" for row in rows))
    until(clients, lambda: not clients.progress()["in_flight"])
    store.before = broken
    reads = FinalReads(clients)
    until(clients, lambda: reads.states()["n3"] != "asked")
    assert "corrupt" in reads.states()["n3"]
    store.before = lambda node: None


def test_async_client_of_the_whole_cluster_is_supported() -> None:
    class AsyncConnection(Connection):
        async def read(self, key: str) -> Any:
            await asyncio.sleep(0)
            return super().read(key)

        async def write(self, key: str, value: str) -> None:
            super().write(key, value)

    store = Store()

    class Driver(System):
        async def connect_cluster(self, cluster: Cluster) -> Any:
            return AsyncConnection(store, 0)

    assert Driver().ready(CLUSTER.nodes[0], CLUSTER)
    with load(Driver()) as (clients, rows):
        until(clients, lambda: clients.ledger.changes > 20)
    until(clients, lambda: not clients.progress()["in_flight"])
    reads = FinalReads(clients)
    until(clients, lambda: set(reads.states().values()) == {"answered"})
    assert {
        row.key: row.value for row in rows if row.type == "ok" and row.value is not None
    }.keys() == store.data.keys()
    assert {row.node for row in rows} == {-1}


def test_keys_are_rotated_and_all_are_read_at_the_end() -> None:
    workload = find_workload("register@keys=2,writes=3")(random.Random(1).random, "v")
    written = Counter(request.key for request in (workload.next(0) for _ in range(400)) if request.f != "read")
    assert max(written.values()) == 3
    assert {request.key for request in workload.last(0)} >= written.keys()


def test_mix_option_selects_a_workload_that_supports_its_operations() -> None:
    name = choose_workload(with_options("", None, "add=1"), ("read", "write", "add", "members"), "store")
    workload = find_workload(name)(random.Random(1).random, "v")
    assert {workload.next(0).f for _ in range(50)} == {"add"}


@pytest.mark.parametrize("mix", ["read", "read=x", "read=-1", "read=0", "cas=1", "read=nan"])
def test_unsupported_mix_is_refused(mix: str) -> None:
    with pytest.raises(UserError, match="mix"):
        choose_workload(with_options("", None, mix), ("read", "write"), "store")


def test_surge_sends_writes_to_one_node_until_it_ends() -> None:
    with load(Store()) as (clients, rows):
        clients.surge("0", 2, clients=20, rate=2000)
        until(clients, lambda: clients.progress()["surges"]["0"] > 100)
        assert sum(row.node == 2 and row.f == "write" for row in rows) > 20
        assert {client.node_index for client in clients._clients if client.role == "surge"} == {2}
        clients.end_surge("0")
        until(clients, lambda: all(client.role != "surge" for client in clients._clients))


def test_pausing_the_clients_of_one_node_does_not_stop_the_other_clients() -> None:
    with load(Store()) as (clients, rows):
        clients.pause(0)
        until(clients, lambda: clients.paused >= 3)
        asked, changes = sum(row.node == 0 for row in rows), clients.ledger.changes
        until(clients, lambda: clients.ledger.changes > changes + 20)
        assert sum(row.node == 0 for row in rows) == asked
        clients.resume(0)
        until(clients, lambda: sum(row.node == 0 for row in rows) > asked)
