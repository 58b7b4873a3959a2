"""gearmand: a job server in C. A client submits background jobs, and a worker takes one and reports it as done."""

import struct
from typing import ClassVar

from harness.systems.bundled.tcp_client import TcpClient
from harness.systems.system import Cluster, Node, System

PORT = 4730
CAN_DO = 1
GRAB_JOB = 9
NO_JOB = 10
JOB_ASSIGN = 11
WORK_COMPLETE = 13
SUBMIT_JOB_BG = 18
JOB_CREATED = 8

ECHO_REQ = 16
ECHO_RES = 17
"""The packet types of the Gearman protocol."""


class Gearmand(System):
    name = "gearmand"
    about = "job server in C (by default it keeps jobs in memory only)"
    isolated = True
    missing = "apt install gearman-job-server"
    nodes = 1
    excluded_faults = ("sync_error", "disk_full")  # gearmand cannot tell a worker that a completion was not stored
    version_command = ("gearmand", "--version")
    settings: ClassVar[dict[str, tuple[str, ...]]] = {"log": ("no", "sqlite")}
    """``sqlite``: background jobs are kept in a database on disk."""

    def command(self, node: Node, cluster: Cluster) -> list[str]:
        queue = ["--queue-type=libsqlite3", f"--libsqlite3-db={node.folder / 'jobs.db'}"]
        start = ["gearmand", f"--listen={node.address}", f"--port={PORT}", "--log-file=stderr"]
        return [*start, *(queue if self.setting("log") == "sqlite" else [])]

    def connect(self, node: Node, cluster: Cluster) -> Client:
        return Client(node.address)


class Client(TcpClient):
    def __init__(self, address: str) -> None:
        super().__init__(address, PORT)
        self._can_do: set[str] = set()

    def enqueue(self, queue: str, value: str) -> None:
        self._send(SUBMIT_JOB_BG, queue, value, value)
        self._receive(JOB_CREATED)

    def dequeue(self, queue: str) -> str | None:
        if queue not in self._can_do:
            self._send(CAN_DO, queue)
            self._can_do.add(queue)
        self._send(GRAB_JOB)
        kind, words = self._receive(JOB_ASSIGN, NO_JOB)
        if kind == NO_JOB:
            return None
        handle, _, value = words
        self._send(WORK_COMPLETE, handle, "")
        self._send(ECHO_REQ, "done")  # WORK_COMPLETE has no reply; the echo proves that the server has processed it
        self._receive(ECHO_RES)
        return value

    def _send(self, kind: int, *words: str) -> None:
        body = "\0".join(words).encode()
        self._socket.sendall(struct.pack(">4sII", b"\0REQ", kind, len(body)) + body)

    def _receive(self, *wanted: int) -> tuple[int, list[str]]:
        _, kind, size = struct.unpack(">4sII", self._read_bytes(12))
        words = self._read_bytes(size).decode().split("\0")
        if kind not in wanted:
            raise OSError(f"packet {kind}: {' '.join(words)}")
        return kind, words
