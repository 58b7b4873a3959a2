"""Observes the messages in one machine's pipes and Unix sockets, and which process reads each message of a stream.

It looks at a call when the tracer has answered it. The kernel has usually not executed the call by then.
"""

import os
import socket
import stat
from collections import defaultdict, deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from harness.programs.virtual.calls import futexes
from harness.programs.virtual.kernel.streams import KernelSocket, Stream, as_socket, queued_bytes
from harness.programs.virtual.kernel.tracee import Thread, signed
from harness.programs.virtual.kernel.x86_64 import NAMES, RESULT
from harness.programs.virtual.network.tcp import TcpSocket
from harness.programs.virtual.observing.log import ObservationLog
from harness.record.observations import MAX_CONTENT_BYTES, Message, Receipt

MAX_UNREAD = 1000
_PEEK = socket.MSG_PEEK | socket.MSG_DONTWAIT


@dataclass
class Inbox:
    """The messages that have reached a pipe or a TCP socket, and have not been read."""

    arrived_bytes: int = 0
    messages: deque[tuple[int, int]] = field(default_factory=deque)
    """For each: the offset at which it ends, and its number."""

    def take_read(self, unread_bytes: int) -> Iterator[int]:
        while self.messages and self.messages[0][0] <= self.arrived_bytes - unread_bytes:
            _, number = self.messages.popleft()
            yield number


class Receipts:
    def __init__(self, node: str, log: ObservationLog, inbox_of: Callable[[TcpSocket], Inbox]) -> None:
        self._node = node
        self._log = log
        self._inbox_of = inbox_of
        self._pipes: defaultdict[int, Inbox] = defaultdict(Inbox)
        """By inode."""
        self._in_unix_sockets: deque[Message] = deque(maxlen=MAX_UNREAD)
        self._woken_ns: dict[Thread, int] = {}
        """When a thread was last woken by another one, if it has made no other call since."""

    def call_returns(self, thread: Thread, arguments: Sequence[int], result: object) -> None:
        name = NAMES.get(thread.syscall, "")
        if name == "futex":
            _, operation, _, timeout, *_ = arguments
            if operation & futexes.COMMAND_MASK == futexes.WAIT_BITSET and not timeout:
                self._woken_ns.setdefault(thread, thread.machine.scheduler.now)
            return
        woken_ns = self._woken_ns.pop(thread, None)
        fd, address, size, *_ = arguments
        file = thread.process.files.get(signed(fd))
        if type(file) not in (Stream, KernelSocket, TcpSocket) or (isinstance(result, int) and result <= 0):
            return
        with suppress(OSError):  # the call fails too
            if name in ("write", "sendto") and not isinstance(file, TcpSocket):
                self._sent(thread, fd, thread.read(address, size), woken_ns)
            elif name in ("read", "recvfrom"):
                for number in self._read(thread, fd, address, size):
                    self._log.add(self._node, Receipt(number, thread.process.pid, thread.tid))

    def _sent(self, thread: Thread, fd: int, data: bytes, woken_ns: int | None) -> None:
        if not self._log.watch.pipes:
            return
        with thread.process.borrowed(fd) as own_fd:
            status = os.fstat(own_fd)
        is_pipe = stat.S_ISFIFO(status.st_mode)
        if not data or not (is_pipe or stat.S_ISSOCK(status.st_mode)):
            return
        content = data if len(data) <= MAX_CONTENT_BYTES else b""
        message = Message("", 0, len(data), self._log.preview(data, []), content=content, pid=thread.process.pid)
        message.thread = thread.tid
        if woken_ns is not None and thread.tid != thread.process.pid:
            message.queued_for_ns = thread.machine.scheduler.now - woken_ns
        is_main_thread = thread.tid == thread.process.pid  # a feeder's stack says nothing
        self._log.add(self._node, message, thread if is_main_thread else None)
        if is_pipe:
            inbox = self._pipes[status.st_ino]
            inbox.arrived_bytes += len(data)
            inbox.messages.append((inbox.arrived_bytes, message.number))
        elif content:
            self._in_unix_sockets.append(message)

    def _read(self, thread: Thread, fd: int, address: int, size: int) -> list[int]:
        """The numbers of the messages that this call reads."""
        file = thread.process.files[signed(fd)]
        is_executed = thread.notification is None
        with thread.process.borrowed(fd) as own_fd:
            unread_bytes = max(0, queued_bytes(own_fd) - (0 if is_executed else size))
            if isinstance(file, TcpSocket):
                has_direct_reads = thread.process.monitor is not None  # the tracer would see too few of them
                return [] if has_direct_reads else list(self._inbox_of(file).take_read(unread_bytes))
            if not file.is_socket:
                return list(self._pipes[os.fstat(own_fd).st_ino].take_read(unread_bytes))
            data = thread.read(address, max(0, thread.registers[RESULT])) if is_executed else b""
            if queued_bytes(own_fd):
                with as_socket(own_fd) as sock:
                    data += sock.recv(MAX_CONTENT_BYTES, _PEEK)
        return list(self._recognize(data, size))

    def _recognize(self, data: bytes, read_bytes: int) -> Iterator[int]:
        """A Unix socket does not name its other end, so its messages are recognized by their bytes."""
        offset = 0
        for message in list(self._in_unix_sockets):
            if offset < read_bytes and data.startswith(message.content, offset):
                self._in_unix_sockets.remove(message)
                offset += message.size
                yield message.number
