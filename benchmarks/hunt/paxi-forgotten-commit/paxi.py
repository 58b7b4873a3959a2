"""Three replicas of Paxi's Multi-Paxos. It expects Paxi's ``server`` as ``paxi-server``, on PATH or in build/bin."""

import http.client
import json
import socket
import uuid
import zlib
from pathlib import Path
from typing import ClassVar

from harness import System
from harness.systems.programs import find_program

PEER_PORT = 1735
HTTP_PORT = 8080
WITH_LOGS = """
ln -s /dev/stdout "paxi-server.$$.log"
exec "$@" 2> >(sed -u '/: EOF$/q' >&2; sleep infinity)
"""
"""Sends Paxi's log file to standard output. Once a peer has exited, a goroutine logs EOF in an endless loop, which is
slow to simulate. So standard error is not read after that line, which blocks the loop."""


def replica_id(node):
    return f"1.{node.number + 1}"


class Client:
    def __init__(self, node):
        self.connection = http.client.HTTPConnection(node.address, HTTP_PORT, timeout=5)
        self.connection.connect()
        # Paxi matches forwarded requests and their replies by these two ids.
        self.client_id = uuid.uuid4().hex[:8]
        self.command_id = 0

    def request(self, method, key, body=None):
        self.command_id += 1
        numeric_key = zlib.crc32(key.encode())
        headers = {"Id": self.client_id, "Cid": str(self.command_id)}
        self.connection.request(method, f"/{numeric_key}", body, headers)
        response = self.connection.getresponse()
        text = response.read().decode()
        if response.status != http.HTTPStatus.OK:
            raise ConnectionError(f"{response.status}: {text}")
        return text

    def read(self, key):
        return self.request("GET", key) or None

    def write(self, key, value):
        self.request("PUT", key, value.encode())

    def close(self):
        self.connection.close()


class Paxi(System):
    settings: ClassVar = {"leader": ("stable", "ephemeral")}
    # Paxi has no storage, and never reopens a connection.
    excluded_faults = ("kill", "reset")
    child_faults = ()
    failover_s = 0
    max_value_bytes = 0
    agreement: ClassVar = {"slot": r"send message P3 \{b=\S+ s=(?P<key>\d+) cmd=(?P<value>.*)\} to"}

    def command(self, node, cluster):
        server = find_program("paxi-server", str(Path("build/bin").resolve()))
        ephemeral = self.setting("leader") == "ephemeral"
        options = [f"-id={replica_id(node)}", "-algorithm=paxos", "-log_level=debug", f"-ephemeral_leader={ephemeral}"]
        return ["bash", "-c", WITH_LOGS, "bash", server, *options]

    def files(self, node, cluster):
        config = {
            "address": {replica_id(one): f"tcp://{one.address}:{PEER_PORT}" for one in cluster.nodes},
            "http_address": {replica_id(one): f"http://{one.address}:{HTTP_PORT}" for one in cluster.nodes},
        }
        return {"config.json": json.dumps(config)}

    def ready(self, node, cluster):
        # The default check is a read, which would elect a leader before the first fault.
        socket.create_connection((node.address, HTTP_PORT), timeout=1).close()
        return True

    def connect(self, node, cluster):
        return Client(node)
