"""What the threads of the nodes did between their printed lines, in order. Only a ``Consensus`` in virtual time has it.

The checks use it to tell whether a line was printed in time, and what a crash has interrupted. A row is left out if it
would repeat the last one of its process, so the file shows order, and not amounts.
"""

import struct
from enum import IntEnum
from itertools import starmap
from pathlib import Path

import msgspec

FILE = Path("trace", "activity.bin")
ROW = struct.Struct("<qiiiB")


class Act(IntEnum):
    """The numbers are stored."""

    PRINT = 0
    """A write to standard output, standard error or one of the ``log_files``."""
    RECEIVE = 1
    """A read from a socket or a pipe. It may have found nothing."""
    SEND = 2
    """A write to a TCP or UDP socket."""
    PASS = 3
    """A write to a pipe or a Unix socket."""
    WAKE = 4
    """It has woken another thread, as a put into a queue in memory does."""
    STORE = 5
    """A write to any other file. While a node has a writable mapping, one is assumed after each input."""
    SYNC = 6
    """A sync has begun, or the sync of a write with O_DSYNC."""
    WAIT = 7
    """It waits for input, without a timeout. Waits are recorded only for threads that have printed or received."""
    TIMED_WAIT = 8
    SLEEP = 9
    """It waits for time to pass, or for a moment for a lock."""
    REST = 10
    """All threads of the process wait. None is syncing, or is held by a fault."""
    NODE_REST = 11
    """The same for all processes of the node."""
    EXIT = 12
    """The process has ended with code 0."""
    CRASH = 13
    """It has ended in any other way. The end of the run kills all processes."""


class Activity(msgspec.Struct, frozen=True, gc=False):
    time_ns: int
    """On the record's clock."""
    node: int
    pid: int
    thread: int
    """0 if the whole process or node is meant. Negative for asynchronous I/O, and for writes through a mapping."""
    act: int


def read_activity(directory: Path) -> list[Activity]:
    """Empty if the run has recorded none."""
    try:
        data = (directory / FILE).read_bytes()
    except FileNotFoundError:
        return []
    whole_rows = data[: len(data) - len(data) % ROW.size]
    return list(starmap(Activity, ROW.iter_unpack(whole_rows)))
