"""Pool: lends a client's channels to its callers.

Rules
* A channel has one borrower at a time, so threads never wait for each other's replies.
* There is no lock, which a fork or a KeyboardInterrupt could leave held. Single operations on a list are atomic.
* A channel belongs to the process that opened it. A forked child opens its own, with new sessions.
* A channel whose borrower was interrupted may be in any state, so it is discarded.
"""

import os
import queue
import time
import weakref
from collections.abc import Callable, Iterator
from contextlib import suppress
from multiprocessing.util import Finalize

from paxos_impl.errors import NotExecuted, SetupError
from paxos_impl.library.clients.channel import CLOSED, Channel, not_executed
from paxos_impl.process.network import ClientNetwork

TIMEOUT_S = 10.0
CHANNELS_MAX = 16
"""Further threads wait in line, because a node takes only so many connections."""
_LONGEST_TIMEOUT_S = 1e9
_RECHECK_S = 0.5
"""An interrupted thread may fail to wake the next in line."""


class _Channels:
    """The channels of one process. The sets are weak, so a channel that is never returned frees its place."""

    def __init__(self) -> None:
        self.idle: list[Channel] = []
        self.open: weakref.WeakSet[Channel] = weakref.WeakSet()
        self.reserved: weakref.WeakSet[Channel] = weakref.WeakSet()
        self.opening: list[None] = []
        """One entry for each thread that is opening a channel."""
        self.line: list[queue.SimpleQueue[None]] = []

    def has_room(self) -> bool:
        return len(self.open) + len(self.opening) - len(self.reserved) < CHANNELS_MAX

    def wake_next(self) -> None:
        for waiter in self.line[:1]:
            waiter.put(None)

    def take_idle(self) -> Iterator[Channel]:
        with suppress(IndexError):
            while True:
                yield self.idle.pop()

    def close_idle(self) -> None:
        for channel in self.take_idle():
            channel.close()


class Pool:
    """Raises SetupError."""

    def __init__(self, open_network: Callable[[], ClientNetwork], timeout_s: float) -> None:
        if not isinstance(timeout_s, int | float) or not timeout_s > 0:
            raise SetupError(f"timeout_s is {timeout_s!r}; it must be a number above 0")
        self.timeout_ns = int(min(timeout_s, _LONGEST_TIMEOUT_S) * 1e9)
        self.is_closed = False
        self.open_network = open_network
        self._by_process: dict[int, _Channels] = {}
        self._channels = self._own_channels()

    def borrow(self) -> tuple[Channel, int]:
        """Return a channel for one command, and the nanoseconds spent waiting for it. Raises NotExecuted."""
        channels = self._own_channels()
        if not channels.line and (channel := self._take()):
            return channel, 0
        return self._wait_in_line()

    def reserve(self) -> Channel:
        """Return a channel at once, for any length of time. It does not count towards the limit. Raises NotExecuted."""
        channels = self._own_channels()
        channel = self._take() or self._open()
        channels.reserved.add(channel)
        return channel

    def end_reservation(self, channel: Channel) -> None:
        channels = self._own_channels()
        if channel in channels.reserved and channels.has_room():
            channels.reserved.discard(channel)
            self.give_back(channel)
        else:
            self.discard(channel)

    def give_back(self, channel: Channel) -> None:
        if channel.is_broken or channel.running:
            self.discard(channel)
            return
        channels = self._channels
        channels.idle.append(channel)
        if self.is_closed:
            channels.close_idle()
        if channels.line:
            channels.wake_next()

    def discard(self, channel: Channel) -> None:
        channels = self._own_channels()
        if channel not in channels.open:
            channel.network.close()  # its sessions are the parent's
            return
        channels.open.discard(channel)
        channels.reserved.discard(channel)
        channel.close()
        channels.wake_next()

    def close(self) -> None:
        """A borrowed channel is closed when it comes back."""
        self.is_closed = True
        channels = self._own_channels()
        channels.close_idle()
        channels.wake_next()

    def timeout_in_line(self) -> NotExecuted:
        return not_executed(
            f"it waited {self.timeout_ns / 1e9:g} s behind this client's other commands; "
            "is the cluster overloaded, or without a majority?"
        )

    def _own_channels(self) -> _Channels:
        """Servers that fork in C do not run Python's fork hooks, so the pool goes by the process id."""
        pid = os.getpid()
        self._channels = self._by_process.get(pid) or self._enter_process(pid)
        return self._channels

    def _enter_process(self, pid: int) -> _Channels:
        channels = self._by_process.setdefault(pid, _Channels())
        for owner, inherited in self._by_process.copy().items():
            if owner != pid:
                self._by_process.pop(owner, None)
                for channel in inherited.take_idle():
                    channel.network.close()
        # Unlike weakref.finalize, this runs only in this process, and also when a multiprocessing worker ends.
        Finalize(self, channels.close_idle, exitpriority=0)
        return channels

    def _take(self) -> Channel | None:
        if self.is_closed:
            raise not_executed(CLOSED)
        try:
            return self._channels.idle.pop()
        except IndexError:
            pass
        return self._open() if self._channels.has_room() else None

    def _open(self) -> Channel:
        channels = self._channels
        try:
            channels.opening.append(None)
            channel = Channel(self.open_network(), self.timeout_ns)
            channels.open.add(channel)
        except (OSError, SetupError) as error:
            raise not_executed(f"cannot connect: {error}") from error
        finally:
            del channels.opening[-1:]
        return channel

    def _wait_in_line(self) -> tuple[Channel, int]:
        channels = self._channels
        began_ns = time.monotonic_ns()
        waiter: queue.SimpleQueue[None] = queue.SimpleQueue()
        try:
            channels.line.append(waiter)
            while (waited_ns := time.monotonic_ns() - began_ns) < self.timeout_ns:
                if channels.line[0] is waiter and (channel := self._take()):
                    return channel, waited_ns
                with suppress(queue.Empty):
                    waiter.get(timeout=min(_RECHECK_S, (self.timeout_ns - waited_ns) / 1e9))
        finally:
            if waiter in channels.line:
                channels.line.remove(waiter)
            channels.wake_next()
        raise self.timeout_in_line()
