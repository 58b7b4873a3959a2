"""Tarantool: a database in C with Lua, all nodes writable and replicating to each other.

Clients use its Python package.
"""

from typing import Any, ClassVar

lazy import tarantool

from harness.systems.system import Cluster, Node, System

PORT = 3301


class Tarantool(System):
    name = "tarantool"
    about = "database in C and Lua, every node a master (replication is asynchronous)"
    isolated = True
    missing = "apt install tarantool"
    packages = ("tarantool",)
    nodes = 2
    version_command = ("tarantool", "--version")
    settings: ClassVar[dict[str, tuple[str, ...]]] = {"wal": ("write", "fsync"), "start": ("usual", "synced")}
    """``wal=fsync`` syncs the log before each reply.

    ``start=synced`` syncs a node's files once after startup; without that, the node may fail to restart after an early
    power cut.
    """

    def command(self, node: Node, cluster: Cluster) -> list[str]:
        return ["tarantool", str(node.folder / "node.lua")]

    def files(self, node: Node, cluster: Cluster) -> dict[str, str]:
        masters = ", ".join(f"'{peer.address}:{PORT}'" for peer in cluster.nodes)
        program = f"""\
box.cfg{{
    listen = '{node.address}:{PORT}', replication = {{{masters}}}, replication_connect_quorum = 1,
    wal_mode = '{self.setting("wal")}', memtx_dir = '{node.folder}', wal_dir = '{node.folder}', vinyl_dir = '{node.folder}',
}}
box.once('registers', function()
    box.schema.space.create('registers')
    box.space.registers:create_index('primary', {{parts = {{1, 'string'}}}})
    box.schema.user.grant('guest', 'read,write,execute', 'universe')
end)
"""
        if self.setting("start") == "synced":
            program += f"os.execute('cd \"{node.folder}\" && sync . *')\n"
        return {"node.lua": program}

    def connect(self, node: Node, cluster: Cluster) -> Client:
        return Client(node.address)


class Client:
    def __init__(self, address: str) -> None:
        self._connection: Any = tarantool.Connection(
            address, PORT, socket_timeout=3, reconnect_max_attempts=0, connection_timeout=3
        )

    def close(self) -> None:
        self._connection.close()

    def read(self, key: str) -> str | None:
        rows = self._connection.select("registers", key)
        return rows[0][1] if len(rows) else None

    def write(self, key: str, value: str) -> None:
        self._connection.replace("registers", (key, value))
