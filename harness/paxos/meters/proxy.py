"""A TCP proxy that splits the streams at odd places, and breaks connections in ways that only one end notices."""

import asyncio
import multiprocessing
import random
import socket
from contextlib import suppress
from dataclasses import dataclass
from multiprocessing.connection import Connection

PIECE_BYTES = (3, 100, 5000, 1 << 16, 1 << 16)
BREAKS = ("the caller notices", "nobody notices", "the listener notices")


@dataclass
class _Link:
    caller: asyncio.StreamWriter
    listener: asyncio.StreamWriter
    is_broken: bool = False


class Proxy:
    """Forwards each of the listening sockets to its target. It has a process of its own, so no server inherits its sockets."""

    def __init__(self, routes: dict[socket.socket, tuple[str, int]]) -> None:
        self._orders, far_end = multiprocessing.Pipe()
        context = multiprocessing.get_context("fork")
        self._process = context.Process(target=lambda: asyncio.run(_Forwarder(far_end).run(routes)), daemon=True)
        self._process.start()

    def break_connections(self, how: str) -> None:
        """``how`` is one of ``BREAKS``. Later connections work."""
        self._orders.send(how)
        self._orders.recv()

    def close(self) -> None:
        self._process.kill()
        self._process.join()


class _Forwarder:
    def __init__(self, orders: Connection) -> None:
        self._orders = orders
        self._links: list[_Link] = []
        self._random = random.Random(0)

    async def run(self, routes: dict[socket.socket, tuple[str, int]]) -> None:
        asyncio.get_running_loop().add_reader(self._orders.fileno(), self._obey)
        servers = [await self._listen(listener, target) for listener, target in routes.items()]
        await asyncio.gather(*(server.serve_forever() for server in servers))

    async def _listen(self, listener: socket.socket, target: tuple[str, int]) -> asyncio.Server:
        async def forward(from_caller: asyncio.StreamReader, to_caller: asyncio.StreamWriter) -> None:
            try:
                from_listener, to_listener = await asyncio.open_connection(*target)
            except OSError:
                to_caller.close()
                return
            link = _Link(to_caller, to_listener)
            self._links.append(link)
            await asyncio.gather(self._copy(link, from_caller, to_listener), self._copy(link, from_listener, to_caller))

        return await asyncio.start_server(forward, sock=listener)

    async def _copy(self, link: _Link, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(OSError):
            while (piece := await reader.read(self._random.choice(PIECE_BYTES))) and not link.is_broken:
                writer.write(piece)
                await writer.drain()
        if not link.is_broken:
            writer.close()

    def _obey(self) -> None:
        how = self._orders.recv()
        for link in self._links:
            link.is_broken = True
            if how == "the caller notices":
                link.caller.close()
            elif how == "the listener notices":
                link.listener.close()
        self._orders.send("done")
