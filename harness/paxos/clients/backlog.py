"""The operations that are due while every client is busy. Those that never get a client are tallied as unstarted."""

from abc import ABC, abstractmethod
from collections import deque

from harness.record.unstarted import Unstarted


class Backlog(ABC):
    def __init__(self, unstarted: Unstarted) -> None:
        self._unstarted = unstarted
        self.due_ns: deque[int] = deque()
        self.shed = 0

    @abstractmethod
    def add(self, due_ns: int) -> None: ...

    @abstractmethod
    def take(self, now_ns: int, busy_ns: int) -> int | None:
        """The due time of the next operation for a client whose last one took ``busy_ns``. None if nothing waits."""

    def abandon(self) -> None:
        for due_ns in self.due_ns:
            self._unstarted.add(due_ns, due_ns, 1)
        self.due_ns.clear()

    def _shed(self, due_ns: int) -> None:
        self.shed += 1
        self._unstarted.add(due_ns, due_ns, 1)


class TimedBacklog(Backlog):
    """Each operation waits until its timeout, so the number of clients does not decide how many outlast an outage."""

    def __init__(self, unstarted: Unstarted, timeout_ns: int) -> None:
        super().__init__(unstarted)
        self._timeout_ns = timeout_ns

    def add(self, due_ns: int) -> None:
        self._expire(due_ns)
        self.due_ns.append(due_ns)

    def take(self, now_ns: int, busy_ns: int) -> int | None:
        self._expire(now_ns)
        if not self.due_ns:
            return None
        if busy_ns >= self._timeout_ns:
            # The outage goes on. Sending restarts the timeout, so each client would carry an old operation across it.
            return self.due_ns.pop()
        return self.due_ns.popleft()

    def _expire(self, now_ns: int) -> None:
        while self.due_ns and self.due_ns[0] + self._timeout_ns <= now_ns:
            self._shed(self.due_ns.popleft())


class BoundedBacklog(Backlog):
    """It drops what does not fit, which bounds the work that follows an outage."""

    def __init__(self, unstarted: Unstarted, capacity: int) -> None:
        super().__init__(unstarted)
        self._capacity = capacity

    def add(self, due_ns: int) -> None:
        if len(self.due_ns) < self._capacity:
            self.due_ns.append(due_ns)
        else:
            self._shed(due_ns)

    def take(self, now_ns: int, busy_ns: int) -> int | None:
        return self.due_ns.popleft() if self.due_ns else None
