"""PySyncObj, a Raft library in Python. Each node runs a small server, defined in this file, that wraps the library.

Reads go through the log like writes. The journal and snapshots are stored on disk, unlike by default;
``--system "pysyncobj --memory"`` disables that.
"""

import json
import socketserver
import sys
from typing import Any, ClassVar
lazy import zlib

lazy from pysyncobj import SyncObj, SyncObjConf, SyncObjConsumer, replicated

PORT = 7000
PEERS = 7001
PATIENCE_S = 5.0
OPTIONS = "--options="
"""Followed by arguments of ``SyncObjConf``, as JSON."""
TUNING = {
    "snapshot_entries": "logCompactionMinEntries",
    "snapshot_chunk_bytes": "logCompactionBatchSize",
    "batch_bytes": "appendEntriesBatchSizeBytes",
    "fork": "useFork",
}
"""Setting -> its argument of ``SyncObjConf``."""
PARTNER = "partner_node_status_server_"
"""In the library's status, the prefix of each other member."""


class _Admin:
    """The server's side of an operator's requests."""

    def __init__(self, raft: Any, store: Any, address: str) -> None:
        self._raft = raft
        self._store = store
        self._address = address
        self._led_term = 0
        self._commit_index = 0

    def log_changes(self) -> None:
        """The library itself logs neither elections nor commits."""
        term = self.leading_term()
        if term > self._led_term:
            self._led_term = term
            print(f"became leader in term {term}")
        commit_index = self._raft.getStatus()["commit_idx"]
        if commit_index != self._commit_index:
            self._commit_index = commit_index
            print(f"commit index {commit_index}")

    def leading_term(self) -> int:
        """0 unless this node leads."""
        return int(self._raft._getTerm()) if self._raft._isLeader() else 0

    def members(self) -> list[str]:
        partners = [name.removeprefix(PARTNER) for name in self._raft.getStatus() if name.startswith(PARTNER)]
        return sorted({self._address, *partners})

    def digest(self) -> str:
        items = sorted(self._store.held.copy().items())
        members = self.members()
        checksum = zlib.crc32(repr((items, members)).encode())
        return f"{len(items)} keys, {len(members)} members, {checksum:08x}"

    def snapshot(self) -> None:
        self._raft.forceLogCompaction()

    def set_member(self, address: str, is_member: bool) -> None:
        """Return once the change is committed."""
        if (address in self.members()) != is_member:
            change = self._raft.addNodeToCluster if is_member else self._raft.removeNodeFromCluster
            change(address)
        self._store.read("barrier", sync=True, timeout=PATIENCE_S)  # it follows the change in the log
        if (address in self.members()) != is_member:
            raise RuntimeError("the change of members was denied")


def _new_store() -> Any:
    class Store(SyncObjConsumer):  # type: ignore[misc]
        def __init__(self) -> None:
            super().__init__()  # snapshots omit the attributes that are set before this
            self.held: dict[str, Any] = {}

        @replicated  # type: ignore[untyped-decorator]
        def read(self, key: str) -> Any:
            return self.held.get(key)

        @replicated  # type: ignore[untyped-decorator]
        def write(self, key: str, value: Any) -> None:
            if value is None:
                self.held.pop(key, None)
            else:
                self.held[key] = value

        @replicated  # type: ignore[untyped-decorator]
        def cas(self, key: str, expected: Any, new: Any) -> Any:
            held = self.held.get(key)
            if held != expected:
                return [False, held]
            self.held[key] = new
            return [True, None]

    return Store()


def serve(own: str, journal: str, *others: str) -> None:
    flags = [word for word in others if word.startswith("--")]
    partners = [f"{peer}:{PEERS}" for peer in others if peer != own and peer not in flags]
    # The library truncates its journal after each snapshot, so that must be stored too.
    files = {} if "--memory" in flags else {"journalFile": journal, "fullDumpFile": f"{journal}.snapshot"}
    address = f"{own}:{PEERS}"
    options = json.loads(next((flag.removeprefix(OPTIONS) for flag in flags if flag.startswith(OPTIONS)), "{}"))
    conf = SyncObjConf(bindAddress=address, appendEntriesUseBatch=False, **files, **options)
    store = _new_store()
    raft = SyncObj(address, partners, conf, consumers=[store])
    admin = _Admin(raft, store, address)
    if options:
        raft.addOnTickCallback(admin.log_changes)

    def perform(f: str, arguments: list[Any]) -> Any:
        if hasattr(admin, f):
            return getattr(admin, f)(*arguments)
        return getattr(store, f)(*arguments, sync=True, timeout=PATIENCE_S)

    class Handler(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            for line in self.rfile:
                f, *arguments = json.loads(line)
                try:
                    answer = {"answer": perform(f, arguments)}
                except Exception as error:
                    answer = {"error": str(getattr(error, "errorCode", error))}
                self.wfile.write(json.dumps(answer).encode() + b"\n")

    class Server(socketserver.ThreadingTCPServer):
        allow_reuse_address = True
        daemon_threads = True

    with Server((own, PORT), Handler) as server:
        server.serve_forever()


if __name__ == "__main__":
    sys.path.pop(0)  # the files in this directory would shadow installed packages
    serve(*sys.argv[1:])
else:
    from contextlib import closing, suppress

    from harness.systems.bundled.tcp_client import TcpClient
    from harness.systems.settings import Between, OneOf
    from harness.systems.system import Cluster, Node, System, leading_node

    class PySyncObj(System):
        name = "pysyncobj"
        about = "Raft in Python as a library, with a small server around it"
        isolated = True
        missing = "pip install pysyncobj"
        packages = ("pysyncobj",)
        actions = ("snapshot", "remove_member", "add_member")
        removes_node = ("remove_member",)
        settings: ClassVar[dict[str, tuple[str, ...]]] = {
            "snapshot_entries": Between(10, 5000),
            "snapshot_chunk_bytes": Between(256, 65_536),
            "batch_bytes": Between(1024, 65_536),
            "fork": OneOf("true", "false"),
        }
        log_events: ClassVar[dict[str, str]] = {"elected": "became leader"}
        never_decreases_until_restart: ClassVar[dict[str, str]] = {"commit index": r"^commit index (?P<value>\d+)"}

        def command(self, node: Node, cluster: Cluster) -> list[str]:
            everyone = [one.address for one in cluster.nodes]
            command = [sys.executable, __file__, node.address, str(node.folder / "journal"), *everyone]
            options = {option: json.loads(self.setting(name)) for name, option in TUNING.items() if name in self.chosen}
            options["dynamicMembershipChange"] = True
            return [*command, OPTIONS + json.dumps(options)]

        def connect(self, node: Node, cluster: Cluster) -> Client:
            return Client(node.address)

        def leader(self, cluster: Cluster) -> str | None:
            """A leader that is cut off keeps its role for 30 s, so the highest term counts."""
            terms = {}
            for node in cluster.nodes:
                with suppress(OSError, ValueError):
                    terms[node.name] = _ask(node, "leading_term", timeout_s=0.3)
            leaders = [name for name, term in terms.items() if term]
            return max(leaders, key=terms.__getitem__, default=None)

        def digest(self, node: Node, cluster: Cluster) -> object:
            return _ask(node, "digest")

        def replace(self, node: Node, cluster: Cluster) -> None:
            self.remove_member(node, cluster)
            self.add_member(node, cluster)

        def snapshot(self, node: Node, cluster: Cluster) -> None:
            _ask(node, "snapshot")

        def remove_member(self, node: Node, cluster: Cluster) -> None:
            self._set_member(node, cluster, is_member=False)

        def add_member(self, node: Node, cluster: Cluster) -> None:
            self._set_member(node, cluster, is_member=True)

        def _set_member(self, node: Node, cluster: Cluster, *, is_member: bool) -> None:
            _ask(leading_node(self, cluster), "set_member", f"{node.address}:{PEERS}", is_member)

    def _ask(node: Node, *request: Any, timeout_s: float = 2 * PATIENCE_S) -> Any:
        with closing(Client(node.address, timeout_s)) as client:
            return client._request(*request)

    class Client(TcpClient):
        def __init__(self, address: str, timeout_s: float = 2 * PATIENCE_S) -> None:
            super().__init__(address, PORT, timeout_s)

        def read(self, key: str) -> Any:
            return self._request("read", key)

        def write(self, key: str, value: str) -> None:
            self._request("write", key, value)

        def delete(self, key: str) -> None:
            self._request("write", key, None)

        def cas(self, key: str, expected: Any, new: str) -> Any:
            return self._request("cas", key, expected, new)

        def _request(self, *request: Any) -> Any:
            answer = self._exchange_json(request)
            if "error" in answer:
                raise OSError(f"PySyncObj failed: {answer['error']}")
            return answer["answer"]
