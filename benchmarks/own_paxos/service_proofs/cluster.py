"""Three nodes of a service, with a clock, disks and a network that a proof controls."""

import json
import runpy
from collections import deque
from collections.abc import Callable
from pathlib import Path
from typing import Any, ClassVar, NamedTuple

Message = dict[str, Any]
SIZE = 3
BEAT_S = 0.11
"""Just over the time between heartbeats."""


class Outcome(NamedTuple):
    observed: object
    correct: object


def _through_json(value: object) -> Any:
    return json.loads(json.dumps(value))


class _Disk:
    def __init__(self) -> None:
        self._files: dict[str, list[object]] = {}

    def read(self, name: str) -> Any:
        return _through_json(self._files.get(name, []))

    def replace(self, name: str, records: list[object]) -> None:
        self._files[name] = _through_json(records)

    def append(self, records: list[object], sync: bool = True) -> None:
        self._files["wal"] += _through_json(records)


class Cluster:
    """Node 0 leads at first. Only the nodes that a proof names get timer ticks."""

    node_file: ClassVar[str]
    update: ClassVar[str]
    """An operation that takes a key and a number, and changes the state."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.lost: list[Message] = []
        self._node_class = runpy.run_path(str(folder / self.node_file))["Node"]
        self._now_s = 10.0
        self._in_flight: deque[tuple[int, Message]] = deque()
        self._fillers = 0
        self._disks = [_Disk() for _ in range(SIZE)]
        self.nodes = [self._boot(node) for node in range(SIZE)]
        self.heal()
        self.elect(0)

    def client_id(self, number: int) -> object:
        return number

    def restart(self, node: int) -> None:
        self.nodes[node] = self._boot(node)

    def lose(self, is_lost: Callable[[int, Message], bool]) -> None:
        """``is_lost`` gets the receiver and the message. Like ``isolate``, this replaces the previous fault."""
        self._is_lost = is_lost

    def isolate(self, node: int) -> None:
        self.lose(lambda to, message: node in (to, message["from"]))

    def heal(self) -> None:
        self.lose(lambda to, message: False)

    def deliver(self) -> None:
        while self._in_flight:
            to, message = self._in_flight.popleft()
            if self._is_lost(to, message):
                self.lost.append(message)
            else:
                self.nodes[to].receive(message)

    def beat(self, node: int, times: int = 1) -> None:
        for _ in range(times):
            self._now_s += BEAT_S
            self.nodes[node].tick()
            self.deliver()

    def elect(self, node: int) -> None:
        for _ in range(40):
            self.beat(node)
            if self.nodes[node].role == "leader":
                return
        raise AssertionError(f"node {node} has not become the leader")

    def call(self, node: int, *op: object, client: int = 1, seq: int = 1) -> list[object]:
        """Returns the list that gets the results, now or later."""
        results: list[object] = []

        def reply(answer: Message) -> None:
            if "result" in answer:
                results.append(answer["result"])

        command = {"client": self.client_id(client), "seq": seq, "op": op}
        self.nodes[node].request(_through_json(command), reply)
        self.deliver()
        return results

    def fill(self, node: int, entries: int) -> None:
        """Commit updates of 25 other keys, to bring on a snapshot."""
        for _ in range(entries):
            self._fillers += 1
            key = f"f{self._fillers % 25:02}"
            self.call(node, self.update, key, self._fillers, client=99, seq=self._fillers)

    def _boot(self, node: int) -> Any:
        return self._node_class(
            node,
            SIZE,
            self._disks[node],
            send=lambda to, message: self._in_flight.append((to, _through_json(message))),
            clock=lambda: self._now_s,
            random=lambda: 0,
            say=lambda line: None,
        )
