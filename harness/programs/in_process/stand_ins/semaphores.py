"""``_multiprocessing``: the named semaphores behind its locks and queues. A killed holder never releases one."""

import _multiprocessing
import errno
from dataclasses import dataclass, field
from itertools import count
from types import ModuleType
from typing import Any, Self

from harness.programs.in_process.core.calls import query, system_call
from harness.programs.in_process.core.threads import Process, Thread, cpu, for_program, os_error
from harness.programs.in_process.devices.pipes import Pipe
from harness.programs.in_process.stand_ins.building import like, stand_in
from harness.programs.virtual.kernel.machine import Machine

_RECURSIVE = 0
_numbers = count(1)


@dataclass(eq=False, slots=True)
class Semaphore:
    value: int
    number: int = field(default_factory=lambda: next(_numbers))
    waiters: list[Thread] = field(default_factory=list)
    guarded_pipe: Pipe | None = None
    """The pipe to which its holders write."""


_named: dict[tuple[Machine, int, str], Semaphore] = {}


def _key(name: str) -> tuple[Machine, int, str]:
    machine = cpu.thread.machine
    return machine, machine.boots, name


class SemLock:
    """One process's handle."""

    SEM_VALUE_MAX = _multiprocessing.SemLock.SEM_VALUE_MAX

    @query
    def __init__(self, kind: int, value: int, maxvalue: int, name: str, unlink: bool) -> None:
        if _key(name) in _named:
            raise os_error(errno.EEXIST)
        semaphore = Semaphore(value)
        if not unlink:
            _named[_key(name)] = semaphore
        self._open(semaphore, kind, maxvalue, None if unlink else name)

    def _open(self, semaphore: Semaphore, kind: int, maxvalue: int, name: str | None) -> None:
        self.semaphore = semaphore
        self.handle = semaphore.number
        self.kind = kind
        self.maxvalue = maxvalue
        self.name = name
        self._is_recursive = kind == _RECURSIVE
        self._is_plain_lock = maxvalue == 1 and not self._is_recursive
        self._taken = 0
        self._taker: Thread | None = None
        cpu.thread.process.semaphores.append(self)

    @classmethod
    @query
    def _rebuild(cls, handle: int, kind: int, maxvalue: int, name: str) -> Self:
        if _key(name) not in _named:
            raise os_error(errno.ENOENT)
        lock = cls.__new__(cls)
        lock._open(_named[_key(name)], kind, maxvalue, name)
        return lock

    def acquire(self, block: bool = True, timeout: float | None = None) -> bool:
        thread, semaphore = cpu.thread, self.semaphore
        if self._is_recursive and self._is_mine():
            self._taken += 1
            return True
        if semaphore.guarded_pipe is not None and thread.own_link.rules:
            semaphore.guarded_pipe.hold_sender(thread, is_feeder=thread.tid != thread.process.pid)
        if not semaphore.value:
            if not block or (timeout is not None and timeout <= 0):
                thread.count_poll()
                return False
            return self._await_release(timeout)
        self._take(thread)
        return True

    def _take(self, thread: Thread) -> None:
        self.semaphore.value -= 1
        self._taken += 1
        self._taker = thread
        if self._is_plain_lock:
            thread.taken_semaphore = self.semaphore

    @system_call("futex")
    def _await_release(self, timeout_s: float | None) -> bool:
        thread, semaphore = cpu.thread, self.semaphore
        deadline = thread.deadline_after(timeout_s)
        thread.awaited = semaphore
        try:
            while not semaphore.value:
                if thread.is_past(deadline):
                    return False
                thread.wait_in(semaphore.waiters, deadline)
        finally:
            thread.awaited = None
        self._take(thread)
        return True

    def release(self) -> None:
        thread, semaphore = cpu.thread, self.semaphore
        if self._is_recursive:
            if not self._is_mine():
                raise for_program(AssertionError("attempt to release recursive lock not owned by thread"))
            if self._taken > 1:
                self._taken -= 1
                return
        elif semaphore.value >= self.maxvalue:
            raise for_program(ValueError("semaphore or lock released too many times"))
        semaphore.value += 1
        self._taken -= 1
        if thread.taken_semaphore is semaphore:
            thread.taken_semaphore = None
        for waiter in semaphore.waiters:
            thread.scheduler.wake(waiter)

    __enter__ = acquire

    def __exit__(self, *_: object) -> None:
        self.release()

    def _count(self) -> int:
        return self._taken

    def _is_mine(self) -> bool:
        return self._taken > 0 and self._taker is cpu.thread

    def _get_value(self) -> int:
        cpu.thread.count_poll()
        return self.semaphore.value

    def _is_zero(self) -> bool:
        return not self._get_value()

    def _after_fork(self) -> None:
        self._taken = 0


def held_locks(process: Process) -> list[int]:
    taken = (lock for lock in process.semaphores if lock._taken > 0 and lock.maxvalue == 1)
    return sorted({lock.semaphore.number for lock in taken if not lock.semaphore.value})


def awaited_locks(process: Process) -> list[int]:
    return sorted({thread.awaited.number for thread in process.threads if isinstance(thread.awaited, Semaphore)})


@query
def unlink(name: str) -> None:
    if _named.pop(_key(name), None) is None:
        raise os_error(errno.ENOENT)


def multiprocessing_module() -> ModuleType:
    simulated: dict[str, Any] = {"SemLock": like(_multiprocessing.SemLock, SemLock), "sem_unlink": unlink}
    return stand_in(_multiprocessing, simulated)
