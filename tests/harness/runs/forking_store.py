"""A correct store that forks an idle `janitor` and a `worker`, which serves. The setting `lost_child` is its reaction."""

import ctypes
import json
import os
import socket
import socketserver
import sys
import time

PR_SET_NAME = 15


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        key, *value = json.loads(self.rfile.readline())
        with os.fdopen(os.open("log", os.O_RDWR | os.O_APPEND | os.O_CREAT), "r+") as log:
            if value:
                print(json.dumps([key, *value]), file=log, flush=True)
                os.fsync(log)
            log.seek(0)
            self.wfile.write(json.dumps(dict(map(json.loads, log)).get(key)).encode() + b"\n")


def serve(lost_child):
    socketserver.TCPServer.allow_reuse_address = True
    socketserver.TCPServer.request_queue_size = 64
    server = socketserver.TCPServer(("", 7000), Handler)
    jobs = {"janitor": lambda: time.sleep(1000), "worker": server.serve_forever}

    def fork(name):
        pid = os.fork()
        if not pid:
            ctypes.CDLL(None).prctl(PR_SET_NAME, name.encode())
            os.write(1, f"{name} starts\n".encode())
            jobs[name]()
        return pid

    names = {fork(name): name for name in jobs}
    while True:
        name = names.pop(os.wait()[0])
        os.write(1, f"{name} died\n".encode())
        if lost_child == "respawn":
            names[fork(name)] = name
        elif lost_child != "ignore":
            sys.exit(int(lost_child))


if __name__ == "__main__":
    serve(sys.argv[1])
else:
    from harness.systems.system import System

    class ForkingStore(System):
        nodes = 1
        excluded_faults = ("power", "kill", "terminate", "surge", "io_error", "sync_error", "disk_full")
        child_faults = ("kill",)
        settings = {"lost_child": ("respawn", "ignore", "1", "137")}  # noqa: RUF012

        def processes(self, node, cluster):
            return {"store": [sys.executable, "-S", __file__, self.setting("lost_child")]}

        def connect(self, node, cluster):
            return Client(node.address)

    class Client:
        def __init__(self, address):
            self._address = address

        def read(self, key):
            return self._ask(key)

        def write(self, key, value):
            self._ask(key, value)

        def _ask(self, *request):
            with socket.create_connection((self._address, 7000), timeout=2) as connection:
                connection.sendall(json.dumps(request).encode() + b"\n")
                return json.loads(connection.makefile().readline())
