"""The TCP and UDP sockets of ``virtual/network/``, with buffers in memory in place of their real socket pairs.

The models see them as nonblocking, so none of their calls waits. ``File`` does the waiting.
"""

import errno
import select
import socket
import stat
from typing import Any

from harness.programs.in_process.core.files import READABLE, WRITABLE, File, take
from harness.programs.in_process.core.threads import Thread, os_error
from harness.programs.virtual.kernel import tracee
from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.network.links import Address, InetSocket
from harness.programs.virtual.network.tcp import TcpSocket
from harness.programs.virtual.network.tcp_segments import CLOSED, CONNECTING, LISTENING, NEW, OPEN
from harness.programs.virtual.network.udp import Datagram, UdpSocket
from harness.record.activity import Act

_PEEK = int(socket.MSG_PEEK)
_NO_SIGNAL = int(socket.MSG_NOSIGNAL)
"""Python ignores SIGPIPE."""
_ANY_FD = 0
"""The models pass the descriptor only to methods that are replaced here."""
_INVALID_FD = 1 << 20


def checked(result: int) -> int:
    if result < 0:
        raise os_error(-result)
    return result


class _InMemory(File, InetSocket):
    file_type = stat.S_IFSOCK
    is_socket = True

    def blocks(self, thread: tracee.Thread, fd: int, flags: int) -> bool:
        return False

    def put(self, item: Any) -> None:
        self.items.append(item)
        self.wake_waiters()

    def update_readiness(self, thread: tracee.Thread, fd: int) -> None:
        pass

    def notice_close(self) -> None:
        pass

    def close_end(self) -> None:
        self.end = None
        self.wake_waiters()

    wait = File.wait  # type: ignore[assignment]


class Udp(_InMemory, UdpSocket):
    def __init__(self, machine: Machine, family: int) -> None:
        File.__init__(self)
        UdpSocket.__init__(self, machine, family)
        self._reads = True

    def events(self) -> int:
        if self.items:
            return READABLE | WRITABLE if self.items[0] is not None else select.POLLERR | WRITABLE
        return WRITABLE if self._reads else READABLE | WRITABLE

    def try_receive(self, thread: Thread, flags: int) -> Datagram | bool:
        """Without a datagram, the result says whether one may still come."""
        self.user_pid = thread.process.pid
        if not self.items:
            return self._reads
        if self.items[0] is None:
            raise os_error(self.take_error(thread, _ANY_FD))
        thread.note_received()
        return self.next_datagram(thread, _ANY_FD, flags)

    def try_read(self, thread: Thread, size: int, flags: int) -> bytes | None:
        received = self.try_receive(thread, flags)
        if received is True or received is False:
            return None if received else b""
        return received.data[:size]

    def unread_bytes(self) -> int:
        return len(self.items[0].data) if self.items and self.items[0] is not None else 0

    def try_write(self, thread: Thread, data: bytes, address: Address | None = None) -> int:
        sent = self.send(thread, _ANY_FD, data, address)
        if sent < 0:
            raise os_error(-sent)
        thread.note(Act.SEND)
        return sent

    def shut_down(self, thread: Thread, how: int) -> None:
        """As on Linux, this wakes the readers even if it fails."""
        self._writes &= how == socket.SHUT_RD
        self._reads &= how == socket.SHUT_WR
        self.wake_waiters()
        if self.remote is None:
            raise os_error(errno.ENOTCONN)

    def on_last_close(self) -> None:
        self.unbind()


class _Inbox:
    """What has reached a TCP socket. It has the methods that the model calls on its end of a socket pair."""

    __slots__ = ("_socket", "capacity_bytes", "data", "has_ended")

    def __init__(self, sock: Tcp) -> None:
        self._socket = sock
        self.data = bytearray()
        self.capacity_bytes = 0
        self.has_ended = False

    def send(self, segment: bytes, flags: int) -> int:
        room = self.capacity_bytes - len(self.data)
        if room < len(segment):
            if room <= 0:
                raise os_error(errno.EAGAIN)
            segment = segment[:room]
        self.data += segment
        self._socket.wake_waiters()
        return len(segment)

    def shutdown(self, how: int) -> None:
        self.has_ended = True
        self._socket.wake_waiters()

    def recv(self, size: int, flags: int) -> None:
        """The model reads in order to make the socket writable again."""
        self._socket.wake_waiters()

    def setsockopt(self, level: int, name: int, value: int) -> None:
        """The model sets only the size, which Linux doubles."""
        self.capacity_bytes = 2 * value

    def fileno(self) -> int:
        return _INVALID_FD


class Tcp(_InMemory, TcpSocket):
    _file_key = (0, 0)

    def __init__(self, machine: Machine, family: int) -> None:
        File.__init__(self)
        TcpSocket.__init__(self, machine, family)
        self.inbox = _Inbox(self)

    def install(self, thread: Any, flags: int = 0, replacing: int | None = None) -> int:
        self._open_inbox()
        fd: int = thread.process.add(self)
        return fd

    def _open_inbox(self) -> None:
        self.end = self.inbox  # type: ignore[assignment]
        self.inbox.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, self._received.capacity_bytes)

    def _plug(self, thread: tracee.Thread, fd: int) -> None:
        self.window.plugged = True

    def take_error(self, thread: tracee.Thread, fd: int) -> int:
        error, self.error = self.error, 0
        return error

    def events(self) -> int:
        state = self.state
        if state == OPEN:
            events = 0 if self.window.plugged else WRITABLE
            if self.inbox.has_ended:
                events |= READABLE | select.POLLRDHUP | (select.POLLHUP if self._sent_fin else 0)
            return events | READABLE if self.inbox.data else events
        if state == LISTENING:
            return READABLE if self.items else 0
        if state == NEW:
            return WRITABLE | select.POLLHUP
        if state == CLOSED:
            return READABLE | WRITABLE | select.POLLHUP | select.POLLRDHUP | (select.POLLERR if self.error else 0)
        return 0

    def try_read(self, thread: Thread, size: int, flags: int) -> bytes | None:
        if self.state != OPEN and (self.state in (NEW, LISTENING) or self._connect_failed):
            raise os_error(errno.ENOTCONN)
        waiting = self.inbox.data
        if not waiting:
            return self._read_end() if size else b""
        if flags & _PEEK:
            return bytes(waiting[:size])
        data = take(waiting, size)
        thread.note_received()
        if self._received.unread:
            self._received.deliver()
        if self.machine.observer is not None:
            self._observe_read(thread, self.machine.observer)
        return data

    def unread_bytes(self) -> int:
        return len(self.inbox.data)

    def _read_end(self) -> bytes | None:
        """A pending error comes after the data, unless the peer has closed its side before."""
        if self.error and not self._received.has_fin:
            self.traffic.noticed_ns = self.machine.scheduler.now
            error, self.error = self.error, 0
            raise os_error(error)
        return b"" if self.inbox.has_ended or self.state == CLOSED else None

    def _observe_read(self, thread: Thread, observer: Any) -> None:
        held_back = sum(len(segment) for segment in self._received.unread if isinstance(segment, bytes))
        observer.read_stream(thread, self, len(self.inbox.data) + held_back)

    def try_write(self, thread: Thread, data: bytes) -> int | None:
        sent: int = self.send(thread, _ANY_FD, data, _NO_SIGNAL)
        if sent >= 0:
            thread.note(Act.SEND)
            return sent
        return None if sent == -errno.EAGAIN else checked(sent)

    def try_connect(self, thread: Thread, address: Address) -> int:
        """Returns the error number, or 0."""
        return -int(thread.finish(self.connect(thread, _ANY_FD, address)))

    def is_connecting(self) -> bool:
        return bool(self.state == CONNECTING)

    def renewed(self, thread: Thread) -> Tcp:
        """After a failed connect, the same descriptor may try again. The model needs a new socket for that."""
        if not self._connect_failed:
            return self
        new = Tcp(self.machine, self.family)
        new.options.values.update(self.options.values)
        new.status_flags = self.status_flags
        new._open_inbox()
        files = thread.process.files
        for fd in [fd for fd, file in files.items() if file is self]:
            files[fd] = new
            new.references += 1
            self.drop()
        if self.requested != new.requested:
            new.bind(self.requested)
        return new

    def try_accept(self, thread: Thread) -> int | None:
        fd: int = thread.finish(self.accept(thread, _ANY_FD, name=0, size_at=0, flags=0))
        return None if fd == -errno.EAGAIN else checked(fd)

    def shut_down(self, thread: Thread, how: int) -> None:
        checked(self.shutdown(thread, _ANY_FD, how) or 0)
        self.inbox.has_ended |= how != socket.SHUT_WR
        self.wake_waiters()

    def on_last_close(self) -> None:
        if self.end is None:
            self.unbind()
        else:
            self._on_hang_up(left_data_unread=bool(self.inbox.data))
