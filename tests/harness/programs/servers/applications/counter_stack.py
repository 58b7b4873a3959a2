"""The system file for ``counter_app.py``."""

import socket
import sys
from pathlib import Path
from typing import ClassVar

from harness import Specification, System, key, operation

APPLICATION = Path(__file__).with_name("counter_app.py")


class Counter(Specification):
    def __init__(self):
        self.count = 0

    @operation(name=key())
    def add(self, name):
        self.count += 1

    @operation(name=key())
    def value(self, name):
        return self.count


class Client:
    def __init__(self, address):
        self.connection = socket.create_connection((address, 8000), timeout=5)

    def add(self, name):
        self._call(f"add {name}\n")

    def value(self, name):
        return self._call(f"value {name}\n")

    def _call(self, line):
        self.connection.sendall(line.encode())
        return int(self.connection.recv(100))


class Stack(System):
    roles: ClassVar = {"web": 2, "redis": 1}
    client_roles = ("web",)
    trusted = ("redis",)
    recovery_s = 6
    settings: ClassVar = {
        "bug": ("none", "race", "lock", "renewed", "halves", "retry", "ignored"),
        "style": ("threads", "pool", "inline"),
    }

    def command(self, node, cluster):
        if node.role == "redis":  # a kill or a power cut would lose its data
            return ["redis-server", "--protected-mode", "no"]
        return [
            sys.executable,
            "-S",
            APPLICATION,
            cluster.nodes[-1].address,
            self.setting("bug"),
            self.setting("style"),
        ]

    def connect(self, node, cluster):
        return Client(node.address)
