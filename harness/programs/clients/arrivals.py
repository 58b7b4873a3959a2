"""Watchers that arrive at a lagging node, with a version that they have seen elsewhere and that the node lacks.

The node must deliver nothing up to that version, however it catches up. Each such watcher subscribes once, and reads
its stream when the node has reached its version.
"""

import time
from collections import deque
from typing import NamedTuple

from harness.programs.clients.black_box import BlackBoxClients
from harness.programs.clients.client import Client
from harness.programs.clients.courier import dismiss
from harness.programs.clients.streams import Stream
from harness.workloads.version_replies import WATCH, parse_batch
from harness.workloads.watch import STREAM_KEY
from harness.workloads.workload import Request

MOST_WAITING = 8
"""At each node. The oldest leave first, because the latest are the furthest ahead."""


class _Watcher(NamedTuple):
    client: Client
    version: int


class Arrivals:
    """The arrivals at one node. Its standing watcher, ``stream``, shows how far the node has got."""

    def __init__(self, clients: BlackBoxClients, stream: Stream) -> None:
        self._clients = clients
        self._stream = stream
        self._waiting: deque[_Watcher] = deque()

    def subscribe_if_behind(self, version: int) -> None:
        if not (self._clients.running and self._stream.is_behind):
            return
        watcher = _Watcher(self._clients.stream_client(self._stream.position), version)
        if not self._is_quiet(watcher):
            dismiss(watcher.client)
            return
        self._waiting.append(watcher)
        if len(self._waiting) > MOST_WAITING:
            dismiss(self._waiting.popleft().client)

    def collect(self) -> None:
        """Record what the node has sent to the watchers whose versions it has reached."""
        while self._clients.running and self._waiting and self._waiting[0].version <= self._stream.version:
            watcher = self._waiting.popleft()
            self._is_quiet(watcher)
            dismiss(watcher.client)

    def _is_quiet(self, watcher: _Watcher) -> bool:
        """Read the watcher's stream, and return whether it is open and has delivered nothing."""
        request = Request(WATCH, STREAM_KEY, (watcher.version,))
        outcome = self._clients.ask(watcher.client, request, time.monotonic_ns())
        return outcome.type == "ok" and parse_batch(outcome.answer, watcher.version).position == watcher.version
