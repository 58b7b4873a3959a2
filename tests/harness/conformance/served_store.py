"""A store of the matrix as a real server. The first node holds all replicas, and the others forward requests to it."""

import json
import socket
import socketserver
import sys
import threading
import time
from functools import partial
from pathlib import Path
from types import SimpleNamespace

PORT = 7000


def exchange(stream, request):
    stream.write(json.dumps(request) + "\n")
    stream.flush()
    return json.loads(stream.readline())


def open_stream(address):
    with socket.create_connection((address, PORT), 5) as connection:
        return connection.makefile("rw")


class Forwarder(socketserver.StreamRequestHandler):
    def handle(self):
        with open_stream(self.server.first_node) as stream:
            for line in self.rfile:
                self.wfile.write(json.dumps(exchange(stream, json.loads(line))).encode() + b"\n")


class Host(socketserver.StreamRequestHandler):
    lock = threading.Lock()

    def handle(self):
        session = {}
        for line in self.rfile:
            node, f, arguments = json.loads(line)
            try:
                with self.lock:
                    answer = {"value": self.server.store.call(node, session, f, tuple(arguments))}
            except Exception as error:
                answer = {"error": type(error).__name__}
            self.wfile.write(json.dumps(answer).encode() + b"\n")


def serve(address, first_node, store):
    sys.path.insert(0, str(Path(__file__).parents[3]))
    from tests.harness.conformance import stores
    from tests.harness.workloads.memory_system import MemorySystem

    socketserver.ThreadingTCPServer.allow_reuse_address = True
    socketserver.ThreadingTCPServer.request_queue_size = 128
    server = socketserver.ThreadingTCPServer((address, PORT), Host if address == first_node else Forwarder)
    server.first_node = first_node
    server.store = getattr(stores, store)(SimpleNamespace(workload="", state=MemorySystem, lags=False), time.monotonic)
    server.serve_forever()


if __name__ == "__main__":
    serve(*sys.argv[1:])

from harness import Refused, System  # noqa: E402 (the nodes do not need it)
from harness.workloads.workload import METHODS  # noqa: E402


def ask(stream, node, f, *arguments):
    answer = exchange(stream, [node, f, arguments])
    if "error" in answer:
        raise Refused("declined") if answer["error"] == "Declined" else OSError(answer["error"])
    return answer["value"]


class Served(System):
    isolated, failover_s, recovery_s = True, 0, 5
    settings = {"store": ("Sharded", "Diverges", "LimitsBatches", "SkipsRecords")}  # noqa: RUF012

    def command(self, node, cluster):
        return [sys.executable, "-S", __file__, node.address, cluster.nodes[0].address, self.setting("store")]

    def connect(self, node, cluster):
        stream = open_stream(node.address)
        return SimpleNamespace(close=stream.close, **{f: partial(ask, stream, node.number, f) for f in METHODS})
