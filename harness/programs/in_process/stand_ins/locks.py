"""The locks of ``_thread``, and the queue of ``_queue``. A thread may be preempted whenever it takes a lock.

A link fault within a node makes the messages between its threads late, as in ``virtual/tracer/late_threads.py``: the
receiver wakes up late, and the sender is held once it has released the queue's lock.
"""

import _queue
import _thread
from collections import deque
from types import GenericAlias, ModuleType
from typing import Any

from harness.programs.in_process.core.calls import system_call
from harness.programs.in_process.core.threads import Thread, cpu, for_program
from harness.programs.in_process.stand_ins.building import like, not_picklable, stand_in
from harness.programs.virtual.tracer.late_threads import draw_delay_ns
from harness.record.activity import Act

_FAIR_AFTER_NS = 1_000_000


def _lateness_ns(thread: Thread) -> int:
    """The feeder threads of ``multiprocessing`` are left to ``pipes.py``."""
    return draw_delay_ns(thread) if thread.machine.is_node and not thread.process.semaphores else 0


def _wake_up_late(thread: Thread) -> None:
    if thread.own_link.rules:
        thread.delay(_lateness_ns(thread))


@system_call("futex")
def _wake(waiters: list[Thread]) -> int:
    thread = cpu.thread
    for waiter in waiters:
        thread.scheduler.wake(waiter)
    thread.note(Act.WAKE)
    thread.owed_delay_ns = _lateness_ns(thread) if thread.own_link.rules else 0
    return 1


class Lock:
    __slots__ = ("__weakref__", "_contended_ns", "_heir", "_owner", "_waiters")
    __reduce_ex__ = not_picklable

    def __init__(self) -> None:
        self._owner: Thread | None = None
        self._waiters: list[Thread] = []
        self._heir: Thread | None = None
        """The waiter to which it has been handed, until that one runs."""

    def acquire(self, blocking: bool = True, timeout: float = -1) -> bool:
        thread = cpu.thread
        thread.steps_left -= 1
        if thread.steps_left < 0:
            thread.preempt()
        owner = self._owner
        # A lock of a shared module would be another one in each real process.
        if owner is None or owner.interpreter is not thread.interpreter:
            self._owner = thread
            return True
        if blocking and timeout:
            return self._await_release(timeout)
        if not blocking and timeout != -1:
            raise ValueError("can't specify a timeout for a non-blocking call")
        thread.count_poll()
        return False

    @system_call("futex")
    def _await_release(self, timeout_s: float) -> bool:
        if timeout_s < 0 and timeout_s != -1:
            raise for_program(ValueError("timeout value must be a non-negative number"))
        thread = cpu.thread
        deadline = thread.deadline_after(None if timeout_s < 0 else timeout_s)
        began_ns = thread.scheduler.now
        while self._owner is not None and self._heir is not thread:
            if thread.is_past(deadline):
                return False
            if not self._waiters:
                self._contended_ns = began_ns
            try:
                thread.wait_in(self._waiters, deadline)
            except BaseException:  # from a signal handler
                if self._heir is thread:
                    self.release()
                raise
            if self._owner is None or self._heir is thread:
                _wake_up_late(thread)
        self._owner = thread
        self._heir = None
        return True

    def _wake_waiters(self) -> None:
        """As in CPython, a thread that has waited for long gets the lock, before its releaser can take it again."""
        first = self._waiters[0]
        if first.scheduler.now - self._contended_ns > _FAIR_AFTER_NS and first.alive:
            self._owner = self._heir = first
            _wake([first])
        else:
            _wake(self._waiters)

    def release(self) -> None:
        if self._owner is None:
            raise RuntimeError("release unlocked lock")
        self._owner = self._heir = None
        if self._waiters:
            self._wake_waiters()
        elif cpu.thread.owed_delay_ns:
            thread = cpu.thread
            owed_ns, thread.owed_delay_ns = thread.owed_delay_ns, 0
            thread.delay(owed_ns)

    __enter__ = acquire

    def __exit__(self, *_: object) -> None:
        if self._owner is None or self._waiters or cpu.thread.owed_delay_ns:
            self.release()
        else:
            self._owner = self._heir = None

    def locked(self) -> bool:
        return self._owner is not None

    acquire_lock = acquire
    release_lock = release
    locked_lock = locked


class RLock:
    __slots__ = ("__weakref__", "_count", "_holder", "_lock")
    __reduce_ex__ = not_picklable

    def __init__(self) -> None:
        self._lock = Lock()
        self._holder: Thread | None = None
        self._count = 0

    def acquire(self, blocking: bool = True, timeout: float = -1) -> bool:
        if self._holder is cpu.thread:
            self._count += 1
            return True
        if not self._lock.acquire(blocking, timeout):
            return False
        self._holder = cpu.thread
        self._count = 1
        return True

    def release(self) -> None:
        if self._holder is not cpu.thread:
            raise RuntimeError("cannot release un-acquired lock")
        self._count -= 1
        if not self._count:
            self._holder = None
            self._lock.release()

    __enter__ = acquire

    def __exit__(self, *_: object) -> None:
        self.release()

    def locked(self) -> bool:
        return self._holder is not None

    def _is_owned(self) -> bool:
        return self._holder is cpu.thread

    def _recursion_count(self) -> int:
        return self._count if self._is_owned() else 0

    def _release_save(self) -> int:
        count, self._count = self._count, 1
        self.release()
        return count

    def _acquire_restore(self, count: int) -> None:
        self.acquire()
        self._count = count


class SimpleQueue:
    __slots__ = ("__weakref__", "_items", "_waiters")
    __reduce_ex__ = not_picklable
    __class_getitem__ = classmethod(GenericAlias)  # type: ignore[var-annotated]

    def __new__(cls, *_: object, **__: object) -> Any:
        queue = super().__new__(cls)
        queue._items = deque()
        queue._waiters = []
        return queue

    _items: deque[Any]
    _waiters: list[Thread]

    def put(self, item: Any, block: bool = True, timeout: float | None = None) -> None:
        self._items.append(item)
        if self._waiters:
            _wake(self._waiters[:1])
            thread = cpu.thread
            owed_ns, thread.owed_delay_ns = thread.owed_delay_ns, 0
            thread.delay(owed_ns)

    def get(self, block: bool = True, timeout: float | None = None) -> Any:
        if self._items:
            return self._items.popleft()
        if not block or timeout == 0:
            cpu.thread.count_poll()
            raise _queue.Empty
        return self._await_item(timeout)

    @system_call("futex")
    def _await_item(self, timeout_s: float | None) -> Any:
        if timeout_s is not None and timeout_s < 0:
            raise for_program(ValueError("'timeout' must be a non-negative number"))
        thread = cpu.thread
        deadline = thread.deadline_after(timeout_s)
        while not self._items:
            if thread.is_past(deadline):
                raise for_program(_queue.Empty())
            thread.wait_in(self._waiters, deadline)
        item = self._items.popleft()
        if self._items and self._waiters:  # a second put may have woken this thread again, and not the next one
            thread.scheduler.wake(self._waiters[0])
        _wake_up_late(thread)
        return item

    def put_nowait(self, item: Any) -> None:
        self.put(item)

    def get_nowait(self) -> Any:
        return self.get(block=False)

    def empty(self) -> bool:
        return not self.qsize()

    def qsize(self) -> int:
        if not self._items:
            cpu.thread.count_poll()
        return len(self._items)


like(_thread.LockType, Lock)
like(_thread.RLock, RLock)
like(_queue.SimpleQueue, SimpleQueue)


def queue_module() -> ModuleType:
    return stand_in(_queue, {"SimpleQueue": SimpleQueue})
