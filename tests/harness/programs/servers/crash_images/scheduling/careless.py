"""The store of careless.c, which must have been built beside this file."""

import os
import socket
from contextlib import closing
from pathlib import Path

from harness import System


class Client:
    def __init__(self, node):
        self._socket = socket.create_connection((node.address, 7000), timeout=2)
        self.close = self._socket.close

    def ask(self, request):
        self._socket.sendall(request.ljust(40).encode())
        reply = self._socket.recv(100)
        if not reply:
            raise ConnectionResetError
        return reply.decode().strip() or None

    def read(self, key):
        return self.ask(f"r {key}")

    def write(self, key, value):
        self.ask(f"w {key} {value}")


class Careless(System):
    nodes = 1
    actions = ("compact",)
    max_value_bytes = 0
    recovery_s = 6

    def command(self, node, cluster):
        return [str(Path(__file__).with_name("careless"))]

    def connect(self, node, cluster):
        if token := os.environ.get("CARELESS_TOKEN"):
            print(token, flush=True)
        return Client(node)

    def compact(self, node, cluster):
        with closing(Client(node)) as client:
            client.ask("c")
