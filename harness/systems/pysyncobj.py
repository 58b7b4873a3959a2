"""PySyncObj, a Raft library in Python. Each node runs a small server, defined in this file, that wraps the library.

Reads go through the log like writes. The journal and snapshots are stored on disk, unlike by default;
``--system "pysyncobj --memory"`` disables that.
"""

from __future__ import annotations

import json
import socketserver
import sys
from typing import Any

PORT = 7000
PEERS = 7001
PATIENCE_S = 5.0


def serve(own: str, journal: str, *others: str) -> None:
    from pysyncobj import SyncObj, SyncObjConf, SyncObjConsumer, replicated

    class Store(SyncObjConsumer):  # type: ignore[misc]
        def __init__(self) -> None:
            super().__init__()  # snapshots omit the attributes that are set before this
            self.held: dict[str, Any] = {}

        @replicated  # type: ignore[untyped-decorator]
        def read(self, key: str) -> Any:
            return self.held.get(key)

        @replicated  # type: ignore[untyped-decorator]
        def write(self, key: str, value: Any) -> None:
            self.held[key] = value

        @replicated  # type: ignore[untyped-decorator]
        def cas(self, key: str, expected: Any, new: Any) -> Any:
            held = self.held.get(key)
            if held != expected:
                return [False, held]
            self.held[key] = new
            return [True, None]

    flags = [word for word in others if word.startswith("--")]
    partners = [f"{peer}:{PEERS}" for peer in others if peer != own and peer not in flags]
    # The library truncates its journal after each snapshot, so that must be stored too.
    files = {} if "--memory" in flags else {"journalFile": journal, "fullDumpFile": f"{journal}.snapshot"}
    address = f"{own}:{PEERS}"
    conf = SyncObjConf(bindAddress=address, appendEntriesUseBatch=False, **files)
    store = Store()
    SyncObj(address, partners, conf, consumers=[store])

    class Handler(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            for line in self.rfile:
                f, *arguments = json.loads(line)
                try:
                    answer = {"answer": getattr(store, f)(*arguments, sync=True, timeout=PATIENCE_S)}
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
    from harness.systems.system import Cluster, Node, System
    from harness.systems.tcp_client import TcpClient

    class PySyncObj(System):
        name = "pysyncobj"
        about = "Raft in Python as a library, with a small server around it"
        isolated = True
        missing = "pip install pysyncobj"
        packages = ("pysyncobj",)

        def command(self, node: Node, cluster: Cluster) -> list[str]:
            everyone = [one.address for one in cluster.nodes]
            return [sys.executable, __file__, node.address, str(node.folder / "journal"), *everyone]

        def connect(self, node: Node, cluster: Cluster) -> Client:
            return Client(node.address)

    class Client(TcpClient):
        def __init__(self, address: str) -> None:
            super().__init__(address, PORT, 2 * PATIENCE_S)

        def read(self, key: str) -> Any:
            return self._request("read", key)

        def write(self, key: str, value: str) -> None:
            self._request("write", key, value)

        def cas(self, key: str, expected: Any, new: str) -> Any:
            return self._request("cas", key, expected, new)

        def _request(self, *request: Any) -> Any:
            answer = self._exchange_json(request)
            if "error" in answer:
                raise OSError(f"PySyncObj failed: {answer['error']}")
            return answer["answer"]
