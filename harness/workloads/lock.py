"""Clients acquire and release a lock, which only one may hold at a time.

There are no final requests: they would come from new clients, and only the holder may release a lock.
"""

from typing import Any

from harness.workloads.answers import unless_false
from harness.workloads.workload import Request, Workload

KEY = "lock"


class Locking(Workload):
    name = "lock"
    about = "acquires and releases one lock"
    needs = ("acquire", "release")
    model = "owned-lock"
    contended = True

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self._holds: set[int] = set()

    def next(self, client: int) -> Request:
        if client not in self._holds:
            return Request("acquire", KEY)
        self._holds.discard(client)  # release only once: with no reply, the client may or may not hold the lock
        return Request("release", KEY)

    def can_move(self, client: int) -> bool:
        return client not in self._holds

    def convert(self, request: Request, answer: Any) -> Any:
        return unless_false(request.f, answer)

    def answered(self, client: int, request: Request, answer: Any) -> None:
        if request.f == "acquire":
            self._holds.add(client)

    def refused(self, client: int, request: Request) -> None:
        if request.f == "release":
            self._holds.add(client)


class FencedLocking(Locking):
    name = "fenced-lock"
    about = "a lock whose acquire returns an increasing fencing token"
    model = "fenced-lock"
