"""Debugging a replay: printing a node's system calls, and freezing the cluster for a debugger."""

import errno
import os
import signal
from collections.abc import Callable
from contextlib import suppress
from itertools import pairwise
from typing import Any

from harness.backends.virtual.machine import Machine
from harness.backends.virtual.tracee import ALL_CHILDREN, DETACH, RESTART_ALWAYS, Thread, ptrace, signed
from harness.backends.virtual.x86_64 import NAMES, RESULT

PREVIEW_BYTES = 80
_SIGNATURES = {
    "d": "close fsync fdatasync syncfs exit exit_group fstat fstatfs alarm accept accept4 bind connect "
    "getsockname getpeername "
    "recvmsg sendmsg epoll_wait epoll_pwait wait4 readv writev",
    "dd": "ftruncate listen shutdown kill tkill dup2 dup3 flock fcntl",
    "ddd": "socket tgkill setsockopt getsockopt",
    "dxd": "read recvfrom",
    "db": "write sendto",
    "db_d": "pwrite64",
    "s": "mkdir unlink rmdir stat lstat execve statfs creat truncate",
    "sx": "open",
    "ss": "rename link symlink",
    "ds": "mkdirat unlinkat newfstatat statx utimensat",
    "dsx": "openat",
    "dsds": "renameat renameat2 linkat",
    "xdd": "futex",
    "t": "nanosleep",
    "ddt": "clock_nanosleep",
    "": "sched_yield sync pause",
}
"""Signature -> calls.

One letter per argument: d decimal, x hex, s string, t time, b bytes (length follows), _ skipped.
"""
_SIGNATURE_OF = {name: signature for signature, names in _SIGNATURES.items() for name in names.split()}


class CallPrinter:
    """Prints the given machines' signals, and their calls as they return.

    ``?`` marks a result that the tracer did not see.
    """

    def __init__(self, machines: tuple[str, ...], started_ns: Callable[[], int | None]) -> None:
        self._machines = machines
        self._started_ns = started_ns

    def __call__(self, thread: Thread, arguments: tuple[int, ...], result: Any) -> None:
        if thread.machine.name not in self._machines:
            return
        name = NAMES.get(thread.syscall, str(thread.syscall))
        if name == "execve":  # the memory that held its arguments may be gone
            self._print(thread, f"execve() = {_show_result(result)}")
            return
        shown = [
            _show(thread, kind, value, following)
            for kind, (value, following) in zip(_SIGNATURE_OF.get(name, "xxx"), pairwise((*arguments, 0)), strict=False)
            if kind != "_"
        ]
        if thread.notification is None:  # the kernel has already executed the call
            result = thread.registers[RESULT]
        self._print(thread, f"{name}({', '.join(shown)}) = {_show_result(result)}")

    def signal(self, thread: Thread, number: int) -> None:
        if thread.machine.name in self._machines:
            self._print(thread, f"signal {number} ({signal.strsignal(number)})")

    def _print(self, thread: Thread, text: str) -> None:
        machine = thread.machine
        started_ns = self._started_ns()
        time = "start-up" if started_ns is None else f"{(machine.scheduler.now - started_ns) / 1e9:.6f}"
        print(f"{time:>10} {machine.name} [{thread.tid}] {text}")


def _show_result(result: object) -> str:
    if not isinstance(result, int):
        return "?"
    if result < 0:
        return errno.errorcode.get(-result, "interrupted")
    return str(result)


def _show(thread: Thread, kind: str, value: int, following: int) -> str:
    """Format an argument by its letter in ``_SIGNATURES``. ``following`` is the next argument: a buffer's length."""
    with suppress(OSError):
        if kind == "s":
            return repr(thread.read_path(value)).removeprefix("b")
        if kind == "b":
            preview = thread.read(value, min(following, PREVIEW_BYTES))
            return f"{repr(preview).removeprefix('b')}, {following}"
        if kind == "t":
            return f"{thread.read_ns(value) / 1e9:g} s"
    return str(signed(value)) if kind == "d" else hex(value & 2**64 - 1)


def freeze(machine: Machine) -> list[int]:
    """Stop every process of the machine with SIGSTOP, and stop tracing it; returns their ids."""
    for process in machine.processes:
        for thread in process.threads:
            if thread.notification is not None:  # only a thread in a ptrace stop can be detached
                thread.interrupt()
                thread.respond(RESTART_ALWAYS)
                os.waitpid(thread.tid, ALL_CHILDREN)
        os.kill(process.pid, signal.SIGSTOP)
        for thread in process.threads:
            ptrace(DETACH, thread.tid, None, None)
    return [process.pid for process in machine.processes]
