"""The host's connections to its clients."""

import socket
from collections.abc import Callable
from contextlib import suppress

from harness.foreign.maelstrom.backend.event_loop import EventLoop
from harness.foreign.maelstrom.messages import encode, read_head


class Client:
    """A client connection. Its first line names a node, and each further line is a JSON body."""

    def __init__(self, connection: socket.socket, name: str) -> None:
        self.connection = connection
        self.name = name
        self.node: int | None = None
        self.rest = b""
        """The incomplete last line."""

    def answer(self, body: bytes) -> None:
        with suppress(OSError):  # the client has disconnected
            self.connection.sendall(body + b"\n")

    def refuse(self, request: bytes, code: int, why: str) -> None:
        msg_id = read_head(request).msg_id
        self.answer(encode({"type": "error", "in_reply_to": msg_id, "code": code, "text": why}))


class ClientListener:
    """Accepts clients at the socket ``path``, and calls ``on_line(client, node number, line)`` for what they send."""

    def __init__(self, path: str, loop: EventLoop, on_line: Callable[[Client, int, bytes], None]) -> None:
        self.clients: dict[str, Client] = {}
        """The connected clients by name."""
        self._loop = loop
        self._on_line = on_line
        self._client_count = 0
        self._socket = socket.socket(socket.AF_UNIX)
        self._socket.bind(path)
        self._socket.listen(1000)
        self._socket.setblocking(False)
        self._loop.watch(self._socket.fileno(), self._on_connection)

    def disconnect_from(self, node: int) -> None:
        for client in list(self.clients.values()):
            if client.node == node:
                self._hang_up(client)

    def _on_connection(self) -> None:
        connection, _ = self._socket.accept()
        self._client_count += 1
        client = Client(connection, f"c{self._client_count}")
        self.clients[client.name] = client
        self._loop.watch(connection.fileno(), lambda: self._on_client(client))

    def _on_client(self, client: Client) -> None:
        try:
            data = client.connection.recv(1 << 16, socket.MSG_DONTWAIT)
        except BlockingIOError:
            return
        except OSError:
            data = b""
        if not data:
            self._hang_up(client)
            return
        *lines, client.rest = (client.rest + data).split(b"\n")
        for line in lines:
            if client.node is None:
                client.node = int(line)
            else:
                self._on_line(client, client.node, line)

    def _hang_up(self, client: Client) -> None:
        self._loop.unwatch(client.connection.fileno())
        client.connection.close()
        self.clients.pop(client.name, None)
