"""Reads the registers of parked threads, so that the harness can take their stacks. The run does not change."""

import ctypes
import os
import struct
from collections.abc import Iterable
from itertools import groupby

from harness.programs.virtual.kernel.injected_code import ADDRESSES, CODE, DATA
from harness.programs.virtual.kernel.tracee import ALL_CHILDREN, CONT, GETREGS, RESTART_ALWAYS, Thread, ptrace
from harness.programs.virtual.kernel.x86_64 import INSTRUCTION, REGISTER_COUNT, STACK
from harness.programs.virtual.questions import ProcessState, ThreadState

_WORD = struct.Struct("Q")
_TICK = range(ADDRESSES["tick"], ADDRESSES["try_read"])
_SAVED_BY_TICK = 3 * _WORD.size
"""``tick`` is the only injected function that has something on the stack during a system call."""


def states_of(threads: Iterable[Thread]) -> tuple[ProcessState, ...]:
    """The threads of one process must be adjacent."""
    return tuple(
        ProcessState(process.pid, tuple(ThreadState(thread.tid, _registers(thread)) for thread in same))
        for process, same in groupby(threads, key=lambda thread: thread.process)
    )


def _registers(thread: Thread) -> tuple[int, ...]:
    """Only a ptrace stop reveals them. So a thread that waits in a call leaves it, and then makes it again."""
    if thread.notification is None:
        return _in_stop(thread)
    signals = thread.signal_state()
    if signals.pending & ~signals.blocked:  # it would run the handler in between
        return ()
    thread.interrupt()
    thread.respond(RESTART_ALWAYS)
    os.waitpid(thread.tid, ALL_CHILDREN)
    registers = _in_stop(thread)
    ptrace(CONT, thread.tid, None, None)
    thread.machine.supervisor.runner.await_repeated_call(thread)
    return registers


def _in_stop(thread: Thread) -> tuple[int, ...]:
    """Injected code has no unwinding information, so these are the registers with which it will return."""
    registers = (ctypes.c_ulong * REGISTER_COUNT)()
    if ptrace(GETREGS, thread.tid, None, ctypes.addressof(registers)) < 0:
        return ()
    while CODE <= registers[INSTRUCTION] < DATA:
        if registers[INSTRUCTION] in _TICK:
            registers[STACK] += _SAVED_BY_TICK
        (registers[INSTRUCTION],) = _WORD.unpack(thread.read(registers[STACK], _WORD.size))
        registers[STACK] += _WORD.size
    return tuple(registers)
