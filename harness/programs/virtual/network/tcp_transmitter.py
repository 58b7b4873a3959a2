"""Carries a simulated TCP socket's segments to the other machine, in order, and retransmits those that are lost."""

import errno
from collections import deque
from typing import Protocol

from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.network.arrivals import Lane, OpenLane, WireRow
from harness.programs.virtual.network.links import CLOSE, Network
from harness.programs.virtual.network.severing import Severing
from harness.programs.virtual.network.tcp_segments import FIN, RESET, Segment
from nemesis.tolerance.fault_model import TCP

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

    def arrive(self, segment: Segment, row: WireRow | None) -> None: ...
    def give_up_after_ns(self) -> int: ...
    def keepalive_gives_up_after_ns(self) -> float: ...
    def fail(self, error: int) -> None: ...
    def linux_state(self) -> int: ...
    def pids(self) -> tuple[int, int]: ...
    def peer_transmitter(self) -> Transmitter | None: ...


class Transmitter:
    __slots__ = (
        "_awaits_retry", "_has_gap", "_holds", "_lane", "_lanes", "_late_segments", "_network", "_severed_by",
        "_socket", "_withheld", "is_silenced", "last_arrival_ns", "link", "powered_off", "retry_ns", "unsent",
    )  # fmt: skip

    def __init__(self, sock: _Socket) -> None:
        self._socket = sock
        self._network = sock.network
        self.link = sock.network.link(sock.machine, sock.target)
        self._lanes: dict[tuple[int, int], Lane] = {}
        """By the processes at both ends."""
        self._lane: Lane | OpenLane | None = None
        """The only one, if those make no difference."""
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

    def lose_power(self) -> None:
        self.powered_off = True
        self.unsent.clear()
        for lane in self._lanes.values():
            lane.is_lost = self._is_lost

    def _is_lost(self, was_dropped: bool) -> bool:
        """Nobody is left to send a dropped segment again."""
        self._has_gap |= was_dropped
        return self._has_gap

    def send(self, segment: Segment) -> None:
        if self.powered_off:
            return
        link = self.link
        now_ns = self._network.scheduler.now
        if link.is_loopback and not (link.rules.rules or self.unsent or self._late_segments):
            if type(segment) is bytes:
                link.record(now_ns, now_ns, segment, TCP)
            self._socket.arrive(segment, None)  # as on Linux, before the call returns
        elif self.unsent or self._holds or self._awaits_retry:
            self.unsent.append((now_ns, segment))
            if not self._awaits_retry:
                self._transmit()
        elif not self._put_on_link(now_ns, segment):
            self.unsent.append((now_ns, segment))
            self._retry()

    def _transmit(self) -> None:
        """Put the unsent segments on the link, in order, until one is lost."""
        self._awaits_retry = False
        while self.unsent and not self._holds:
            oldest = self.unsent.popleft()
            if not self._put_on_link(*oldest):
                self.unsent.appendleft(oldest)
                self._retry()
                return

    def _put_on_link(self, sent_ns: int, segment: Segment) -> bool:
        """Returns False if the link has lost it."""
        link, network = self.link, self._network
        if self.is_silenced or not (delays := link.delays()):
            return False
        self.retry_ns = FIRST_RETRY_NS
        arrives_ns = network.scheduler.now + min(delays)
        if link.is_loopback:
            self._late_segments += 1
        elif self._severed_by or network.severings or link.rules.resetting:
            segment = self._after_breaks(segment)
            if segment == b"":
                return True
        if (self._withheld or network.withholdings) and self._is_withheld(segment):
            self._withheld.append((sent_ns, arrives_ns, segment))
        else:
            self._deliver(sent_ns, arrives_ns, segment)
        return True

    def _after_breaks(self, segment: Segment) -> Segment:
        """What is left of a segment after the faults that break connections."""
        if segment == FIN and self._severed_by and self._severed_by.is_silent:
            return b""
        if type(segment) is not bytes:
            return segment
        data = self._part_before_break(segment)
        if data and self.link.rules.resets_connection():
            scheduler = self._socket.machine.scheduler
            scheduler.at(scheduler.now, self.lose_connection)  # the sender's call must return first
            return RESET
        return data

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
        if arrives_ns < self.last_arrival_ns:
            arrives_ns = self.last_arrival_ns
        lane = self._lane or self._current_lane()
        row = None
        if type(segment) is bytes:
            data = segment
            # Split only messages to nodes: a client that mishandles short reads would cause a false violation.
            may_split = self._network.split_share and self.link.target.is_node and not self.link.is_loopback
            if may_split and (split := self._network.split(len(data))):
                first_bytes, gap_ns = split
                lane.send(arrives_ns, data[:first_bytes], None)
                arrives_ns += gap_ns
                segment = data[first_bytes:]
            row = self.link.record(sent_ns, arrives_ns, data, TCP)
        self.last_arrival_ns = arrives_ns
        lane.send(arrives_ns, segment, row)

    def _current_lane(self) -> Lane | OpenLane:
        sock, arrivals = self._socket, self._network.arrivals
        deliver = self._arrive_late if self.link.is_loopback else sock.arrive
        if arrivals is None:
            self._lane = OpenLane(self._network.scheduler, deliver)
            return self._lane
        own_pid, peer_pid = pids = sock.pids() if arrivals.by_process else (0, 0)
        lane = self._lanes.get(pids)
        if lane is None:
            source = arrivals.endpoint(sock.machine.number, own_pid)
            target = arrivals.endpoint(sock.target.number, peer_pid)
            lane = self._lanes[pids] = Lane(arrivals, source, target, deliver, self)
            if self.powered_off:
                lane.is_lost = self._is_lost
            if not arrivals.by_process:
                self._lane = lane
        return lane

    def _arrive_late(self, segment: Segment, row: WireRow | None) -> None:
        self._late_segments -= 1
        self._socket.arrive(segment, None)

    def _is_withheld(self, segment: Segment) -> bool:
        """Only data starts a withholding, so that new connections can still be opened."""
        if self._withheld:
            return True
        sock = self._socket
        withholding = sock.network.withholding_between(sock.machine, sock.target)
        if withholding is None or type(segment) is not bytes or self.link.is_loopback:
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

    def _retry(self) -> None:
        """The link has lost the first of the unsent segments."""
        sent_ns, segment = self.unsent[0]
        sock = self._socket
        scheduler = sock.machine.scheduler
        if isinstance(segment, bytes):
            self.link.record(scheduler.now, None, segment, TCP)
        if scheduler.now - sent_ns >= sock.give_up_after_ns():
            sock.fail(errno.ETIMEDOUT)
            return
        self._awaits_retry = True
        scheduler.at(scheduler.now + self.retry_ns, self._transmit)
        self.retry_ns = min(2 * self.retry_ns, MAX_RETRY_NS)
