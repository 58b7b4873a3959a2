"""Virtual time, and the choice of the thread that runs next.

Each traced thread has a coroutine (``thread_runner.py``). A *turn* advances that coroutine until the thread blocks or
is preempted. When no thread is runnable, time jumps to the next timer.

An *event* is something that can trigger a fault, such as a sync or a log line. If its kind is *watched*, ``run``
returns at once, so that the harness can inject the fault at that point. ``run`` may be interrupted and continued at any
time without changing what happens, so a run does not depend on how often the harness polls it.
"""

import heapq
import random
import select
from collections.abc import Callable, Generator
from typing import Any, Protocol

from harness.programs.virtual.kernel.tracee import Process, Thread, Waiting
from harness.programs.virtual.kernel.x86_64 import NUMBERS
from harness.programs.virtual.messages import BOOT_NS
from nemesis.faults.messages import CLIENTS
from nemesis.triggers.sites import SiteWatcher

CALL_NS = 2_000
"""The virtual time that a system call takes. Computing takes none."""
FOREVER_NS = 10**18
"""A deadline later than this is not worth a timer."""
YIELD_NS = 2_000
MAX_YIELD_NS = 2_000_000
POLLING_STREAK = 3
"""A thread polls if it has been delayed this often without waiting for anything."""
MAX_STALE_TIMERS = 20_000
_NANOSLEEP = NUMBERS["nanosleep"]
_IDLE_CALLS = frozenset({NUMBERS["futex"], NUMBERS["epoll_pwait"], _NANOSLEEP})
"""The calls in which Go's idle threads wait.

If other code makes them, their handlers wake Go's monitor thread (sysmon).
"""

_Timer = tuple[int, int, Callable[..., None] | None, tuple[Any, ...]]
"""(time, serial number, action, arguments); a plain tuple, because nearly every wait makes one.

The timeout of a wait has no action, and the arguments (thread, its ``wait_count``). Timeouts are never cancelled: one
is *stale*, and does nothing, if its thread has begun another wait since."""
_LAST_TIMER: _Timer = (2**63, 0, lambda: None, ())
"""It never fires, so the heap of timers is never empty."""


class ActivityInterface(Protocol):
    """Implemented in ``tracer/activity.py``."""

    may_rest: dict[Process, None]
    """While it is empty, ``cluster_waits`` has nothing to do."""

    def call_begins(self, thread: Thread, first_argument: int) -> None: ...

    def call_returns(self, thread: Thread, first: int, second: int, third: int, result: Any) -> None: ...

    def stored(self, thread: Thread, *, syncs: bool) -> None: ...

    def request_begins(self, process: Process, *, stores: bool, syncs: bool) -> None: ...

    def request_ends(self, process: Process) -> None: ...

    def sent(self, thread: Thread) -> None: ...

    def waits(self, thread: Thread) -> None: ...

    def cluster_waits(self) -> None: ...


class Scheduler:
    def __init__(self, seed: int) -> None:
        self.seed = seed
        self._streams_seed = seed
        self._streams: dict[str, random.Random] = {}
        self.now = BOOT_NS
        self.runnable: list[Thread] = []
        self.events: list[tuple[int, str]] = []
        """(node, kind) of each watched event that the harness has not fetched yet.

        No thread runs until the list is empty.
        """
        self.watched: frozenset[str] = frozenset()
        self.sites = SiteWatcher(clock=lambda: self.now)
        self.suspended: Thread | None = None
        """The thread that was suspended because it caused ``events``. It runs next."""
        self.running: Thread | None = None
        self.causes: dict[tuple[int, str], Thread | None] = {}
        """For each node and watched kind, the thread that caused the latest event."""
        self.ready = select.epoll()
        self.on_ready: dict[int, Callable[[int], None]] = {}
        """The handlers of epoll events, keyed by the tracer's file descriptor."""
        self.on_polling: Callable[[Thread], None] = lambda thread: None
        self.activity: ActivityInterface | None = None
        """Set if the checks need the order of the nodes' actions."""
        self._timers: list[_Timer] = [_LAST_TIMER]
        """A heap. The serial number makes timers with the same time fire in the order of their creation."""
        self._serial = 0
        self._max_timers = MAX_STALE_TIMERS
        self._draw = self.stream("threads").random

    def thread_in_call(self) -> Thread | None:
        """The thread whose call is being handled; None while a timer fires or the harness acts."""
        thread = self.running
        return thread if thread is not None and thread.coroutine.gi_running else None  # type: ignore[attr-defined]

    def stream(self, name: str) -> random.Random:
        """A random generator for one purpose, so that draws for one purpose do not shift those for another."""
        stream = self._streams[name] = random.Random(f"{self._streams_seed}/virtual/{name}")
        return stream

    def reseed(self, seed: int) -> None:
        """From now on, all streams draw as those of a new run with that seed would."""
        self._streams_seed = seed
        for name, stream in self._streams.items():
            stream.seed(f"{seed}/virtual/{name}")

    def at(self, time_ns: int, action: Callable[..., None], *arguments: Any) -> None:
        self._serial += 1
        heapq.heappush(self._timers, (time_ns, self._serial, action, arguments))

    def report(self, node: int, kind: str) -> None:
        """Record that an event has happened on a node, if its kind is watched."""
        if kind in self.watched and node != CLIENTS:
            self.events.append((node, kind))
            self.causes[node, kind] = self.running

    def run(self, until_ns: int) -> None:
        """Run threads and timers until that time, or until there is a watched event."""
        for thread in self._turns(until_ns):
            next(thread.coroutine, None)

    def _turns(self, until_ns: int) -> Generator[Thread]:
        """Fires the timers, and yields each thread that gets a turn.

        This loop runs once per turn, so it uses local variables and is not split into methods.
        """
        timers = self._timers
        runnable = self.runnable
        events = self.events
        draw = self._draw
        on_ready = self.on_ready
        activity = self.activity
        pop = heapq.heappop
        self._drop_stale_timers()
        suspended, self.suspended = self.suspended, None
        if suspended and suspended.alive and not suspended.machine.holds.park_if_held(suspended, new_turn=False):
            yield suspended
        must_poll = True
        while not events and self.now < until_ns:
            # 1. Handle the descriptors that the last turn or timer has made ready.
            if on_ready and must_poll and (must_poll := self._handle_ready()) and not runnable:
                continue  # an action may have made another descriptor ready
            if not runnable:
                if activity is not None and activity.may_rest:
                    activity.cluster_waits()
            elif timers[0][0] > self.now:
                # 2. Unless a timer is due, give a random thread a turn.
                thread = self.running = runnable.pop(int(draw() * len(runnable)) if len(runnable) > 1 else 0)
                holds = thread.machine.holds
                if thread.alive and not (holds.active and holds.park_if_held(thread)):
                    yield thread
                must_poll = True
                continue
            if timers[0][0] >= until_ns:
                self.now = until_ns
                return
            # 3. Otherwise fire the earliest timer.
            time_ns, _, action, arguments = pop(timers)
            if time_ns > self.now:
                self.now = time_ns
            if action is not None:
                action(*arguments)
                must_poll = True
                continue
            thread, wait_count = arguments  # a timeout touches no descriptor, so the next poll would be empty too
            if thread.wait_count == wait_count and thread.waits:
                thread.waits = False
                runnable.append(thread)

    def _handle_ready(self) -> bool:
        """Returns whether any descriptor was ready."""
        ready = self.ready.poll(0, 256)
        for fd, epoll_events in ready:
            if fd in self.on_ready:
                self.on_ready[fd](epoll_events)
        return bool(ready)

    def _drop_stale_timers(self) -> None:
        """Drop the timers of waits that have already ended. With long timeouts, they would otherwise pile up."""
        if len(self._timers) <= self._max_timers:
            return
        live = []
        for timer in self._timers:
            _, _, action, arguments = timer
            if action is None:
                thread, wait_count = arguments
                if thread.wait_count != wait_count:
                    continue
            live.append(timer)
        self._timers[:] = live
        heapq.heapify(self._timers)
        self._max_timers = 2 * len(self._timers) + MAX_STALE_TIMERS

    # -- waiting

    def block(self, thread: Thread, deadline: int | None, wall: bool = False, wakes_monitor: bool = True) -> None:
        """Block the thread until ``wake``, or until its node's clock reaches the deadline. The caller must yield next.

        The deadline is on the wall clock if ``wall``, and otherwise on the monotonic clock.
        """
        thread.waits = True
        thread.deadline, thread.deadline_is_wall = deadline, wall
        thread.wait_count += 1
        if self.activity is not None:
            self.activity.waits(thread)
        if deadline is not None and (time_ns := thread.machine.clock.time_of_reading(deadline, wall)) < FOREVER_NS:
            self._serial += 1
            heapq.heappush(self._timers, (time_ns, self._serial, None, (thread, thread.wait_count)))
        if wakes_monitor and thread.syscall not in _IDLE_CALLS:
            self.wake_monitor(thread.process)

    def wake_monitor(self, process: Process) -> None:
        """Wake Go's monitor thread (sysmon), because a thread is about to block and may hold a Go processor (P).

        The monitor otherwise sleeps for longer than it asks for; see ``go_runtime.py``.
        """
        monitor = process.monitor
        if monitor is not None:
            monitor.short_sleeps = 0
            if monitor.syscall == _NANOSLEEP:
                self.wake(monitor)

    def wake(self, thread: Thread) -> None:
        if thread.waits:
            thread.waits = False
            self.runnable.append(thread)

    def delay(self, thread: Thread, duration_ns: int, *, wakes_monitor: bool = True) -> Waiting:
        """Block the thread for ``duration_ns``. Signals do not end this wait."""
        deadline = thread.machine.monotonic() + duration_ns
        if wakes_monitor and duration_ns and thread is not thread.process.monitor:
            self.wake_monitor(thread.process)
        thread.is_delayed = True
        while thread.machine.monotonic() < deadline:
            self.block(thread, deadline, wakes_monitor=wakes_monitor)
            yield
        thread.is_delayed = False

    def back_off(self, thread: Thread) -> Waiting:
        """Delay a spinning thread, exponentially longer for each round."""
        thread.yield_streak += 1
        if thread.yield_streak >= POLLING_STREAK:
            self.on_polling(thread)
        return self.delay(thread, min(YIELD_NS << min(thread.yield_streak, 20), MAX_YIELD_NS))

    def watch_descriptor(self, fd: int, events: int, action: Callable[[int], None]) -> None:
        """Call ``action`` with the epoll events whenever this descriptor of the tracer has some."""
        self.ready.register(fd, events)
        self.on_ready[fd] = action

    def unwatch_descriptor(self, fd: int) -> None:
        if self.on_ready.pop(fd, None) is not None:
            self.ready.unregister(fd)
