"""Clients pass unique values through a queue, which is emptied at the end. No value may be lost or delivered twice."""

from typing import Any

from harness.workloads.answers import unless_false
from harness.workloads.workload import Request, ResumableWorkload

KEY = "queue"
EXTRA_FINAL_DEQUEUES = 1000
"""How many more final dequeues than enqueued values to allow, since values may be duplicated.

They stop at an empty queue.
"""
SHORT_FINAL_DEQUEUES = 50
PHASE_REQUESTS = 200
"""The length in requests of the alternating fill and drain phases.

They ensure that the queue holds values at a crash.
"""
ENQUEUE_SHARES = (0.75, 0.4)
"""The share of enqueues while filling and while emptying."""


class Queueing(ResumableWorkload):
    name = "queue"
    about = "enqueues and dequeues unique values, empties the queue at the end"
    needs = ("enqueue", "dequeue")
    model = "unordered-queue"
    key = KEY
    shares = ENQUEUE_SHARES

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self._requests = 0

    def next(self, client: int) -> Request:
        share = self.shares[self._requests // PHASE_REQUESTS % len(self.shares)]
        self._requests += 1
        if self.draw() < share:
            return Request("enqueue", self.key, (self.unique(),))
        return Request("dequeue", self.key)

    def convert(self, request: Request, answer: Any) -> Any:
        return unless_false(request.f, answer)

    def can_probe(self) -> bool:
        return True

    def last(self, client: int) -> list[Request]:
        return [Request("dequeue", self.key)] * (self._count + EXTRA_FINAL_DEQUEUES)


class FirstInFirstOut(Queueing):
    name = "fifo-queue"
    about = "a queue that must be first in, first out"
    model = "fifo-queue"


class ShortQueueing(Queueing):
    """Keeps the queue short, for a system that returns the whole queue on every dequeue."""

    shares = (0.7, 0.2)

    def last(self, client: int) -> list[Request]:
        return super().last(client)[:SHORT_FINAL_DEQUEUES]


class ShortFirstInFirstOut(ShortQueueing, FirstInFirstOut):
    """The built-in Paxos may run both queues at once, and picks each one's model by its key (``multi_op.QUEUES``)."""

    key = "fifo-queue"
