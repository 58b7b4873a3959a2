"""The host's event loop: it calls handlers for readable descriptors and for timers."""

import heapq
import select
import time
from collections.abc import Callable
from typing import Any

import msgspec

EVENTS_AT_ONCE = 64
BLOCKED_NS = 20_000
"""A poll that took longer than this has blocked, so its events just arrived.

Otherwise they may date from the previous poll.
"""


class _Timer(msgspec.Struct, order=True):
    due_ns: int
    serial: int
    """Keeps timers with the same due time in order."""
    action: Callable[..., None]
    arguments: tuple[Any, ...]


class EventLoop:
    """All times are those of ``time.monotonic_ns``."""

    def __init__(self) -> None:
        self.polled_ns = time.monotonic_ns()
        """When the latest poll returned."""
        self.arrived_ns = self.polled_ns
        """The earliest time at which the current input may have arrived. Latencies count from here."""
        self.now_ns = self.polled_ns
        """The latest reading of the clock: after the poll, or before the current timer."""
        self._epoll = select.epoll()
        self._handlers: dict[int, Callable[[], None]] = {}
        self._timers: list[_Timer] = []
        self._timer_count = 0

    def watch(self, fd: int, action: Callable[[], None]) -> None:
        self._handlers[fd] = action
        self._epoll.register(fd, select.EPOLLIN)

    def unwatch(self, fd: int) -> None:
        if self._handlers.pop(fd, None) is not None:
            self._epoll.unregister(fd)

    def schedule(self, time_ns: int, action: Callable[..., None], *arguments: Any) -> None:
        self._timer_count += 1
        heapq.heappush(self._timers, _Timer(time_ns, self._timer_count, action, arguments))

    def count_timers(self, action: Callable[..., None]) -> int:
        return sum(timer.action == action for timer in self._timers)

    def _read_clock(self) -> int:
        self.now_ns = time.monotonic_ns()
        return self.now_ns

    def run(self) -> None:
        """Run until a handler raises an exception."""
        handlers = self._handlers
        timers = self._timers
        while True:
            before_ns = time.monotonic_ns()
            timeout_s = max(0.0, (timers[0].due_ns - before_ns) / 1e9) if timers else None
            events = self._epoll.poll(timeout_s, EVENTS_AT_ONCE)
            now_ns = self._read_clock()
            self.arrived_ns = now_ns if now_ns - before_ns > BLOCKED_NS else self.polled_ns
            self.polled_ns = now_ns
            for fd, _ in events:
                if fd in handlers:  # an earlier handler may have closed it
                    handlers[fd]()
            while timers and timers[0].due_ns <= self._read_clock():
                timer = heapq.heappop(timers)
                timer.action(*timer.arguments)
