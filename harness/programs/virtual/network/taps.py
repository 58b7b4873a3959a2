"""The interface through which ``../requests/`` follows a TCP connection."""

from typing import Protocol

from harness.programs.virtual.kernel.tracee import Thread
from harness.programs.virtual.network.tcp_segments import Segment


class Tap(Protocol):
    """It belongs to one end of a connection."""

    def before_send(self, thread: Thread, data: bytes) -> bool:
        """Returns whether a trigger waits for this call. The socket may take only a part of the data."""

    def on_sent(self, thread: Thread, data: bytes) -> None: ...

    def on_read(self, thread: Thread) -> None: ...

    def on_arrival(self, segment: Segment) -> None:
        """The tap passes the segment on to its socket, now or later."""
