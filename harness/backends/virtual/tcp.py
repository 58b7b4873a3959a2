"""TCP in virtual time.

Modelled: the three-way handshake, the accept queue, retransmission with exponential backoff, back-pressure, messages
that arrive in pieces, half-close, resets, keepalive, and silence after a power cut. Not modelled: lost
acknowledgements, congestion control, Nagle's algorithm and TIME_WAIT.

The tracer takes what a program sends from its memory, and writes it into the receiver's socket pair on arrival. Two
properties of Unix sockets give the program TCP's poll events. First, a socket with too much unread output is not
writable, so the tracer *plugs* it with junk to make sends block. Second, closing an end with unread bytes gives the
other end ECONNRESET, so the tracer always leaves one byte unread, to be able to reset the connection.
"""

from __future__ import annotations

import errno
import fcntl
import os
import select
import socket
import termios
from _socket import socket as RawSocket
from collections import deque
from contextlib import suppress

from harness.backends.virtual.descriptors import DONT_WAIT, PEEK, Result, Stream, kernel_option, queued_bytes
from harness.backends.virtual.injected_code import DEFERRED_WRITE, DIRECT_READ
from harness.backends.virtual.machine import Machine
from harness.backends.virtual.network import (
    CLOSE,
    CLOSE_WAIT,
    ESTABLISHED,
    FIN_WAIT_2,
    LISTEN,
    SYN_RECEIVED,
    SYN_SENT,
    Address,
    InetSocket,
    destination,
)
from harness.backends.virtual.socket_options import RECEIVE_BUFFER, SEND_BUFFER, Key
from harness.backends.virtual.tracee import Spans, Thread, Waiting, signed
from harness.backends.virtual.waiting import raise_sigpipe
from nemesis.faults.messages import CLIENTS

NEW, LISTENING, CONNECTING, ACCEPTING, OPEN, CLOSED = range(6)  # the states of a socket
SYN, SYN_ACK, ACK, FIN, RESET, PROBE = range(6)  # the control segments
Segment = bytes | int
"""Data, or a control segment."""

WINDOW_BYTES = 1 << 20
"""The most bytes in flight: sent by the program, but not yet in the peer's receive buffer."""
RECEIVE_BUFFER_BYTES = 100_000
PLUG_BYTES = 4096
FIRST_RETRY_NS = 200_000_000
FIRST_SYN_RETRY_NS = 10**9
MAX_RETRY_NS = 120 * 10**9

GIVE_UP_NS = 925 * 10**9
GIVE_UP_CONNECTING_NS = 127 * 10**9
KEEPALIVE_IDLE_S = 7200
KEEPALIVE_INTERVAL_S = 75
KEEPALIVE_PROBES = 9

MAX_BACKLOG = 4096
_INLINE = (socket.SOL_SOCKET, socket.SO_OOBINLINE)
_LOW_WATER = (socket.SOL_SOCKET, socket.SO_RCVLOWAT)
_STARTS_KEEPALIVE = (None, (socket.SOL_SOCKET, socket.SO_KEEPALIVE), (socket.IPPROTO_TCP, socket.TCP_KEEPIDLE))
_QUIETLY = DONT_WAIT | int(socket.MSG_NOSIGNAL)
_URGENT = int(socket.MSG_OOB)


class Urgent(bytes):
    """The byte that MSG_OOB marks. The socket pair gives it the same meaning as TCP."""


class TcpSocket(InetSocket):
    """One end of a connection, or a listener whose ``items`` are the connections that wait for accept.

    Data takes this path: ``send``, ``queue``, ``_unsent``, ``_transmit`` (where link faults apply), a timer,
    ``_arrive``, the peer's ``_unread``, and ``_fill_buffer``, which writes it into the peer's socket pair.
    Acknowledgements are not sent: the receiving end updates the sender's counters directly, in ``_consume``.
    """

    kind = socket.SOCK_STREAM

    def __init__(self, machine: Machine, family: int) -> None:
        super().__init__(machine, family)
        self.state = NEW
        self.error = 0
        self.peer: TcpSocket | None = None
        self.target = machine
        """The machine at the other end."""
        self.held = 0
        """The number of active faults that hold back this socket's outgoing segments."""
        self.last_sent_ns = 0
        self._listener: TcpSocket | None = None
        self._unsent: deque[tuple[int, Segment]] = deque()
        self._unread: deque[Segment] = deque()
        """Segments that have arrived, and wait for room in the receive buffer or for accept."""
        self._in_flight_bytes = 0
        self._delivered_bytes = 0
        self._doublings = 0
        """How often the buffers have grown; see ``_grow_buffers``."""
        self._backlog = 0
        self._window_bytes = WINDOW_BYTES
        self._capacity_bytes = RECEIVE_BUFFER_BYTES
        self._low_water_bytes = 0
        self._last_arrival_ns = 0
        """When the last segment that this socket has sent reaches the other machine."""
        self._awaits_retry = False
        """A segment was lost, and nothing is transmitted until its retry."""
        self._plugged = False
        self._congested = False
        """The socket pair is full, so the tracer waits until it becomes writable."""
        self._defers_writes = False
        self._sent_fin = False
        self._received_fin = False
        self._connect_returned = False
        """A connect call has reported success, so a further one fails with EISCONN."""
        self._connect_failed = False
        """A connect call has reported failure, so a further one starts afresh."""
        self._retry_ns = FIRST_RETRY_NS
        self._keepalive_due_ns = self._probe_answered_ns = 0
        self._connection_lost = False
        """The connection has failed, or its machine has lost power."""
        self._powered_off = False

    def prepare(self, tracer_end: RawSocket, program_end: RawSocket) -> None:
        tracer_end.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, self._capacity_bytes)
        program_end.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, PLUG_BYTES)
        if _INLINE in self.options.values:
            program_end.setsockopt(*_INLINE, self.option(*_INLINE))
        program_end.send(b"!")  # the byte that stays unread

    def option_changed(self, key: Key | None = None) -> None:
        if key in (None, SEND_BUFFER, RECEIVE_BUFFER):
            default_bytes = WINDOW_BYTES
            if self.machine.is_node and self.network.buffer_bytes:  # the plan asks for small buffers
                default_bytes = min(self.network.buffer_bytes << self._doublings, WINDOW_BYTES)
            self._window_bytes = self.options.buffer_bytes(SEND_BUFFER, default_bytes)
            capacity = self.options.buffer_bytes(RECEIVE_BUFFER, default_bytes) // 2
            before = self._capacity_bytes
            self._capacity_bytes = min(capacity, RECEIVE_BUFFER_BYTES)
            if self.end is not None and self._capacity_bytes != before:
                self.end.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, self._capacity_bytes)
        if _LOW_WATER in self.options.values:
            self._low_water_bytes = min(self.option(*_LOW_WATER), self._capacity_bytes)
            self._fill_buffer()
        if self.state == OPEN and key in _STARTS_KEEPALIVE and self.option(socket.SOL_SOCKET, socket.SO_KEEPALIVE):
            due_ns = max(self._idle_until_ns(), self.machine.scheduler.now)
            has_earlier_check = 0 < self._keepalive_due_ns <= due_ns
            if not has_earlier_check:
                self._check_alive_at(due_ns, unanswered=0)

    def is_listening(self) -> bool:
        return self.state == LISTENING

    def linux_state(self) -> int:
        if self.state == CLOSED:  # also after the program has shut down both directions
            return FIN_WAIT_2 if self._sent_fin and not (self._received_fin or self._connection_lost) else CLOSE
        if self.state == OPEN:
            if self._sent_fin:
                return FIN_WAIT_2
            return CLOSE_WAIT if self._received_fin else ESTABLISHED
        return {NEW: CLOSE, LISTENING: LISTEN, CONNECTING: SYN_SENT, ACCEPTING: SYN_RECEIVED}[self.state]

    def queued(self) -> tuple[int, int]:
        return self._in_flight_bytes, len(self.items)

    # -- what the program does

    def listen(self, thread: Thread, fd: int, backlog: int) -> int:
        if self.state not in (NEW, LISTENING):
            return -errno.EINVAL
        if self.state == NEW:
            if not self.local_port:
                self.bind(self.local)
            elif self.port_is_taken():
                return -errno.EADDRINUSE
            self._plug(thread, fd)  # a listener is never writable
        self.state = LISTENING
        self._backlog = min(backlog & 0xFFFFFFFF, MAX_BACKLOG)
        return 0

    def accept(self, thread: Thread, fd: int, name: int, size_at: int, flags: int) -> Waiting:
        if self.state != LISTENING:
            return -errno.EINVAL
        error = yield from self.until_item(thread, fd, 0)
        if error is not None:
            return error
        accepted: TcpSocket = self.items[0]
        assert accepted.remote is not None
        accepted.write_address(thread, name, size_at, accepted.remote)
        new = accepted.install(thread, flags)
        if new < 0:
            return new
        self.items.popleft()
        self.update_readiness(thread, fd)
        accepted._fill_buffer()
        if accepted.state == CLOSED:
            accepted.close_end()
        return new

    def connect(self, thread: Thread, fd: int, address: Address) -> Waiting:
        if self._connect_failed:
            return (yield from self.disconnect(thread, fd).connect(thread, fd, address))
        is_first_call = self.state == NEW
        if is_first_call:
            self.target = self.route(address[0])
            self.remote = destination(address)
            port = self.local_port or self.network.free_port(self.machine, self.kind)
            self.local = (self.source_for(self.remote[0]), port)
            self.state = CONNECTING
            self._retry_ns = FIRST_SYN_RETRY_NS
            self.last_sent_ns = self.machine.scheduler.now
            self._plug(thread, fd)
            self._send_segment(SYN)
        if (is_first_call or self.state == CONNECTING) and not self.blocks(thread, fd, 0):
            return -errno.EINPROGRESS if is_first_call else -errno.EALREADY
        if self.state == CONNECTING:
            error = yield from self.wait(thread, fd, select.POLLOUT)
            if error is not None:
                return -errno.EINPROGRESS if error == -errno.EAGAIN else error
        if self.state == CLOSED and not self._connect_returned:
            self._connect_failed = True
            return -(self.take_error(thread, fd) or errno.ECONNABORTED)
        returned = self._connect_returned
        self._connect_returned = True
        return -errno.EISCONN if returned or self.state == LISTENING else 0

    def disconnect(self, thread: Thread, fd: int) -> TcpSocket:
        """Replace this socket by an unconnected one with the same options.

        A closed socket pair cannot be reopened.
        """
        flags = self.flags(thread, fd) & os.O_NONBLOCK
        octal_flags = thread.proc_file(f"fdinfo/{signed(fd)}").split()[3]  # the file begins "pos: N flags: N"
        flags |= int(octal_flags, 8) & os.O_CLOEXEC
        self.abort()
        new = TcpSocket(self.machine, self.family)
        new.options.values.update(self.options.values)
        new.install(thread, flags, signed(fd))
        if self.requested != new.requested:
            new.bind(self.requested)
        return new

    def take_error(self, thread: Thread, fd: int) -> int:
        error = self.error
        self.error = 0
        if error and thread.process.files.get(signed(fd)) is self:
            with thread.process.borrowed(fd) as own_fd:
                kernel_option(own_fd, socket.SO_ERROR)  # clears POLLERR
        return error

    def read(self, thread: Thread, fd: int, spans: Spans, flags: int) -> Result:
        if self.state in (NEW, LISTENING) or self._connect_failed:
            return -errno.ENOTCONN
        if (self.error or self._unread) and not self.blocks(thread, fd, flags):
            with thread.process.borrowed(fd) as own_fd:
                return self.answer_read(thread, own_fd, spans, flags)
        return Stream.read(self, thread, fd, spans, flags)

    def offer_shortcuts(self, thread: Thread, fd: int) -> int:
        """The shortcuts (see ``shortcuts.py``) allowed now.
        Direct reads need no revoking: the tracer handles their errors."""
        if self.state != OPEN:
            return 0
        reads = not self._unread and self._low_water_bytes <= 1 and not self.blocks(thread, fd, 0)
        self._defers_writes = not (self._plugged or self._sent_fin)
        shortcuts = DIRECT_READ if reads else 0
        if self._defers_writes:
            shortcuts |= DEFERRED_WRITE
        return shortcuts

    def _withdraw_shortcuts(self) -> None:
        if self._defers_writes:
            self._defers_writes = False
            for process in self.machine.processes:
                for fd in [fd for fd in process.shortcuts if process.files.get(fd) is self]:
                    process.set_shortcuts(fd, 0)

    def answer_read(self, thread: Thread, own_fd: int, spans: Spans, flags: int) -> int | None:
        """Once the socket pair is empty, return the bytes held back by SHUT_RD or SO_RCVLOWAT.

        Any pending error comes after them.
        """
        if not (self.error or self._unread) or flags & _URGENT or queued_bytes(own_fd):
            return None
        data = self._unread[0] if self._unread else None
        if isinstance(data, bytes):
            done = thread.scatter(spans, data)
            if not flags & PEEK:
                self._consume(data, done)
                self._fill_buffer()
            return done
        kernel_option(own_fd, socket.SO_ERROR)  # the socket pair would report every error as a reset
        if self._received_fin:
            return None
        error = self.error
        self.error = 0
        return -error or None

    def write(self, thread: Thread, fd: int, spans: Spans, flags: int) -> Result:
        if len(spans) == 1:
            address, size = spans[0]
            if size > self._window_bytes and not self.blocks(thread, fd, flags):
                spans = [(address, self._window_bytes)]  # do not copy what cannot be sent
        return self.send(thread, fd, thread.gather(spans), flags)

    def room_bytes(self) -> int:
        """How much a send can take without waiting."""
        return 0 if self._plugged else max(self._window_bytes - self._in_flight_bytes, 1)

    def send(self, thread: Thread, fd: int, data: bytes, flags: int) -> Result:
        if self.state in (NEW, LISTENING, CLOSED) or self._sent_fin:
            return self._send_error(thread, fd, flags)
        done = self._send_what_fits(thread, fd, data, 0, flags)
        if done == len(data):
            return done
        if self.blocks(thread, fd, flags):
            return self._send_rest(thread, fd, data, done, flags)
        return done or -errno.EAGAIN

    def _send_error(self, thread: Thread, fd: int, flags: int) -> int:
        error = self.take_error(thread, fd) or errno.EPIPE
        if error == errno.EPIPE:
            raise_sigpipe(thread, flags)
        return -error

    def _send_what_fits(self, thread: Thread, fd: int, data: bytes, start: int, flags: int) -> int:
        part = data[start : start + self.room_bytes()]
        if part:
            self.queue(thread, fd, part, flags)
        return len(part)

    def queue(self, thread: Thread, fd: int, data: bytes, flags: int = 0) -> None:
        """Send bytes that a call has accepted. Deferred writes may exceed the window by a page."""
        if self.state == CLOSED:
            return
        machine = self.machine
        scheduler = machine.scheduler
        machine.log_data(thread, data)
        self._in_flight_bytes += len(data)
        self.last_sent_ns = scheduler.now
        if flags & _URGENT:
            for segment in filter(None, (data[:-1], Urgent(data[-1:]))):
                self._send_segment(segment)
        else:
            self._send_segment(data)
        if machine.disk is not None:
            machine.disk.volume.risks.sent()
        if "sent" in scheduler.watched:
            scheduler.report(machine.number, "sent")
        if self._in_flight_bytes >= self._window_bytes and self.state == OPEN and not self._plugged:
            self._plug(thread, fd)
            self._grow_buffers()
            if limit_ms := self.option(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT):
                scheduler.at(self.last_sent_ns + limit_ms * 10**6, self._check_progress, self._delivered_bytes)

    def _grow_buffers(self) -> None:
        """Like Linux's autotuning.

        Buffers that stayed small would cap the bandwidth, and a follower might never catch up.
        """
        for end in (self, self.peer):
            if end is not None and 0 < self.network.buffer_bytes << end._doublings < WINDOW_BYTES:
                end._doublings += 1
                end.option_changed(SEND_BUFFER)

    def _check_progress(self, delivered_before: int) -> None:
        """TCP_USER_TIMEOUT also ends a connection whose peer has stopped reading."""
        peer_is_full = self.peer is not None and self.peer._unread
        if self.state == OPEN and peer_is_full and self._delivered_bytes == delivered_before:
            self.fail(errno.ETIMEDOUT)

    def _send_rest(self, thread: Thread, fd: int, data: bytes, done: int, flags: int) -> Waiting:
        while done < len(data):
            error = yield from self.wait(thread, fd, select.POLLOUT)
            if error is not None:
                return done or error
            if self.state != OPEN or self._sent_fin or thread.process.files.get(signed(fd)) is not self:
                return done or self._send_error(thread, fd, flags)
            done += self._send_what_fits(thread, fd, data, done, flags)
        return done

    def shutdown(self, thread: Thread, fd: int, how: int) -> Result:
        if self.linux_state() == CLOSE:
            return -errno.ENOTCONN
        if self.state == LISTENING:
            if how != socket.SHUT_WR:
                self.on_events(select.EPOLLHUP)
            return 0
        if self.state == CONNECTING:
            self.fail(errno.ECONNRESET)
        elif how != socket.SHUT_RD and self.state == OPEN and not self._sent_fin:
            self._sent_fin = True
            self._withdraw_shortcuts()
            self._unplug()
            self._send_segment(FIN)
        return None

    def on_events(self, events: int) -> None:
        """Handle epoll events on the tracer's end of the socket pair: it has room again, or has been closed."""
        if not events & select.EPOLLHUP:
            self._fill_buffer()
            return
        # The program has closed the socket, or both directions are shut down.
        self._drain()
        half_open = self._sent_fin and not events & select.EPOLLERR
        self.close_end()
        self.unbind()
        if not half_open:
            self.machine.known_files.pop(self._inode, None)
        linger = self.options.values.get((socket.SOL_SOCKET, socket.SO_LINGER), bytes(8))
        lingers_for_zero_s = any(linger[:4]) and not any(linger[4:])  # struct linger: enabled, seconds
        abruptly = events & select.EPOLLERR or self._unread or lingers_for_zero_s
        state = self.state
        self.state = CLOSED
        if state == CONNECTING:
            self._unsent.clear()
        elif state == OPEN and (abruptly or not self._sent_fin):
            self._send_segment(RESET if abruptly else FIN)
        while self.items:
            self.items.popleft().abort()

    def _drain(self) -> None:
        """Read the leftover bytes, so that closing the tracer's end does not look like a reset."""
        if self.end is not None:
            with suppress(OSError):
                self.end.recv(2 * PLUG_BYTES, DONT_WAIT)

    # -- faults

    def abort(self) -> None:
        """Drop the connection, and send the peer a reset."""
        if self.state != CLOSED:
            self.fail(errno.ECONNRESET)
            self._send_segment(RESET)

    def fail(self, error: int) -> None:
        self.error = errno.EPIPE if error == errno.ECONNRESET and self._received_fin else error
        self.state = CLOSED
        self._connection_lost = True
        self._withdraw_shortcuts()
        self._unsent.clear()
        self.close_end()
        self.unbind()

    def lose_power(self) -> None:
        if self.state == ACCEPTING and self._unsent and self.peer is not None:  # the SYN-ACK will never be sent now
            self.peer._retransmit_syn_later()
        for sock in (self, *self.items):
            sock._powered_off = True
            sock._connection_lost = True
            sock.state = CLOSED
            sock._unsent.clear()
            sock.unbind()

    def hold(self, change: int) -> None:
        self.held += change
        if not self._awaits_retry:
            self._transmit()

    # -- keepalive

    def _active_ns(self) -> int:
        """When the peer last sent or acknowledged something."""
        return max(self._last_arrival_ns, self.peer._last_arrival_ns if self.peer else 0, self._probe_answered_ns)

    def _idle_until_ns(self) -> int:
        return self._active_ns() + self.option(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, KEEPALIVE_IDLE_S) * 10**9

    def _check_alive_at(self, due_ns: int, unanswered: int) -> None:
        self._keepalive_due_ns = due_ns
        self.machine.scheduler.at(due_ns, self._check_alive, due_ns, unanswered, self._active_ns())

    def _check_alive(self, due_ns: int, unanswered: int, active_before_ns: int) -> None:
        """Probe an idle peer, or give up on it. A probe and its answer can be lost, but take no time."""
        if due_ns != self._keepalive_due_ns:
            return
        self._keepalive_due_ns = 0
        now_ns = self.machine.scheduler.now
        if self.state != OPEN or self.peer is None or not self.option(socket.SOL_SOCKET, socket.SO_KEEPALIVE):
            return
        if self._active_ns() != active_before_ns:
            unanswered = 0
        if limit_ms := self.option(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT):
            timed_out = unanswered > 0 and now_ns - self._active_ns() >= limit_ms * 10**6
        else:
            timed_out = unanswered >= self.option(socket.IPPROTO_TCP, socket.TCP_KEEPCNT, KEEPALIVE_PROBES)
        if timed_out:
            self.fail(errno.ETIMEDOUT)
            return
        if now_ns >= self._idle_until_ns() and not (self._unsent or self.held):
            unanswered += 1
            arrives = self.network.delays(self.machine, self.target)
            if arrives and self.peer._connection_lost:
                self._answer_with_reset()
            elif arrives and self.network.delays(self.target, self.machine):
                self._probe_answered_ns = now_ns
                unanswered = 0
        interval_ns = self.option(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, KEEPALIVE_INTERVAL_S) * 10**9
        idle_ns = self._idle_until_ns()
        self._check_alive_at(idle_ns if idle_ns > now_ns else now_ns + interval_ns, unanswered)

    # -- segments

    def _send_segment(self, segment: Segment) -> None:
        if self._powered_off:
            return
        if self.target is self.machine:  # as on Linux, loopback data arrives before the call returns
            if type(segment) is bytes:
                now_ns = self.machine.scheduler.now
                self.network.record_message(now_ns, now_ns, self.machine, self.machine, segment)
            self._arrive(segment)
        else:
            self._unsent.append((self.machine.scheduler.now, segment))
            if not self._awaits_retry:
                self._transmit()

    def _transmit(self) -> None:
        """Put the unsent segments on the link, in order, until one is lost."""
        scheduler = self.machine.scheduler
        network = self.network
        unsent = self._unsent
        self._awaits_retry = False
        while unsent and not self.held:
            sent_ns, segment = unsent[0]
            delays = network.delays(self.machine, self.target)
            if not delays:
                self._retry(sent_ns, segment)
                return
            unsent.popleft()
            self._retry_ns = FIRST_RETRY_NS
            arrives_ns = max(self._last_arrival_ns, scheduler.now + min(delays))
            rest = segment
            if type(segment) is bytes:
                # Split only messages to nodes: a client that mishandles short reads would cause a false violation.
                may_split = network.split_share and self.target.number != CLIENTS
                split = network.split(len(segment)) if may_split else None
                if split:
                    first_bytes, gap_ns = split
                    scheduler.at(arrives_ns, self._arrive, segment[:first_bytes])
                    arrives_ns += gap_ns
                    rest = segment[first_bytes:]
                network.record_message(sent_ns, arrives_ns, self.machine, self.target, segment)
            self._last_arrival_ns = arrives_ns
            scheduler.at(arrives_ns, self._arrive, rest)

    def _retry(self, sent_ns: int, segment: Segment) -> None:
        scheduler = self.machine.scheduler
        if isinstance(segment, bytes):
            self.network.record_message(scheduler.now, None, self.machine, self.target, segment)
        if scheduler.now - sent_ns >= self._give_up_after_ns():
            self.fail(errno.ETIMEDOUT)
            return
        self._awaits_retry = True
        scheduler.at(scheduler.now + self._retry_ns, self._transmit)
        self._retry_ns = min(2 * self._retry_ns, MAX_RETRY_NS)

    def _give_up_after_ns(self) -> int:
        if limit_ms := self.option(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT):
            return limit_ms * 10**6
        return GIVE_UP_CONNECTING_NS if self.state == CONNECTING else GIVE_UP_NS

    def _arrive(self, segment: Segment) -> None:
        """A segment of this socket reaches the other machine."""
        peer = self.peer
        if not self.target.powered:  # keep trying, so that the rebooted machine can answer with a reset
            if self.state != CLOSED:
                self._send_segment(SYN if segment == SYN else PROBE)
        elif segment == SYN:
            self._on_syn()
        elif peer is not None and peer.state != CLOSED:
            peer._receive(segment)
        elif segment not in (FIN, RESET):
            self._answer_with_reset()

    def _answer_with_reset(self) -> None:
        """Simulate the reset that the other machine's kernel sends for a connection that it does not know."""
        if self.peer is None or self.peer._powered_off:
            self.peer = TcpSocket(self.target, self.family)
            self.peer.peer = self
            self.peer.target = self.machine
            self.peer.state = CLOSED
            self.peer._connection_lost = True
            self.peer.unbind()
        self.peer._send_segment(RESET)

    def _on_syn(self) -> None:
        """This socket's SYN has arrived. Act as the other machine's kernel: create the accepting end, or refuse."""
        if self.state != CONNECTING or self.remote is None:
            return
        listeners = [sock for sock in self.network.find(self.target, self.kind, self.remote) if sock.is_listening()]
        if not listeners:
            self._answer_with_reset()
            return
        listeners = [sock for sock in listeners if sock.local == listeners[0].local]
        listener = listeners[self.local_port % len(listeners)]  # there are several with SO_REUSEPORT
        assert isinstance(listener, TcpSocket)
        if len(listener.items) > listener._backlog:  # Linux drops the SYN
            self._retransmit_syn_later()
            return
        self.peer = peer = TcpSocket(self.target, listener.family)
        peer.peer = self
        peer.target = self.machine
        peer._listener = listener
        peer.state = ACCEPTING
        peer.local = self.remote
        peer.remote = self.local
        peer._connect_returned = True
        peer.options.values.update(listener.options.values)
        peer._send_segment(SYN_ACK)

    def _retransmit_syn_later(self) -> None:
        scheduler = self.machine.scheduler
        waited_ns = scheduler.now - self.last_sent_ns
        scheduler.at(scheduler.now + max(waited_ns, FIRST_SYN_RETRY_NS), self._repeat_syn)

    def _repeat_syn(self) -> None:
        if self.state == CONNECTING and self.machine.scheduler.now - self.last_sent_ns >= self._give_up_after_ns():
            self.fail(errno.ETIMEDOUT)
        elif self.state == CONNECTING:
            self._send_segment(SYN)

    def _receive(self, segment: Segment) -> None:
        if isinstance(segment, bytes) or segment == FIN:
            self._unread.append(segment)
            self._fill_buffer()
        elif segment == RESET:
            self.fail(errno.ECONNREFUSED if self.state == CONNECTING else errno.ECONNRESET)
        elif segment == SYN_ACK:
            self.state = OPEN
            self.option_changed()
            self._unplug()
            self._send_segment(ACK)
        elif segment == ACK and self._listener is not None:
            if self._listener.is_listening():
                self.state = OPEN
                self.option_changed()
                self.occupy_port()
                self._listener.put(self)
            else:
                self.abort()

    def _fill_buffer(self) -> None:
        """Move arrived segments into the socket pair, where the program can read them, until it is full."""
        end = self.end
        unread = self._unread
        congested = False
        if end is None or (self._low_water_bytes > 1 and self._below_low_water(end)):
            return
        while unread:
            segment = unread[0]
            if not isinstance(segment, bytes):
                unread.popleft()
                end.shutdown(socket.SHUT_WR)
                self._received_fin = True
                continue
            try:
                self._consume(segment, end.send(segment, _QUIETLY | (_URGENT if type(segment) is Urgent else 0)))
            except OSError as error:  # the pair is full, or the program has shut down reading
                if error.errno == errno.EOPNOTSUPP:  # this kernel's Unix sockets have no urgent data
                    unread[0] = segment[:]  # a slice of ``Urgent`` is plain bytes
                    continue
                congested = error.errno == errno.EAGAIN
                break
        if self._congested != congested:
            self._congested = congested
            self.machine.scheduler.ready.modify(end.fileno(), select.EPOLLOUT if congested else 0)

    def _below_low_water(self, end: RawSocket) -> bool:
        """SO_RCVLOWAT: bytes enter an empty socket pair only when there are enough of them."""
        peer = self.peer
        if self._congested or peer is None or peer._plugged or FIN in self._unread:
            return False
        in_pair = any(fcntl.ioctl(end, termios.TIOCOUTQ, bytes(4)))
        if in_pair:
            return False
        waiting_bytes = sum(len(segment) for segment in self._unread if isinstance(segment, bytes))
        return waiting_bytes < self._low_water_bytes

    def _consume(self, segment: bytes, count: int) -> None:
        """Remove the first ``count`` bytes from ``_unread``, which gives the sender room."""
        if count < len(segment):
            self._unread[0] = segment[count:]
        else:
            self._unread.popleft()
        peer = self.peer
        if peer is not None:
            peer._in_flight_bytes -= count
            peer._delivered_bytes += count
            if peer._plugged and peer.state == OPEN and peer._in_flight_bytes < peer._window_bytes * 2 // 3:
                peer._unplug()

    def _plug(self, thread: Thread, fd: int) -> None:
        """Make the program's end unwritable. The last byte is the one that ``_unplug`` leaves unread."""
        with thread.process.borrowed(fd) as own_fd:
            os.write(own_fd, bytes(PLUG_BYTES // 2))
            os.write(own_fd, b"!")
        self._plugged = True
        self._withdraw_shortcuts()

    def _unplug(self) -> None:
        if self._plugged and self.end is not None:
            self.end.recv(1 + PLUG_BYTES // 2, DONT_WAIT)
        self._plugged = False
