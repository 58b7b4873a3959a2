"""Three simulated nodes. Like the harness, the cluster knows only what they print."""

import heapq
import itertools
from collections.abc import Callable
from random import Random
from typing import Any

import msgspec

from benchmarks.yardstick.disk import Disk
from benchmarks.yardstick.network import Connection
from benchmarks.yardstick.program import Code

NODES = (1, 2, 3)
TICK_S = 0.05
MAX_EVENTS = 100_000


class Unsafe(Exception):
    """Two nodes have learned different values or states for an instance, or one has learned what nobody submitted."""


class Flood(Exception):
    """The nodes send messages without end."""


class _Crash(Exception):
    """Ends a node's handler in the middle."""


class Cluster:
    def __init__(self, code: Code, random: Random) -> None:
        self.code = code
        self.random = random
        self.network = code.network(random)
        self.now_s = 0.0
        self.submitted: set[str] = set()
        self.learned: dict[int, tuple[str, str]] = {}
        """The value and the state, by instance."""
        self._events: list[tuple[float, int, Callable[..., None], tuple[Any, ...]]] = []
        self._order = itertools.count()
        self.nodes = {number: Node(self, number) for number in NODES}
        for node in self.nodes.values():
            self.at(random.random() * TICK_S, node.start)

    def at(self, time_s: float, action: Callable[..., None], *arguments: Any) -> None:
        order = next(self._order)
        if order > MAX_EVENTS:
            raise Flood
        heapq.heappush(self._events, (time_s, order, action, arguments))

    def run_for(self, duration_s: float) -> None:
        end_s = self.now_s + duration_s
        while self._events and self._events[0][0] <= end_s:
            self.now_s, _, action, arguments = heapq.heappop(self._events)
            action(*arguments)
        self.now_s = end_s

    def submit(self, number: int) -> str:
        value = str(1_000_001 + len(self.submitted))
        self.submitted.add(value)
        self.nodes[number].handle("submit", value)
        return value

    def learn(self, instance: int, value: str, state: str) -> None:
        if self.learned.setdefault(instance, (value, state)) != (value, state):
            raise Unsafe
        if value != "NOOP" and value not in self.submitted:
            raise Unsafe


class Node:
    """The host of one replica."""

    def __init__(self, cluster: Cluster, number: int) -> None:
        self.random = cluster.random
        self.highest_learned = -1
        self.learned_at_s = 0.0
        self._cluster = cluster
        self._number = number
        self._disk = Disk(self._step)
        self._replica: Any = None
        self._backlog: list[tuple[Any, ...]] | None = None
        """What has arrived during a pause."""
        self._steps_left = 0
        self._loses_power = False
        self._down_s = 0.0

    def start(self) -> None:
        code = self._cluster.code
        self._cluster.network.disconnect(self._number, self._cluster.now_s)
        self._replica = code.replica(
            self._number, NODES, code.store(code.journal(self._disk)), code.machine(self.trace), self
        )
        self._cluster.at(self._cluster.now_s + TICK_S, self._tick, self._replica)
        self.handle("start")

    def handle(self, method: str, *arguments: Any) -> None:
        if self._backlog is not None:
            self._backlog.append((method, *arguments))
        elif self._replica:
            try:
                getattr(self._replica, method)(*arguments)
            except _Crash:
                self._go_down()

    def send(self, receiver: int, message: tuple[Any, ...]) -> None:
        self._step()
        cluster = self._cluster
        link = cluster.network.links[self._number, receiver]
        data = msgspec.json.encode(message)
        for arrival_s in cluster.network.arrivals(link, cluster.now_s):
            cluster.at(arrival_s, cluster.nodes[receiver].receive, self._number, data, link.connection)

    def receive(self, sender: int, data: bytes, connection: Connection) -> None:
        if self._cluster.now_s < connection.broken_s:
            self.handle("receive", sender, *msgspec.json.decode(data))

    def trace(self, line: str) -> None:
        if line.startswith("learned"):
            _, instance, value, _, state = line.split()
            self._cluster.learn(int(instance), value, state)
            self.highest_learned = max(self.highest_learned, int(instance))
            self.learned_at_s = self._cluster.now_s

    def pause(self, duration_s: float) -> None:
        if self._replica and self._backlog is None:
            self._backlog = []
            self._cluster.at(self._cluster.now_s + duration_s, self._resume, self._replica)

    def crash(self, down_s: float, loses_power: bool, steps: int = 0) -> None:
        """Crash at once, or before that many more sends and disk operations. These may be part of the next recovery."""
        self._down_s = down_s
        self._loses_power = loses_power
        self._steps_left = steps
        if not steps and self._replica:
            self._go_down()

    def cancel_crash(self) -> None:
        self._steps_left = 0

    def _step(self) -> None:
        if self._steps_left:
            self._steps_left -= 1
            if not self._steps_left:
                raise _Crash

    def _go_down(self) -> None:
        self._replica = None
        self._backlog = None
        if self._loses_power:
            self._disk.lose_power(self.random)
        self._cluster.network.disconnect(self._number, self._cluster.now_s)
        self._cluster.at(self._cluster.now_s + self._down_s, self.start)

    def _tick(self, replica: Any) -> None:
        if replica is self._replica:
            self._cluster.at(self._cluster.now_s + TICK_S, self._tick, replica)
            if self._backlog is None:
                self.handle("tick")

    def _resume(self, replica: Any) -> None:
        if replica is self._replica and self._backlog is not None:
            backlog, self._backlog = self._backlog, None
            for call in backlog:
                self.handle(*call)
