"""Unique values go through a queue, which is emptied at the end: none may be lost or come twice."""

from __future__ import annotations

from typing import Any

from harness.workloads.workload import Request, Workload

KEY = "queue"
LAST_DEQUEUES = 1000
"""Dequeues at the end beyond one for each value that went in: values may come twice. An empty queue is asked no further."""
TIDE = 200
"""Requests after which a queue that was filled is emptied, and the other way round: what is lost must be in it."""
SHARES = (0.75, 0.4)
"""Of enqueues, while it is filled and while it is emptied."""


class Queueing(Workload):
    name = "queue"
    about = "enqueues and dequeues unique values, empties the queue at the end"
    needs = ("enqueue", "dequeue")
    model = "unordered-queue"
    key = KEY
    shares = SHARES

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self._asked = 0

    def next(self, client: int) -> Request:
        share = self.shares[self._asked // TIDE % len(self.shares)]
        self._asked += 1
        if self.draw() < share:
            return Request("enqueue", self.key, (self.unique(),))
        return Request("dequeue", self.key)

    def can_probe(self) -> bool:
        return True

    def last(self, client: int) -> list[Request]:
        return [Request("dequeue", self.key)] * (self._count + LAST_DEQUEUES)


class FirstInFirstOut(Queueing):
    name = "fifo-queue"
    about = "a queue that must be first in, first out"
    model = "fifo-queue"


class ShortQueueing(Queueing):
    """For a system that hands out the whole queue each time: it must be empty often."""

    shares = (0.7, 0.2)

    def last(self, client: int) -> list[Request]:
        return super().last(client)[:50]


class ShortFirstInFirstOut(ShortQueueing):
    key = "fifo-queue"
