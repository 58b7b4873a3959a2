"""pyraft: Raft in Python, with the Redis protocol."""

import json
import sys
from contextlib import closing

from harness.systems.bundled.redis import Connection
from harness.systems.system import Cluster, Node, System

PORT = 5010
_CANDIDATE = "c"


class Pyraft(System):
    name = "pyraft"
    about = "Raft in Python with a part of the protocol of Redis"
    isolated = True
    missing = "pip install --no-deps pyraft"
    packages = ("pyraft",)
    whole_messages = True  # its parser raises an exception if a message arrives in pieces

    def command(self, node: Node, cluster: Cluster) -> list[str]:
        # With a letter anywhere in this list, pyraft takes it for a domain name, and runs alone.
        others = ",".join(f"{peer.number}/{peer.address}:{PORT}" for peer in cluster.nodes if peer != node)
        options = ["-i", str(node.number), "-a", f"{node.address}:{PORT}"]
        if others:
            options += ["-e", others]
        return [sys.executable, "-m", "pyraft.run_raft", *options]

    def ready(self, node: Node, cluster: Cluster) -> bool:
        """A candidate already answers reads, but refuses writes."""
        with closing(Connection(node.address, PORT)) as connection:
            state: str = json.loads(connection.ask("info"))["state"]
        return state != _CANDIDATE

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
