"""ovsdb-server, the database of Open vSwitch, as a Raft cluster. Only a read that also writes is linearizable."""

import json
import socket
import zlib
from contextlib import closing, suppress
from typing import Any, ClassVar

from harness.systems.system import Cluster, Node, System, leading_node

CLIENTS = 6640
PEERS = 6643
CONTROL = "/tmp/control"
"""The socket for ``ovs-appctl``. Each node has its own /tmp."""
TABLE = {"isRoot": True, "indexes": [["k"]], "columns": {"k": {"type": "string"}, "v": {"type": "string"}}}
SCHEMA = {"name": "db", "version": "1.0.0", "tables": {"kv": TABLE}}
Step = dict[str, Any]


class Ovsdb(System):
    name = "ovsdb"
    about = "database of Open vSwitch in C (Raft)"
    missing = "apt install openvswitch-switch"
    isolated = True
    log_events: ClassVar[dict[str, str]] = {"elected": "elected leader", "needs_restart": "entering failure mode"}
    settings: ClassVar[dict[str, tuple[str, ...]]] = {"reads": ("writing", "local"), "disk_errors": ("yes", "no")}
    version_command = ("ovsdb-server", "--version")
    agreement: ClassVar[dict[str, str]] = {"leader of term": r"term (?P<key>\d+): elected leader"}
    actions: tuple[str, ...] = ("compact", "convert", "change_timer", "move_leader")

    @property
    def excluded_faults(self) -> tuple[str, ...]:  # type: ignore[override]
        """Either fault can damage its log; see benchmarks/hunt/README.md."""
        return ("sync_error", "disk_full") if self.setting("disk_errors") == "no" else ()

    def files(self, node: Node, cluster: Cluster) -> dict[str, str]:
        return {"schema": json.dumps(SCHEMA)}

    def prepare(self, node: Node, cluster: Cluster) -> list[list[str]]:
        join = ["ovsdb-tool", "join-cluster", "db", "db", _peer_address(node)]
        if node.replaces:
            return [join + [_peer_address(other) for other in cluster.nodes if other != node]]
        if node.number == 0:
            return [["ovsdb-tool", "create-cluster", "db", "schema", _peer_address(node)]]
        return [[*join, _peer_address(cluster.nodes[0])]]

    def command(self, node: Node, cluster: Cluster) -> list[str]:
        return ["ovsdb-server", "-vsyslog:off", f"--unixctl={CONTROL}", f"--remote=ptcp:{CLIENTS}", "./db"]

    def connect(self, node: Node, cluster: Cluster) -> Client:
        connection = socket.create_connection((node.address, CLIENTS), 5)
        return Client(connection, self.setting("reads") == "writing")

    def leader(self, cluster: Cluster) -> str | None:
        query = {"op": "select", "table": "Database", "where": [["name", "==", "db"]], "columns": ["leader"]}
        for node in cluster.nodes:
            with suppress(OSError):
                (selected,) = _call(node, "transact", "_Server", query, timeout_s=0.3)
                if selected["rows"] == [{"leader": True}]:
                    return node.name
        return None

    def digest(self, node: Node, cluster: Cluster) -> object:
        query = {"op": "select", "table": "kv", "where": [], "columns": ["_uuid", "k", "v"]}
        (selected,) = _call(node, "transact", "db", query)
        rows = sorted((row["k"], row["v"], row["_uuid"]) for row in selected["rows"])
        return f"{len(rows)} rows, {zlib.crc32(repr(rows).encode()):08x}"

    def replace(self, node: Node, cluster: Cluster) -> None:
        """Remove the old server. The new one asks to join when it starts."""
        leader = leading_node(self, cluster)
        if f" at {_peer_address(node)})" in self._control(leader, "cluster/status", "db"):
            self._control(leader, "cluster/kick", "db", _peer_address(node))
            raise OSError(f"{node.name} is still a member")
        with closing(self.connect(leader, cluster)) as client:
            client.write("barrier", "")  # once this is committed, so is the removal

    def compact(self, node: Node, cluster: Cluster) -> None:
        self._control(node, "ovsdb-server/compact", "db")

    def convert(self, node: Node, cluster: Cluster) -> None:
        """Convert the database online, to the same schema."""
        _call(node, "convert", "db", SCHEMA)

    def change_timer(self, node: Node, cluster: Cluster) -> None:
        timer_ms = 800 + 100 * node.number
        self._control(leading_node(self, cluster), "cluster/change-election-timer", "db", str(timer_ms))

    def move_leader(self, node: Node, cluster: Cluster) -> None:
        """If this node leads, it hands over, as it does before a snapshot of its own accord. 2.15 lacks the command."""
        self._control(node, "cluster/failure-test", "transfer-leadership")

    def _control(self, node: Node, *command: str) -> str:
        done = node.exec(["ovs-appctl", f"--target={CONTROL}", *command], timeout_s=5.0)
        if done.returncode:
            raise OSError(done.stderr.strip() or f"ovs-appctl exited with code {done.returncode}")
        return done.stdout


class Client:
    def __init__(self, connection: socket.socket, writing: bool) -> None:
        self._connection = connection
        self._reads_write = writing
        self._received = ""

    def close(self) -> None:
        self._connection.close()

    def read(self, key: str) -> str | None:
        steps: list[Step] = [{"op": "select", "where": [["k", "==", key]]}]
        if self._reads_write:  # a write sends the transaction through the Raft log
            steps += _write_steps("barrier", "")
        selected, *_ = self._transact(steps)
        rows = selected.get("rows")
        return rows[0]["v"] if rows else None

    def write(self, key: str, value: str) -> None:
        self._transact(_write_steps(key, value))

    def delete(self, key: str) -> None:
        """Without the write, a server that has not received the row yet would answer by itself."""
        self._transact([_delete_step(key), *_write_steps("barrier", "")])

    def _transact(self, steps: list[Step]) -> Any:
        """Run the steps in one transaction, and return the result of each."""
        results = self._call("transact", "db", *({"table": "kv"} | step for step in steps))
        if any("error" in result for result in results):
            raise OSError(results)
        return results

    def _call(self, method: str, *params: object) -> Any:
        self._send({"id": 1, "method": method, "params": params})
        message = self._receive()
        while message.get("method") == "echo":  # the server probes idle connections
            self._send({"id": message["id"], "result": message["params"], "error": None})
            message = self._receive()
        if message.get("error"):
            raise OSError(message["error"])
        return message["result"]

    def _send(self, message: object) -> None:
        self._connection.sendall(json.dumps(message).encode())

    def _receive(self) -> Any:
        """Return the next message. Nothing but their syntax separates them."""
        while True:
            with suppress(ValueError):
                message, end = json.JSONDecoder().raw_decode(self._received)
                self._received = self._received[end:]
                return message
            piece = self._connection.recv(1 << 20)
            if not piece:
                raise ConnectionError("the server closed the connection")
            self._received += piece.decode()


def _call(node: Node, method: str, *params: object, timeout_s: float = 5.0) -> Any:
    with socket.create_connection((node.address, CLIENTS), timeout_s) as connection:
        return Client(connection, writing=False)._call(method, *params)


def _peer_address(node: Node) -> str:
    return f"tcp:{node.address}:{PEERS}"


def _delete_step(key: str) -> Step:
    return {"op": "delete", "where": [["k", "==", key]]}


def _write_steps(key: str, value: str) -> list[Step]:
    return [_delete_step(key), {"op": "insert", "row": {"k": key, "v": value}}]
