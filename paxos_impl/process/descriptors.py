"""Keeps the application's connections out of the processes that a ``Cluster`` forks.

A socket or pipe ends, and a file's lock is released, only when every process has closed it.
"""

import gc
import logging
import os
import socket
import stat
import sys
from contextlib import suppress
from multiprocessing.connection import Connection
from pathlib import Path
from typing import NamedTuple

_STANDARD_STREAMS = (0, 1, 2)
_USUAL_LIMIT = 1024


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
    """What a state machine may write to: the open files and pipes, and the sockets of logging and multiprocessing."""
    descriptors = open_descriptors()
    sockets = {descriptor.number for descriptor in descriptors if descriptor.is_socket}
    if sockets:
        sockets -= _reporting_sockets()
    return {descriptor for descriptor in descriptors if descriptor.number not in sockets}


def _reporting_sockets() -> set[int]:
    numbers = set()
    for candidate in gc.get_objects():
        kind = type(candidate)  # isinstance would wake lazy proxies
        if kind is Connection and not candidate.closed:
            numbers.add(candidate.fileno())
        elif issubclass(kind, logging.Handler):
            numbers.update(value.fileno() for value in vars(candidate).values() if isinstance(value, socket.socket))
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
            os.dup2(null, descriptor.number, inheritable=False)
    os.close(null)
