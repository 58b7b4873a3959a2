"""What keeps a run from the host, and from running for ever. It needs no privileges.

The stand-ins and the list of extension modules already keep a program away from the kernel. Two more layers catch what
they might miss. A seccomp filter ends the run at a call that the backend itself never makes, such as socket or fork.
Landlock, where the kernel has it, refuses to write outside the run's own directories.
"""

import ctypes
import os
import resource
import signal
import struct
from collections.abc import Iterable
from pathlib import Path
from types import FrameType

from harness.programs.in_process.core.interpreter import HOST, Active
from harness.programs.in_process.core.threads import leave
from harness.programs.virtual.kernel import seccomp
from harness.programs.virtual.kernel.scheduler import Scheduler
from harness.programs.virtual.kernel.x86_64 import NUMBERS
from harness.programs.virtual.messages import Setup

_OWN_CALLS = """
    mmap munmap mremap mprotect madvise brk futex rt_sigaction rt_sigprocmask rt_sigreturn sigaltstack exit exit_group
    getpid gettid getuid geteuid getgid getegid getrusage getrandom getcwd uname prlimit64 sched_getaffinity sysinfo
    clock_gettime clock_getres read write pread64 pwrite64 lseek close openat fstat newfstatat stat lstat statx statfs
    access faccessat faccessat2 readlink readlinkat getdents64 fcntl ioctl ftruncate mkdir mkdirat rmdir unlink unlinkat
    rename renameat renameat2 chmod fchmod fchmodat utimensat copy_file_range sendfile listxattr fadvise64
    memfd_create recvfrom recvmsg sendto sendmsg getsockopt getsockname poll ppoll
"""
TICK_S = 0.25
COMPUTES_S = 2.0
"""A thread that makes no call for this long may be in an endless loop, or wait for another in one."""
PER_RUN_S = 30
PER_VIRTUAL_SECOND_S = 3

_CREATE_RULESET, _ADD_RULE, _RESTRICT_SELF = 444, 445, 446
_WRITES = 1 << 1 | 0x1FF << 4
"""Landlock's rights to write a file, and to make or remove any entry."""
_PATH_BENEATH = 1


def seal(writable: Iterable[Path]) -> None:
    """Raises OSError if the filter cannot be installed."""
    signal.signal(signal.SIGSYS, lambda *_: leave("it makes a system call that is not simulated"))
    seccomp.forbid_new_privileges()
    _restrict_writes(writable)
    seccomp.trap_all_but([NUMBERS[name] for name in _OWN_CALLS.split()])


def _restrict_writes(writable: Iterable[Path]) -> None:
    syscall = seccomp.libc.syscall
    ruleset = syscall(_CREATE_RULESET, struct.pack("Q", _WRITES), ctypes.c_size_t(8), 0)
    if ruleset < 0:
        return
    for folder in writable:
        fd = os.open(folder, os.O_PATH)
        syscall(_ADD_RULE, ruleset, _PATH_BENEATH, struct.pack("=Qi", _WRITES, fd), 0)
        os.close(fd)
    syscall(_RESTRICT_SELF, ruleset, 0)
    os.close(ruleset)


class Watchdog:
    """Leaves a run that gets too costly to the tracer, which can stop a thread anywhere, and has the user's limits."""

    def __init__(self, setup: Setup, scheduler: Scheduler, heartbeats: int) -> None:
        self._setup = setup
        self._scheduler = scheduler
        self._heartbeats = heartbeats
        self._ticks = 0
        self._progress = (0, 0)
        """The latest virtual time, and the tick at which it was first seen."""
        signal.signal(signal.SIGPROF, self._tick)
        signal.setitimer(signal.ITIMER_PROF, TICK_S, TICK_S)

    def _tick(self, number: int, frame: FrameType | None) -> None:
        os.write(self._heartbeats, b"!")
        self._ticks += 1
        now_ns, setup = self._scheduler.now, self._setup
        if now_ns != self._progress[0] or Active.interpreter is HOST:
            self._progress = (now_ns, self._ticks)
        if (self._ticks - self._progress[1]) * TICK_S > COMPUTES_S:
            leave(f"it computes for more than {COMPUTES_S:g} s without a system call")
        if self._ticks * TICK_S > PER_RUN_S + PER_VIRTUAL_SECOND_S * (now_ns - setup.now_ns) / 1e9:
            leave("it needs too much processor time")
        check_memory(setup)


def check_memory(setup: Setup) -> None:
    if resource.getrusage(resource.RUSAGE_SELF).ru_maxrss >> 10 > setup.virtual.memory_mb:
        leave(f"it needs more than {setup.virtual.memory_mb:,} MB of memory")
