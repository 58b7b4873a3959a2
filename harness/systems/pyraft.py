"""pyraft: Raft in Python, with the Redis protocol."""

from __future__ import annotations

import sys

from harness.systems.redis import Connection
from harness.systems.system import Cluster, Node, System

PORT = 5010


class Pyraft(System):
    name = "pyraft"
    about = "Raft in Python with a part of the protocol of Redis"
    isolated = True
    missing = "pip install --no-deps pyraft"
    packages = ("pyraft",)

    def command(self, node: Node, cluster: Cluster) -> list[str]:
        others = ",".join(f"{peer.name}/{peer.address}:{PORT}" for peer in cluster.nodes if peer != node)
        return [sys.executable, "-m", "pyraft.run_raft", "-i", node.name, "-a", f"{node.address}:{PORT}", "-e", others]

    def connect(self, node: Node, cluster: Cluster) -> Client:
        return Client(node.address)


class Client:
    def __init__(self, address: str) -> None:
        self._connection = Connection(address, PORT)

    def close(self) -> None:
        self._connection.close()

    def read(self, key: str) -> str | None:
        value: str | None = self._connection.ask("get", key)
        return value

    def write(self, key: str, value: str) -> None:
        self._connection.ask("set", key, value)
