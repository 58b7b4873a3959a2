"""Pipes and pairs of Unix sockets, and the link faults between the processes that use them.

Linux delivers such a message before the write returns. So a fault holds the sender instead of the data, as in
``virtual/tracer/late_senders.py``. A sender that writes under a shared lock is held before it takes the lock.
"""

import errno
import os
import select
import socket
import stat
from collections import deque
from itertools import count
from typing import Any

from harness.programs.in_process.core.files import READABLE, WRITABLE, File, take
from harness.programs.in_process.core.threads import Thread, os_error
from harness.programs.virtual.tracer.pipe_traffic import PipeTraffic
from harness.record.activity import Act

PIPE_BYTES = 65_536
SOCKET_BYTES = 212_992
_PEEK = int(socket.MSG_PEEK)
_numbers = count(1)


class Traffic(PipeTraffic):
    """There is one for the run."""

    def __init__(self) -> None:
        super().__init__()
        self.vote_senders: Any = None

    def add(self, pipe: Any) -> None:
        self._inodes[pipe] = pipe.number

    def note_reader(self, pipe: Pipe, pid: int) -> None:
        self._readers[pipe.number] = pid


TRAFFIC = Traffic()


class Pipe:
    """Bytes in one direction."""

    def __init__(self, capacity: int) -> None:
        self.number = next(_numbers)
        self.data = bytearray()
        self.capacity = capacity
        self.reader: File | None = None
        self.writer: File | None = None
        """Each is None once it is closed."""
        self._reader_pid = 0
        self._written_bytes = 0
        self._writes: deque[tuple[int, int, int]] = deque()
        """For each unread write that someone follows: where it ends, its process, and the number of its observation."""
        TRAFFIC.add(self)

    def read(self, thread: Thread, size: int, flags: int) -> bytes | None:
        pid = thread.process.pid
        if pid != self._reader_pid:
            self._reader_pid = pid
            TRAFFIC.note_reader(self, pid)
        if not self.data:
            return None if self.writer and size else b""
        if flags & _PEEK:
            return bytes(self.data[:size])
        data = take(self.data, size)
        thread.note_received()
        if self._writes:
            self._note_read(thread)
        writer = self.writer
        if writer is not None and (writer.waiters or writer.watches):
            writer.wake_waiters()
        return data

    def _note_read(self, thread: Thread) -> None:
        read_bytes = self._written_bytes - len(self.data)
        observer: Any = thread.machine.observer
        while self._writes and self._writes[0][0] <= read_bytes:
            _, writer, observed = self._writes.popleft()
            if TRAFFIC.vote_senders is not None and writer:
                TRAFFIC.vote_senders.note_message(thread.process.pid, writer)
            if observed:
                observer.read_datagram(thread, observed)

    def write(self, thread: Thread, data: bytes) -> int | None:
        if (lock := thread.taken_semaphore) is not None:
            lock.guarded_pipe = self
        elif thread.own_link.rules:
            self.hold_sender(thread, is_feeder=False)
        if self.reader is None:
            raise os_error(errno.EPIPE)
        room = self.capacity - len(self.data)
        if room < len(data):
            if room < select.PIPE_BUF:
                return None
            data = data[:room]
        machine = thread.machine
        if len(machine.processes) > 1:
            machine.pipe_writes += 1
            machine.pipe_bytes += len(data)
        if self._leads_elsewhere(thread):
            TRAFFIC.note_write(thread, self)  # type: ignore[arg-type]
        observer: Any = machine.observer
        self.put(data, thread.process.pid, observer.wrote_pipe(thread, data) if observer else 0)
        thread.note(Act.PASS)
        return len(data)

    def put(self, data: bytes, pid: int = 0, observed: int = 0) -> None:
        self.data += data
        self._written_bytes += len(data)
        if observed or (pid and TRAFFIC.vote_senders is not None):
            self._writes.append((self._written_bytes, pid, observed))
        if self.reader is not None:
            self.reader.wake_waiters()

    def _leads_elsewhere(self, thread: Thread) -> bool:
        return thread.machine.is_node and (len(thread.machine.processes) > 1 or len(thread.process.threads) > 1)

    def hold_sender(self, thread: Thread, *, is_feeder: bool) -> None:
        """A feeder thread is late once for all the messages that it has found when it woke up."""
        rules = thread.own_link
        if not self._leads_elsewhere(thread):
            return
        if thread.has_waited or not is_feeder:
            thread.delay(rules.lateness_ns(thread.scheduler.now, thread.process.pid, (self._reader_pid,)))
        if rules.cuts:
            thread.finish(TRAFFIC.wait_while_cut(thread, [self], is_feeder=is_feeder))  # type: ignore[list-item]
        thread.has_waited = False

    def close_reader(self) -> None:
        self.reader = None
        if self.writer is not None:
            self.writer.wake_waiters()

    def close_writer(self) -> None:
        self.writer = None
        if self.reader is not None:
            self.reader.wake_waiters()


class PipeEnd(File):
    """One end of a pipe, or with both directions of a pair of sockets."""

    def __init__(self, incoming: Pipe | None, outgoing: Pipe | None) -> None:
        access = {(True, False): os.O_RDONLY, (False, True): os.O_WRONLY, (True, True): os.O_RDWR}
        super().__init__(access[incoming is not None, outgoing is not None])
        self.incoming = incoming
        self.outgoing = outgoing
        self.is_socket = self.status_flags == os.O_RDWR
        self.file_type = stat.S_IFSOCK if self.is_socket else stat.S_IFIFO
        if incoming is not None:
            incoming.reader = self
        if outgoing is not None:
            outgoing.writer = self

    def events(self) -> int:
        incoming, outgoing = self.incoming, self.outgoing
        events = 0
        if incoming is not None:
            events |= READABLE if incoming.data else 0
            if incoming.writer is None:
                events |= READABLE | select.POLLRDHUP if self.is_socket else select.POLLHUP
        if outgoing is not None:
            events |= WRITABLE if outgoing.capacity - len(outgoing.data) >= select.PIPE_BUF else 0
            if outgoing.reader is None:
                events |= select.POLLHUP if self.is_socket else select.POLLERR
                events |= select.POLLERR if self._is_reset() else 0
        return events

    def try_read(self, thread: Thread, size: int, flags: int) -> bytes | None:
        if self.incoming is None:
            raise os_error(errno.EBADF)
        if self.outgoing is not None and self.outgoing.reader is None and not self.incoming.data and self._is_reset():
            self.outgoing.data.clear()
            raise os_error(errno.ECONNRESET)
        return self.incoming.read(thread, size, flags)

    def _is_reset(self) -> bool:
        """Whether the other socket was closed with data unread. One read reports that."""
        outgoing = self.outgoing
        return self.is_socket and outgoing is not None and outgoing.reader is None and bool(outgoing.data)

    def unread_bytes(self) -> int:
        return len(self.incoming.data) if self.incoming else 0

    def try_write(self, thread: Thread, data: bytes) -> int | None:
        if self.outgoing is None:
            raise os_error(errno.EBADF)
        if self.outgoing.writer is None:
            raise os_error(errno.EPIPE)
        return self.outgoing.write(thread, data)

    def put_quietly(self, data: bytes) -> None:
        """Write as a signal handler in C does."""
        if self.outgoing is not None:
            self.outgoing.put(data)

    def shut_down(self, thread: Thread, how: int) -> None:
        assert self.incoming is not None and self.outgoing is not None
        if how != socket.SHUT_RD:
            self.outgoing.close_writer()
        if how != socket.SHUT_WR:
            self.incoming.close_writer()

    def on_last_close(self) -> None:
        if self.incoming is not None:
            self.incoming.close_reader()
        if self.outgoing is not None:
            self.outgoing.close_writer()


def new_pipe() -> tuple[PipeEnd, PipeEnd]:
    pipe = Pipe(PIPE_BYTES)
    return PipeEnd(pipe, None), PipeEnd(None, pipe)


def new_socket_pair() -> tuple[PipeEnd, PipeEnd]:
    there, back = Pipe(SOCKET_BYTES), Pipe(SOCKET_BYTES)
    return PipeEnd(back, there), PipeEnd(there, back)
