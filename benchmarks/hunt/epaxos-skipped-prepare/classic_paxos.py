"""Three replicas of the classic Paxos in efficient/epaxos, and their master.

It expects ``server`` and ``master`` as ``epaxos-server`` and ``epaxos-master``, on PATH or in build/bin.
"""

import socket
import struct
import time
import zlib
from pathlib import Path
from typing import ClassVar

from harness import Refused, System
from harness.systems.programs import find_program

PORT = 7070
PROPOSE = 0
PUT = 1
GET = 2
REQUEST = struct.Struct("<BiBq8sq")
"""Message type, command id, operation, key, value, timestamp."""
REPLY = struct.Struct("<?i8sq")
"""Whether the replica leads, command id, value, timestamp."""
TIMEOUT_S = 5
RETRY_S = 0.25


def program(name):
    return find_program(name, str(Path("build/bin").resolve()))


class Client:
    """Looks for the leader. It keeps its connections, because a replica accepts only about 100 in its life."""

    def __init__(self, replicas):
        self.connections = []
        for replica in replicas:
            try:
                self.connections.append(socket.create_connection((replica.address, PORT), timeout=1))
            except OSError:
                continue

    def propose(self, operation, key, value=b""):
        request = REQUEST.pack(PROPOSE, 0, operation, zlib.crc32(key.encode()), value, 0)
        deadline = time.monotonic() + TIMEOUT_S
        while time.monotonic() < deadline:
            for connection in self.connections:
                connection.settimeout(TIMEOUT_S)
                connection.sendall(request)
                with connection.makefile("rb") as replies:
                    reply = replies.read(REPLY.size)
                if len(reply) < REPLY.size:
                    raise ConnectionError("the replica has closed the connection")
                leads, _, result, _ = REPLY.unpack(reply)
                if leads:
                    return result.rstrip(b"\0").decode()
            time.sleep(RETRY_S)
        raise Refused("no replica leads")

    def read(self, key):
        return self.propose(GET, key) or None

    def write(self, key, value):
        self.propose(PUT, key, value.encode())

    def close(self):
        for connection in self.connections:
            connection.close()


class ClassicPaxos(System):
    roles: ClassVar = {"replica": 3, "master": 1}
    client_roles = ("replica",)
    # Replicas never reopen a connection. Excluding power cuts turns off the final one, which would hit all nodes.
    excluded_faults = ("power", "reset")
    test_first_boot = False
    max_value_bytes = 0
    operation_timeout_s = 6

    def command(self, node, cluster):
        if node.incarnation > 1:
            # The program cannot recover, so a node that has crashed stays down.
            return ["sleep", "infinity"]
        if node.role == "master":
            return [program("epaxos-master"), "-N", str(len(cluster.with_role("replica")))]
        (master,) = cluster.with_role("master")
        server = [program("epaxos-server"), "-addr", node.address, "-maddr", master.address, "-exec", "-dreply"]
        # Replicas get their ids in the order in which they register, so n1 leads first, and n2 next.
        return ["sh", "-c", f'sleep {node.ordinal / 5} && exec "$@"', "sh", *server]

    def setup(self, cluster):
        # A replica would take an early client for one of its peers.
        time.sleep(4)

    def ready(self, node, cluster):
        return True

    def connect_cluster(self, cluster):
        return Client(cluster.with_role("replica"))
