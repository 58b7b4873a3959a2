"""The example Raft server, ``harness/examples/raft_kv.py``: torture run --system "raft_kv --bug NAME"."""

import sys
from contextlib import closing, suppress
from pathlib import Path
from typing import Any, ClassVar

from harness.systems.bundled.tcp_client import TcpClient
from harness.systems.system import Cluster, Node, Refused, System

SERVER = Path(__file__).parents[2] / "examples" / "raft_kv.py"
PORT = 7000


class RaftKv(System):
    name = "raft_kv"
    about = "a small Raft key-value server in Python, with planted bugs (--bug NAME)"
    isolated = True
    log_events: ClassVar[dict[str, str]] = {"elected": r"became leader"}
    agreement: ClassVar[dict[str, str]] = {
        "entry": r"applied (?P<key>\d+): (?P<value>.*)\n",
        "leader of term": r"became leader in term (?P<key>\d+)\n",
    }

    def command(self, node: Node, cluster: Cluster) -> list[str]:
        nodes = ",".join(peer.address for peer in cluster.nodes)
        return [sys.executable, "-S", str(SERVER), f"--me={node.address}", f"--nodes={nodes}", f"--data={node.folder}"]

    def connect(self, node: Node, cluster: Cluster) -> Client:
        return Client(node.address)

    def leader(self, cluster: Cluster) -> str | None:
        claims = []
        for node in cluster.nodes:
            with suppress(OSError, ValueError), closing(Client(node.address, timeout_s=0.2)) as client:
                status = client._request(op="status")
                if status["role"] == "leader":
                    claims.append((status["term"], node.name))
        return max(claims)[1] if claims else None


class Client(TcpClient):
    def __init__(self, address: str, timeout_s: float = 6.0) -> None:
        super().__init__(address, PORT, timeout_s)

    def read(self, key: str) -> Any:
        return self._request(op="read", key=key)

    def write(self, key: str, value: Any) -> None:
        self._request(op="write", key=key, value=value)

    def cas(self, key: str, expected: Any, new: Any) -> tuple[bool, Any]:
        done, found = self._request(op="cas", key=key, expected=expected, value=new)
        return done, found

    def _request(self, **request: Any) -> Any:
        answer = self._exchange_json(request)
        if "refused" in answer:
            raise Refused(answer["refused"])
        if "unknown" in answer:
            raise OSError(answer["unknown"])
        return answer["ok"]
