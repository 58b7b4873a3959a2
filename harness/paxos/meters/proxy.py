"""A TCP proxy that does to connections what a network can: it splits, delays and cuts their streams, but never reorders one."""

import asyncio
import math
import multiprocessing
import random
import socket
from contextlib import suppress
from multiprocessing.connection import Connection
from typing import NamedTuple

PIECE_BYTES = (3, 100, 5000, 1 << 16, 1 << 16)
CALLER = "caller"
LISTENER = "listener"
IN_FLIGHT_S = 0.1
"""An end is closed this long after the stall has begun, so that some of its data is still on the way."""


class Stall(NamedTuple):
    """Stops the data of the existing connections, in both directions. Neither end learns that the other has closed."""

    duration_s: float = math.inf
    """After this time the data arrives, even if its sender has a new connection by then, or has restarted."""
    share: float = 1.0
    """The chance of each connection to be hit."""
    closed_ends: tuple[str, ...] = ()
    """The ends that notice: ``CALLER``, ``LISTENER``, both or none."""
    outage_s: float = 0.0
    """For so long, new connections are accepted, and then never carry anything."""


class _Release(NamedTuple):
    after_s: float


class Proxy:
    """Forwards each of the listening sockets to its target. It has a process of its own, so no server inherits its sockets."""

    def __init__(self, routes: dict[socket.socket, tuple[str, int]], seed: int) -> None:
        self._orders, far_end = multiprocessing.Pipe()
        context = multiprocessing.get_context("fork")
        self._process = context.Process(target=lambda: asyncio.run(_Forwarder(far_end, seed).run(routes)), daemon=True)
        self._process.start()

    def stall(self, stall: Stall) -> None:
        self._order(stall)

    def release(self, after_s: float) -> None:
        """End the latest stall, this long from now."""
        self._order(_Release(after_s))

    def close_stalled(self) -> None:
        """Close both ends of each stalled connection, as TCP's own timeouts do in the end."""
        self._order(None)

    def close(self) -> None:
        self._process.kill()
        self._process.join()

    def _order(self, order: Stall | _Release | None) -> None:
        self._orders.send(order)
        self._orders.recv()


class _Link:
    def __init__(self, caller: asyncio.StreamWriter, listener: asyncio.StreamWriter) -> None:
        self.ends = {CALLER: caller, LISTENER: listener}
        self.flowing = asyncio.Event()
        self.flowing.set()

    def stall(self, stall: Stall) -> None:
        loop = asyncio.get_running_loop()
        self.flowing.clear()
        for end in stall.closed_ends:
            loop.call_later(IN_FLIGHT_S, self.ends[end].close)
        if stall.duration_s < math.inf:
            loop.call_later(stall.duration_s, self.flowing.set)


class _Forwarder:
    def __init__(self, orders: Connection, seed: int) -> None:
        self._orders = orders
        self._links: list[_Link] = []
        self._last_stalled: list[_Link] = []
        self._pieces = random.Random(seed)
        self._victims = random.Random(seed)
        self._outage_until_s = 0.0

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
            if asyncio.get_running_loop().time() < self._outage_until_s:
                link.stall(Stall())
            self._links.append(link)
            await asyncio.gather(self._copy(link, from_caller, to_listener), self._copy(link, from_listener, to_caller))
            self._links.remove(link)

        return await asyncio.start_server(forward, sock=listener)

    async def _copy(self, link: _Link, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(OSError):
            while piece := await reader.read(self._pieces.choice(PIECE_BYTES)):
                await link.flowing.wait()
                writer.write(piece)
                await writer.drain()
        await link.flowing.wait()
        writer.close()

    def _obey(self) -> None:
        match self._orders.recv():
            case Stall() as stall:
                self._stall(stall)
            case _Release(after_s):
                for link in self._last_stalled:
                    asyncio.get_running_loop().call_later(after_s, link.flowing.set)
            case None:
                self._close_stalled()
        self._orders.send("done")

    def _stall(self, stall: Stall) -> None:
        self._outage_until_s = max(self._outage_until_s, asyncio.get_running_loop().time() + stall.outage_s)
        flowing = (link for link in self._links if link.flowing.is_set())
        self._last_stalled = [link for link in flowing if self._victims.random() < stall.share]
        for link in self._last_stalled:
            link.stall(stall)

    def _close_stalled(self) -> None:
        for link in self._links:
            if not link.flowing.is_set():
                for end in link.ends.values():
                    end.transport.abort()
