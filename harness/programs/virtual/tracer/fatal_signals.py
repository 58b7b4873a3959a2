"""Tells whether a process dies of a bad pointer or a division by zero, even if its exit code does not say so.

Many programs catch the signal, print a report, and exit. Others catch it and go on: the JVM makes an exception of it, and
Go a panic that can be recovered. So a caught signal is fatal only if the process ends in its handler, or during its
panic. Nothing here changes the run.
"""

import os
import signal
import struct
from contextlib import suppress
from typing import NamedTuple

from harness.programs.virtual.kernel.outside_signals import signal_info
from harness.programs.virtual.kernel.tracee import Process, Thread, bit
from harness.programs.virtual.kernel.x86_64 import INSTRUCTION, R14, STACK, THREAD_POINTER

ACCIDENTS = (signal.SIGSEGV, signal.SIGFPE)
"""SIGABRT and SIGILL are ways to stop on purpose, and SIGBUS is how a mapped file reports a disk error."""
_HANDLER_STACK_BYTES = 256 << 10
_MAX_NESTED = 8
_CODE_AND_ADDRESS = struct.Struct("8xi4xq")
"""In siginfo_t."""
_GOROUTINE_BYTES = 512
_SIG_BEFORE_SIGCODE = 32
"""Go's ``g`` has the fields ``sig``, ``writebuf``, ``sigcode0``, ``sigcode1`` and ``sigpc``, in this order."""


class _Caught(NamedTuple):
    number: int
    frame_mark: bytes
    """The interrupted stack and instruction pointers, as the kernel saves them on the handler's stack."""
    panic_mark: bytes
    """The signal's code, address and instruction, as Go saves them in the goroutine."""
    goroutines: tuple[int, ...]
    """Where that goroutine may be, if this is a Go program."""


class FatalSignals:
    def __init__(self) -> None:
        self._caught: dict[Process, dict[int, list[_Caught]]] = {}
        """The latest accident of each thread, after those in whose handlers it has happened."""
        self._fatal: dict[Process, int] = {}

    def handler_begins(self, thread: Thread, number: int) -> None:
        if number not in ACCIDENTS:
            return
        thread.load_registers()
        registers = thread.registers
        code, address = _CODE_AND_ADDRESS.unpack_from(signal_info(thread))
        latest = _Caught(
            number,
            frame_mark=struct.pack("2q", registers[STACK], registers[INSTRUCTION]),
            panic_mark=struct.pack("3q", code, address, registers[INSTRUCTION]),
            goroutines=(registers[R14], int.from_bytes(_read(thread, registers[THREAD_POINTER] - 8, 8), "little")),
        )
        # A crash reporter may probe memory, and survive further signals.
        by_thread = self._caught.setdefault(thread.process, {})
        stack = _read(thread, registers[STACK], _HANDLER_STACK_BYTES)
        outer = [caught for caught in by_thread.get(thread.tid, ()) if caught.frame_mark in stack]
        by_thread[thread.tid] = [*outer[:_MAX_NESTED], latest]

    def process_ends(self, thread: Thread, by_signal: int) -> None:
        """This thread is about to end its process: by that signal, or by an exit call if it is 0."""
        process = thread.process
        for tid, accidents in self._caught.get(process, {}).items():
            for caught in accidents:
                is_in_handler = tid == thread.tid and _is_in_handler(thread, caught, by_signal)
                if is_in_handler or _is_panicking(thread, caught):
                    self._fatal[process] = caught.number
        if by_signal in ACCIDENTS:
            self._fatal[process] = by_signal

    def take(self, process: Process) -> int:
        """The accident of which the process has died, or 0. Call this once for each process that ends."""
        self._caught.pop(process, None)
        return self._fatal.pop(process, 0)


def _is_in_handler(thread: Thread, caught: _Caught, by_signal: int) -> bool:
    """The frame of a handler that has returned may linger on the stack, so the frame alone is not enough.

    A handler runs with its signal blocked. Those that unblock it, as the JVM's does, end with ``abort``.
    """
    is_blocked = thread.signal_state().blocked & bit(caught.number)
    if not is_blocked and by_signal != signal.SIGABRT:
        return False
    return caught.frame_mark in _read(thread, _stack_pointer(thread), _HANDLER_STACK_BYTES)


def _is_panicking(thread: Thread, caught: _Caught) -> bool:
    """Go keeps the signal's number in the goroutine until it has recovered."""
    for address in caught.goroutines:
        goroutine = _read(thread, address, _GOROUTINE_BYTES)
        offset = goroutine.find(caught.panic_mark) - _SIG_BEFORE_SIGCODE
        if offset >= 0 and caught.number in struct.unpack_from("2I", goroutine, offset):
            return True
    return False


def _stack_pointer(thread: Thread) -> int:
    """ptrace cannot read the registers of a thread that waits in a call, but /proc shows this one."""
    while (fields := thread.proc_file("syscall").split()) == [b"running"]:
        os.sched_yield()
    return int(fields[-2], 16)


def _read(thread: Thread, address: int, size: int) -> bytes:
    """As many of these bytes as are mapped."""
    with suppress(OSError):
        return thread.read(address, size)
    return b""
