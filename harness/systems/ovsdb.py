"""ovsdb-server, the database of Open vSwitch, as a Raft cluster. Only a read that also writes is linearizable."""

import json
import socket

from harness.systems.system import System


class Ovsdb(System):
    name = "ovsdb"
    about = "database of Open vSwitch in C (Raft)"
    missing = "apt install openvswitch-switch"
    isolated = True
    log_events = {"elected": "elected leader"}  # noqa: RUF012
    settings = {"reads": ("writing", "local"), "disk_errors": ("yes", "no")}  # noqa: RUF012
    version_command = ("ovsdb-server", "--version")
    agreement = {"leader of term": r"term (?P<key>\d+): elected leader"}  # noqa: RUF012

    @property
    def excluded_faults(self):  # type: ignore[override]
        """Either fault can damage its log; see docs/hunt.md."""
        return ("sync_error", "disk_full") if self.setting("disk_errors") == "no" else ()

    def files(self, node, cluster):
        table = {"isRoot": True, "indexes": [["k"]], "columns": {"k": {"type": "string"}, "v": {"type": "string"}}}
        return {"schema": json.dumps({"name": "db", "version": "1.0.0", "tables": {"kv": table}})}

    def prepare(self, node, cluster):
        own = f"tcp:{node.address}:6643"
        first = f"tcp:{cluster.nodes[0].address}:6643"
        if node.number == 0:
            return [["ovsdb-tool", "create-cluster", "db", "schema", own]]
        return [["ovsdb-tool", "join-cluster", "db", "db", own, first]]

    def command(self, node, cluster):
        return ["ovsdb-server", "-vsyslog:off", "--unixctl=none", "--remote=ptcp:6640", "./db"]

    def connect(self, node, cluster) -> "Client":
        return Client(socket.create_connection((node.address, 6640), 5), self.setting("reads") == "writing")


class Client:
    def __init__(self, connection, writing):
        self._connection = connection
        self._barrier = "barrier" if writing else None
        self.close = connection.close

    def read(self, key):
        return self.write(self._barrier, "", {"op": "select", "where": [["k", "==", key]]})

    def write(self, key, value, *steps):
        """Run the steps and, if there is a key, the write in one transaction. Returns the value that was selected."""
        if key:
            steps += ({"op": "delete", "where": [["k", "==", key]]}, {"op": "insert", "row": {"k": key, "v": value}})
        params = ["db", *({"table": "kv"} | step for step in steps)]
        self._connection.sendall(json.dumps({"id": 1, "method": "transact", "params": params}).encode())
        answer = self._connection.recv(65536)
        results = json.loads(answer)["result"]  # a partial answer raises, so the outcome is unknown
        if any("error" in result for result in results):
            raise OSError(results)
        rows = results[0].get("rows")
        return rows[0]["v"] if rows else None
