"""Futexes, emulated with wait queues in the tracer.

Process-shared futexes are identified only by their offset within the page, which is the same in every mapping. A wake or
requeue therefore wakes all waiters at that offset. The futex API allows such spurious wake-ups.
"""

import errno
import operator
from collections.abc import Callable

from harness.backends.virtual.calls.refusal import refuse
from harness.backends.virtual.calls.table import handles
from harness.backends.virtual.descriptors import Result
from harness.backends.virtual.machine import Machine
from harness.backends.virtual.tracee import RESTART, RESTART_ALWAYS, Thread, Waiting, signed
from harness.backends.virtual.waiting import takes_signal

WAIT, WAKE, REQUEUE, CMP_REQUEUE, WAKE_OP, LOCK_PI, UNLOCK_PI, TRYLOCK_PI = 0, 1, 3, 4, 5, 6, 7, 8
WAIT_BITSET, WAKE_BITSET, LOCK_PI2 = 9, 10, 13
PRIVATE, REALTIME = 128, 256
ALL, ANY_BIT = 2**31, 0xFFFFFFFF
HAS_WAITERS, OWNER_DIED, OWNER = 0x80000000, 0x40000000, 0x3FFFFFFF
_CHANGES: list[Callable[[int, int], int]] = [
    lambda old, value: value,
    operator.add,
    operator.or_,
    lambda old, value: old & ~value,
    operator.xor,
]


@handles("futex")
def futex(thread: Thread, address: int, operation: int, value: int, timeout: int, second: int, third: int) -> Result:
    kind, private = operation & 127, operation & PRIVATE
    if kind == WAKE:
        return wake_waiters(thread, address, private, signed(value))
    if kind in (WAIT, WAIT_BITSET):
        if thread.read_int(address) != signed(value):
            return -errno.EAGAIN
        if kind or value & ANY_BIT:  # skip Go's idle threads, which use a plain WAIT on the value 0
            thread.machine.scheduler.wake_monitor(thread.process)
        deadline = thread.read_ns(timeout) + (0 if kind else thread.machine.monotonic()) if timeout else None
        return _wait(thread, address, private, deadline, bool(kind and operation & REALTIME))
    if kind == WAKE_BITSET:
        return wake_waiters(thread, address, private, signed(value) if third & ANY_BIT == ANY_BIT else ALL)
    if kind in (REQUEUE, CMP_REQUEUE):
        if kind == CMP_REQUEUE and thread.read_int(address) != signed(third):
            return -errno.EAGAIN
        if not private:
            return wake_waiters(thread, address, private, signed(value) + signed(timeout))
        woken = wake_waiters(thread, address, private, signed(value)) if signed(value) else 0
        moved = thread.process.futexes.get(address, [])[: signed(timeout)]
        for one in moved:
            _dequeue(one)
            _enqueue(one, thread.process.futexes, second)
        return woken + len(moved)
    if kind == WAKE_OP:
        operand = ((third >> 12 & 0xFFF) ^ 0x800) - 0x800
        operand = 1 << (operand & 31) if third >> 28 & 8 else operand
        thread.write_int(second, _CHANGES[min(4, third >> 28 & 7)](thread.read_int(second), operand))
        return wake_waiters(thread, address, private, signed(value)) + wake_waiters(thread, second, private, ALL)
    if kind in (LOCK_PI, LOCK_PI2, TRYLOCK_PI):
        deadline = 0 if kind == TRYLOCK_PI else thread.read_ns(timeout) if timeout else None
        return _lock(thread, address, private, deadline, bool(kind == LOCK_PI or operation & REALTIME))
    if kind == UNLOCK_PI:
        if thread.read_int(address) & OWNER != thread.tid:
            return -errno.EPERM
        thread.write_int(address, 0)
        wake_waiters(thread, address, private, ALL)
        return 0
    return refuse(thread, detail=f"operation {kind}")


def wake_waiters(thread: Thread, address: int, private: int, max_count: int) -> int:
    queue = thread.process.futexes.get(address) if private else thread.machine.shared_futexes.get(address & 0xFFF)
    if not queue:
        return 0
    woken = queue[: max(max_count, 1)] if private else queue[:]
    for one in woken:
        _dequeue(one)
        one.waker = thread
        thread.machine.scheduler.wake(one)
    return min(len(woken), max(max_count, 1))


def wake_all_shared(machine: Machine) -> None:
    """Call this when a thread has ended: the kernel may have changed its pthread_join futex and its robust locks."""
    for thread in [one for queue in machine.shared_futexes.values() for one in queue]:
        _dequeue(thread)
        machine.scheduler.wake(thread)


def _enqueue(thread: Thread, queues: dict[int, list[Thread]], key: int) -> None:
    queues.setdefault(key, []).append(thread)
    thread.futex = queues, key


def _dequeue(thread: Thread) -> None:
    if thread.futex is not None:
        (queues, key), thread.futex = thread.futex, None
        queues[key].remove(thread)
        if not queues[key]:
            del queues[key]


def _wait(thread: Thread, address: int, private: int, deadline: int | None, wall: bool) -> Waiting:
    machine = thread.machine
    queues, key = (thread.process.futexes, address) if private else (machine.shared_futexes, address & 0xFFF)
    _enqueue(thread, queues, key)
    thread.yield_streak = 0
    try:
        while True:
            if thread.signalled and takes_signal(thread):
                return RESTART if deadline is None else -errno.EINTR
            if deadline is not None and (machine.wall() if wall else machine.monotonic()) >= deadline:
                return -errno.ETIMEDOUT
            machine.scheduler.block(thread, deadline, wall)
            yield
            if thread.futex is None:
                return 0
    finally:
        _dequeue(thread)


def _lock(thread: Thread, address: int, private: int, deadline: int | None, wall: bool) -> Waiting:
    """Take a priority-inheritance lock. All threads have the same priority, so it acts as a plain lock."""
    while owner := (word := thread.read_int(address)) & OWNER:
        if owner == thread.tid:
            return -errno.EDEADLK
        if deadline == 0:
            return -errno.EAGAIN
        thread.write_int(address, word | HAS_WAITERS)
        if result := (yield from _wait(thread, address, private, deadline, wall)):
            return result if result == -errno.ETIMEDOUT else RESTART_ALWAYS
    thread.write_int(address, thread.tid | (word & OWNER_DIED))
    return 0
