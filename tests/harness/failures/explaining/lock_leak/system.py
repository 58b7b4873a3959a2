"""One node that keeps its lock after a failed sync, in several languages.

Its command is in command.json, and it may have an image.tar.
Each server answers a line "KEY" or "KEY VALUE" with the key's value. Tests find lines by their comments.
"""

import json
import socket
from pathlib import Path

from harness import System


class Client:
    def __init__(self, address):
        self.link = socket.create_connection((address, 7000))

    def read(self, key):
        self.link.sendall(f"{key}\n".encode())
        (value,) = self.link.recv(999).decode().split()
        return None if value == "-" else value

    def write(self, key, value):
        self.read(f"{key} {value}")

    def close(self):
        self.link.close()


class LockLeak(System):
    nodes = 1
    whole_messages = True
    recovery_s = 3
    failover_s = 0
    image = "image.tar" if Path(__file__).with_name("image.tar").exists() else None

    def command(self, node, cluster):
        return json.loads(Path(__file__).with_name("command.json").read_text())

    def connect(self, node, cluster):
        return Client(node.address)
