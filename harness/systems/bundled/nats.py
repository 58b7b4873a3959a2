"""NATS with JetStream, a messaging server in Go. A register is the newest message of a subject in a replicated stream.

A log is a subject of a second stream, and is read through a pull consumer.
"""

import base64
import json
import secrets
from contextlib import closing, suppress
from dataclasses import dataclass
from typing import Any, ClassVar, NamedTuple

from harness.systems.bundled.tcp_client import TcpClient
from harness.systems.system import Cluster, Node, Refused, System

CLIENTS = 4222
PEERS = 6222
MONITOR = 8222
STREAM = "registers"
LOG_STREAM = "logs"
BATCH = 50
END_OF_BATCH = (b"NATS/1.0 404", b"NATS/1.0 408")
CONSUMER_IDLE_NS = 10_000_000_000
"""The server deletes a consumer that has not been polled for this long."""
NO_RESPONDERS = b"NATS/1.0 503"
"""The only status that proves that a request reached no server."""
NOT_FOUND = 10037
"""JetStream's error code for a subject without messages."""
LARGE_VALUE_BYTES = 500_000
COMPACTS_AT_BYTES = 8 << 20
"""The server compacts its Raft log at ``COMPACTS_AT_BYTES``."""


class Nats(System):
    name = "nats"
    about = "messaging server in Go, a replicated stream of JetStream (Raft)"
    isolated = True
    missing = "apt install nats-server"
    version_command = ("nats-server", "--version")
    start_timeout_s = 60.0
    log_events: ClassVar[dict[str, str]] = {
        "elected": r"JetStream cluster new stream leader for",
        "needs_restart": "(?i)critical write error",
    }
    actions = ("large_writes", "step_down")
    settings: ClassVar[dict[str, tuple[str, ...]]] = {"sync": ("usual", "always"), "reads": ("leader", "confirmed")}
    """``sync=always`` syncs each write, instead of every two minutes.

    A deposed leader answers reads for some seconds, so ``reads=confirmed`` follows each read with a write that fails
    unless the value is the newest.
    """
    minimum_versions: ClassVar[dict[str, str]] = {"sync=always": "2.10", "reads=confirmed": "2.11"}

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
        config.append(f'http: "{node.address}:{MONITOR}"')
        return {"nats.conf": "\n".join(config) + "\n"}

    def connect(self, node: Node, cluster: Cluster) -> Client:
        return Client(node.address, len(cluster.nodes), confirm_reads=self.setting("reads") == "confirmed")

    def large_writes(self, node: Node, cluster: Cluster) -> None:
        """Write enough that each server starts new log files.

        Each server then also takes a snapshot of the stream and compacts its Raft log.
        """
        with closing(self.connect(node, cluster)) as client:
            for _ in range(COMPACTS_AT_BYTES // LARGE_VALUE_BYTES + 1):
                client.write("scratch", "x" * LARGE_VALUE_BYTES)

    def step_down(self, node: Node, cluster: Cluster) -> None:
        with closing(self.connect(node, cluster)) as client:
            client._request(f"$JS.API.STREAM.LEADER.STEPDOWN.{STREAM}", {})

    def leader(self, cluster: Cluster) -> str | None:
        """The leader of the stream that the workload uses."""
        for node in cluster.nodes:
            with suppress(OSError, ValueError):
                streams = _streams_at(node, timeout_s=0.5)
                stream = streams.get(LOG_STREAM) or streams.get(STREAM, {})
                if stream.get("cluster", {}).get("leader") == node.name:
                    return node.name
        return None

    def digest(self, node: Node, cluster: Cluster) -> object:
        """Count the node's own messages. Only a stream's leader would return their contents."""
        states = {name: stream["state"] for name, stream in sorted(_streams_at(node).items())}
        return "; ".join(f"{name}: {state['messages']} up to {state['last_seq']}" for name, state in states.items())


class _Monitor(TcpClient):
    def get(self, path: str) -> Any:
        self._socket.sendall(f"GET {path} HTTP/1.0\r\n\r\n".encode())
        _headers, _, body = self._file.read().partition(b"\r\n\r\n")
        return json.loads(body)


def _streams_at(node: Node, timeout_s: float = 5.0) -> dict[str, Any]:
    """What the node itself knows about each stream, by name."""
    with closing(_Monitor(node.address, MONITOR, timeout_s)) as monitor:
        accounts = monitor.get("/jsz?accounts=true&streams=true").get("account_details", ())
    return {stream["name"]: stream for account in accounts for stream in account.get("stream_detail", ())}


class _Message(NamedTuple):
    subject: str
    reply_to: str
    body: bytes


@dataclass
class _Consumer:
    name: str
    next_offset: int
    delivered: int = 0


class Client(TcpClient):
    def __init__(self, address: str, replicas: int, *, confirm_reads: bool = False) -> None:
        super().__init__(address, CLIENTS)
        self._confirm_reads = confirm_reads
        self._inbox = f"answers.{secrets.token_hex(8)}"
        self._requests = 0
        self._replicas = replicas
        self._has_log_stream = False
        self._consumers: dict[str, _Consumer] = {}
        self._file.readline()  # the server's INFO line
        self._send('CONNECT {"verbose": false, "headers": true, "no_responders": true}')
        self._send(f"SUB {self._inbox}.* 1")
        config = {"name": STREAM, "subjects": [f"{STREAM}.*"], "max_msgs_per_subject": 1, "num_replicas": replicas}
        self._request(f"$JS.API.STREAM.CREATE.{STREAM}", config)  # no effect if the stream exists

    def write(self, key: str, value: str) -> None:
        """Return once the stream has acknowledged the write."""
        self._request(f"{STREAM}.{key}", value)

    def delete(self, key: str) -> None:
        self._request(f"$JS.API.STREAM.PURGE.{STREAM}", {"filter": f"{STREAM}.{key}"})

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

    def send(self, topic: str, value: str) -> int:
        """Return the stream's sequence number. The topics share it, so their offsets have gaps."""
        self._create_log_stream()
        return int(self._request(f"{LOG_STREAM}.{topic}", value)["seq"])

    def poll(self, topic: str, offset: int) -> list[tuple[int, str]]:
        consumer = self._consumers.pop(topic, None)  # it is kept only if this poll succeeds
        if consumer is None or consumer.next_offset != offset:
            consumer = self._create_consumer(topic, offset)
        pull = {"batch": BATCH, "no_wait": True}
        inbox = self._publish(f"$JS.API.CONSUMER.MSG.NEXT.{LOG_STREAM}.{consumer.name}", pull)
        records: list[tuple[int, str]] = []
        while len(records) < BATCH:
            message = self._next_message()
            if message.subject == inbox and message.body.startswith(END_OF_BATCH):
                break
            if message.subject == inbox:
                raise OSError(message.body.decode().strip())
            if f".{consumer.name}." not in message.reply_to:
                continue
            *_, stream_sequence, consumer_sequence, _time, _pending = message.reply_to.split(".")
            consumer.delivered += 1
            if int(consumer_sequence) != consumer.delivered:  # routes between servers deliver at most once
                raise OSError("a delivery was lost or repeated")
            consumer.next_offset = int(stream_sequence) + 1
            records.append((int(stream_sequence), json.loads(message.body)))
        self._consumers[topic] = consumer
        return records

    def _create_log_stream(self) -> None:
        if not self._has_log_stream:
            config = {"name": LOG_STREAM, "subjects": [f"{LOG_STREAM}.*"], "num_replicas": self._replicas}
            self._request(f"$JS.API.STREAM.CREATE.{LOG_STREAM}", config)
            self._has_log_stream = True

    def _create_consumer(self, topic: str, offset: int) -> _Consumer:
        self._create_log_stream()
        config = {
            "filter_subject": f"{LOG_STREAM}.{topic}",
            "deliver_policy": "by_start_sequence",
            "opt_start_seq": max(1, offset),
            "ack_policy": "none",
            "mem_storage": True,
            "inactive_threshold": CONSUMER_IDLE_NS,
        }
        created = self._request(f"$JS.API.CONSUMER.CREATE.{LOG_STREAM}", {"stream_name": LOG_STREAM, "config": config})
        return _Consumer(created["name"], offset)

    def _publish(self, subject: str, payload: Any, headers: str = "") -> str:
        """Send a request, and return the subject of its answers."""
        self._requests += 1
        inbox = f"{self._inbox}.{self._requests}"
        body = json.dumps(payload)
        verb, sizes = ("HPUB", f"{len(headers)} {len(headers + body)}") if headers else ("PUB", len(body))
        self._send(f"{verb} {subject} {inbox} {sizes}", headers + body)
        return inbox

    def _request(self, subject: str, payload: Any, headers: str = "") -> Any:
        """Return JetStream's answer, or None if there is no such message."""
        answer = json.loads(self._answer(self._publish(subject, payload, headers)))
        error = answer.get("error")
        if error and error.get("err_code") != NOT_FOUND:
            raise OSError(error.get("description", str(error)))
        return None if error else answer

    def _send(self, *lines: str) -> None:
        self._socket.sendall("".join(f"{line}\r\n" for line in lines).encode())

    def _answer(self, inbox: str) -> bytes:
        message = self._next_message()
        while message.subject != inbox:
            message = self._next_message()
        if message.body.startswith(NO_RESPONDERS):
            raise Refused("nobody serves that stream now")
        return message.body

    def _next_message(self) -> _Message:
        while True:
            kind, *words = self._read_line().split()
            if kind == "PING":
                self._send("PONG")
            elif kind == "-ERR":
                raise OSError(" ".join(words))
            elif kind in ("MSG", "HMSG"):
                # SUBJECT SUBSCRIPTION [REPLY_TO] [HEADER_BYTES] TOTAL_BYTES
                body = self._read_payload(int(words[-1]))
                subject, _subscription, third, *_ = words
                return _Message(subject, "" if third.isdecimal() else third, body)
