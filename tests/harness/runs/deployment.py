"""A system file with every optional part: two stores and a proxy in front of the first, a side process, setup, two leaders."""

import json
import os
import signal
import socket
import socketserver
import sys


def ask(address, *request):
    with socket.create_connection((address, 7000), timeout=2) as line, line.makefile("rw") as lines:
        print(json.dumps(request), file=lines, flush=True)
        return json.loads(lines.readline())


def serve(version, store=""):
    """A store keeps a synced log, and answers nothing before `create`. With ``store`` it is a proxy of that one."""

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            request = json.loads(self.rfile.readline())
            self.wfile.write(json.dumps(ask(store, *request) if store else apply(*request)).encode() + b"\n")

    def apply(word, key, value=None):
        if word == "create":
            print("created", flush=True)
        with os.fdopen(os.open("log", os.O_RDWR | os.O_APPEND | os.O_CREAT * (word == "create")), "r+") as log:
            if word == "read":
                return dict(map(json.loads, log)).get(key)
            print(json.dumps([key, value]), file=log, flush=True)
            return os.fsync(log)

    signal.signal(signal.SIGTERM, lambda *_: (os.write(1, b"goodbye\n"), os._exit(0)))
    socketserver.TCPServer.allow_reuse_address, socketserver.TCPServer.request_queue_size = True, 64
    print("version", version, flush=True)
    socketserver.TCPServer(("", 7000), Handler).serve_forever()


if __name__ == "__main__":
    serve(*sys.argv[1:])
else:
    from harness.systems.system import System

    class Deployment(System):
        roles, client_roles, isolated = {"store": 2, "proxy": 1}, ("proxy",), True

        def processes(self, node, cluster):
            server = [sys.executable, "-S", __file__, node.upgrades + 1]
            if node.role == "proxy":
                return {"proxy": [*server, cluster.with_role("store")[0].address]}
            return {"store": server, "side": ["sleep", "1000"]}

        def setup(self, cluster):
            ask(cluster.nodes[0].address, "create", "")

        def leader(self, cluster):
            return [node.name for node in cluster.with_role("store")]

        def connect(self, node, cluster):
            return Client(node.address)

    class Client:
        def __init__(self, address):
            self._address = address

        def read(self, key):
            return ask(self._address, "read", key)

        def write(self, key, value):
            ask(self._address, "write", key, value)
