"""etcd: a replicated key-value store in Go, accessed through its HTTP gateway."""

from __future__ import annotations

import base64
import json
import random
import zlib
from contextlib import closing, suppress
from typing import Any, ClassVar

from harness.systems.settings import Between
from harness.systems.system import Cluster, Node, System
from harness.systems.tcp_client import TcpClient

PEERS, CLIENTS = 2380, 2379
ACTIONS = {
    "defragment": r"finished defragmenting",
    "compact": r"finished scheduled compaction",
    "backup": r"sending database snapshot to client",
    "transfer_leadership": r"finished leadership transfer",
}
"""Each action, and the line that a member logs for it."""
LEARNER_ACTIONS = ("add_learner", "remove_learner")
LEARNER = "http://127.0.0.1:2390"
"""The peer address of a learner that never starts."""
SEGMENT_BYTES, LARGE_VALUE_BYTES = 64_000_000, 1_000_000
"""etcd starts a new log segment at ``SEGMENT_BYTES``."""
_idle: dict[str, _Gateway] = {}
"""The connections of finished status polls, by address."""


class Etcd(System):
    name = "etcd"
    about = "replicated key-value store in Go (Raft)"
    isolated = True
    missing = "apt install etcd-server"
    agreement: ClassVar[dict[str, str]] = {"leader of term": r"elected leader (?P<value>\w+) at term (?P<key>\d+)"}
    never_decreases_until_restart: ClassVar[dict[str, str]] = {"term": r"became \w+ at term (?P<value>\d+)"}
    version_command = ("etcd", "--version")
    settings: ClassVar[dict[str, tuple[str, ...]]] = {
        "reads": ("linearizable", "serializable"),
        "actions": ("all", "none", *ACTIONS, "large_writes", "learners"),
        "recovery": ("keepalive", "prompt"),
        "snapshot_count": Between(10, 500, default=100_000),
        "padding": Between(300, 3000, default=0),
    }
    """``padding`` is the number of spaces after each value, so that a log record spans several sectors and a power cut can
    tear it."""
    undoes: ClassVar[dict[str, str]] = {"remove_learner": "add_learner"}
    exclude_code = r"/(proxy|client|clientv3|v2\w+)/(?!pkg/)"

    @property
    def recovery_s(self) -> float:  # type: ignore[override]
        """etcd 3.5 can leave a member cut off until TCP keepalive acts after 30 s; see docs/case-study.md."""
        return 12.0 if self.setting("recovery") == "prompt" else 40.0

    @property
    def actions(self) -> tuple[str, ...]:  # type: ignore[override]
        groups = {"all": (*ACTIONS, "large_writes", *LEARNER_ACTIONS), "none": (), "learners": LEARNER_ACTIONS}
        return groups.get(self.setting("actions"), (self.setting("actions"),))

    @property
    def log_events(self) -> dict[str, str]:  # type: ignore[override]
        return {"elected": r"became leader at term"} | {name: ACTIONS[name] for name in self.actions if name in ACTIONS}

    def command(self, node: Node, cluster: Cluster) -> list[str]:
        peers = ",".join(f"{one.name}=http://{one.address}:{PEERS}" for one in cluster.nodes)
        return [
            "etcd",
            f"--name={node.name}",
            f"--data-dir={node.folder / 'data'}",
            f"--listen-peer-urls=http://{node.address}:{PEERS}",
            f"--initial-advertise-peer-urls=http://{node.address}:{PEERS}",
            f"--listen-client-urls=http://{node.address}:{CLIENTS}",
            f"--advertise-client-urls=http://{node.address}:{CLIENTS}",
            f"--initial-cluster={peers}",
            f"--initial-cluster-state={'existing' if node.replaces else 'new'}",
            "--heartbeat-interval=50",
            "--election-timeout=500",
            f"--snapshot-count={self.setting('snapshot_count')}",
        ]

    def connect(self, node: Node, cluster: Cluster) -> Client:
        serializable = self.setting("reads") == "serializable"
        return Client(node.address, serializable=serializable, padding=int(self.setting("padding")))

    def replace(self, node: Node, cluster: Cluster) -> None:
        others = [one.address for one in cluster.nodes if one.name != node.name]
        url = f"http://{node.address}:{PEERS}"
        with closing(_Gateway(random.choice(others), timeout_s=3.0)) as connection:
            for member in connection.request("cluster/member/list", {})["members"]:
                if url in member["peerURLs"]:
                    if not member.get("name"):
                        return  # the replacement was already added and has not started yet
                    connection.request("cluster/member/remove", {"ID": member["ID"]})
            connection.request("cluster/member/add", {"peerURLs": [url]})

    def defragment(self, node: Node, cluster: Cluster) -> None:
        with closing(_Gateway(node.address)) as connection:
            connection.request("maintenance/defragment", {})

    def compact(self, node: Node, cluster: Cluster) -> None:
        """Delete a scratch key, then compact. Compaction treats tombstones differently, and no workload creates any."""
        with closing(_Gateway(node.address)) as connection:
            connection.request("kv/put", {"key": _base64("scratch")})
            revision = connection.request("kv/deleterange", {"key": _base64("scratch")})["header"]["revision"]
            connection.request("kv/compaction", {"revision": revision})

    def backup(self, node: Node, cluster: Cluster) -> None:
        """Download the member's database, as ``etcdctl snapshot save`` does."""
        with closing(_Gateway(node.address)) as connection:
            connection.post("maintenance/snapshot", {})

    def transfer_leadership(self, node: Node, cluster: Cluster) -> None:
        """Transfer the leadership to this node, or to the next one if it already leads."""
        leader = next(one for one in cluster.nodes if one.name == self.leader(cluster))
        successor = node if node != leader else cluster.nodes[(node.number + 1) % len(cluster.nodes)]
        with closing(_Gateway(successor.address)) as connection:
            member = connection.request("maintenance/status", {})["header"]["member_id"]
        with closing(_Gateway(leader.address)) as connection:
            connection.request("maintenance/transfer-leadership", {"targetID": member})

    def add_learner(self, node: Node, cluster: Cluster) -> None:
        with closing(_Gateway(node.address)) as connection:
            connection.request("cluster/member/add", {"peerURLs": [LEARNER], "isLearner": True})

    def remove_learner(self, node: Node, cluster: Cluster) -> None:
        with closing(_Gateway(node.address)) as connection:
            for member in connection.request("cluster/member/list", {})["members"]:
                if LEARNER in member["peerURLs"]:
                    connection.request("cluster/member/remove", {"ID": member["ID"]})

    def large_writes(self, node: Node, cluster: Cluster) -> None:
        """Write enough that each member starts a new log file. The condition always fails, so the database does not grow."""
        put = {"request_put": {"key": _base64("scratch"), "value": _base64("x" * LARGE_VALUE_BYTES)}}
        never = {"key": _base64("scratch"), "result": "LESS", "target": "VERSION", "version": "0"}
        with closing(_Gateway(node.address)) as connection:
            for _ in range(SEGMENT_BYTES // LARGE_VALUE_BYTES):
                connection.request("kv/txn", {"compare": [never], "success": [put]})

    def digest(self, node: Node, cluster: Cluster) -> object:
        """Summarise the member's own revision and all of its keys, each with its revisions."""
        everything = {"key": _base64("\0"), "range_end": _base64("\0"), "serializable": True}
        with closing(_Gateway(node.address)) as connection:
            found = connection.request("kv/range", everything)
        keys = json.dumps(found.get("kvs", []), sort_keys=True).encode()
        return f"revision {found['header']['revision']}, keys {zlib.crc32(keys):08x}"

    def leader(self, cluster: Cluster) -> str | None:
        for node in cluster.nodes:
            with suppress(OSError):
                status = _status(node.address)
                if status.get("leader") == status["header"]["member_id"]:
                    return node.name
        return None


class _Gateway(TcpClient):
    """A connection to etcd's HTTP gateway. With ``http.client``, a simulated run would cost a tenth more."""

    def __init__(self, address: str, timeout_s: float = 10.0) -> None:
        super().__init__(address, CLIENTS, timeout_s)
        self._host = f"{address}:{CLIENTS}"

    def request(self, path: str, body: dict[str, Any]) -> dict[str, Any]:
        found: dict[str, Any] = json.loads(self.post(path, body))
        return found

    def post(self, path: str, body: dict[str, Any]) -> bytes:
        text = json.dumps(body)
        headers = f"Host: {self._host}\r\nContent-Type: application/json\r\nContent-Length: {len(text)}"
        try:
            self._socket.sendall(f"POST /v3/{path} HTTP/1.1\r\n{headers}\r\n\r\n{text}".encode())
            status, answer = self._read_line(), self._read_body()
        except OSError:
            self.close()  # the next request must not get this one's late answer
            raise
        if not status.startswith("HTTP/1.1 200"):
            raise OSError(answer.decode(errors="replace")[:200] or status)
        return answer

    def _read_body(self) -> bytes:
        for header in list(iter(self._read_line, "")):
            if header.startswith("Content-Length:"):
                return self._read_bytes(int(header.partition(":")[2]))
        chunks = []
        while size := int(self._read_line(), 16):
            chunks.append(self._read_bytes(size + 2)[:-2])
        list(iter(self._read_line, ""))  # the trailers
        return b"".join(chunks)


class Client:
    """Reads are linearizable unless ``serializable`` is set. A list is stored as JSON, and changed by compare-and-set."""

    def __init__(self, address: str, *, serializable: bool = False, padding: int = 0) -> None:
        self._connection = _Gateway(address)
        self._serializable = serializable
        self._padding = " " * padding

    def close(self) -> None:
        self._connection.close()

    def read(self, key: str) -> Any:
        return self._get(key, serializable=self._serializable)[0]

    def write(self, key: str, value: str) -> None:
        self._connection.request("kv/put", {"key": _base64(key), "value": self._stored(value)})

    def delete(self, key: str) -> None:
        self._connection.request("kv/deleterange", {"key": _base64(key)})

    def cas(self, key: str, expected: Any, new: str) -> tuple[bool, Any]:
        """Return whether the swap happened, and otherwise the value found. A missing key holds None."""
        if expected is None:
            return self._put_if(key, new, {"target": "VERSION", "version": "0"})
        return self._put_if(key, new, {"target": "VALUE", "value": self._stored(expected)})

    def append(self, key: str, value: str) -> int:
        """Return the new length of the list."""
        while True:
            found, revision = self._get(key)
            new = [*(found or []), value]
            if self._put_if(key, new, {"target": "MOD", "mod_revision": revision})[0]:
                return len(new)

    def _stored(self, value: Any) -> str:
        return _base64(json.dumps(value) + self._padding)

    def _get(self, key: str, *, serializable: bool = False) -> tuple[Any, str]:
        return _value(self._connection.request("kv/range", {"key": _base64(key), "serializable": serializable}))

    def _put_if(self, key: str, value: Any, condition: dict[str, str]) -> tuple[bool, Any]:
        transaction = {
            "compare": [{"key": _base64(key), "result": "EQUAL", **condition}],
            "success": [{"request_put": {"key": _base64(key), "value": self._stored(value)}}],
            "failure": [{"request_range": {"key": _base64(key)}}],
        }
        answer = self._connection.request("kv/txn", transaction)
        if answer.get("succeeded"):
            return True, None
        return False, _value(answer["responses"][0]["response_range"])[0]


def text_at(address: str, key: str) -> str | None:
    """Return the text that another program has stored under a key."""
    with closing(_Gateway(address, timeout_s=0.5)) as connection:
        pairs = connection.request("kv/range", {"key": _base64(key)}).get("kvs", ())
    return next((base64.b64decode(pair["value"]).decode() for pair in pairs), None)


def _status(address: str) -> dict[str, Any]:
    """Return a member's status. Polls reuse their connection, which costs less than half as much."""
    reused = _idle.pop(address, None)
    connection = reused or _Gateway(address, timeout_s=0.5)
    try:
        status = connection.request("maintenance/status", {})
    except ConnectionError:
        if reused is None:
            raise
        return _status(address)  # the member may have restarted
    _idle[address] = connection
    return status


def _value(found: dict[str, Any]) -> tuple[Any, str]:
    """Return the value and the revision that last changed it, or (None, "0")."""
    for pair in found.get("kvs", ()):
        return json.loads(base64.b64decode(pair["value"])), pair["mod_revision"]
    return None, "0"


def _base64(text: str) -> str:
    return base64.b64encode(text.encode()).decode()
