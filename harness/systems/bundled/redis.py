"""Redis: one master and its replicas, with a Sentinel on every node that promotes a replica when the master is gone."""

import secrets
from contextlib import closing, suppress
from typing import Any, ClassVar

lazy import redis

from harness.systems.bundled.tcp_client import TcpClient
from harness.systems.settings import Between, OneOf
from harness.systems.system import Cluster, Node, Refused, System

PORT = 6379
SENTINEL = 26379
MASTER = "main"
"""The name under which the Sentinels know the master."""
START = 'redis-sentinel "$1/sentinel.conf" & folder=$1; shift; exec redis-server "$folder/redis.conf" "$@"'
LOCK_MS = 10_000
REFUSALS = ("READONLY", "LOADING", "MASTERDOWN", "NOREPLICAS")
"""The errors that mean that the command had no effect."""
CAS = """local held = redis.call('get', KEYS[1])
if held == ARGV[1] or (not held and ARGV[3] == '1') then redis.call('set', KEYS[1], ARGV[2]) return 1 end
return {held}"""
RELEASE = "return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('del', KEYS[1]) or 0"
DIGEST = """local keys, digest = redis.call('keys', '*'), ''
table.sort(keys)
for _, key in ipairs(keys) do
  local kind, values = redis.call('type', key).ok, {}
  if kind == 'string' then values = {redis.call('get', key)} end
  if kind == 'list' then values = redis.call('lrange', key, 0, -1) end
  if kind == 'set' then values = redis.call('smembers', key) table.sort(values) end
  digest = redis.sha1hex(digest .. cjson.encode({key, values}))
end
return #keys .. ' keys, ' .. digest:sub(1, 8)"""
TUNING = {
    "rewrite_bytes": "auto-aof-rewrite-min-size",
    "rewrite_as_snapshot": "aof-use-rdb-preamble",
    "backlog_bytes": "repl-backlog-size",
    "diskless_sync": "repl-diskless-sync",
}
"""Setting -> its directive."""
OPERATED = (
    "stop-writes-on-bgsave-error no",  # else a failed snapshot stops all writes until the next one
    "repl-ping-replica-period 1",
    "repl-timeout 5",  # else a replica keeps a dead link for a minute
)
REPEATS_SINCE = 6
"""The major version since which redis-py retries commands by default."""


class Redis(System):
    name = "redis"
    about = "one master with replicas, failover by Sentinel (replication is asynchronous: it may lose writes)"
    isolated = True
    missing = "apt install redis-server redis-sentinel"
    log_events: ClassVar[dict[str, str]] = {"failover": r"\+switch-master"}
    storage_promises = ("ordered_appends",)  # it refuses an append-only file that has a gap
    actions = ("snapshot", "compact_log")
    version_command = ("redis-server", "--version")
    settings: ClassVar[dict[str, tuple[str, ...]]] = {
        "failover": ("sentinel", "none"),
        "reads": ("master", "replica", "last"),
        "log": ("no", "everysec", "always", "replicas"),
        "client": ("plain", "redis-py"),
        "rewrite_bytes": Between(2000, 200_000, default=64 << 20),
        "rewrite_as_snapshot": OneOf("yes", "no"),
        "backlog_bytes": Between(16 << 10, 1 << 20),
        "diskless_sync": OneOf("yes", "no"),
    }
    """``failover=none``: the first node is always the master.

    ``reads``: with ``replica`` each client reads at its own node, and with ``last`` all read at the last node. ``log``:
    whether there is an append-only file, and how often it is synced; with ``replicas`` the master has none, and the
    others sync each write. ``client=redis-py``: counters use that package, which retries commands that got no answer.
    """

    @property
    def failover_s(self) -> float:  # type: ignore[override]
        return 0.0 if self.setting("failover") == "none" else System.failover_s

    def command(self, node: Node, cluster: Cluster) -> list[str]:
        if self.setting("failover") == "none":
            return ["redis-server", str(node.folder / "redis.conf")]
        return ["sh", "-c", START, "redis", str(node.folder)]

    def files(self, node: Node, cluster: Cluster) -> dict[str, str]:
        first = cluster.nodes[0]
        server = [f"bind {node.address}", f"port {PORT}", "protected-mode no", "dir ."]
        if node != first:
            server += [f"replicaof {first.address} {PORT}"]
        server += ["repl-diskless-sync-delay 0"]  # else a replica waits five seconds for its first copy
        log = self.setting("log")
        if log == "replicas":
            log = "no" if node == first else "always"
        if log != "no":
            server += ["appendonly yes", f"appendfsync {log}"]
        server += [f"{directive} {self.setting(name)}" for name, directive in TUNING.items() if name in self.chosen]
        server += OPERATED
        sentinel = [
            f"bind {node.address}",
            f"port {SENTINEL}",
            "protected-mode no",
            "dir .",
            f"sentinel monitor {MASTER} {first.address} {PORT} {len(cluster.nodes) // 2 + 1}",
            f"sentinel down-after-milliseconds {MASTER} 1000",
            f"sentinel failover-timeout {MASTER} 3000",
            # Otherwise a Sentinel takes ten seconds to discover the replicas, and cannot fail over until then.
            *(f"sentinel known-replica {MASTER} {peer.address} {PORT}" for peer in cluster.nodes[1:]),
        ]
        return {"redis.conf": "\n".join(server) + "\n", "sentinel.conf": "\n".join(sentinel) + "\n"}

    def connect(self, node: Node, cluster: Cluster) -> Client:
        """Connect to the master that this node's Sentinel reports.

        Depending on ``reads``, reads may go to a replica.
        """
        master = cluster.nodes[0].address if self.setting("failover") == "none" else _master(node)
        if self.setting("client") == "redis-py":
            return RepeatingClient(master)
        read_from = {"master": master, "replica": node.address, "last": cluster.nodes[-1].address}
        return Client(master, read_from[self.setting("reads")])

    def ready(self, node: Node, cluster: Cluster) -> bool:
        """A replica answers before its initial sync, so it counts as ready only once its link to the master is up."""
        with closing(Connection(node.address, PORT)) as connection:
            synced = "master_link_status:down" not in connection.ask("info", "replication")
            return synced and super().ready(node, cluster)

    def snapshot(self, node: Node, cluster: Cluster) -> None:
        _ask(node, "bgsave")

    def compact_log(self, node: Node, cluster: Cluster) -> None:
        _ask(node, "bgrewriteaof")

    def digest(self, node: Node, cluster: Cluster) -> object:
        if "master_link_status:down" in _ask(node, "info", "replication"):
            raise ConnectionError("the replica has no link to its master")
        return _ask(node, "eval", DIGEST, "0")

    def leader(self, cluster: Cluster) -> str | None:
        if self.setting("failover") == "none":
            return cluster.nodes[0].name
        answers = []
        for node in cluster.nodes:
            with suppress(OSError):
                answers.append(_master(node, timeout_s=0.5))
        names = {node.address: node.name for node in cluster.nodes}
        return names.get(max(answers, key=answers.count)) if answers else None


def _ask(node: Node, *words: str) -> Any:
    with closing(Connection(node.address, PORT)) as connection:
        return connection.ask(*words)


def _master(node: Node, timeout_s: float = 5.0) -> str:
    with closing(Connection(node.address, SENTINEL, timeout_s)) as connection:
        return str(connection.ask("sentinel", "get-master-addr-by-name", MASTER)[0])


class Connection(TcpClient):
    def ask(self, *words: str) -> Any:
        encoded = [word.encode() for word in words]
        parts = [b"*%d\r\n" % len(encoded), *(b"$%d\r\n%s\r\n" % (len(word), word) for word in encoded)]
        self._socket.sendall(b"".join(parts))
        return self._answer()

    def _answer(self) -> Any:
        line = self._read_line()
        kind = line[:1]
        text = line[1:]
        if kind == "-":
            raise Refused(text) if text.split()[0] in REFUSALS else OSError(text)
        if kind == ":":
            return int(text)
        if kind == "*":
            return None if text == "-1" else [self._answer() for _ in range(int(text))]
        if kind == "$":
            return None if text == "-1" else self._read_payload(int(text)).decode()
        return text


class Client:
    def __init__(self, master: str, read_from: str) -> None:
        self._connection = Connection(master, PORT)
        self._reads = self._connection if read_from == master else Connection(read_from, PORT)
        self._token = secrets.token_hex(8)

    def close(self) -> None:
        self._connection.close()
        self._reads.close()

    def read(self, key: str) -> Any:
        return self._reads.ask("get", key)

    def write(self, key: str, value: str) -> None:
        self._connection.ask("set", key, value)

    def delete(self, key: str) -> None:
        self._connection.ask("del", key)

    def cas(self, key: str, expected: str | None, new: str) -> tuple[bool, str | None]:
        expects_missing = "1" if expected is None else "0"
        answer = self._connection.ask("eval", CAS, "1", key, expected or "", new, expects_missing)
        if answer == 1:
            return True, None
        seen = answer[0] if answer else None
        return False, seen

    def add(self, key: str, value: str) -> None:
        self._connection.ask("sadd", f"set {key}", value)

    def members(self, key: str) -> Any:
        return self._reads.ask("smembers", f"set {key}")

    def enqueue(self, queue: str, value: str) -> None:
        self._connection.ask("rpush", f"queue {queue}", value)

    def dequeue(self, queue: str) -> Any:
        return self._connection.ask("lpop", f"queue {queue}")

    def increment(self, key: str, by: int) -> None:
        self._connection.ask("incrby", f"number {key}", str(by))

    def count(self, key: str) -> int:
        return int(self._reads.ask("get", f"number {key}") or 0)

    def acquire(self, lock: str) -> None:
        """Take the lock as the Redis manual describes: set an expiring key to a value that only its holder knows."""
        if self._connection.ask("set", f"lock {lock}", self._token, "nx", "px", str(LOCK_MS)) is None:
            raise Refused("somebody holds it")

    def release(self, lock: str) -> None:
        self._connection.ask("eval", RELEASE, "1", f"lock {lock}", self._token)


class RepeatingClient(Client):
    """Increments counters through redis-py, with its default settings except for a timeout of half a second."""

    def __init__(self, master: str) -> None:
        if int(redis.__version__.partition(".")[0]) < REPEATS_SINCE:
            raise RuntimeError(
                f"redis-py {redis.__version__} does not retry automatically: pip install --upgrade redis"
            )
        super().__init__(master, master)
        self._redis = redis.Redis(master, PORT, socket_timeout=0.5)

    def close(self) -> None:
        super().close()
        self._redis.close()

    def increment(self, key: str, by: int) -> None:
        self._redis.incrby(f"number {key}", by)
