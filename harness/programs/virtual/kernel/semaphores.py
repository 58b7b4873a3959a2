"""The named semaphores that a process has mapped, such as the locks of Python's ``multiprocessing``.

The C library takes and releases a free semaphore without a system call, so the tracer looks at its memory.
"""

import struct
from contextlib import suppress
from pathlib import Path

from harness.programs.virtual.kernel.tracee import Thread

_FILE_PREFIX = b" /dev/shm/sem."
_LAYOUT = struct.Struct("III")
"""glibc's sem_t: the value, the number of waiters, and whether processes share it."""
_WAITERS_AT = 4
_SHARED = 128
_PRETENDED_WAITERS = 1 << 20


def named_semaphores(thread: Thread) -> list[int]:
    """Their addresses. Each has a mapping of its own."""
    addresses = []
    for mapping in Path(f"/proc/{thread.tid}/maps").read_bytes().splitlines():
        if _FILE_PREFIX not in mapping:
            continue
        start, _, _ = mapping.partition(b"-")
        address = int(start, 16)
        with suppress(OSError):
            _, _, sharing = _LAYOUT.unpack(thread.read(address, _LAYOUT.size))
            if sharing == _SHARED:
                addresses.append(address)
    return addresses


def is_taken(thread: Thread, address: int) -> bool:
    try:
        return thread.read_int(address) == 0
    except OSError:  # the process has closed it
        return False


def announce_releases(thread: Thread, address: int) -> None:
    """Make every later release call futex, as it does after a waiter was killed. Nothing else changes."""
    waiters = thread.read_int(address + _WAITERS_AT)
    thread.write_int(address + _WAITERS_AT, waiters | _PRETENDED_WAITERS)
