"""The smallest backend: a register in memory, one client, and a virtual clock. It can only kill nodes."""

import hashlib
from collections import deque
from pathlib import Path
from typing import Any

from harness.backends.contract import Note
from harness.record.rows import Operation, RowWriter
from harness.systems.loading.from_plan import system_of
from harness.systems.system import Cluster, Node
from nemesis.backend_interface import AgentView
from nemesis.faults import KINDS
from nemesis.plan import MILLISECOND, Plan, members

EPOCH_NS = 3 * 10**18
"""No real monotonic clock is that far."""


class Toy:
    heartbeats = 0
    offered = ("read", "write")
    nodes_listen = False
    loses_writes = False

    def __init__(self, plan: Plan, directory: Path, data: Path) -> None:
        self.system = system_of(plan)
        self.cluster = Cluster(tuple(Node(name, at, "", data) for at, (name, _) in enumerate(members(plan.cluster))))
        self.nodes = {node.name: "ready" for node in self.cluster.nodes}
        self.clients = self
        self.events: deque[Any] = deque()
        self.started_ns = self._clock_ns = EPOCH_NS
        self._down: set[int] = set()
        self._writer = RowWriter(directory / "history" / "clients.rows")
        self._operations = 0
        self._value: Any = None
        self._order = ""
        self._trace = hashlib.sha256()

    @classmethod
    def open(cls, plan: Plan, directory: Path, data: Path, note: Note) -> Toy:
        return cls(plan, directory, data)

    @staticmethod
    def unsupported_kinds() -> dict[str, str]:
        return {kind: "a toy" for kind in KINDS if kind != "kill"}

    def _nothing(self, *_: object) -> dict[str, Any]:
        return {}

    start = stop_agents = abort = watch = release_hold = _nothing
    start_probe = start_clients = network = heal_everything = _nothing

    def close(self) -> None:
        self._writer.close()

    def facts(self) -> dict[str, str]:
        return {"digest": self._trace.hexdigest()}

    def start_clock(self) -> None:
        self.started_ns = self._clock_ns

    def record_ns(self) -> int:
        return self._clock_ns

    def now_ns(self) -> int:
        return self._clock_ns - self.started_ns

    def step(self, longest_ns: int) -> None:
        self._trace.update(repr((longest_ns, self._order, self._down)).encode())
        if self._order in ("start", "mark"):
            self._operate("read" if self._operations % 2 else "write")
        self._clock_ns += min(longest_ns, 70 * MILLISECOND)

    def _operate(self, f: str) -> None:
        self._operations += 1
        asked = f"v{self._operations}" if f == "write" else None
        if f == "write" and not self.loses_writes:
            self._value = asked
        row = {"process": 0, "seq": self._operations, "f": f, "key": "r0", "node": 0}
        self._writer.write(
            [Operation(time_ns=self._clock_ns, type="invoke", value=asked, intended_ns=self._clock_ns, **row)]
        )
        self._clock_ns += 1
        self._writer.write([Operation(time_ns=self._clock_ns, type="ok", value=asked or self._value, **row)])
        self._clock_ns += 1

    def send_to_clients(self, word: str) -> None:
        self._order = word
        if word in ("mark", "read_back"):
            self._operate("read")

    def client_totals(self) -> dict[str, int]:
        return {"ok": self._operations, "in_flight": 0, "clients": 1, "progressed": 1}

    def has_reported(self) -> bool:
        return True

    nothing_is_missing = has_reported

    def final_reads(self) -> dict[str, str]:
        return dict.fromkeys(self.nodes, "answered")

    def disk_counts(self, name: str) -> None:
        return None

    def leader(self) -> None:
        return None

    def agents(self) -> list[AgentView]:
        return [
            AgentView(node.number, node.name, "replica", node.number not in self._down) for node in self.cluster.nodes
        ]

    def kill(self, agents: list[int]) -> dict[str, Any]:
        self._down.update(agents)
        return {"killed": len(agents)}

    def restart(self, agents: list[int]) -> dict[str, Any]:
        self._down.difference_update(agents)
        return {}
