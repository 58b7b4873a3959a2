"""Keeps the application's connections out of the processes that a ``Cluster`` forks.

A socket or pipe ends, and a file's lock is released, only when every process has closed it.
"""

import errno
import fcntl
import gc
import io
import logging
import os
import socket
import stat
import sys
import time
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from multiprocessing.connection import Connection
from pathlib import Path
from typing import NamedTuple

_STANDARD_STREAMS = (0, 1, 2)
_USUAL_LIMIT = 1024
_RELEASE_ATTEMPTS = 25
_RELEASE_PAUSE_S = 0.02


class Descriptor(NamedTuple):
    number: int
    device: int
    inode: int
    is_socket: bool


def open_descriptors() -> set[Descriptor]:
    try:
        numbers = [int(path.name) for path in Path("/proc/self/fd").iterdir()]
    except OSError:
        numbers = list(range(_USUAL_LIMIT))
    found = set()
    for number in numbers:
        with suppress(OSError):
            status = os.fstat(number)
            found.add(Descriptor(number, status.st_dev, status.st_ino, stat.S_ISSOCK(status.st_mode)))
    return found


def shared_descriptors() -> set[Descriptor]:
    """What a state machine may write to: files, pipes with both ends here, and what logging and multiprocessing use."""
    descriptors = open_descriptors()
    connections = {descriptor for descriptor in descriptors if descriptor.is_socket} | _pipes_to_others(descriptors)
    reporting = _reporting_numbers() if any(one.number not in _STANDARD_STREAMS for one in connections) else set()
    return descriptors - {descriptor for descriptor in connections if descriptor.number not in reporting}


def _pipes_to_others(descriptors: set[Descriptor]) -> set[Descriptor]:
    modes = {}
    for descriptor in descriptors:
        with suppress(OSError):
            if stat.S_ISFIFO(os.fstat(descriptor.number).st_mode):
                modes[descriptor] = fcntl.fcntl(descriptor.number, fcntl.F_GETFL) & os.O_ACCMODE
    ends = Counter(inode for inode, _ in {(pipe.inode, mode) for pipe, mode in modes.items()})
    return {pipe for pipe in modes if ends[pipe.inode] == 1}


def _reporting_numbers() -> set[int]:
    numbers = set()
    for candidate in gc.get_objects():
        kind = type(candidate)  # isinstance would wake lazy proxies
        if kind is Connection and not candidate.closed:
            numbers.add(candidate.fileno())
        elif issubclass(kind, logging.Handler):
            for value in vars(candidate).values():
                if isinstance(value, socket.socket | io.IOBase):
                    with suppress(OSError, ValueError):  # it is closed, or in memory
                        numbers.add(value.fileno())
    return numbers


def drop_descriptors(before_fork: set[Descriptor], shared: set[Descriptor], own: list[int]) -> None:
    """In a new child, drop all that it has inherited, except ``shared``, ``own`` and its standard streams.

    They are replaced by /dev/null, because the objects that own them would later close a reused number.
    """
    kept = {*own, *_STANDARD_STREAMS}
    for stream in (sys.stdout, sys.stderr):
        with suppress(AttributeError, OSError, ValueError):
            kept.add(stream.fileno())
    candidates = open_descriptors() - shared
    null = os.open(os.devnull, os.O_RDWR)
    for descriptor in candidates:
        # The fork itself opens only pipes. A newer socket is another thread's.
        is_inherited = descriptor in before_fork or descriptor.is_socket
        if is_inherited and descriptor.number not in kept:
            with suppress(OSError):  # it is above this process's limit, as those of a profiler are
                os.dup2(null, descriptor.number, inheritable=False)
    os.close(null)


def once_released[Resource](acquire: Callable[[], Resource]) -> Resource:
    """Retry briefly for a lock or a port. A node that was killed just after a fork leaves them to its child for a moment."""
    for _ in range(_RELEASE_ATTEMPTS):
        try:
            return acquire()
        except OSError as error:
            if error.errno not in (errno.EAGAIN, errno.EADDRINUSE):
                raise
        time.sleep(_RELEASE_PAUSE_S)
    return acquire()
