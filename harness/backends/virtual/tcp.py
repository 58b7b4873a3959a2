"""TCP in virtual time.

Modelled: the three-way handshake, retransmission with exponential backoff, back-pressure, half-close, resets, keepalive, and
silence after a power cut. Not modelled: lost acknowledgements, congestion control, Nagle's algorithm, TIME_WAIT, the limit of
the accept queue, and urgent data.

The tracer takes what a program sends from its memory, and writes it into the receiver's socket pair on arrival. Two properties
of Unix sockets give the program TCP's poll events. A socket whose sent bytes lie unread is not writable, so the tracer *plugs*
it with junk. And closing an end with unread bytes gives the other end ECONNRESET, so one byte always lies unread in ours.
"""

from __future__ import annotations

import errno
import os
import select
import socket
from _socket import socket as RawSocket
from collections import deque
from contextlib import closing, suppress

from harness.backends.virtual.descriptors import DONT_WAIT, Result, Stream
from harness.backends.virtual.machine import Machine
from harness.backends.virtual.network import Address, InetSocket, destination
from harness.backends.virtual.tracee import Spans, Thread, Waiting

NEW, LISTENING, CONNECTING, ACCEPTING, OPEN, CLOSED = range(6)
SYN, SYN_ACK, ACK, FIN, RESET, PROBE = range(6)
Segment = bytes | int

WINDOW_BYTES = 1 << 20
"""What a program may have sent that has not yet reached its peer's receive buffer."""
RECEIVE_BUFFER_BYTES, PLUG_BYTES = 100_000, 4096
FIRST_RETRY_NS, FIRST_SYN_RETRY_NS, LONGEST_RETRY_NS = 200_000_000, 10**9, 120 * 10**9
GIVE_UP_NS, GIVE_UP_CONNECTING_NS = 925 * 10**9, 127 * 10**9
KEEPALIVE_S = 7200
_QUIETLY = DONT_WAIT | int(socket.MSG_NOSIGNAL)


class TcpSocket(InetSocket):
    kind = socket.SOCK_STREAM

    def __init__(self, machine: Machine, family: int) -> None:
        super().__init__(machine, family)
        self.state = NEW
        self.peer: TcpSocket | None = None
        self.target = machine
        self.held = 0
        """Faults that keep its segments from leaving."""
        self.last_sent_ns = 0
        self._listener: TcpSocket | None = None
        self._unsent: deque[tuple[int, Segment]] = deque()
        self._unread: deque[Segment] = deque()
        """Arrived, and waiting for room in the receive buffer or for accept."""
        self._in_flight_bytes = 0
        self._last_arrival_ns = 0
        self._stalled = self._plugged = self._said_all = self._heard_all = self._told_connected = self._congested = (
            False
        )
        self._retry_ns = FIRST_RETRY_NS
        self._dead = False
        """Its machine lost power."""

    def prepare(self, ours: RawSocket, theirs: RawSocket) -> None:
        ours.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, RECEIVE_BUFFER_BYTES)
        theirs.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, PLUG_BYTES)
        theirs.send(b"!")

    def is_listening(self) -> bool:
        return self.state == LISTENING

    # -- what the program does

    def listen(self) -> int:
        if self.state not in (NEW, LISTENING):
            return -errno.EINVAL
        if not self.local[1]:
            self.bind(self.local)
        self.state = LISTENING
        return 0

    def accept(self, thread: Thread, fd: int, name: int, size_at: int, flags: int) -> Waiting:
        if self.state != LISTENING:
            return -errno.EINVAL
        if (error := (yield from self.until_item(thread, fd, 0))) is not None:
            return error
        accepted: TcpSocket = self.items.popleft()
        self.taken(thread, fd)
        assert accepted.remote is not None
        accepted.write_address(thread, name, size_at, accepted.remote)
        new = accepted.hand_over(thread, flags)
        accepted._fill_buffer()
        if accepted.state == CLOSED:
            accepted.close_end()
        return new

    def connect(self, thread: Thread, fd: int, address: Address) -> Waiting:
        fresh = self.state == NEW
        if fresh:
            self.target, self.remote = self.network.route(self.machine, address[0]), destination(address)
            self.local = (
                self.source_for(self.remote[0]),
                self.local[1] or self.network.free_port(self.machine, self.kind),
            )
            self.state, self._retry_ns = CONNECTING, FIRST_SYN_RETRY_NS
            self._plug(thread, fd)
            self._send(SYN)
        if self.state == CONNECTING:
            if not self.blocks(thread, fd, 0):
                return -errno.EINPROGRESS if fresh else -errno.EALREADY
            if (error := (yield from self.wait(thread, fd, select.POLLOUT))) is not None:
                return -errno.EINPROGRESS if error == -errno.EAGAIN else error
        if self.state == CLOSED:
            return -(self.take_error() or errno.ECONNABORTED)
        told, self._told_connected = self._told_connected, True
        return -errno.EISCONN if told or self.state == LISTENING else 0

    def take_error(self) -> int:
        error, self.error = self.error, 0
        return error

    def _error_for_send(self, thread: Thread, fd: int) -> int:
        """The kernel keeps a reset for the first call that meets it."""
        if self.error or (ours := thread.process.borrow(fd)) < 0:
            return self.take_error()
        with closing(RawSocket(fileno=ours)) as line:
            return line.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)

    def read(self, thread: Thread, fd: int, spans: Spans, flags: int) -> Result:
        if self.state in (NEW, LISTENING):
            return -errno.ENOTCONN
        return -self.take_error() or Stream.read(self, thread, fd, spans, flags)

    def write(self, thread: Thread, fd: int, spans: Spans, flags: int) -> Result:
        if self.state == CLOSED or self._said_all:
            return -self._error_for_send(thread, fd) or None  # the kernel raises EPIPE and SIGPIPE
        return self.send(thread, fd, thread.gather(spans), flags)

    def send(self, thread: Thread, fd: int, data: bytes, flags: int) -> Result:
        if self.state in (NEW, LISTENING, CLOSED) or self._said_all:
            return -(self._error_for_send(thread, fd) or errno.EPIPE)
        done = 0 if self._plugged else self._send_what_fits(thread, fd, data)
        if done == len(data):
            return done
        return self._send_rest(thread, fd, data, done) if self.blocks(thread, fd, flags) else done or -errno.EAGAIN

    def _send_what_fits(self, thread: Thread, fd: int, data: bytes) -> int:
        if data := data[: WINDOW_BYTES - self._in_flight_bytes]:
            machine = self.machine
            machine.log_data(thread, data)
            self._in_flight_bytes += len(data)
            self.last_sent_ns = machine.scheduler.now
            self._send(data)
            machine.scheduler.report(machine.number, "sent")
            if self._in_flight_bytes >= WINDOW_BYTES:
                self._plug(thread, fd)
        return len(data)

    def _send_rest(self, thread: Thread, fd: int, data: bytes, done: int) -> Waiting:
        while done < len(data):
            if (error := (yield from self.wait(thread, fd, select.POLLOUT))) is not None:
                return done or error
            if self.state != OPEN or self._said_all or thread.process.files.get(fd, self) is not self:
                return done or -(self._error_for_send(thread, fd) or errno.EPIPE)
            done += self._send_what_fits(thread, fd, data[done : done + WINDOW_BYTES])
        return done

    def shutdown(self, how: int) -> Result:
        if self.state == NEW or (self.state == CLOSED and not self._said_all):
            return -errno.ENOTCONN
        if how != socket.SHUT_RD and self.state == OPEN and not self._said_all:
            self._said_all = True
            self._send(FIN)
        return None

    def on_events(self, events: int) -> None:
        if not events & select.EPOLLHUP:
            self._fill_buffer()
            return
        # The program has closed the socket, or both directions are shut down.
        self._drain()
        half_open = self._said_all and not events & select.EPOLLERR
        self.close_end()
        self.unbind()
        if not half_open:
            self.machine.known_files.pop(self._inode, None)
        linger = self.options.get((socket.SOL_SOCKET, socket.SO_LINGER), bytes(8))
        abruptly = events & select.EPOLLERR or self._unread or (any(linger[:4]) and not any(linger[4:]))
        state, self.state = self.state, CLOSED
        if state == CONNECTING:
            self._unsent.clear()
        elif state == OPEN and (abruptly or not self._said_all):
            self._send(RESET if abruptly else FIN)
        for waiting in self.items:
            waiting.abort()

    def _drain(self) -> None:
        """Without unread bytes, closing our end is no reset."""
        if self.end is not None:
            with suppress(OSError):
                self.end.recv(2 * PLUG_BYTES, DONT_WAIT)

    # -- faults

    def abort(self) -> None:
        """Drop the connection, and send the peer a reset."""
        if self.state != CLOSED:
            self.fail(errno.ECONNRESET)
            self._send(RESET)

    def fail(self, error: int) -> None:
        self.state, self.error = CLOSED, 0 if error == errno.ECONNRESET and self.state != CONNECTING else error
        self._unsent.clear()
        if self._heard_all:  # as on Linux, reads then find the end of the stream and not a reset
            self._drain()
        self.close_end()
        self.unbind()

    def lose_power(self) -> None:
        for one in (self, *self.items):
            one._dead, one.state = True, CLOSED
            one._unsent.clear()
            one.unbind()
        peer, scheduler = self.peer, self.machine.scheduler
        if peer is not None and peer.option(socket.SOL_SOCKET, socket.SO_KEEPALIVE):
            idle_s = peer.option(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, KEEPALIVE_S)
            scheduler.at(scheduler.now + idle_s * 10**9, peer._probe)

    def _probe(self) -> None:
        if self.state == OPEN:
            self._send(PROBE)

    def hold(self, change: int) -> None:
        self.held += change
        if not self._stalled:
            self._transmit()

    # -- segments

    def _send(self, segment: Segment) -> None:
        if not self._dead:
            self._unsent.append((self.machine.scheduler.now, segment))
            if not self._stalled:
                self._transmit()

    def _transmit(self) -> None:
        scheduler, network, unsent = self.machine.scheduler, self.network, self._unsent
        self._stalled = False
        while unsent and not self.held:
            sent_ns, segment = unsent[0]
            delays = network.delays(self.machine, self.target)
            if not delays:
                self._retry(sent_ns, segment)
                return
            unsent.popleft()
            self._retry_ns = FIRST_RETRY_NS
            arrives_ns = self._last_arrival_ns = max(self._last_arrival_ns, scheduler.now + min(delays))
            scheduler.at(arrives_ns, self._arrive, segment)
            if type(segment) is bytes:
                network.record_message(sent_ns, arrives_ns, self.machine, self.target, segment)

    def _retry(self, sent_ns: int, segment: Segment) -> None:
        scheduler = self.machine.scheduler
        if isinstance(segment, bytes):
            self.network.record_message(scheduler.now, None, self.machine, self.target, segment)
        if scheduler.now - sent_ns >= self._patience_ns(segment):
            self.fail(errno.ETIMEDOUT)
            return
        self._stalled = True
        scheduler.at(scheduler.now + self._retry_ns, self._transmit)
        self._retry_ns = min(2 * self._retry_ns, LONGEST_RETRY_NS)

    def _patience_ns(self, segment: Segment) -> int:
        if limit_ms := self.option(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT):
            return limit_ms * 10**6
        if segment == PROBE:
            interval_s = self.option(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, 75)
            return interval_s * self.option(socket.IPPROTO_TCP, socket.TCP_KEEPCNT, 9) * 10**9
        return GIVE_UP_CONNECTING_NS if self.state == CONNECTING else GIVE_UP_NS

    def _arrive(self, segment: Segment) -> None:
        """A segment of this socket reaches the other machine."""
        peer = self.peer
        if not self.target.powered:
            if self.state != CLOSED:
                self._send(SYN if segment == SYN else PROBE)
        elif segment == SYN:
            self._meet_listener()
        elif peer is not None and peer.state != CLOSED:
            peer._receive(segment)
        elif segment not in (FIN, RESET):
            self._answer_with_reset()

    def _answer_with_reset(self) -> None:
        """By the other machine's kernel, for which this connection does not exist."""
        if self.peer is None or self.peer._dead:
            self.peer = TcpSocket(self.target, self.family)
            self.peer.peer, self.peer.target, self.peer.state = self, self.machine, CLOSED
            self.peer.unbind()
        self.peer._send(RESET)

    def _meet_listener(self) -> None:
        if self.state != CONNECTING or self.remote is None:
            return
        listeners = [one for one in self.network.find(self.target, self.kind, self.remote) if one.is_listening()]
        if not listeners:
            self._answer_with_reset()
            return
        listeners = [one for one in listeners if one.local == listeners[0].local]
        listener = listeners[self.local[1] % len(listeners)]
        assert isinstance(listener, TcpSocket)
        self.peer = peer = TcpSocket(self.target, listener.family)
        peer.peer, peer.target, peer._listener, peer.state = self, self.machine, listener, ACCEPTING
        peer.local, peer.remote, peer.options, peer._told_connected = (
            self.remote,
            self.local,
            dict(listener.options),
            True,
        )
        peer._send(SYN_ACK)

    def _receive(self, segment: Segment) -> None:
        if type(segment) is bytes or segment == FIN:
            self._unread.append(segment)
            self._fill_buffer()
        elif segment == RESET:
            self.fail(errno.ECONNREFUSED if self.state == CONNECTING else errno.ECONNRESET)
        elif segment == SYN_ACK:
            self.state = OPEN
            self._unplug()
            self._send(ACK)
        elif segment == ACK and self._listener is not None:
            if self._listener.is_listening():
                self.state = OPEN
                self._listener.put(self)
            else:
                self.abort()

    def _fill_buffer(self) -> None:
        end, unread, peer = self.end, self._unread, self.peer
        if end is None or peer is None:
            return
        while unread:
            segment = unread[0]
            if not isinstance(segment, bytes):
                unread.popleft()
                end.shutdown(socket.SHUT_WR)
                self._heard_all = True
                continue
            try:
                done = end.send(segment, _QUIETLY)
            except BlockingIOError:
                break
            except OSError:  # the program no longer reads
                done = len(segment)
            unread.popleft()
            if done < len(segment):
                unread.appendleft(segment[done:])
            peer._in_flight_bytes -= done
        if peer._plugged and peer.state == OPEN and peer._in_flight_bytes < WINDOW_BYTES * 2 // 3:
            peer._unplug()
        if self._congested != bool(unread):
            self._congested = bool(unread)
            self.machine.scheduler.ready.modify(end.fileno(), select.EPOLLOUT if unread else 0)

    def _plug(self, thread: Thread, fd: int) -> None:
        ours = thread.process.borrow(fd)
        os.write(ours, bytes(PLUG_BYTES // 2))
        os.write(ours, b"!")
        os.close(ours)
        self._plugged = True

    def _unplug(self) -> None:
        if self._plugged and self.end is not None:
            self.end.recv(1 + PLUG_BYTES // 2, DONT_WAIT)
        self._plugged = False
