"""Registers on Redis, as two processes of one node. It needs no specification."""

import socket
import sys

from harness import System

PROXY = """
import socket, socketserver

class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            try:
                with socket.create_connection(("127.0.0.1", 6379)) as redis:
                    redis.sendall(line)
                    self.wfile.write(redis.recv(1000) or b"-closed")
            except OSError:
                self.wfile.write(b"-failed")

socketserver.ThreadingTCPServer.allow_reuse_address = True
socketserver.ThreadingTCPServer(("", 8000), Handler).serve_forever()
"""


class Client:
    def __init__(self, address):
        self.connection = socket.create_connection((address, 8000), timeout=5)

    def read(self, key):
        return next(iter(self._call(f"GET {key}")), None)

    def write(self, key, value):
        self._call(f"SET {key} {value}")

    def _call(self, command):
        self.connection.sendall(f"{command}\r\n".encode())
        status, *values = self.connection.recv(1000).decode().split()
        if status.startswith("-"):
            raise OSError(status)
        return values


class OneNode(System):
    nodes = 1
    trusted = ("redis",)
    recovery_s = 6
    max_value_bytes = 0

    def processes(self, node, cluster):
        return {"web": [sys.executable, "-S", "-c", PROXY], "redis": ["redis-server"]}

    def connect(self, node, cluster):
        return Client(node.address)
