"""One node with an embedded store. Choose it with ``--set store=NAME-VERSION``, after you have installed it::

pip install --target build/lib/python/NAME-VERSION NAME==VERSION
"""

import json
import socket
import sys
from contextlib import closing
from pathlib import Path
from typing import ClassVar

from harness import System
from harness.errors import UserError

SERVER = Path(__file__).resolve().with_name("server.py")
INSTALLED = SERVER.parents[2] / "build/lib/python"
PORT = 7400
UNSAFE = "sqlite_no_journal"
WITH_PYTHON = ("sqlite", "sqlite_wal", UNSAFE)
NEWEST = ("lmdb-3.0.0", "rocksdict-0.3.29", "duckdb-2.0.1", "pyturso-0.8.4")
WITH_KNOWN_BUGS = ("rocksdict-0.3.23", "duckdb-1.1.3", "pyturso-0.4.3")
FATAL_ERRORS = (
    "MDB_PANIC",
    "database has been invalidated",
    "failed: IO error.*Input/output error",
    r"While open a file for appending: \S+\.log",
)
"""LMDB, DuckDB and RocksDB treat these as fatal by design, so the store must be reopened."""


class StoreError(Exception):
    """The operation may or may not have taken effect."""


class Client:
    def __init__(self, node):
        self.connection = socket.create_connection((node.address, PORT), timeout=5)
        self.replies = self.connection.makefile("rb")

    def call(self, method, *arguments):
        self.connection.sendall(f"{json.dumps([method, arguments])}\n".encode())
        line = self.replies.readline()
        if not line.endswith(b"\n"):
            raise ConnectionError("the server has closed the connection")
        reply = json.loads(line)
        if "failure" in reply:
            raise StoreError(reply["failure"])
        return reply["result"]

    def read(self, key):
        return self.call("read", key)

    def write(self, key, value):
        self.call("write", key, value)

    def delete(self, key):
        self.call("delete", key)

    def close(self):
        self.replies.close()
        self.connection.close()


class Store(System):
    nodes = 1
    settings: ClassVar = {"store": (*WITH_PYTHON, *NEWEST, *WITH_KNOWN_BUGS)}
    actions = ("checkpoint",)
    log_events: ClassVar = {"needs_restart": "|".join(FATAL_ERRORS)}

    def command(self, node, cluster):
        engine, _, version = self.setting("store").partition("-")
        folder = INSTALLED / self.setting("store")
        if version and not folder.is_dir():
            raise UserError(f"{engine} {version} is missing; run: pip install --target {folder} {engine}=={version}")
        return [sys.executable, "-S", str(SERVER), engine, str(PORT)]

    def environment(self, node, cluster):
        return {"PYTHONPATH": str(INSTALLED / self.setting("store"))}

    def connect(self, node, cluster):
        return Client(node)

    def checkpoint(self, node, cluster):
        with closing(Client(node)) as client:
            client.call("checkpoint")
