"""The system file of primary_backup.go, which must be built and on PATH."""

import json
import socket
from contextlib import closing, suppress
from typing import Any

from harness.systems.system import Cluster, Node, System


class Client:
    def __init__(self, node: Node, timeout_s: float = 2.0) -> None:
        self.socket = socket.create_connection((node.address, 7000), timeout_s)
        self.lines = self.socket.makefile("r")

    def ask(self, request: str) -> str:
        self.socket.sendall(f"{request}\n".encode())
        reply = self.lines.readline()
        if reply in ("", "ERROR\n"):
            raise ConnectionError("no answer")
        return reply.removeprefix("OK").strip()

    def read(self, key: str) -> Any:
        return json.loads(self.ask(f"READ {key}") or "null")

    def write(self, key: str, value: Any) -> None:
        self.ask(f"WRITE {key} {json.dumps(value)}")

    def close(self) -> None:
        self.lines.close()
        self.socket.close()


class PrimaryBackup(System):
    failover_s = 0

    def command(self, node: Node, cluster: Cluster) -> list[str]:
        return ["primary_backup", node.address, *(one.address for one in cluster.nodes)]

    def connect(self, node: Node, cluster: Cluster) -> Client:
        return Client(node)

    def leader(self, cluster: Cluster) -> str | None:
        leader = None
        for node in cluster.nodes:
            with suppress(OSError), closing(Client(node, 0.2)) as client:
                leader = node.name if client.ask("STATUS") == "true" else leader
        return leader
