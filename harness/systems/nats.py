"""NATS with JetStream, a messaging server in Go. A register is the newest message of a subject in a replicated stream."""

from __future__ import annotations

import base64
import json
import secrets
from contextlib import closing
from typing import Any, ClassVar

from harness.systems.system import Cluster, Node, Refused, System
from harness.systems.tcp_client import TcpClient

CLIENTS, PEERS = 4222, 6222
STREAM = "registers"
NO_RESPONDERS = b"NATS/1.0 503"
"""The only status that proves that a request reached no server."""
NOT_FOUND = 10037
"""JetStream's error code for a subject without messages."""
COMPACTS_AT_BYTES, LARGE_VALUE_BYTES = 8 << 20, 500_000
"""The server compacts its Raft log at ``COMPACTS_AT_BYTES``."""


class Nats(System):
    name = "nats"
    about = "messaging server in Go, a replicated stream of JetStream (Raft)"
    isolated = True
    missing = "apt install nats-server"
    version_command = ("nats-server", "--version")
    start_timeout_s = 60.0
    log_events: ClassVar[dict[str, str]] = {"elected": r"JetStream cluster new .*leader"}
    actions = ("large_writes", "step_down")
    settings: ClassVar[dict[str, tuple[str, ...]]] = {"sync": ("usual", "always"), "reads": ("leader", "confirmed")}
    """``sync=always`` syncs each write, instead of every two minutes. A deposed leader answers reads for some seconds, so
    ``reads=confirmed`` follows each read with a write that fails unless the value is the newest (since NATS 2.11)."""

    def command(self, node: Node, cluster: Cluster) -> list[str]:
        return ["nats-server", "--config", str(node.folder / "nats.conf")]

    def files(self, node: Node, cluster: Cluster) -> dict[str, str]:
        routes = ", ".join(f'"nats://{one.address}:{PEERS}"' for one in cluster.nodes)
        sync = ", sync_interval: always" if self.setting("sync") == "always" else ""
        config = [
            f'server_name: "{node.name}"',
            f'listen: "{node.address}:{CLIENTS}"',
            f'jetstream {{ store_dir: "{node.folder / "data"}"{sync} }}',
        ]
        if len(cluster.nodes) > 1:
            config.append(f'cluster {{ name: "c", listen: "{node.address}:{PEERS}", routes: [ {routes} ] }}')
        return {"nats.conf": "\n".join(config) + "\n"}

    def connect(self, node: Node, cluster: Cluster) -> Client:
        return Client(node.address, len(cluster.nodes), confirm_reads=self.setting("reads") == "confirmed")

    def large_writes(self, node: Node, cluster: Cluster) -> None:
        """Write enough that each server starts new log files, takes a snapshot of the stream and compacts its Raft log."""
        with closing(self.connect(node, cluster)) as client:
            for _ in range(COMPACTS_AT_BYTES // LARGE_VALUE_BYTES + 1):
                client.write("scratch", "x" * LARGE_VALUE_BYTES)

    def step_down(self, node: Node, cluster: Cluster) -> None:
        with closing(self.connect(node, cluster)) as client:
            client._request(f"$JS.API.STREAM.LEADER.STEPDOWN.{STREAM}", {})


class Client(TcpClient):
    def __init__(self, address: str, replicas: int, *, confirm_reads: bool = False) -> None:
        super().__init__(address, CLIENTS)
        self._confirm_reads = confirm_reads
        self._inbox = f"answers.{secrets.token_hex(8)}"
        self._requests = 0
        self._file.readline()  # the server's INFO line
        self._send('CONNECT {"verbose": false, "headers": true, "no_responders": true}')
        self._send(f"SUB {self._inbox}.* 1")
        config = {"name": STREAM, "subjects": [f"{STREAM}.*"], "max_msgs_per_subject": 1, "num_replicas": replicas}
        self._request(f"$JS.API.STREAM.CREATE.{STREAM}", config)  # no effect if the stream exists

    def write(self, key: str, value: str) -> None:
        """Return once the stream has acknowledged the write."""
        self._request(f"{STREAM}.{key}", value)

    def read(self, key: str) -> str | None:
        found = self._request(f"$JS.API.STREAM.MSG.GET.{STREAM}", {"last_by_subj": f"{STREAM}.{key}"})
        if self._confirm_reads:
            expected = "Nats-Expected-Last-Subject-Sequence"
            sequence = found["message"]["seq"] if found else 0
            headers = f"NATS/1.0\r\n{expected}: {sequence}\r\n{expected}-Subject: {STREAM}.{key}\r\n\r\n"
            self._request(f"{STREAM}.confirmation", "", headers)
        if found is None:
            return None
        value: str = json.loads(base64.b64decode(found["message"]["data"]))
        return value

    def _request(self, subject: str, payload: Any, headers: str = "") -> Any:
        """Return JetStream's answer, or None if there is no such message."""
        self._requests += 1
        inbox, body = f"{self._inbox}.{self._requests}", json.dumps(payload)
        verb, sizes = ("HPUB", f"{len(headers)} {len(headers + body)}") if headers else ("PUB", len(body))
        self._send(f"{verb} {subject} {inbox} {sizes}", headers + body)
        answer = json.loads(self._answer(inbox))
        error = answer.get("error")
        if error and error.get("err_code") != NOT_FOUND:
            raise OSError(error.get("description", str(error)))
        return None if error else answer

    def _send(self, *lines: str) -> None:
        self._socket.sendall("".join(f"{line}\r\n" for line in lines).encode())

    def _answer(self, inbox: str) -> bytes:
        while True:
            kind, *words = self._read_line().split()
            if kind == "PING":
                self._send("PONG")
            elif kind == "-ERR":
                raise OSError(" ".join(words))
            elif kind in ("MSG", "HMSG"):
                body = self._read_bytes(int(words[-1]) + 2)
                if words[0] == inbox and body.startswith(NO_RESPONDERS):
                    raise Refused("nobody serves that stream now")
                if words[0] == inbox:
                    return body[:-2]
