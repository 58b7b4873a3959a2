"""pyraft: Raft in Python, which speaks the protocol of Redis."""

from __future__ import annotations

import sys

from harness.systems.redis import Line
from harness.systems.system import Cluster, Node, System

PORT = 5010


class Pyraft(System):
    name = "pyraft"
    about = "Raft in Python with a part of the protocol of Redis"
    isolated = True
    missing = "pip install pyraft"
    packages = ("pyraft",)

    def command(self, node: Node, cluster: Cluster) -> list[str]:
        others = ",".join(f"{one.name}/{one.address}:{PORT}" for one in cluster.nodes if one != node)
        return [sys.executable, "-m", "pyraft.run_raft", "-i", node.name, "-a", f"{node.address}:{PORT}", "-e", others]

    def connect(self, node: Node, cluster: Cluster) -> Client:
        return Client(node.address)


class Client:
    def __init__(self, address: str) -> None:
        self._line = Line(address, PORT)

    def close(self) -> None:
        self._line.close()

    def read(self, key: str) -> str | None:
        value: str | None = self._line.ask("get", key)
        return value

    def write(self, key: str, value: str) -> None:
        self._line.ask("set", key, value)
