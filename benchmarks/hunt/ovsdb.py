"""ovsdb-server with operator actions. socat makes its control socket reachable from the clients' machine."""

import json
import socket
import zlib
from contextlib import closing, suppress

from harness.systems.bundled.ovsdb import Ovsdb


def call(node, port, method, *params, timeout_s=5):
    with closing(socket.create_connection((node.address, port), timeout_s)) as connection:
        connection.sendall(json.dumps({"id": 1, "method": method, "params": params}).encode())
        text = b""
        while piece := connection.recv(65536):
            text += piece
            with suppress(ValueError):
                answer = json.loads(text)
                assert not answer.get("error"), answer
                return answer["result"]
        raise ConnectionError("closed")


class OperatedOvsdb(Ovsdb):
    settings = Ovsdb.settings | {"disk_errors": ("no", "yes")}
    actions = ("compact", "convert", "change_timer")

    def command(self, node, cluster):
        server = "ovsdb-server -vsyslog:off --unixctl=/tmp/control --remote=ptcp:6640 ./db"
        return [
            "sh",
            "-c",
            f"socat TCP-LISTEN:6641,fork,reuseaddr UNIX-CONNECT:/tmp/control 2>/dev/null & exec {server}",
        ]

    def leader(self, cluster):
        for node in cluster.nodes:
            with suppress(OSError, AssertionError):
                query = {"op": "select", "table": "Database", "where": [["name", "==", "db"]], "columns": ["leader"]}
                if call(node, 6640, "transact", "_Server", query, timeout_s=0.3)[0]["rows"] == [{"leader": True}]:
                    return node.name
        return None

    def digest(self, node, cluster):
        query = {"op": "select", "table": "kv", "where": [], "columns": ["_uuid", "k", "v"]}
        rows = call(node, 6640, "transact", "db", query)[0]["rows"]
        return f"{len(rows)} rows, {zlib.crc32(repr(sorted((r['k'], r['v'], r['_uuid']) for r in rows)).encode()):08x}"

    def compact(self, node, cluster):
        call(node, 6641, "ovsdb-server/compact", "db")

    def convert(self, node, cluster):
        """Convert the database online to the same schema."""
        call(node, 6640, "convert", "db", json.loads(self.files(node, cluster)["schema"]))

    def change_timer(self, node, cluster):
        leader = next(one for one in cluster.nodes if one.name == self.leader(cluster))
        call(leader, 6641, "cluster/change-election-timer", "db", str(800 + 100 * node.number))
