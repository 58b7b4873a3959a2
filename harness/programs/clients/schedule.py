"""The due times of an open-loop load, which all its clients share."""

from contextlib import AbstractContextManager

from harness.record.unstarted import Unstarted
from nemesis.draws import Draw


class Schedule:
    """``interval_ns`` is the mean time between operations, or 0 for no limit. ``lock`` also guards ``draw``.

    Overdue operations beyond ``max_overdue`` are shed, the oldest first. ``together`` and ``slows_down`` are the plan's.
    """

    def __init__(
        self,
        interval_ns: float,
        max_overdue: int,
        draw: Draw,
        lock: AbstractContextManager[object],
        together: int = 1,
        slows_down: float = 0.0,
    ) -> None:
        self._together = together
        self._slows_down = slows_down
        self._claimed = 0
        self._began_ns: int | None = None
        self._interval_ns = interval_ns
        self._max_overdue = max_overdue
        self._draw = draw
        self._lock = lock
        self._next_due_ns = 0
        self._is_running = False
        self.shed = 0
        self.unstarted = Unstarted()
        """The operations that were shed, or were overdue when the load was suspended."""

    def restart(self, now_ns: int) -> None:
        self._next_due_ns = now_ns
        self._is_running = True
        if self._began_ns is None:
            self._began_ns = now_ns

    def least_interval_ns(self) -> float:
        return self._slows_down * (self._next_due_ns - (self._began_ns or 0))

    def suspend(self, now_ns: int) -> None:
        """The overdue operations will never start, and later ones do not count as due until ``restart``."""
        if self._is_running and self._interval_ns and now_ns > self._next_due_ns:
            self._note_unstarted(1 + int((now_ns - self._next_due_ns) / self._interval_ns))
        self._is_running = False

    def _note_unstarted(self, count: int) -> None:
        """Note that the next ``count`` operations never start."""
        last_ns = self._next_due_ns + int((count - 1) * self._interval_ns)
        self.unstarted.add(self._next_due_ns, last_ns, count)

    def claim(self, now_ns: int) -> int:
        """Take the next operation that no client has taken, and return its due time."""
        if not self._interval_ns:
            return now_ns
        with self._lock:
            overdue = int((now_ns - self._next_due_ns) / self._interval_ns)
            excess = overdue - self._max_overdue
            if excess > 0:
                self.shed += excess
                if self._is_running:
                    self._note_unstarted(excess)
                self._next_due_ns += int(excess * self._interval_ns)
            due_ns = self._next_due_ns
            self._claimed += 1
            if self._claimed % self._together == 0:
                mean_ns = max(self._interval_ns, self.least_interval_ns()) * self._together
                self._next_due_ns += int(mean_ns * (0.5 + self._draw()))
        return due_ns
