"""A system for `torture run --system my_store.py`. As written, it runs a small example store; put yours in its place.

torture run --system my_store.py --faults none     check the setup
torture run --system my_store.py                   test it with faults for 30 s
torture run --system "my_store.py --no-sync"       the same store with a bug
"""

import json
import socket
import sys

from harness.examples import small_store
from harness.systems.system import System


class MyStore(System):
    isolated = True  # a node cannot see the other nodes' disks

    def command(self, node, cluster):
        # How to start one node. It stays in the foreground, listens on node.address and keeps its files in node.folder.
        addresses = [one.address for one in cluster.nodes]
        return [sys.executable, small_store.__file__, node.address, str(node.folder), *addresses]

    def connect(self, node, cluster):
        # A client of one node: any object.
        return Client(node.address)


class Client:
    # Its methods are what the store offers; they may block. Leave out what yours cannot do, and add what it can:
    # cas(key, expected, new), append(key, value), enqueue(queue, value), … (`torture list workloads` lists the methods).
    #
    # The exception that a method raises decides how the operation is recorded:
    #   Refused (from harness.systems.system): it definitely did not happen;
    #   anything else, a timeout for instance: it may have happened, or not. When in doubt, let the exception through.

    def __init__(self, address):
        self.lines = socket.create_connection((address, small_store.PORT), timeout=5).makefile("rw")

    def read(self, key):
        # The value, or None if the key was never written.
        return self.ask("read", key)

    def write(self, key, value):
        self.ask("write", key, value)

    def close(self):
        self.lines.close()

    def ask(self, *question):
        self.lines.write(json.dumps(question) + "\n")
        self.lines.flush()
        answer = json.loads(self.lines.readline())
        if isinstance(answer, dict):
            raise OSError(answer["error"])
        return answer
