"""The simulator's event loop. Events run in order of (time, sequence number)."""

import itertools
from collections.abc import Callable
from heapq import heappop, heappush
from typing import Any

Act = Callable[[Any, Any, Any], None]
"""An event's callback.

It always takes three arguments and ignores those that it does not need, so that scheduling an event creates neither a
closure nor an argument tuple.
"""


class EventLoop:
    """Virtual time in integer nanoseconds. ``queue`` entries: (time, sequence, act, three arguments)."""

    def __init__(self) -> None:
        self.now_ns = 0
        self.queue: list[tuple[int, int, Act, Any, Any, Any]] = []
        self.sequence = itertools.count(1)

    def at(self, time_ns: int, act: Act, a: Any = None, b: Any = None, c: Any = None) -> None:
        """Call ``act(a, b, c)`` at ``time_ns``, after everything already scheduled for that time."""
        heappush(self.queue, (time_ns, next(self.sequence), act, a, b, c))

    def run_until(self, end_ns: int) -> None:
        """Run everything due up to and including ``end_ns``, and advance the time to it."""
        queue = self.queue
        while queue and queue[0][0] <= end_ns:
            self.now_ns, _, act, a, b, c = heappop(queue)
            act(a, b, c)
        self.now_ns = max(self.now_ns, end_ns)
