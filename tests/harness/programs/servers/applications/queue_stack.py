"""The system file for ``queue_app.py``."""

import socket
import sys
from pathlib import Path
from typing import ClassVar

from harness import Specification, System, key, operation, unique

APPLICATION = Path(__file__).with_name("queue_app.py")
DESIGNS = {
    "waiting": ("blocks", "polls"),
    "speed": ("fast", "slow"),
    "claims": ("recovers", "leases"),
    "errors": ("reconnects", "exits"),
}
BUGS = (
    "acknowledges-first",
    "drops-claims-at-sigterm",
    "recovers-in-two-steps",
    "hangs-after-reset",
    "rebuilds-in-place",
)


class Inbox(Specification):
    def __init__(self):
        self.letters = set()

    @operation(user=key(), letter=unique())
    def send(self, user, letter):
        self.letters.add(letter)

    @operation(user=key(), stale=True)
    def inbox(self, user):
        return self.letters


class Client:
    def __init__(self, address):
        self.connection = socket.create_connection((address, 8000), timeout=5)

    def send(self, user, letter):
        self._call(f"{user} {letter}\n")

    def inbox(self, user):
        return self._call(f"{user}\n")

    def _call(self, line):
        self.connection.sendall(line.encode())
        reply = self.connection.makefile().readline()
        if not reply.endswith("\n"):
            raise ConnectionError("the connection was closed")
        return reply.split()


class Mail(System):
    roles: ClassVar = {"web": 1, "worker": 1, "redis": 1}
    client_roles = ("web",)
    trusted = ("redis",)
    recovery_s = 8
    settings: ClassVar = {**DESIGNS, "bug": ("none", *BUGS)}

    def command(self, node, cluster):
        if node.role == "redis":
            return ["redis-server", "--protected-mode", "no", "--hz", "1"]
        traits = map(self.setting, self.settings)
        return [sys.executable, "-S", APPLICATION, node.role, cluster.nodes[-1].address, *traits]

    def connect(self, node, cluster):
        return Client(node.address)
