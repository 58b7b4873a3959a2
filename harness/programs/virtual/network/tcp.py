"""TCP in virtual time.

Modelled: the three-way handshake, the accept queue, retransmission with exponential backoff, back-pressure, messages
that arrive in pieces, half-close, resets, keepalive, and silence after a power cut. Not modelled: lost
acknowledgements, congestion control, Nagle's algorithm and TIME_WAIT.

The tracer takes what a program sends from its memory, and writes it into the receiver's socket pair on arrival.
Closing an end of that pair with unread bytes gives the other end ECONNRESET, so the tracer always leaves one byte
unread, to be able to reset the connection. To make sends block, it *plugs* the pair; see ``tcp_buffers.py``.
"""

import errno
import os
import select
import socket
from _socket import socket as RawSocket
from types import GeneratorType

from harness.programs.virtual.kernel.descriptors import DONT_WAIT, NO_FLAGS, PEEK, Result
from harness.programs.virtual.kernel.injected_code import DEFERRED_WRITE, DIRECT_READ, NO_SHORTCUTS
from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.kernel.streams import Stream, kernel_option, queued_bytes
from harness.programs.virtual.kernel.tracee import Spans, Thread, Waiting, signed, unsigned
from harness.programs.virtual.kernel.waiting import raise_sigpipe
from harness.programs.virtual.network.arrivals import ARRIVAL, WireRow
from harness.programs.virtual.network.contacts import Traffic
from harness.programs.virtual.network.links import (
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
from harness.programs.virtual.network.socket_options import RECEIVE_BUFFER, SEND_BUFFER, Key
from harness.programs.virtual.network.taps import Tap
from harness.programs.virtual.network.tcp_buffers import (
    PLUG_BYTES,
    RECEIVE_BUFFER_BYTES,
    WINDOW_BYTES,
    ReceiveBuffer,
    SendWindow,
    has_unread_data,
)
from harness.programs.virtual.network.tcp_keepalive import Keepalive
from harness.programs.virtual.network.tcp_segments import (
    ACCEPTING,
    ACK,
    CLOSED,
    CONNECTING,
    FIN,
    LISTENING,
    NEW,
    OPEN,
    OUT_OF_BAND,
    PROBE,
    RESET,
    SYN,
    SYN_ACK,
    Segment,
    Urgent,
)
from harness.programs.virtual.network.tcp_transmitter import Transmitter
from harness.record.contacts import LATE_NS

FIRST_SYN_RETRY_NS = 10**9

GIVE_UP_NS = 925 * 10**9
GIVE_UP_CONNECTING_NS = 127 * 10**9

MAX_BACKLOG = 4096
_CANNOT_SEND = frozenset({NEW, LISTENING, CLOSED})
_INLINE = (socket.SOL_SOCKET, socket.SO_OOBINLINE)
_LINGER = (socket.SOL_SOCKET, socket.SO_LINGER)
_LOW_WATER = (socket.SOL_SOCKET, socket.SO_RCVLOWAT)
_STARTS_KEEPALIVE = (None, (socket.SOL_SOCKET, socket.SO_KEEPALIVE), (socket.IPPROTO_TCP, socket.TCP_KEEPIDLE))


class TcpSocket(InetSocket):
    """One end of a connection, or a listener whose ``items`` are the connections that wait for accept.

    Data takes this path: ``send``, ``queue``, the ``Transmitter`` (where link faults apply), ``arrive``, and the peer's
    ``ReceiveBuffer``, which writes it into the peer's socket pair.

    The states are::

        client     NEW ──connect──> CONNECTING ──SYN_ACK──> OPEN ──> CLOSED
        listener   NEW ──listen───> LISTENING ─────────────────────> CLOSED
        server         ──SYN──────> ACCEPTING ───ACK──────> OPEN ──> CLOSED

    ``end`` is the tracer's end of the socket pair (``emulated.py``). Methods that take ``thread`` and ``fd`` serve a
    system call, and return what its handler does (``calls/table.py``).
    """

    # CPython is slow to find the attributes and methods of an object that has this many in a dictionary.
    __slots__ = (
        "_backlog", "_connect_failed", "_connect_returned", "_connection_lost", "_defers_writes", "_doublings",
        "_keepalive", "_listener", "_received", "_sent_fin", "error", "last_sent_ns", "peer", "state", "tap", "target",
        "traffic", "transmitter", "window",
    )  # fmt: skip
    kind = socket.SOCK_STREAM

    def __init__(self, machine: Machine, family: int) -> None:
        super().__init__(machine, family)
        self.state = NEW
        self.error = 0
        self.peer: TcpSocket | None = None
        self.target = machine
        """The machine at the other end."""
        self.window: SendWindow = SendWindow(self)
        self.transmitter: Transmitter = Transmitter(self)
        self._received = ReceiveBuffer(self)
        self._keepalive: Keepalive | None = None
        self.last_sent_ns = 0
        self.traffic = Traffic()
        self.tap: Tap | None = None
        self._listener: TcpSocket | None = None
        """The listener that has created this end, if any."""
        self._backlog = 0
        self._doublings = 0
        """How often the buffers have grown; see ``_grow_buffers``."""
        self._defers_writes = False
        """The program may have been given the shortcut DEFERRED_WRITE."""
        self._sent_fin = False
        self._connect_returned = False
        """A connect call has reported success, so a further one fails with EISCONN."""
        self._connect_failed = False
        """A connect call has reported failure, so a further one starts afresh."""
        self._connection_lost = False
        """The connection has failed, or its machine has lost power."""

    def prepare(self, tracer_end: RawSocket, program_end: RawSocket) -> None:
        tracer_end.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, self._received.capacity_bytes)
        program_end.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, PLUG_BYTES)
        if _INLINE in self.options.values:
            program_end.setsockopt(*_INLINE, self.option(*_INLINE))
        program_end.send(b"!")  # the byte that stays unread

    def option_changed(self, key: Key | None = None) -> None:
        """Apply one socket option, or all of them if ``key`` is None."""
        if key in (None, SEND_BUFFER, RECEIVE_BUFFER):
            self._resize_buffers()
        if not self.options.values:
            return
        if _LOW_WATER in self.options.values:
            self._received.low_water_bytes = min(self.option(*_LOW_WATER), self._received.capacity_bytes)
            self._received.deliver()
        if self.state == OPEN and key in _STARTS_KEEPALIVE and self.option(socket.SOL_SOCKET, socket.SO_KEEPALIVE):
            self._keepalive = self._keepalive or Keepalive(self)
            self._keepalive.start()

    def _resize_buffers(self) -> None:
        """The send buffer of the tracer's end serves as the receive buffer. Linux doubles the size that is set."""
        default_bytes = WINDOW_BYTES
        if self.machine.is_node and self.network.buffer_bytes:  # the plan asks for small buffers
            default_bytes = min(self.network.buffer_bytes << self._doublings, WINDOW_BYTES)
        self.window.size_bytes = self.options.buffer_bytes(SEND_BUFFER, default_bytes)
        capacity = self.options.buffer_bytes(RECEIVE_BUFFER, default_bytes) // 2
        before = self._received.capacity_bytes
        self._received.capacity_bytes = min(capacity, RECEIVE_BUFFER_BYTES)
        if self.end is not None and self._received.capacity_bytes != before:
            self.end.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, self._received.capacity_bytes)

    def is_listening(self) -> bool:
        return self.state == LISTENING

    def linux_state(self) -> int:
        """Translate ``state`` to Linux's finer states, which /proc/net/tcp and TCP_INFO show."""
        if self.state == CLOSED:  # also after the program has shut down both directions
            peer_is_done = self._received.has_fin or self._connection_lost
            return FIN_WAIT_2 if self._sent_fin and not peer_is_done else CLOSE
        if self.state == OPEN:
            if self._sent_fin:
                return FIN_WAIT_2
            return CLOSE_WAIT if self._received.has_fin else ESTABLISHED
        return {NEW: CLOSE, LISTENING: LISTEN, CONNECTING: SYN_SENT, ACCEPTING: SYN_RECEIVED}[self.state]

    def queued(self) -> tuple[int, int]:
        return self.window.in_flight_bytes, len(self.items)

    # -- what the program does

    def listen(self, thread: Thread, fd: int, backlog: int) -> int:
        self.user_pid = thread.process.pid
        if self.state not in (NEW, LISTENING):
            return -errno.EINVAL
        if self.state == NEW:
            if not self.local_port:
                self.bind(self.local)
            elif self.port_is_taken():
                return -errno.EADDRINUSE
            self._plug(thread, fd)  # a listener is never writable
        self.state = LISTENING
        self._backlog = min(unsigned(backlog), MAX_BACKLOG)
        return 0

    def accept(self, thread: Thread, fd: int, name: int, size_at: int, flags: int) -> Waiting:
        if self.state != LISTENING:
            return -errno.EINVAL
        error = yield from self.until_item(thread, fd, flags=0)
        if error is not None:
            return error
        accepted: TcpSocket = self.items[0]
        assert accepted.remote is not None
        accepted.write_address(thread, name, size_at, accepted.remote)
        new = accepted.install(thread, flags)
        if new < 0:
            return new
        self.items.popleft()
        accepted._note_owner(thread)
        self.machine.usage.note_contact()
        self.update_readiness(thread, fd)
        accepted._received.deliver()
        if accepted.state == CLOSED:
            accepted.close_end()
        return new

    def connect(self, thread: Thread, fd: int, address: Address) -> Waiting:
        """A nonblocking program may call this repeatedly, to learn the outcome of its first call."""
        if self._connect_failed:
            return (yield from self.disconnect(thread, fd).connect(thread, fd, address))
        is_first_call = self.state == NEW
        if is_first_call:
            self._begin_handshake(thread, fd, address)
        if (is_first_call or self.state == CONNECTING) and not self.blocks(thread, fd, flags=0):
            return -errno.EINPROGRESS if is_first_call else -errno.EALREADY
        if self.state == CONNECTING:
            error = yield from self.wait(thread, fd, select.POLLOUT)
            if error is not None:
                return -errno.EINPROGRESS if error == -errno.EAGAIN else error
        return self._report_connect_outcome(thread, fd)

    def _report_connect_outcome(self, thread: Thread, fd: int) -> int:
        """As on Linux, only one call reports the handshake's success or failure."""
        if self.state == CLOSED and not self._connect_returned:
            self._connect_failed = True
            return -(self.take_error(thread, fd) or errno.ECONNABORTED)
        returned = self._connect_returned
        self._connect_returned = True
        return -errno.EISCONN if returned or self.state == LISTENING else 0

    def _begin_handshake(self, thread: Thread, fd: int, address: Address) -> None:
        self._aim_at(self.route(address))
        self.remote = destination(address)
        remote_ip, _ = self.remote
        port = self.local_port or self.network.free_port(self.machine, self.kind)
        self.local = (self.source_for(remote_ip), port)
        self.state = CONNECTING
        self.tap = self.network.new_tap(self, False)
        self._note_owner(thread)
        thread.connected = self
        self.transmitter.retry_ns = FIRST_SYN_RETRY_NS
        self.last_sent_ns = self.machine.scheduler.now
        self._plug(thread, fd)  # the socket becomes writable when the handshake ends
        self.transmitter.send(SYN)

    def _aim_at(self, target: Machine) -> None:
        self.target = target
        self.transmitter.link = self.network.link(self.machine, target)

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

    def has_peer_read_all(self) -> bool:
        """Whether the program at the other end has taken all that this socket has sent, or has gone."""
        end = self.peer.end if self.peer else None
        return end is None or not (self.window.in_flight_bytes or has_unread_data(end))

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
        if self.tap is not None:
            self.tap.on_read(thread)
        if (self.error or self._received.unread) and not self.blocks(thread, fd, flags):
            with thread.process.borrowed(fd) as own_fd:
                return self.answer_read(thread, own_fd, spans, flags)
        return Stream.read(self, thread, fd, spans, flags)

    def offer_shortcuts(self, thread: Thread, fd: int) -> int:
        """Grant the shortcuts (``shortcuts.py``) that are safe now, and return their bits.

        ``_withdraw_shortcuts`` ends deferred writes as soon as a send could wait or fail. Direct reads need no
        revoking: the tracer handles their errors.
        """
        if self.state != OPEN or (self.tap is not None and self.machine.is_node):
            return NO_SHORTCUTS
        shortcuts = NO_SHORTCUTS
        tracer_holds_data_back = self._received.unread or self._received.low_water_bytes > 1
        if not tracer_holds_data_back and not self.blocks(thread, fd, NO_FLAGS):
            shortcuts |= DIRECT_READ
        self._defers_writes = not (self.window.plugged or self._sent_fin)
        if self._defers_writes:
            shortcuts |= DEFERRED_WRITE
        return shortcuts

    def _withdraw_shortcuts(self) -> None:
        if self._defers_writes:
            self._defers_writes = False
            for process in self.machine.processes:
                for fd in [fd for fd in process.shortcuts if process.files.get(fd) is self]:
                    process.set_shortcuts(fd, NO_SHORTCUTS)

    def answer_read(self, thread: Thread, own_fd: int, spans: Spans, flags: int) -> int | None:
        """Once the socket pair is empty, return the bytes held back by SHUT_RD or SO_RCVLOWAT.

        Any pending error comes after them. None leaves the read to the kernel.
        """
        if not (self.error or self._received.unread) or flags & OUT_OF_BAND or queued_bytes(own_fd):
            return None
        data = self._received.unread[0] if self._received.unread else None
        if isinstance(data, bytes):
            done = thread.scatter(spans, data)
            if not flags & PEEK:
                self._received.consume(data, done)
                self._received.deliver()
            return done
        kernel_option(own_fd, socket.SO_ERROR)  # the socket pair would report every error as a reset
        if self._received.has_fin:
            return None
        error = self.error
        self.error = 0
        self.traffic.noticed_ns = self.machine.scheduler.now
        return -error if error else None

    def write(self, thread: Thread, fd: int, spans: Spans, flags: int) -> Result:
        if len(spans) == 1:
            address, size = spans[0]
            if size > self.window.size_bytes and not self.blocks(thread, fd, flags):
                spans = [(address, self.window.size_bytes)]  # do not copy what cannot be sent
        return self.send(thread, fd, thread.gather(spans), flags)

    def room_bytes(self) -> int:
        """How much a send can take without waiting."""
        window = self.window
        if window.plugged:
            return 0
        room = window.size_bytes - window.in_flight_bytes
        return room if room > 0 else 1

    def send(self, thread: Thread, fd: int, data: bytes, flags: int) -> Result:
        if self.tap is not None and self.state == OPEN and self.tap.before_send(thread, data):
            return self._send_after_trigger(thread, fd, data, flags)
        if self.state in _CANNOT_SEND or self._sent_fin:
            return self._send_error(thread, fd, flags)
        done = self.queue(thread, fd, data[: self.room_bytes()], flags)
        if done == len(data):
            return done
        if self.blocks(thread, fd, flags):
            return self._send_rest(thread, fd, data, done, flags)
        return done or -errno.EAGAIN

    def _send_after_trigger(self, thread: Thread, fd: int, data: bytes, flags: int) -> Waiting:
        """The tap has seen the data, and does not stop for it again."""
        self.machine.scheduler.suspended = thread
        yield
        result = self.send(thread, fd, data, flags)
        if isinstance(result, GeneratorType):
            result = yield from result
        return result

    def _send_error(self, thread: Thread, fd: int, flags: int) -> int:
        thread.sent_on = self
        self.traffic.has_sent = True
        self.traffic.noticed_ns = self.machine.scheduler.now
        error = self.take_error(thread, fd) or errno.EPIPE
        if error == errno.EPIPE:
            raise_sigpipe(thread, flags)
        return -error

    def queue(self, thread: Thread, fd: int, data: bytes, flags: int = 0, is_deferred: bool = False) -> int:
        """Send bytes that a call has accepted, and return their number. Deferred writes may exceed the window by a page."""
        size = len(data)
        if not size:
            return 0
        thread.sent_on = self
        self.traffic.has_sent = True
        if self.state == CLOSED:
            return size
        machine, window, transmitter = self.machine, self.window, self.transmitter
        scheduler = machine.scheduler
        machine.log_data(thread, data)
        machine.usage.note_contact()
        if self.tap is not None:
            self.tap.on_sent(thread, data)
        if machine.observer is not None:
            machine.observer.sent(None if is_deferred else thread, self, data)
        window.in_flight_bytes += size
        self.last_sent_ns = scheduler.now
        if flags & OUT_OF_BAND:  # only the last byte is urgent
            if size > 1:
                transmitter.send(data[:-1])
            transmitter.send(Urgent(data[-1:]))
        else:
            transmitter.send(data)
        if machine.disk is not None:
            reaches_client = not self.target.is_node and transmitter.is_idle()
            machine.disk.sent(transmitter.last_arrival_ns if reaches_client else None)
        if "sent" in scheduler.watched:
            scheduler.report(machine.number, "sent")
        if window.in_flight_bytes >= window.size_bytes and self.state == OPEN and not window.plugged:
            self._on_full_window(thread, fd)
        return size

    def _on_full_window(self, thread: Thread, fd: int) -> None:
        self._plug(thread, fd)
        self._grow_buffers()
        limit_ms = self.option(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT)
        if limit_ms:
            due_ns = self.last_sent_ns + limit_ms * 10**6
            self.machine.scheduler.at(due_ns, self._check_progress, self.window.delivered_bytes)

    def _grow_buffers(self) -> None:
        """Like Linux's autotuning.

        Buffers that stayed small would cap the bandwidth, and a follower might never catch up.
        """
        initial_bytes = self.network.buffer_bytes
        if not initial_bytes:  # the plan does not ask for small buffers
            return
        for sock in (self, self.peer):
            if sock is not None and (initial_bytes << sock._doublings) < WINDOW_BYTES:
                sock._doublings += 1
                sock.option_changed(SEND_BUFFER)

    def _check_progress(self, delivered_before: int) -> None:
        """TCP_USER_TIMEOUT also ends a connection whose peer has stopped reading."""
        peer_is_full = self.peer is not None and self.peer._received.unread
        if self.state == OPEN and peer_is_full and self.window.delivered_bytes == delivered_before:
            self.fail(errno.ETIMEDOUT)

    def _send_rest(self, thread: Thread, fd: int, data: bytes, done: int, flags: int) -> Waiting:
        while done < len(data):
            error = yield from self.wait(thread, fd, select.POLLOUT)
            if error is not None:
                return done or error
            if self.state != OPEN or self._sent_fin or thread.process.files.get(signed(fd)) is not self:
                return done or self._send_error(thread, fd, flags)
            done += self.queue(thread, fd, data[done : done + self.room_bytes()], flags)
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
            self.window.unplug()
            self.transmitter.send(FIN)
        return None

    def on_events(self, events: int) -> None:
        """Handle epoll events on the tracer's end of the socket pair: it has room again, or has been closed."""
        if events & select.EPOLLHUP:
            self._on_hang_up(left_data_unread=bool(events & select.EPOLLERR))
        else:
            self._received.deliver()

    def _on_hang_up(self, *, left_data_unread: bool) -> None:
        """The program has closed the socket, or both directions are shut down. The tracer cannot tell which."""
        self.traffic.closed_ns = self.machine.scheduler.now
        self.traffic.has_read_all = not left_data_unread
        self._drain()
        may_still_have_descriptor = self._sent_fin and not left_data_unread
        self.close_end()
        self.unbind()
        if not may_still_have_descriptor:
            self.machine.known_files.pop(self._file_key, None)
        linger = self.options.values.get(_LINGER)
        lingers_for_zero_s = linger and any(linger[:4]) and not any(linger[4:])  # struct linger: enabled, seconds
        abruptly = left_data_unread or self._received.unread or lingers_for_zero_s
        state = self.state
        self.state = CLOSED
        if state == CONNECTING:
            self.transmitter.unsent.clear()
        elif state == OPEN and (abruptly or not self._sent_fin):
            self.transmitter.send(RESET if abruptly else FIN)
        while self.items:
            self.items.popleft().abort()

    def _drain(self) -> None:
        """Read the leftover bytes, so that closing the tracer's end does not look like a reset."""
        if self.end is not None:
            try:
                self.end.recv(2 * PLUG_BYTES, DONT_WAIT)
            except OSError:
                return

    # -- faults

    def abort(self) -> None:
        """Drop the connection, and send the peer a reset."""
        if self.state != CLOSED:
            self.fail(errno.ECONNRESET)
            self.transmitter.send(RESET)

    def fail(self, error: int) -> None:
        """Drop the connection without telling the peer. As on Linux, a reset after the peer's FIN reads as EPIPE."""
        self.error = errno.EPIPE if error == errno.ECONNRESET and self._received.has_fin else error
        self.traffic.has_failed = True
        self.traffic.noticed_ns = self.machine.scheduler.now
        self.state = CLOSED
        self._connection_lost = True
        self._withdraw_shortcuts()
        self.transmitter.unsent.clear()
        self.close_end()
        self.unbind()

    def pids(self) -> tuple[int, int]:
        """The processes at both ends. Until a connection is accepted, its other end is the listener's."""
        peer = self.peer
        if peer is None:
            listeners = self.network.find(self.target, self.kind, self.remote) if self.remote else []
            return self.user_pid, listeners[0].user_pid if listeners else 0
        return self.user_pid, peer.user_pid

    def peer_transmitter(self) -> Transmitter | None:
        return self.peer.transmitter if self.peer else None

    def lose_power(self) -> None:
        if self.state == ACCEPTING and self.transmitter.unsent and self.peer is not None:
            self.peer._retransmit_syn_later()  # the SYN-ACK will never be sent now
        for sock in (self, *self.items):
            sock.transmitter.lose_power()
            sock._connection_lost = True
            sock.state = CLOSED
            sock.unbind()

    # -- what keepalive needs

    def last_traffic_ns(self) -> int:
        """When the latest segment in either direction arrives."""
        from_peer_ns = self.peer.transmitter.last_arrival_ns if self.peer else 0
        return max(self.transmitter.last_arrival_ns, from_peer_ns)

    def keepalive_gives_up_after_ns(self) -> float:
        return (self._keepalive or Keepalive(self)).gives_up_after_ns()

    def probe_peer(self) -> bool:
        """Send a keepalive probe, and return whether it is acknowledged. Both can be lost, but take no time."""
        assert self.peer is not None
        if self.transmitter.is_silenced or not self.transmitter.link.delays():
            return False
        if self.peer._connection_lost:
            self._answer_with_reset()
            return False
        return bool(self.network.link(self.target, self.machine).delays())

    # -- arriving segments and the handshake

    def give_up_after_ns(self) -> int:
        if limit_ms := self.option(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT):
            return limit_ms * 10**6
        return GIVE_UP_CONNECTING_NS if self.state == CONNECTING else GIVE_UP_NS

    def arrive(self, segment: Segment, row: WireRow | None) -> None:
        """A segment of this socket reaches the other machine.

        Data for a connection that a node has closed, or has lost in a crash, is recorded as lost.
        """
        peer = self.peer
        if peer is not None and peer.state != CLOSED and self.target.powered and segment != SYN:
            if peer.tap is None:
                peer.receive(segment)
            else:
                peer.tap.on_arrival(segment)
            return
        if row is not None and self.target.is_node:
            row[ARRIVAL] = None
        if not self.target.powered:  # keep trying, so that the rebooted machine can answer with a reset
            if self.state != CLOSED:
                self.transmitter.send(SYN if segment == SYN else PROBE)
        elif segment == SYN:
            self._on_syn()
        elif segment not in (FIN, RESET):
            self._answer_with_reset()

    def _answer_with_reset(self) -> None:
        """Simulate the reset that the other machine's kernel sends for a connection that it does not know."""
        if self.peer is None or self.peer.transmitter.powered_off:
            # A closed socket stands in for that kernel, so that the reset is subject to the link's faults.
            self.peer = self._new_peer(self.family, CLOSED)
            self.peer._connection_lost = True
            self.peer.unbind()
        self.peer.transmitter.send(RESET)

    def _new_peer(self, family: int, state: int) -> TcpSocket:
        """Create a socket on the other machine that points back at this one."""
        peer = type(self)(self.target, family)
        peer.peer = self
        peer._aim_at(self.machine)
        peer.state = state
        return peer

    def _on_syn(self) -> None:
        """This socket's SYN has arrived. Act as the other machine's kernel: create the accepting end, or refuse."""
        if self.state != CONNECTING or self.remote is None:
            return
        source, address = self.as_seen_by(self.target, self.local, self.remote)
        bound = self.network.find(self.target, self.kind, address, with_accepted=False)
        listeners = [sock for sock in bound if sock.is_listening()]
        if not listeners:
            self._answer_with_reset()
            return
        listeners = [sock for sock in listeners if sock.local == listeners[0].local]
        listener = listeners[self.local_port % len(listeners)]  # there are several with SO_REUSEPORT
        assert isinstance(listener, TcpSocket)
        if len(listener.items) > listener._backlog:  # Linux drops the SYN
            self._retransmit_syn_later()
            return
        self.peer = peer = self._new_peer(listener.family, ACCEPTING)
        peer.tap = self.network.new_tap(peer, True)
        peer._listener = listener
        peer.user_pid = listener.user_pid
        peer.local = address
        peer.remote = source
        peer._connect_returned = True
        peer.options.values.update(listener.options.values)
        peer.transmitter.send(SYN_ACK)

    def _retransmit_syn_later(self) -> None:
        scheduler = self.machine.scheduler
        waited_ns = scheduler.now - self.last_sent_ns
        scheduler.at(scheduler.now + max(waited_ns, FIRST_SYN_RETRY_NS), self._repeat_syn)

    def _repeat_syn(self) -> None:
        if self.state == CONNECTING and self.machine.scheduler.now - self.last_sent_ns >= self.give_up_after_ns():
            self.fail(errno.ETIMEDOUT)
        elif self.state == CONNECTING:
            self.transmitter.send(SYN)

    def receive(self, segment: Segment) -> None:
        if not isinstance(segment, bytes):
            self._receive_control(segment)
            return
        machine, traffic = self.machine, self.traffic
        if machine.observer is not None and self.peer is not None:
            machine.observer.received(self.peer, len(segment))
        now_ns = machine.scheduler.now
        if traffic.received_ns <= self.last_sent_ns < now_ns - LATE_NS:
            traffic.late_ns = now_ns
        traffic.received_ns = now_ns
        self._received.unread.append(segment)
        self._received.deliver()

    def _receive_control(self, segment: int) -> None:
        if segment == FIN:
            self.traffic.peer_has_closed = True
            self._received.unread.append(segment)
            self._received.deliver()
        elif segment == RESET and self.state == CONNECTING:
            self.machine.usage.note_contact()
            self._note_connect(errno.ECONNREFUSED)
            self.fail(errno.ECONNREFUSED)
        elif segment == RESET:
            self.fail(errno.ECONNRESET)
        elif segment == SYN_ACK:
            self._note_connect(error=0)
            self.traffic.has_opened = True
            self.state = OPEN
            self.option_changed()
            self.window.unplug()
            self.transmitter.send(ACK)
        elif segment == ACK and self._listener is not None:
            if self._listener.is_listening():
                self.state = OPEN
                self.option_changed()
                self.occupy_port()
                self._listener.put(self)
            else:
                self.abort()

    def _note_connect(self, error: int) -> None:
        if self.remote is not None:
            self.network.failed_calls.note(self.machine.name, "connect", self.remote, error)

    def _note_owner(self, thread: Thread) -> None:
        self.user_pid = thread.process.pid
        if not thread.process.from_hook:
            self.network.contacts.add(thread.process.program, self, self.machine.scheduler.now)

    def _plug(self, thread: Thread, fd: int) -> None:
        """Make the descriptor unwritable, so that the program's sends and polls wait."""
        self.window.plug(thread, fd)
        self._withdraw_shortcuts()
