"""Applies link faults to messages that must all arrive, once and in order.

A lost message is sent again, as in TCP. So a partition holds messages up until it heals.
"""

from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Protocol

FIRST_RESEND_NS = 200_000_000
LONGEST_RESEND_NS = 1_000_000_000
FULL_RECEIVER_NS = 10_000_000
MAX_BYTES = 256 << 10
OVERHEAD_BYTES = 768
"""The buffer space that each message takes in addition to its size, as in the kernel."""
Action = Callable[[], None]


class Host(Protocol):
    """The event loop and the network of a backend. Machines have the numbers of ``nemesis.faults.active_links``."""

    def now_ns(self) -> int: ...

    def after(self, delay_ns: int, action: Action) -> None: ...

    def watch(self, fd: int, action: Action) -> None:
        """Call ``action`` whenever the descriptor is readable."""

    def unwatch(self, fd: int) -> None:
        """It need not be watched."""

    def transmit(self, source: int, target: int, data: bytes, on_arrival: Action) -> bool:
        """Send a packet over the link. Returns False if it is lost. It may arrive twice, or before this returns."""


@dataclass
class _Message:
    size: int
    deliver: Callable[[], bool]
    has_arrived: bool = False


class Lane:
    """One direction of a connection, or all that one machine sends to one name."""

    def __init__(self, host: Host, source: int, target: int) -> None:
        self._host = host
        self._link = (source, target)
        self._messages: deque[_Message] = deque()
        self._bytes = 0
        self._is_waiting = False
        self.on_room: Action = lambda: None
        """Called when the lane has stopped being full."""

    @property
    def is_full(self) -> bool:
        return self._bytes >= MAX_BYTES

    def send(self, data: bytes, deliver: Callable[[], bool]) -> None:
        """``deliver`` returns False if the receiver cannot take the message yet, and is then called again."""
        message = _Message(len(data) + OVERHEAD_BYTES, deliver)
        self._messages.append(message)
        self._bytes += message.size
        self._transmit(message, data, FIRST_RESEND_NS)

    def _transmit(self, message: _Message, data: bytes, resend_ns: int) -> None:
        if not self._host.transmit(*self._link, data, partial(self._on_arrival, message)):
            next_resend_ns = min(2 * resend_ns, LONGEST_RESEND_NS)
            self._host.after(resend_ns, partial(self._transmit, message, data, next_resend_ns))

    def _on_arrival(self, message: _Message) -> None:
        message.has_arrived = True
        if not self._is_waiting:
            self._deliver_arrived()

    def _deliver_arrived(self) -> None:
        was_full = self.is_full
        self._is_waiting = False
        while self._messages and self._messages[0].has_arrived:
            if not self._messages[0].deliver():
                self._is_waiting = True
                self._host.after(FULL_RECEIVER_NS, self._deliver_arrived)
                break
            self._bytes -= self._messages.popleft().size
        if was_full and not self.is_full:
            self.on_room()
