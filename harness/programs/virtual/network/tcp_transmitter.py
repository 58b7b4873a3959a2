"""Carries a simulated TCP socket's segments to the other machine, in order, and retransmits those that are lost."""

import errno
from collections import deque
from collections.abc import Callable
from functools import partial
from typing import Protocol

from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.network.arrivals import ARRIVAL, Message, WireRow
from harness.programs.virtual.network.links import CLOSE, Network
from harness.programs.virtual.network.severing import Severing
from harness.programs.virtual.network.tcp_segments import FIN, RESET, Segment
from nemesis.faults.messages import CLIENTS

FIRST_RETRY_NS = 200_000_000
MAX_RETRY_NS = 120 * 10**9
CHOSEN_TIMEOUT_NS = 900 * 10**9
"""Linux's defaults are longer, so a program that has a shorter keepalive or user timeout has chosen it."""
HASTENED_NS = 3 * 10**9
"""On a silenced connection, such a timeout expires after this long. Waiting for minutes would only cost time."""


class _Socket(Protocol):
    """The part of ``tcp.TcpSocket`` that a transmitter uses."""

    machine: Machine
    target: Machine
    network: Network

    def arrive(self, segment: Segment) -> None: ...
    def has_open_peer(self) -> bool: ...
    def give_up_after_ns(self) -> int: ...
    def keepalive_gives_up_after_ns(self) -> float: ...
    def fail(self, error: int) -> None: ...
    def linux_state(self) -> int: ...
    def pids(self) -> tuple[int, int]: ...
    def peer_transmitter(self) -> Transmitter | None: ...


class Transmitter:
    def __init__(self, sock: _Socket) -> None:
        self._socket = sock
        self.unsent: deque[tuple[int, Segment]] = deque()
        """The segments that are not on the link yet, each with the time of its ``send``."""
        self.retry_ns = FIRST_RETRY_NS
        """The pause after the next loss."""
        self.last_arrival_ns = 0
        """When the latest segment reaches the other machine. No later one may overtake it."""
        self._late_segments = 0
        """How many are on their way to the socket's own machine."""
        self.powered_off = False
        self._holds = 0
        """The number of active faults that hold back the segments."""
        self._awaits_retry = False
        """A segment was lost, and nothing is transmitted until its retry."""
        self._withheld: list[tuple[int, int, Segment]] = []
        """The segments that a fault keeps in the network, each with the times of its ``send`` and of its arrival."""
        self._severed_by: Severing | None = None
        """The fault that has broken the connection, so no more data arrives."""
        self.is_silenced = False
        """Every packet of the connection is lost, as behind a firewall that has forgotten it."""
        self._has_gap = False
        """A segment in flight was lost for good, so no later one can be received."""

    def is_idle(self) -> bool:
        return not (self.unsent or self._holds or self._withheld)

    def hold(self) -> None:
        """Transmit nothing until a matching ``release``."""
        self._holds += 1

    def release(self) -> None:
        self._holds -= 1
        if not self._awaits_retry:
            self._transmit()

    def send(self, segment: Segment) -> None:
        if self.powered_off:
            return
        sock = self._socket
        if sock.target is sock.machine and self._is_loopback_clear():  # as on Linux, it arrives before the call returns
            if type(segment) is bytes:
                now_ns = sock.machine.scheduler.now
                sock.network.record_message(now_ns, now_ns, sock.machine, sock.machine, segment)
            sock.arrive(segment)
        else:
            self.unsent.append((sock.machine.scheduler.now, segment))
            if not self._awaits_retry:
                self._transmit()

    def _is_loopback_clear(self) -> bool:
        """Whether no fault is on the node's link to itself, and no earlier segment is still late."""
        machine = self._socket.machine
        is_faulted = (machine.number, machine.number) in self._socket.network.links.by_link
        return not (is_faulted or self.unsent or self._late_segments)

    def _deliver_on_loopback(self, sent_ns: int, arrives_ns: int, segment: Segment) -> None:
        machine = self._socket.machine
        self.last_arrival_ns = max(self.last_arrival_ns, arrives_ns)
        row = None
        if type(segment) is bytes:
            row = self._socket.network.record_message(sent_ns, self.last_arrival_ns, machine, machine, segment)
        self._late_segments += 1
        self._arrive_at(self.last_arrival_ns, self._arrive_late, segment, row)

    def _arrive_at(
        self, time_ns: int, arrive: Callable[[Segment], None], segment: Segment, row: WireRow | None
    ) -> None:
        sock = self._socket
        arrivals = sock.network.arrivals
        if arrivals is None:
            sock.machine.scheduler.at(time_ns, arrive, segment)
            return
        own_pid, peer_pid = sock.pids()
        source, target = arrivals.party(sock.machine.number, own_pid), arrivals.party(sock.target.number, peer_pid)
        arrivals.send(
            time_ns, Message(source, target, partial(arrive, segment), row, is_lost=self._is_lost, connection=self)
        )

    def _is_lost(self, was_dropped: bool) -> bool:
        self._has_gap |= was_dropped and self.powered_off
        return self._has_gap

    def _arrive_late(self, segment: Segment) -> None:
        self._late_segments -= 1
        self._socket.arrive(segment)

    def _transmit(self) -> None:
        """Put the unsent segments on the link, in order, until one is lost."""
        sock = self._socket
        scheduler = sock.machine.scheduler
        network = sock.network
        unsent = self.unsent
        self._awaits_retry = False
        while unsent and not self._holds:
            sent_ns, segment = unsent[0]
            delays = [] if self.is_silenced else network.delays(sock.machine, sock.target)
            if not delays:  # the link has lost it
                self._retry(sent_ns, segment)
                return
            unsent.popleft()
            self.retry_ns = FIRST_RETRY_NS
            if sock.target is sock.machine:
                self._deliver_on_loopback(sent_ns, scheduler.now + min(delays), segment)
                continue
            if self._severed_by and self._severed_by.is_silent and segment == FIN:
                continue
            if (network.severings or self._severed_by) and type(segment) is bytes:
                segment = self._part_before_break(segment)
                if not segment:
                    continue
            if network.links.by_link and type(segment) is bytes and self._is_reset_by_fault():
                segment = RESET
                scheduler.at(scheduler.now, self.lose_connection)  # the sender's call must return first
            arrives_ns = scheduler.now + min(delays)
            if self._withheld or (network.withholdings and self._joins_withholding(segment)):
                self._withheld.append((sent_ns, arrives_ns, segment))
            else:
                self._deliver(sent_ns, arrives_ns, segment)

    def _is_reset_by_fault(self) -> bool:
        sock = self._socket
        return sock.network.links.resets_connection(sock.machine.number, sock.target.number)

    def _part_before_break(self, data: bytes) -> bytes:
        """The bytes that the fault ``sever`` lets through. If those are not all, it breaks the connection."""
        if self._severed_by:
            return b""
        sock = self._socket
        severings = sock.network.severings_between(sock.machine, sock.target)
        nearest = min(severings, key=lambda severing: severing.room(self), default=None)
        if nearest is None or nearest.room(self) >= len(data):
            for severing in severings:
                severing.count(self, len(data))
            return data
        nearest.has_fired = True
        self._severed_by = nearest
        scheduler = sock.machine.scheduler
        scheduler.at(scheduler.now, self.lose_connection)  # the sender's call must return first
        return data[: nearest.room(self)]

    def _deliver(self, sent_ns: int, arrives_ns: int, segment: Segment) -> None:
        sock = self._socket
        network = sock.network
        arrives_ns = max(self.last_arrival_ns, arrives_ns)
        rest = segment
        row = None
        if type(segment) is bytes:
            # Split only messages to nodes: a client that mishandles short reads would cause a false violation.
            may_split = network.split_share and sock.target.number != CLIENTS
            split = network.split(len(segment)) if may_split else None
            if split:
                first_bytes, gap_ns = split
                self._arrive_at(arrives_ns, sock.arrive, segment[:first_bytes], None)
                arrives_ns += gap_ns
                rest = segment[first_bytes:]
            row = network.record_message(sent_ns, arrives_ns, sock.machine, sock.target, segment)
        self.last_arrival_ns = arrives_ns
        self._arrive_at(arrives_ns, partial(self._arrive_recorded, row), rest, row)

    def _arrive_recorded(self, row: WireRow | None, segment: Segment) -> None:
        """Data for a connection that the node has closed, or has lost in a crash, is recorded as lost."""
        sock = self._socket
        if row is not None and sock.target.is_node and not sock.has_open_peer():
            row[ARRIVAL] = None
        sock.arrive(segment)

    def _joins_withholding(self, segment: Segment) -> bool:
        """Only data starts it, so that new connections can still be opened."""
        sock = self._socket
        withholding = sock.network.withholding_between(sock.machine, sock.target)
        if withholding is None or type(segment) is not bytes:
            return False
        withholding.add(self)
        return True

    def deliver_withheld(self) -> None:
        now_ns = self._socket.machine.scheduler.now
        for sent_ns, arrives_ns, segment in self._withheld:
            self._deliver(sent_ns, max(now_ns, arrives_ns), segment)
        self._withheld.clear()
        for transmitter in self._both_directions():
            if transmitter.is_silenced:
                transmitter.is_silenced = False
                transmitter._transmit()

    def go_silent(self) -> None:
        """Lose all packets in both directions until ``deliver_withheld``, so that the kernels' timeouts run."""
        scheduler = self._socket.machine.scheduler
        for transmitter in self._both_directions():
            transmitter.is_silenced = True
            scheduler.at(scheduler.now + HASTENED_NS, transmitter._hasten_timeout)
        scheduler.at(scheduler.now + self._socket.give_up_after_ns(), self._time_out_if_silenced)

    def _hasten_timeout(self) -> None:
        """As on Linux, keepalive applies only while no data waits for an acknowledgement."""
        sock = self._socket
        timeout_ns = sock.keepalive_gives_up_after_ns() if self.is_idle() else sock.give_up_after_ns()
        if timeout_ns <= CHOSEN_TIMEOUT_NS:
            self._time_out_if_silenced()

    def _time_out_if_silenced(self) -> None:
        if self.is_silenced and self._socket.linux_state() != CLOSE:
            self._socket.fail(errno.ETIMEDOUT)

    def _both_directions(self) -> list[Transmitter]:
        reverse = self._socket.peer_transmitter()
        return [self, reverse] if reverse else [self]

    def lose_connection(self) -> None:
        """As behind a proxy that gives up: the sender sees a reset, and the receiver an end after the withheld data."""
        if self._socket.linux_state() != CLOSE:
            self._socket.fail(errno.ECONNRESET)
            self.send(FIN)

    def _retry(self, sent_ns: int, segment: Segment) -> None:
        sock = self._socket
        scheduler = sock.machine.scheduler
        if isinstance(segment, bytes):
            sock.network.record_message(scheduler.now, None, sock.machine, sock.target, segment)
        if scheduler.now - sent_ns >= sock.give_up_after_ns():
            sock.fail(errno.ETIMEDOUT)
            return
        self._awaits_retry = True
        scheduler.at(scheduler.now + self.retry_ns, self._transmit)
        self.retry_ns = min(2 * self.retry_ns, MAX_RETRY_NS)
