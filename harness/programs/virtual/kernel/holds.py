"""Keeps a machine's runnable threads from running during a pause, a stall or the fault ``hog``."""

from collections.abc import Callable, Iterable
from typing import Any, Protocol

TIME_SLICE_NS = 3_000_000
"""The time slice of each simulated busy loop that competes for the node's core during the fault ``hog``."""


# These protocols keep this file out of the kernel's cycle of types.
class _Process(Protocol):
    stopped: bool


class _Thread(Protocol):
    @property
    def held(self) -> object: ...
    @property
    def process(self) -> _Process: ...


class _Scheduler(Protocol):
    now: int
    runnable: list[Any]

    def at(self, time_ns: int, action: Callable[[], None], /) -> object: ...


class Holds:
    """``threads`` lists the machine's threads, and ``draw`` is its random stream for timing."""

    def __init__(
        self, scheduler: _Scheduler, threads: Callable[[], Iterable[_Thread]], draw: Callable[[], float]
    ) -> None:
        self._scheduler = scheduler
        self._threads = threads
        self._draw = draw
        self.active = False
        """Whether any fault may keep a runnable thread from running."""
        self._pauses = 0
        """The number of active pauses, which may overlap."""
        self.hogs = 0
        """The number of simulated busy loops that compete for the machine's core."""
        self._parked: list[_Thread] = []
        """Runnable threads that a fault keeps out of the scheduler's list."""
        self._slice_ends_ns = 0
        """When the hogs next get the core."""

    def park_if_held(self, thread: _Thread, new_turn: bool = True) -> bool:
        """Whether the thread must not run now. If so, it is parked until ``changed``."""
        if self.hogs and new_turn and self._scheduler.now >= self._slice_ends_ns:
            self._yield_to_hogs()
        if self._pauses or thread.held or thread.process.stopped:
            self._parked.append(thread)
            return True
        return False

    def _yield_to_hogs(self) -> None:
        """Pause for up to one time slice per hog. The node then gets one slice."""
        wait_ns = int(self._draw() * self.hogs * TIME_SLICE_NS)
        self._slice_ends_ns = self._scheduler.now + wait_ns + TIME_SLICE_NS
        self.pause_for(wait_ns)

    def pause(self) -> None:
        """Run no thread until a matching ``resume``."""
        self._pauses += 1
        self.changed()

    def resume(self) -> None:
        self._pauses -= 1
        self.changed()

    def pause_for(self, duration_ns: int) -> None:
        self.pause()
        self._scheduler.at(self._scheduler.now + duration_ns, self.resume)

    def changed(self) -> None:
        """Call this after changing ``hogs``, ``Thread.held`` or ``Process.stopped``.

        The parked threads become runnable. Those that are still held are parked again at their next turn.
        """
        held = any(thread.held or thread.process.stopped for thread in self._threads())
        self.active = bool(self._pauses or self.hogs or held)
        if not self._pauses:
            self._scheduler.runnable += self._parked
            self._parked.clear()
