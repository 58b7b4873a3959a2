"""etcd: a replicated key-value store in Go, accessed through its HTTP gateway."""

import base64
import json
import math
import random
import zlib
from contextlib import closing, suppress
from typing import Any, ClassVar, NamedTuple

from harness.systems.bundled.etcd_gateway import CLIENTS, Gateway, WatchStream, encoded, value_of
from harness.systems.settings import Between, OneOf
from harness.systems.system import Cluster, Node, Refused, System

PEERS = 2380
LEASE_TTL_S = 1
LONGEST_TTL_MS = 3_600_000
WATCH_WAIT_S = 0.15
"""etcd serves a watch that begins in the past within 100 ms."""
OPEN_WATCHES = 4
ACTIONS = {
    "defragment": r"finished defragmenting",
    "compact": r"finished scheduled compaction",
    "backup": r"sending database snapshot to client",
    "transfer_leadership": r"finished leadership transfer|leadership transfer finished",
}
"""Each action, and the line that a member logs for it."""
LEARNER_ACTIONS = ("add_learner", "remove_learner")
LEARNER = "http://127.0.0.1:2390"
"""The peer address of a learner that never starts."""
LARGE_VALUE_BYTES = 1_000_000
SEGMENT_BYTES = 64_000_000
"""etcd starts a new log segment at ``SEGMENT_BYTES``."""
TUNING = {
    "kept_logs": "max-wals",
    "compaction_batch": "experimental-compaction-batch-limit",
    "catch_up_entries": "experimental-snapshot-catchup-entries",
    "pre_vote": "pre-vote",
}
"""Setting -> its option. They are passed as variables, which a release that lacks the option ignores."""
_idle: dict[str, Gateway] = {}
"""The connections of finished status polls, by address."""


class Etcd(System):
    name = "etcd"
    about = "replicated key-value store in Go (Raft)"
    cluster_sizes = (1, 3, 5)
    isolated = True
    complete_watches = True
    missing = "apt install etcd-server"
    agreement: ClassVar[dict[str, str]] = {
        "leader of term": r"(?:elected leader|changed leader from \w+ to) (?P<value>\w+) at term (?P<key>\d+)"
    }
    never_decreases_until_restart: ClassVar[dict[str, str]] = {"term": r"became \w+ at term (?P<value>\d+)"}
    version_command = ("etcd", "--version")
    settings: ClassVar[dict[str, tuple[str, ...]]] = {
        "reads": ("linearizable", "serializable"),
        "actions": ("all", "none", *ACTIONS, "large_writes", "learners"),
        "recovery": ("keepalive", "prompt"),
        "snapshot_count": Between(10, 500, default=100_000),
        "padding": Between(300, 3000, default=0),
        "retention": OneOf("all", "1s"),
        "kept_logs": OneOf(5, 1),
        "compaction_batch": Between(1, 1000),
        "catch_up_entries": Between(5, 100, default=5000),
        "pre_vote": OneOf("usual", "true", "false"),
    }
    """``padding`` is the number of spaces after each value, so that a log record spans several sectors and a power
    cut can tear it. ``retention`` is the history that automatic compaction keeps."""
    minimum_versions: ClassVar[dict[str, str]] = {"actions=learners": "3.4"}
    workload_settings: ClassVar[dict[str, range] | None] = {"ttl_ms": range(1000, LONGEST_TTL_MS + 1, 1000)}
    """etcd counts a lease in whole seconds."""
    undoes: ClassVar[dict[str, str]] = {"remove_learner": "add_learner"}
    removes_node = ()
    exclude_code = r"/(proxy|client|clientv3|v2\w+)/(?!pkg/)"

    @property
    def recovery_s(self) -> float:  # type: ignore[override]
        """etcd 3.5 can cut off a member until TCP keepalive acts after 30 s; see benchmarks/hunt/etcd-dead-stream."""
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
        command = [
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
        if self.setting("retention") != "all":
            command.append(f"--auto-compaction-retention={self.setting('retention')}")
        return command

    def environment(self, node: Node, cluster: Cluster) -> dict[str, str]:
        command_line = " ".join(map(str, [*self.command(node, cluster), *self.arguments]))
        variables = {}
        for name, option in TUNING.items():
            is_changed = name in self.chosen and self.setting(name) != self.settings[name][0]
            if is_changed and f"-{option}" not in command_line:  # etcd refuses to get an option in both ways
                variables["ETCD_" + option.upper().replace("-", "_")] = self.setting(name)
        return variables

    def connect(self, node: Node, cluster: Cluster) -> Client:
        ttl_ms = self.workload_setting("ttl_ms")
        load = self._planned_load
        has_side_watches = "watch" in load.extras or "+watch" in load.workload
        return Client(
            node.address,
            serializable=self.setting("reads") == "serializable",
            padding=int(self.setting("padding")),
            ttl_s=math.ceil(ttl_ms / 1000) if ttl_ms else LEASE_TTL_S,
            watches_require_leader=not has_side_watches,
        )

    def replace(self, node: Node, cluster: Cluster) -> None:
        others = [one.address for one in cluster.nodes if one.name != node.name]
        url = f"http://{node.address}:{PEERS}"
        with closing(Gateway(random.choice(others), timeout_s=3.0)) as connection:
            for member in connection.request("cluster/member/list", {})["members"]:
                if url in member["peerURLs"] or LEARNER in member["peerURLs"]:  # --initial-cluster lists no learner
                    connection.request("cluster/member/remove", {"ID": member["ID"]})
            connection.request("cluster/member/add", {"peerURLs": [url]})

    def defragment(self, node: Node, cluster: Cluster) -> None:
        with closing(Gateway(node.address)) as connection:
            connection.request("maintenance/defragment", {})

    def compact(self, node: Node, cluster: Cluster) -> None:
        """Delete a scratch key, then compact. Compaction treats tombstones differently; few workloads create any."""
        with closing(Gateway(node.address)) as connection:
            connection.request("kv/put", {"key": encoded("scratch")})
            revision = connection.request("kv/deleterange", {"key": encoded("scratch")})["header"]["revision"]
            connection.request("kv/compaction", {"revision": revision})

    def backup(self, node: Node, cluster: Cluster) -> None:
        """Download the member's database, as ``etcdctl snapshot save`` does."""
        with closing(Gateway(node.address)) as connection:
            connection.post("maintenance/snapshot", {})

    def transfer_leadership(self, node: Node, cluster: Cluster) -> None:
        """Transfer the leadership to this node, or to the next one if it already leads."""
        leader = next(one for one in cluster.nodes if one.name == self.leader(cluster))
        successor = node if node != leader else cluster.nodes[(node.number + 1) % len(cluster.nodes)]
        with closing(Gateway(successor.address)) as connection:
            member = connection.request("maintenance/status", {})["header"]["member_id"]
        with closing(Gateway(leader.address)) as connection:
            connection.request("maintenance/transfer-leadership", {"targetID": member})

    def add_learner(self, node: Node, cluster: Cluster) -> None:
        with closing(Gateway(node.address)) as connection:
            connection.request("cluster/member/add", {"peerURLs": [LEARNER], "isLearner": True})

    def remove_learner(self, node: Node, cluster: Cluster) -> None:
        with closing(Gateway(node.address)) as connection:
            for member in connection.request("cluster/member/list", {})["members"]:
                if LEARNER in member["peerURLs"]:
                    connection.request("cluster/member/remove", {"ID": member["ID"]})

    def large_writes(self, node: Node, cluster: Cluster) -> None:
        """Make each member start a new log file. The condition always fails, so the database does not grow."""
        put = {"request_put": {"key": encoded("scratch"), "value": encoded("x" * LARGE_VALUE_BYTES)}}
        never = {"key": encoded("scratch"), "result": "LESS", "target": "VERSION", "version": "0"}
        with closing(Gateway(node.address)) as connection:
            for _ in range(SEGMENT_BYTES // LARGE_VALUE_BYTES):
                connection.request("kv/txn", {"compare": [never], "success": [put]})

    def digest(self, node: Node, cluster: Cluster) -> object:
        """Summarise the member's own revision and all of its keys, each with its revisions."""
        everything = {"key": encoded("\0"), "range_end": encoded("\0"), "serializable": True}
        with closing(Gateway(node.address)) as connection:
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


class _Versioned(NamedTuple):
    value: Any
    revision: str
    """The revision that last changed the key; "0" if it does not exist."""


class Client:
    """Reads are linearizable unless ``serializable`` is set. Lists are JSON, and are changed by compare-and-set."""

    def __init__(
        self,
        address: str,
        *,
        serializable: bool = False,
        padding: int = 0,
        ttl_s: int = LEASE_TTL_S,
        watches_require_leader: bool = True,
    ) -> None:
        self._connection = Gateway(address)
        self._serializable = serializable
        self._padding = " " * padding
        self._address = address
        self._ttl_s = ttl_s
        self._watches_require_leader = watches_require_leader
        self._watches: dict[str, WatchStream] = {}
        """By key, the least recently used first."""
        self._leases: dict[str, str] = {}

    def close(self) -> None:
        self._connection.close()
        for stream in self._watches.values():
            stream.close()

    def read(self, key: str) -> Any:
        return self._get(key, serializable=self._serializable).value

    def write(self, key: str, value: str) -> None:
        self._connection.request("kv/put", {"key": encoded(key), "value": self._stored(value)})

    def delete(self, key: str) -> None:
        self._connection.request("kv/deleterange", {"key": encoded(key)})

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
            swapped, _ = self._put_if(key, new, {"target": "MOD", "mod_revision": revision})
            if swapped:
                return len(new)

    def vread(self, key: str) -> tuple[int, Any] | None:
        value, revision = self._get(key, serializable=self._serializable)
        return None if value is None else (int(revision), value)

    def vwrite(self, key: str, value: str) -> int:
        return _revision(self._connection.request("kv/put", {"key": encoded(key), "value": self._stored(value)}))

    def vcas(self, key: str, version: int | None, value: str) -> int | None:
        return self._put_at(key, version or 0, value)

    def vdelete(self, key: str) -> int | None:
        answer = self._connection.request("kv/deleterange", {"key": encoded(key)})
        return _revision(answer) if answer.get("deleted") else None

    def watch(self, key: str, after: int) -> object:
        """Continue the key's open stream if it is at that revision, or else open a new one."""
        if key in self._watches and self._watches[key].position != after:
            self._watches.pop(key).close()
        stream = self._watches.pop(key, None)
        if stream is None:
            stream = WatchStream(self._address, key, after, require_leader=self._watches_require_leader)
        self._watches[key] = stream
        if len(self._watches) > OPEN_WATCHES:
            self._watches.pop(next(iter(self._watches))).close()
        return stream.poll(WATCH_WAIT_S)

    def acquire(self, name: str) -> int:
        """Create the key under a new lease. Its revision is the fencing token."""
        if self.read(name) is not None:
            raise Refused("the lease is taken")
        lease = self._connection.request("lease/grant", {"TTL": self._ttl_s})["ID"]
        token = self._put_at(name, 0, "held", lease)
        if token is None:
            raise Refused("the lease is taken")
        self._leases[name] = lease
        return token

    def renew(self, name: str) -> None:
        answer = self._connection.request("lease/keepalive", {"ID": self._leases[name]})
        if int(answer["result"].get("TTL", 0)) <= 0:
            raise Refused("the lease has expired")

    def release(self, name: str) -> None:
        self._connection.request("lease/revoke", {"ID": self._leases.pop(name)})

    def _put_at(self, key: str, revision: int, value: str, lease: str = "0") -> int | None:
        """Write if the key was last changed at that revision (0: it does not exist). Returns the new revision."""
        transaction = {
            "compare": [{"key": encoded(key), "result": "EQUAL", "target": "MOD", "mod_revision": revision}],
            "success": [{"request_put": {"key": encoded(key), "value": self._stored(value), "lease": lease}}],
        }
        answer = self._connection.request("kv/txn", transaction)
        return _revision(answer) if answer.get("succeeded") else None

    def _stored(self, value: Any) -> str:
        return encoded(json.dumps(value) + self._padding)

    def _get(self, key: str, *, serializable: bool = False) -> _Versioned:
        return _value(self._connection.request("kv/range", {"key": encoded(key), "serializable": serializable}))

    def _put_if(self, key: str, value: Any, condition: dict[str, str]) -> tuple[bool, Any]:
        transaction = {
            "compare": [{"key": encoded(key), "result": "EQUAL", **condition}],
            "success": [{"request_put": {"key": encoded(key), "value": self._stored(value)}}],
            "failure": [{"request_range": {"key": encoded(key)}}],
        }
        answer = self._connection.request("kv/txn", transaction)
        if answer.get("succeeded"):
            return True, None
        return False, _value(answer["responses"][0]["response_range"]).value


def text_at(address: str, key: str) -> str | None:
    """Return the text that another program has stored under a key."""
    with closing(Gateway(address, timeout_s=0.5)) as connection:
        pairs = connection.request("kv/range", {"key": encoded(key)}).get("kvs", ())
    return next((base64.b64decode(pair["value"]).decode() for pair in pairs), None)


def _status(address: str) -> dict[str, Any]:
    """Return a member's status. Polls reuse their connection, which costs less than half as much."""
    reused = _idle.pop(address, None)
    connection = reused or Gateway(address, timeout_s=0.5)
    try:
        status = connection.request("maintenance/status", {})
    except ConnectionError:
        if reused is None:
            raise
        return _status(address)  # the member may have restarted
    _idle[address] = connection
    return status


def _revision(answer: dict[str, Any]) -> int:
    return int(answer["header"]["revision"])


def _value(found: dict[str, Any]) -> _Versioned:
    """Decode the answer to a range request for one key."""
    pairs = found.get("kvs")
    if not pairs:
        return _Versioned(None, "0")
    return _Versioned(value_of(pairs[0]), pairs[0]["mod_revision"])
