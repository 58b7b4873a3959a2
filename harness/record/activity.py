"""What the threads of the nodes did between their printed lines, in order. Only a ``Consensus`` in virtual time has it.

The checks use it to tell whether a line was printed in time, and what a crash has interrupted. A row is left out if it
would repeat the last one of its process, so the file shows order, and not amounts.
"""

import struct
from collections.abc import Iterator, Sequence
from enum import IntEnum
from pathlib import Path

import msgspec

FILE = Path("trace", "activity.bin")
ROW = struct.Struct("<qiiiB")
_TIME_AND_KIND = "q13s"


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


class Activities:
    """The rows of the file. Most are only counted, so an ``Activity`` is made when it is asked for."""

    def __init__(self, data: bytes) -> None:
        self._data = data
        fields = struct.Struct("<" + _TIME_AND_KIND * (len(data) // ROW.size)).unpack_from(data)
        self.times_ns: Sequence[int] = fields[0::2]
        self.kinds: Sequence[bytes] = fields[1::2]
        """Equal for the rows that differ only in their times."""

    def __iter__(self) -> Iterator[Activity]:
        return map(self.at, range(len(self.kinds)))

    def at(self, position: int) -> Activity:
        return Activity(*ROW.unpack_from(self._data, position * ROW.size))


def read_activity(directory: Path) -> Activities:
    """Empty if the run has recorded none."""
    try:
        return Activities((directory / FILE).read_bytes())
    except FileNotFoundError:
        return Activities(b"")
