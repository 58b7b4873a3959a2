"""The base class of the bundled clients that implement a wire protocol themselves. A truncated reply always raises."""

import json
import socket
from typing import Any


class TcpClient:
    """Its methods are private, because each public method of a client counts as an operation."""

    def __init__(self, address: str, port: int, timeout_s: float = 5.0) -> None:
        self._socket = socket.create_connection((address, port), timeout=timeout_s)
        self._file = self._socket.makefile("rb")

    def close(self) -> None:
        self._file.close()
        self._socket.close()

    def _read_line(self) -> str:
        line = self._file.readline()
        if not line.endswith(b"\r\n"):
            raise ConnectionError("the server closed the connection")
        return line[:-2].decode()

    def _read_bytes(self, size: int) -> bytes:
        data = self._file.read(size)
        if len(data) < size:
            raise ConnectionError("the server closed the connection")
        return data

    def _read_payload(self, size: int) -> bytes:
        """Read ``size`` bytes, and skip the CRLF after them."""
        return self._read_bytes(size + 2)[:-2]

    def _exchange_json(self, request: object) -> Any:
        self._socket.sendall(json.dumps(request).encode() + b"\n")
        return json.loads(self._file.readline())
