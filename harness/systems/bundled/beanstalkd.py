"""beanstalkd: a work queue in C, one server. A job is dequeued by reserving and then deleting it."""

from typing import ClassVar

from harness.systems.bundled.tcp_client import TcpClient
from harness.systems.system import Cluster, Node, System

PORT = 11300
FILE_BYTES = {"half-full": 1_000_000, "full": 100_000, "tiny": 4096}
"""The size of one log file.

The emptier a file is, the more jobs beanstalkd's log compaction migrates on each request: about a hundred at the
default size of 10 MB.
"""


class Beanstalkd(System):
    name = "beanstalkd"
    about = "work queue in C, one server (by default it keeps jobs in memory only)"
    isolated = True
    missing = "apt install beanstalkd"
    nodes = 1
    version_command = ("beanstalkd", "-v")
    settings: ClassVar[dict[str, tuple[str, ...]]] = {
        "log": ("no", "usual", "always"),
        "files": tuple(FILE_BYTES),
    }
    """``log=usual`` is ``-b``, which syncs at most every 50 ms; ``log=always`` syncs before each answer.

    ``files`` decides whether the log files fill up during a run; ``tiny`` ones do so many times a second.
    """

    def command(self, node: Node, cluster: Cluster) -> list[str]:
        log = ["-b", str(node.folder), "-s", str(FILE_BYTES[self.setting("files")])]
        options = {"no": [], "usual": log, "always": [*log, "-f", "0"]}[self.setting("log")]
        return ["beanstalkd", "-l", node.address, "-p", str(PORT), *options]

    def connect(self, node: Node, cluster: Cluster) -> Client:
        return Client(node.address)


class Client(TcpClient):
    def __init__(self, address: str) -> None:
        super().__init__(address, PORT)

    def enqueue(self, queue: str, value: str) -> None:
        body = value.encode()
        self._request(f"put 0 0 120 {len(body)}", body, wanted="INSERTED")  # priority, delay, seconds to run

    def dequeue(self, queue: str) -> str | None:
        answer = self._request("reserve-with-timeout 0", wanted="RESERVED TIMED_OUT")
        if answer[0] == "TIMED_OUT":
            return None
        _, job, length = answer
        body = self._read_payload(int(length)).decode()
        self._request(f"delete {job}", wanted="DELETED")
        return body

    def _request(self, line: str, body: bytes | None = None, wanted: str = "") -> list[str]:
        self._socket.sendall(line.encode() + b"\r\n" + (b"" if body is None else body + b"\r\n"))
        words = self._read_line().split()
        if not words or words[0] not in wanted.split():
            raise OSError(" ".join(words) or "an empty reply")
        return words
