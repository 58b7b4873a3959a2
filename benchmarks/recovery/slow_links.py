"""A TCP proxy that limits the bytes per second of each connection, in each direction."""

import asyncio
import math
import socket
import time
from collections import Counter
from contextlib import suppress

PIECE_BYTES = 4096
BURST_S = 0.02
"""A stream may make up for this much idle time, so that late wake-ups of the proxy do not lower its rate."""


class SlowLinks:
    def __init__(self) -> None:
        self.bytes_per_second = math.inf
        self.flowing = asyncio.Event()
        """While this is cleared, no data passes. That is how packet loss looks above TCP."""
        self.flowing.set()
        self._carried: Counter[asyncio.StreamReader] = Counter()

    async def forward(self, listener: socket.socket, target: tuple[str, int]) -> asyncio.Server:
        async def connect(from_caller: asyncio.StreamReader, to_caller: asyncio.StreamWriter) -> None:
            with suppress(OSError, asyncio.CancelledError):
                from_target, to_target = await asyncio.open_connection(*target)
                await asyncio.gather(self._copy(from_caller, to_target), self._copy(from_target, to_caller))
            to_caller.close()

        return await asyncio.start_server(connect, sock=listener)

    async def busiest_rate(self, duration_s: float) -> float:
        """Wait, and return the bytes per second that the busiest stream has carried meanwhile."""
        self._carried.clear()
        began_s = time.monotonic()
        await asyncio.sleep(duration_s)
        return max(self._carried.values(), default=0) / (time.monotonic() - began_s)

    async def _copy(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        free_s = 0.0
        try:
            while piece := await reader.read(PIECE_BYTES):
                await self.flowing.wait()
                now_s = time.monotonic()
                free_s = max(free_s, now_s - BURST_S) + len(piece) / self.bytes_per_second
                await asyncio.sleep(free_s - now_s)
                self._carried[reader] += len(piece)
                writer.write(piece)
                await writer.drain()
        finally:
            writer.close()
