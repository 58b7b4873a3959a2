"""Futexes, emulated with wait queues in the tracer.

Process-shared futexes are identified only by their offset within the page, which is the same in every mapping. A wake
or requeue therefore wakes all waiters at that offset. The futex API allows such spurious wake-ups.
"""

import errno
import operator
from collections.abc import Callable

from harness.programs.virtual.calls.refusal import refuse
from harness.programs.virtual.calls.table import handles
from harness.programs.virtual.kernel.descriptors import Result
from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.kernel.tracee import RESTART, RESTART_ALWAYS, Thread, Waiting, signed
from harness.programs.virtual.kernel.waiting import takes_signal

# The operations, as in linux/futex.h
WAIT = 0
WAKE = 1
REQUEUE = 3
CMP_REQUEUE = 4
WAKE_OP = 5
LOCK_PI = 6
UNLOCK_PI = 7
TRYLOCK_PI = 8
WAIT_BITSET = 9
WAKE_BITSET = 10
LOCK_PI2 = 13

PRIVATE = 128
REALTIME = 256
COMMAND_MASK = 127
ALL = 2**31
ANY_BIT = 0xFFFFFFFF
_PAGE_OFFSET = 0xFFF
_DO_NOT_WAIT = 0

# The word of a priority-inheritance lock
HAS_WAITERS = 0x80000000
OWNER_DIED = 0x40000000
OWNER = 0x3FFFFFFF

_CHANGES: list[Callable[[int, int], int]] = [
    lambda old, value: value,
    operator.add,
    operator.or_,
    lambda old, value: old & ~value,
    operator.xor,
]
"""FUTEX_OP_SET, _ADD, _OR, _ANDN and _XOR, by their numbers."""


@handles("futex")
def futex(thread: Thread, address: int, operation: int, value: int, timeout: int, address2: int, value3: int) -> Result:
    """The meaning of the last three arguments depends on the operation; see futex(2)."""
    kind = operation & COMMAND_MASK
    private = operation & PRIVATE
    if kind == WAKE:
        return wake_waiters(thread, address, private, signed(value))
    if kind in (WAIT, WAIT_BITSET):
        return _wait_if_unchanged(thread, address, operation, value, timeout)
    if kind == WAKE_BITSET:  # the waiters' bits are not stored, so a selective wake wakes them all
        count = signed(value) if value3 & ANY_BIT == ANY_BIT else ALL
        return wake_waiters(thread, address, private, count)
    if kind in (REQUEUE, CMP_REQUEUE):
        if kind == CMP_REQUEUE and thread.read_int(address) != signed(value3):
            return -errno.EAGAIN
        return _requeue(thread, address, address2, private, to_wake=signed(value), to_move=signed(timeout))
    if kind == WAKE_OP:
        _change_word(thread, address2, encoded=value3)
        return wake_waiters(thread, address, private, signed(value)) + wake_waiters(thread, address2, private, ALL)
    if kind == TRYLOCK_PI:
        return _lock(thread, address, private, deadline=_DO_NOT_WAIT, wall=False)
    if kind in (LOCK_PI, LOCK_PI2):
        deadline = thread.read_ns(timeout) if timeout else None
        return _lock(thread, address, private, deadline, wall=bool(kind == LOCK_PI or operation & REALTIME))
    if kind == UNLOCK_PI:
        return _unlock(thread, address, private)
    return refuse(thread, detail=f"operation {kind}")


def _wait_if_unchanged(thread: Thread, address: int, operation: int, value: int, timeout: int) -> Result:
    if thread.read_int(address) != signed(value):
        return -errno.EAGAIN
    is_plain = operation & COMMAND_MASK == WAIT
    # Go's monitor thread must notice a thread that blocks while it has work; see ``go_runtime.py``.
    may_be_idle_go_thread = is_plain and not signed(value)
    if not may_be_idle_go_thread:
        thread.machine.scheduler.wake_monitor(thread.process)
    deadline = None
    if timeout:
        deadline = thread.read_ns(timeout)
        if is_plain:  # only its timeout is relative
            deadline += thread.machine.monotonic()
    wall = not is_plain and bool(operation & REALTIME)
    return _wait(thread, address, operation & PRIVATE, deadline, wall)


def _requeue(thread: Thread, address: int, new_address: int, private: int, to_wake: int, to_move: int) -> int:
    if not private:
        return wake_waiters(thread, address, private, to_wake + to_move)
    woken = wake_waiters(thread, address, private, to_wake) if to_wake else 0
    moved = thread.process.futexes.get(address, [])[:to_move]
    for waiter in moved:
        _dequeue(waiter)
        _enqueue(waiter, thread.process.futexes, new_address)
    return woken + len(moved)


def _change_word(thread: Thread, address: int, encoded: int) -> None:
    """Apply the arithmetic of FUTEX_WAKE_OP.

    From the top, ``encoded`` holds a shift flag (1 bit), the operation (3), a comparison (4), the operand (12) and the
    value to compare with (12). The comparison is ignored, because waking too many waiters is allowed.
    """
    is_shift = (encoded >> 31) & 1
    operation = (encoded >> 28) & 0b111
    operand = (encoded >> 12) & 0xFFF
    if operand >= 0x800:  # its sign bit
        operand -= 0x1000
    if is_shift:
        operand = 1 << (operand % 32)
    change = _CHANGES[min(operation, len(_CHANGES) - 1)]
    thread.write_int(address, change(thread.read_int(address), operand))


def wake_waiters(thread: Thread, address: int, private: int, max_count: int) -> int:
    """Wake the oldest waiters, or all of a shared futex. Returns their number, but at most ``max_count``."""
    key = address if private else address & _PAGE_OFFSET
    queues = thread.process.futexes if private else thread.machine.shared_futexes
    queue = queues.get(key)
    if not queue:
        return 0
    max_count = max(max_count, 1)  # Linux wakes one even if it is asked for none
    woken = queue[:max_count] if private else queue[:]
    for waiter in woken:
        _dequeue(waiter)
        waiter.waker = thread
        thread.machine.scheduler.wake(waiter)
    return min(len(woken), max_count)


def wake_all_shared(machine: Machine) -> None:
    """Call this when a thread has ended: the kernel may have changed its pthread_join futex and its robust locks."""
    for thread in [waiter for queue in machine.shared_futexes.values() for waiter in queue]:
        _dequeue(thread)
        machine.scheduler.wake(thread)


def _enqueue(thread: Thread, queues: dict[int, list[Thread]], key: int) -> None:
    queues.setdefault(key, []).append(thread)
    thread.futex = queues, key


def _dequeue(thread: Thread) -> None:
    if thread.futex is not None:
        queues, key = thread.futex
        thread.futex = None
        queues[key].remove(thread)
        if not queues[key]:
            del queues[key]


def _wait(thread: Thread, address: int, private: int, deadline: int | None, wall: bool) -> Waiting:
    """Wait in the futex's queue. ``deadline`` is on the wall clock if ``wall``, and otherwise on the monotonic one."""
    machine = thread.machine
    if private:
        _enqueue(thread, thread.process.futexes, address)
    else:
        _enqueue(thread, machine.shared_futexes, address & _PAGE_OFFSET)
    thread.futex_address = address
    thread.yield_streak = 0
    try:
        while True:
            if thread.signalled and takes_signal(thread):
                return RESTART if deadline is None else -errno.EINTR
            if deadline is not None and (machine.wall() if wall else machine.monotonic()) >= deadline:
                return -errno.ETIMEDOUT
            machine.scheduler.block(thread, deadline, wall)
            yield
            if thread.futex is None:  # a waker has dequeued it
                return 0
    finally:
        _dequeue(thread)


def _lock(thread: Thread, address: int, private: int, deadline: int | None, wall: bool) -> Waiting:
    """Take a priority-inheritance lock. All threads have the same priority, so it acts as a plain lock."""
    while (word := thread.read_int(address)) & OWNER:
        if word & OWNER == thread.tid:
            return -errno.EDEADLK
        if deadline == _DO_NOT_WAIT:
            return -errno.EAGAIN
        thread.write_int(address, word | HAS_WAITERS)
        result = yield from _wait(thread, address, private, deadline, wall)
        if result:
            return result if result == -errno.ETIMEDOUT else RESTART_ALWAYS
    thread.write_int(address, thread.tid | (word & OWNER_DIED))
    return 0


def _unlock(thread: Thread, address: int, private: int) -> int:
    if thread.read_int(address) & OWNER != thread.tid:
        return -errno.EPERM
    thread.write_int(address, 0)
    wake_waiters(thread, address, private, ALL)
    return 0
