"""Keeps one watch open at each node, and tests after the faults that it still delivers.

The load's own watchers reconnect after every error, and a new subscription hides a stream that has gone silent. A
*standing* watcher does nothing but watch one key, so its stream survives whatever the node's connection survives. Each
verification changes that key in every way, and waits for each change on every open stream. A stream that reports an
error owes nothing: its watcher subscribes again.

A watcher also subscribes again after its node has restarted, and after any ``power`` or ``client_partition`` fault,
which can cut a connection without telling the client.
"""

import threading
import time
from collections.abc import Iterator
from contextlib import closing
from typing import NamedTuple

from harness.programs.clients.black_box import UNKNOWN_NODE, BlackBoxClients
from harness.programs.clients.caller import close
from harness.programs.clients.client import Client
from harness.programs.clients.courier import Courier
from harness.workloads.version_replies import WATCH, parse_batch
from harness.workloads.watch import BEGINNING, STREAM_KEY, Watches
from harness.workloads.workload import Request
from nemesis.recovery.verification import Order

IDLE_S = 0.4
"""The pause after a watch that delivered nothing."""
RETRY_S = 0.1
LONGEST_RETRY_S = 1.0
SKIP_SHARE = 0.5
CHECK_S = 0.02
BACKOFF = 0.2
"""A verification looks again after this share of the time for which it has waited."""


class Progress(NamedTuple):
    steps: int
    """It grows with each step of the test, and with each delivery."""
    silent: list[int]
    """The nodes whose open stream lacks an acknowledged change."""


class Stream:
    """The standing watcher of one node."""

    def __init__(self, clients: BlackBoxClients, watches: Watches, position: int) -> None:
        self._clients = clients
        self._watches = watches
        self.position = position
        self.node = clients.numbers[position]
        self.version = BEGINNING
        self.deliveries = 0
        self.is_behind = False
        """Whether its latest watch succeeded, but delivered nothing although a change was due."""
        self.asked_ns = 0
        """When the latest watch that has ended was sent."""
        self.cut_ns = 0
        """Until this time, a fault may have broken its connection without telling it."""
        self._opened_ns = 0
        """When its first successful watch on the present connection was sent; 0 if there was none."""
        self._wake = threading.Event()
        self._client = self._start()

    @property
    def is_open(self) -> bool:
        return self._opened_ns > self.cut_ns

    def hurry(self) -> None:
        """End the watcher's pause."""
        self._wake.set()

    def replace_if_stuck(self) -> None:
        if self._client.timed_out and self._clients.may_replace_clients:
            self._opened_ns = 0
            self.asked_ns = time.monotonic_ns()
            self._client = self._start()

    def _start(self) -> Client:
        client = self._clients.stream_client(self.position)
        threading.Thread(target=self._watch, args=(client,), name="stream", daemon=True).start()
        return client

    def _watch(self, client: Client) -> None:
        retry_s = RETRY_S
        while self._clients.running:
            self._wake.clear()
            if not self.is_open:
                self._disconnect(client)
                self._sometimes_skip_ahead()
            due = self._watches.newest(STREAM_KEY)
            asked_ns = time.monotonic_ns()
            outcome = self._clients.ask(client, Request(WATCH, STREAM_KEY, (self.version,)), asked_ns)
            if client.timed_out:
                break
            if outcome.type == "ok":
                self._opened_ns = self._opened_ns or asked_ns
                has_advanced = self._advance(outcome.answer)
                self.is_behind = not has_advanced and self.version < due
                pause_s = 0 if has_advanced else IDLE_S
                retry_s = RETRY_S
            else:
                self._disconnect(client)
                pause_s = retry_s
                retry_s = min(2 * retry_s, LONGEST_RETRY_S)
            self.asked_ns = asked_ns
            self._wake.wait(pause_s)
        client.replaced = True
        close(client.connection)

    def _sometimes_skip_ahead(self) -> None:
        """A node that has just restarted may be behind. So act like a watcher that arrives from another one."""
        if STREAM_KEY in self._clients.side_loads and self._watches.draw() < SKIP_SHARE:
            self.version = max(self.version, self._watches.newest(STREAM_KEY))

    def _advance(self, answer: object) -> bool:
        """Take in the answer to a watch, and return whether it moved the stream on."""
        version = parse_batch(answer, self.version).position
        if version == self.version:
            return False
        self.version = version
        self.deliveries += 1
        return True

    def _disconnect(self, client: Client) -> None:
        self._opened_ns = 0
        self.is_behind = False
        close(client.connection)
        client.connection = None


class Streams:
    def __init__(self, clients: BlackBoxClients, workload: Watches) -> None:
        """Start the watchers. They end when the load stops."""
        self._clients = clients
        self._workload = workload
        self.streams = [Stream(clients, workload, position) for position in range(len(clients.numbers))]
        self._steps = 0

    def poll(self) -> None:
        for stream in self.streams:
            stream.replace_if_stuck()

    def test(self, order: Order) -> Iterator[Progress]:
        """Make each kind of change, and wait for it. This blocks, and ends only if all streams deliver."""
        streams = [stream for stream in self.streams if self._is_in_service(stream.node, order)]
        for stream in streams:
            cuts_ns = [time_ns for node, time_ns in order.cut_ns.items() if stream.node in (node, UNKNOWN_NODE)]
            stream.cut_ns = self._clients.started_ns + max(cuts_ns, default=0)
        yield from self._await_delivery(streams)  # a change that precedes the subscription would prove nothing
        with closing(Courier(self._clients)) as courier:
            for function in self._workload.stream_changes():
                while not self._change(courier, function):
                    yield self._progress(streams, silent=[])
                    time.sleep(RETRY_S)
                yield from self._await_delivery(streams)

    def _is_in_service(self, node: int, order: Order) -> bool:
        intact = set(order.nodes) - set(order.damaged)
        if node == UNKNOWN_NODE:  # it may be at any node
            return len(intact) == len(self._clients.cluster.nodes)
        return node in intact

    def _change(self, courier: Courier, function: str) -> bool:
        with self._clients.lock:
            request = self._workload.change_of_stream(function)
        return courier.ask(request).type == "ok"

    def _await_delivery(self, streams: list[Stream]) -> Iterator[Progress]:
        """Wait until each stream has reached the newest acknowledged change, or has failed once more."""
        self._steps += 1
        began_ns = time.monotonic_ns()
        with self._clients.lock:
            newest = self._workload.newest(STREAM_KEY)
        while True:
            silent = [stream for stream in streams if stream.is_open and stream.version < newest]
            untried = [stream for stream in streams if not stream.is_open and stream.asked_ns < began_ns]
            if not silent and not untried:
                return
            yield self._progress(streams, silent)
            for stream in (*silent, *untried):
                stream.hurry()
            waited_s = (time.monotonic_ns() - began_ns) / 1e9
            time.sleep(min(max(CHECK_S, BACKOFF * waited_s), IDLE_S))

    def _progress(self, streams: list[Stream], silent: list[Stream]) -> Progress:
        deliveries = sum(stream.deliveries for stream in streams)
        return Progress(self._steps + deliveries, [stream.node for stream in silent])


def start_streams(clients: BlackBoxClients) -> Streams | None:
    """Returns None if the workload has no standing watchers."""
    side_load = clients.side_loads.get(STREAM_KEY)
    if isinstance(side_load, Watches):
        return Streams(clients, side_load)
    workload = clients.workload
    if isinstance(workload, Watches) and workload.has_streams:
        return Streams(clients, workload)
    return None
