"""Requests and watch streams over etcd's HTTP gateway."""

import base64
import json
import socket
import time
from typing import Any

from harness.systems.bundled.tcp_client import TcpClient

CLIENTS = 2379
"""The port for clients."""


def encoded(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def value_of(pair: dict[str, Any]) -> Any:
    return json.loads(base64.b64decode(pair["value"]))


class Gateway(TcpClient):
    """A connection to etcd's HTTP gateway. With ``http.client``, a simulated run would cost a tenth more."""

    def __init__(self, address: str, timeout_s: float = 10.0) -> None:
        super().__init__(address, CLIENTS, timeout_s)
        self._host = f"{address}:{CLIENTS}"

    def request(self, path: str, body: dict[str, Any]) -> dict[str, Any]:
        found: dict[str, Any] = json.loads(self.post(path, body))
        return found

    def post(self, path: str, body: dict[str, Any]) -> bytes:
        text = json.dumps(body)
        headers = f"Host: {self._host}\r\nContent-Type: application/json\r\nContent-Length: {len(text)}"
        try:
            self._socket.sendall(f"POST /v3/{path} HTTP/1.1\r\n{headers}\r\n\r\n{text}".encode())
            status = self._read_line()
            answer = self._read_body()
        except OSError:
            self.close()  # the next request must not get this one's late answer
            raise
        if not status.startswith("HTTP/1.1 200"):
            raise OSError(answer.decode(errors="replace")[:200] or status)
        return answer

    def _read_body(self) -> bytes:
        for header in self._read_until_empty_line():
            if header.startswith("Content-Length:"):
                return self._read_bytes(int(header.partition(":")[2]))
        chunks = []
        while size := int(self._read_line(), 16):
            chunks.append(self._read_payload(size))
        self._read_until_empty_line()  # the trailers
        return b"".join(chunks)

    def _read_until_empty_line(self) -> list[str]:
        return list(iter(self._read_line, ""))


class WatchStream:
    """An open watch of one key. It uses HTTP/1.0, so that the reply is plain JSON lines instead of chunks."""

    def __init__(self, address: str, key: str, after: int, *, require_leader: bool = True) -> None:
        """With ``require_leader``, a member that is cut off ends the watch, so that the watcher can go elsewhere."""
        self.position: int | None = after
        """The revision of the last event returned; None once etcd has cancelled the watch."""
        self._received = b""
        self._has_headers = False
        body = json.dumps({"create_request": {"key": encoded(key), "start_revision": after + 1}})
        headers = f"Host: {address}:{CLIENTS}\r\nContent-Length: {len(body)}"
        if require_leader:
            headers += "\r\nGrpc-Metadata-Hasleader: true"
        self._socket = socket.create_connection((address, CLIENTS), timeout=10.0)
        self._socket.sendall(f"POST /v3/watch HTTP/1.0\r\n{headers}\r\n\r\n{body}".encode())

    def close(self) -> None:
        self._socket.close()

    def poll(self, wait_s: float) -> list[tuple[int, Any]] | dict[str, int]:
        """Return the events that have arrived, waiting up to ``wait_s`` for the first."""
        deadline_s = time.monotonic() + wait_s
        events: list[tuple[int, Any]] = []
        while not events and self._receive(deadline_s - time.monotonic()):
            for result in self._results():
                if "compact_revision" in result:
                    self.position = None
                    return events or {"compacted": int(result["compact_revision"]) - 1}
                for event in result.get("events", ()):
                    self.position = int(event["kv"]["mod_revision"])
                    events.append((self.position, None if event.get("type") == "DELETE" else value_of(event["kv"])))
        return events

    def _receive(self, wait_s: float) -> bool:
        self._socket.settimeout(max(wait_s, 0.001))
        try:
            data = self._socket.recv(1 << 18)
        except TimeoutError:
            return False
        if not data:
            raise ConnectionError("the server closed the watch")
        self._received += data
        return True

    def _results(self) -> list[dict[str, Any]]:
        *lines, self._received = self._received.split(b"\n")
        results = []
        for line in lines:
            if not self._has_headers:
                self._has_headers = not line.strip()
                continue
            result = json.loads(line).get("result")
            if result is None or (result.get("canceled") and "compact_revision" not in result):
                raise ConnectionError(line.decode(errors="replace")[:200])
            results.append(result)
        return results
