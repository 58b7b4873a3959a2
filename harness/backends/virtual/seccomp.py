"""The seccomp filter, and the notifications by which it hands system calls to the tracer. See seccomp_unotify(2)."""

import ctypes
import errno
import fcntl
import os
import struct
import sys
from collections.abc import Callable, Collection, Mapping
from typing import NamedTuple

from harness.backends.virtual import x86_64
from harness.backends.virtual.injected_code import ADDRESSES

libc = ctypes.CDLL(None, use_errno=True)

NOTIFICATION = struct.Struct("Q8xi12x6q")
"""Id, number of the call, six arguments."""
RESPONSE = struct.Struct("QqiI")
"""Id, result, error, flags."""
RECEIVE = 0xC0502100
SEND = 0xC0182101
_ADD_FD = 0x40182103
_SET_FLAGS = 0x40082104

CONTINUE = 1
EMPTY = bytes(NOTIFICATION.size)

_LOAD = 0x20
_IF_EQUAL = 0x15
_IF_ANY_BIT = 0x45
_AND = 0x54
_RETURN = 0x06

_ALLOW = 0x7FFF0000
_NOTIFY = 0x7FC00000
_ERRNO = 0x00050000

ALLOW_EVERYTHING = struct.pack("HBBI", _RETURN, 0, 0, _ALLOW)
_NO_NEW_PRIVILEGES = 38
_SET_FILTER = 1
_SPECULATE = 4
_NEW_LISTENER = 8
_WAIT_KILLABLE = 32

_SYNCHRONOUS_WAKE_UP = 1


class When(NamedTuple):
    """Intercept a call only if ``argument & mask`` is in ``values``, or is nonzero when ``values`` is empty."""

    argument: int
    values: tuple[int, ...] = ()
    mask: int = 0xFFFFFFFF


def build_filter(passed: Collection[str], absent: Collection[str], conditions: Mapping[str, When]) -> bytes:
    """A BPF program. Every call that it does not name is intercepted, including those of future kernels."""
    program = [(_LOAD, 0, 0, 4), (_IF_EQUAL, 1, 0, x86_64.AUDIT_ARCH), (_RETURN, 0, 0, _ERRNO | errno.ENOSYS)]
    program += [(_LOAD, 0, 0, 0), (_IF_EQUAL, 0, 6, x86_64.NUMBERS["read"])]
    high, low = divmod(ADDRESSES["after_direct_read"], 2**32)  # reads made from this address are not intercepted
    program += [(_LOAD, 0, 0, 8), (_IF_EQUAL, 0, 3, low), (_LOAD, 0, 0, 12), (_IF_EQUAL, 0, 1, high)]
    program += [(_RETURN, 0, 0, _ALLOW), (_LOAD, 0, 0, 0)]
    blocks = {name: _conditional(when) for name, when in conditions.items()}
    blocks |= {name: [(_RETURN, 0, 0, _ERRNO | errno.ENOSYS)] for name in sorted(absent)}
    for name, block in blocks.items():
        program += [(_IF_EQUAL, 0, len(block), x86_64.NUMBERS[name]), *block]
    numbers = sorted(x86_64.NUMBERS[name] for name in passed)
    program += [(_IF_EQUAL, len(numbers) - place, 0, number) for place, number in enumerate(numbers)]
    program += [(_RETURN, 0, 0, _NOTIFY), (_RETURN, 0, 0, _ALLOW)]
    return b"".join(struct.pack("HBBI", *instruction) for instruction in program)


def _conditional(when: When) -> list[tuple[int, int, int, int]]:
    tests = [(_IF_EQUAL, len(when.values) - place, 0, value) for place, value in enumerate(when.values)]
    return [
        (_LOAD, 0, 0, 16 + 8 * when.argument),
        (_AND, 0, 0, when.mask),
        *(tests or [(_IF_ANY_BIT, 1, 0, when.mask)]),
        (_RETURN, 0, 0, _ALLOW),
        (_RETURN, 0, 0, _NOTIFY),
    ]


def install(program: bytes) -> int:
    """Filter this process and its descendants; returns the listener.
    Raises OSError, for example on kernels before 5.19."""
    table = ctypes.create_string_buffer(program)
    header = struct.pack("HP", len(program) // 8, ctypes.addressof(table))
    libc.prctl(_NO_NEW_PRIVILEGES, 1, 0, 0, 0)
    flags = _SPECULATE | _NEW_LISTENER | _WAIT_KILLABLE
    listener: int = libc.syscall(x86_64.NUMBERS["seccomp"], _SET_FILTER, flags, header)
    if listener < 0:
        raise last_error()
    return listener


def prefer_same_core(listener: int) -> None:
    """Ask the kernel to run the tracer and its tracees on the same core. Kernels before 6.6 ignore this hint."""
    libc.ioctl(listener, ctypes.c_ulong(_SET_FLAGS), _SYNCHRONOUS_WAKE_UP)


def add_descriptor(listener: int, notification: int, fd: int, close_on_exec: bool, replacing: int | None) -> int:
    """Give the waiting thread a copy of ``fd``; returns its number there, or a negative errno."""
    request = struct.pack(
        "Q4I", notification, replacing is not None, fd, replacing or 0, os.O_CLOEXEC if close_on_exec else 0
    )
    while (number := libc.ioctl(listener, ctypes.c_ulong(_ADD_FD), request)) < 0:
        if ctypes.get_errno() != errno.EINTR:
            return -ctypes.get_errno()
    return int(number)


def last_error() -> OSError:
    return OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def _ioctl_without_retry(fd: int, request: int, buffer: bytearray) -> int:
    if libc.ioctl(fd, ctypes.c_ulong(request), (ctypes.c_char * len(buffer)).from_buffer(buffer)) < 0:
        raise last_error()
    return 0


interruptible_ioctl: Callable[[int, int, bytearray], int] = (
    fcntl.ioctl if sys.version_info < (3, 14) else _ioctl_without_retry
)
"""Raises InterruptedError when a signal arrives. Since Python 3.14, ``fcntl.ioctl`` would try again instead."""
