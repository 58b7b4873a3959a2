"""Makes the messages between the threads of one process late.

A queue in memory shows only as futex calls: its receiver waits, and its sender wakes it. Under a link fault with
``way = "within"``, either can be held, as a busy scheduler might do at any moment:

* The receiver wakes up late. So may a thread that has slept, but only now and then, or one that polls would hardly run.
* The sender is held after a wake, so that a rival's broadcast can overtake the rest of its own.

A sender usually wakes the receiver with the queue's lock held, and in Python with the interpreter lock. Nobody could
overtake it there, so it is held in stages:

1. It pauses briefly. The receiver runs, and waits for the queue's lock.
2. Releasing that lock is its next wake, and it pauses again.
3. If a thread is now waiting for the interpreter lock, the sender goes on until it has handed that over.

Goroutines wake each other without a system call, so Go's threads are left alone.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from harness.programs.virtual.calls import futexes
from harness.programs.virtual.kernel.semaphores import named_semaphores
from harness.programs.virtual.kernel.tracee import Process, Thread, Waiting
from harness.programs.virtual.kernel.x86_64 import NUMBERS

SWITCH_INTERVAL_NS = 5_000_000
"""A Python thread waits this long for the interpreter lock, and then asks its holder for it."""
PAUSE_NS = 6_000_000
NEXT_STAGE_NS = 1_000_000
"""A sender that takes longer to reach its next stage has finished sending, and is not held."""
OVERSLEEP_EVERY_NS = 1_000_000_000
"""How often a thread may oversleep if it neither writes nor wakes another."""
_FUTEX = NUMBERS["futex"]
_SLEEPS = frozenset(NUMBERS[name] for name in ("nanosleep", "clock_nanosleep"))
_WRITES = frozenset(NUMBERS[name] for name in ("write", "writev"))
_WAITS = (futexes.WAIT, futexes.WAIT_BITSET)
_WAKES = (futexes.WAKE, futexes.WAKE_BITSET)


@dataclass
class _Hold:
    """A sender on its way through the stages. A process has one at a time, because a second would wait for the first."""

    sender: Thread
    delay_ns: int
    expires_ns: int
    is_handing_over: bool = False


class LateThreads:
    def __init__(self) -> None:
        self._holds: dict[Process, _Hold] = {}
        self._may_oversleep_ns: dict[Thread, int] = {}
        self._uses_process_queues: dict[Thread, bool] = {}

    def after_call(self, thread: Thread, operation: int, result: int | None, has_waited: bool) -> Waiting:
        """``operation`` is the call's second argument."""
        if len(thread.process.threads) == 1 or thread.process.monitor is not None or thread.process.from_hook:
            return
        command = operation & futexes.COMMAND_MASK if thread.syscall == _FUTEX else None
        if thread.syscall in _WRITES:
            self._may_oversleep_ns.pop(thread, None)
        elif command in _WAKES and result and has_woken_receiver(thread) and self._applies_to(thread):
            self._may_oversleep_ns.pop(thread, None)
            yield from self._after_send(thread)
        elif command in _WAITS and has_waited and result == 0:
            if not has_short_timeout(thread) and self._applies_to(thread):
                yield from self._after_wake_up(thread)
        elif thread.syscall in _SLEEPS and has_waited and self._applies_to(thread):
            yield from self._after_sleep(thread)

    def _after_sleep(self, thread: Thread) -> Waiting:
        scheduler = thread.machine.scheduler
        if scheduler.now >= self._may_oversleep_ns.get(thread, 0):
            yield from _delay(thread, draw_delay_ns(thread))
            self._may_oversleep_ns[thread] = scheduler.now + OVERSLEEP_EVERY_NS

    def _applies_to(self, thread: Thread) -> bool:
        """The feeder threads of ``multiprocessing`` are left to ``late_senders.py``."""
        if thread not in self._uses_process_queues:
            self._uses_process_queues[thread] = bool(named_semaphores(thread))
        return not self._uses_process_queues[thread]

    def _current_hold(self, thread: Thread) -> _Hold | None:
        hold = self._holds.get(thread.process)
        return hold if hold and thread.machine.scheduler.now <= hold.expires_ns else None

    def _after_send(self, thread: Thread) -> Waiting:
        hold = self._current_hold(thread)
        if hold is None:
            if delay_ns := draw_delay_ns(thread):
                hold = self._holds[thread.process] = _Hold(thread, delay_ns, expires_ns=0)
                yield from _pause(hold)
        elif hold.sender is thread and not hold.is_handing_over:
            yield from _pause(hold)
            others = (other for other in thread.process.threads if other.futex is not None)
            hold.is_handing_over = any(map(has_short_timeout, others))
            if not hold.is_handing_over:
                yield from _serve(hold)

    def _after_wake_up(self, thread: Thread) -> Waiting:
        hold = self._current_hold(thread)
        if hold is not None and hold.sender is thread:
            if hold.is_handing_over:
                yield from _serve(hold)
        elif hold is None or thread.waker is not hold.sender:  # the stages need a prompt receiver
            yield from _delay(thread, draw_delay_ns(thread))


def draw_delay_ns(thread: Thread, receiver_pids: Sequence[int] = ()) -> int:
    machine = thread.machine
    return machine.network.links.lateness_ns(machine.number, machine.scheduler.now, thread.process.pid, receiver_pids)


def _delay(thread: Thread, delay_ns: int) -> Waiting:
    return thread.machine.scheduler.delay(thread, delay_ns)


def _pause(hold: _Hold) -> Waiting:
    hold.expires_ns = hold.sender.machine.scheduler.now + PAUSE_NS + NEXT_STAGE_NS
    return _delay(hold.sender, PAUSE_NS)


def _serve(hold: _Hold) -> Waiting:
    hold.expires_ns = hold.sender.machine.scheduler.now + hold.delay_ns
    yield from _delay(hold.sender, hold.delay_ns)
    hold.expires_ns = 0


def has_woken_receiver(thread: Thread) -> bool:
    woken = (other for other in thread.machine.scheduler.runnable if other.waker is thread)
    return any(other.syscall == _FUTEX and not has_short_timeout(other) for other in woken)


def has_short_timeout(thread: Thread) -> bool:
    """Whether its latest wait may be one for the interpreter lock. All of the process would wait with it."""
    if thread.deadline is None:
        return False
    machine = thread.machine
    now_ns = machine.wall() if thread.deadline_is_wall else machine.monotonic()
    return thread.deadline - now_ns <= SWITCH_INTERVAL_NS
