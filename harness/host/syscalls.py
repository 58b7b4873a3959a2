"""Linux system calls and constants that some builds of Python lack.

Python leaves out whatever the headers of its build machine lacked, and conda-forge builds against a very old C library.
These replacements call the C library of the running machine, and do so on every build, so there is one path to test.
The ``banned-api`` table in pyproject.toml keeps the originals out of the other modules.
"""

import ctypes
import os
from contextlib import suppress
from functools import cache

# The flags of pwritev2(2)
RWF_DSYNC = 0x2
RWF_SYNC = 0x4
RWF_APPEND = 0x10

# System calls since Linux 5.1 have the same numbers on x86-64 and arm64. glibc wraps these only since 2.34 or 2.36.
_PIDFD_SEND_SIGNAL = 424
_PIDFD_OPEN = 434
_CLOSE_RANGE = 436
_PIDFD_GETFD = 438

_MFD_CLOEXEC = 0x1
_MAX_FD = 2**31 - 1


def memfd_create(name: str) -> int:
    """Create an anonymous file in memory, and return its descriptor. Programs that are executed do not inherit it."""
    return _checked(_libc().memfd_create(os.fsencode(name), _MFD_CLOEXEC))


def pidfd_open(pid: int, flags: int = 0) -> int:
    """Return a descriptor that refers to the process, and becomes readable when it has exited."""
    return _syscall(_PIDFD_OPEN, pid, flags)


def pidfd_getfd(pidfd: int, fd: int) -> int:
    """Duplicate a descriptor of another process."""
    return _syscall(_PIDFD_GETFD, pidfd, fd, 0)


def pidfd_send_signal(pidfd: int, signal_number: int) -> None:
    _syscall(_PIDFD_SEND_SIGNAL, pidfd, signal_number, 0, 0)


def close_range(start: int, stop: int = _MAX_FD) -> None:
    """Close the open descriptors in ``range(start, stop)``.

    On some builds, ``os.closerange`` tries every number in turn, which takes minutes for an open-ended range.
    """
    if start >= stop:
        return
    try:
        _syscall(_CLOSE_RANGE, start, stop - 1, 0)
    except OSError:  # Linux before 5.9, or a container's seccomp filter
        _close_listed(start, stop)


def _close_listed(start: int, stop: int) -> None:
    for fd in map(int, os.listdir("/proc/self/fd")):  # noqa: PTH208
        if start <= fd < stop:
            with suppress(OSError):  # the listing includes its own descriptor, which is closed by now
                os.close(fd)


@cache
def _libc() -> ctypes.CDLL:
    """Loaded at the first call, so that this module can be imported on any operating system."""
    return ctypes.CDLL(None, use_errno=True)


def _syscall(number: int, *arguments: int) -> int:
    return _checked(_libc().syscall(ctypes.c_long(number), *map(ctypes.c_long, arguments)))


def _checked(result: int) -> int:
    if result < 0:
        code = ctypes.get_errno()
        raise OSError(code, os.strerror(code))
    return result
