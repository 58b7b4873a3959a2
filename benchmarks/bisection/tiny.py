"""The system file of ``store.c``."""

import json
import socket
from pathlib import Path

from harness import System
from harness.systems.system import Cluster, Node

PORT = 7000


class Client:
    def __init__(self, address: str) -> None:
        self._lines = socket.create_connection((address, PORT), timeout=5).makefile("rw")

    def read(self, key: str) -> object:
        return self._ask(f"R {key}")

    def write(self, key: str, value: object) -> None:
        self._ask(f"W {key} {json.dumps(value)}")

    def close(self) -> None:
        self._lines.close()

    def _ask(self, request: str) -> object:
        self._lines.write(f"{request}\n")
        self._lines.flush()
        return json.loads(self._lines.readline())


class Tiny(System):
    nodes = 1
    whole_messages = True
    excluded_faults = ("disk_full", "sync_error", "io_error")

    def command(self, node: Node, cluster: Cluster) -> list[str]:
        return [str(Path(__file__).with_name("store-server")), str(node.folder)]

    def connect(self, node: Node, cluster: Cluster) -> Client:
        return Client(node.address)
