"""SO_KEEPALIVE for simulated TCP: probes an idle peer, and ends the connection if it stays silent."""

import errno
import math
import socket
from typing import Protocol

from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.network.tcp_segments import OPEN
from harness.programs.virtual.network.tcp_transmitter import Transmitter

KEEPALIVE_IDLE_S = 7200
KEEPALIVE_INTERVAL_S = 75
KEEPALIVE_PROBES = 9


class _Socket(Protocol):
    """The part of ``tcp.TcpSocket`` that keepalive uses."""

    machine: Machine
    state: int
    transmitter: Transmitter

    def option(self, level: int, name: int, default: int = 0) -> int: ...
    def last_traffic_ns(self) -> int: ...
    def probe_peer(self) -> bool: ...
    def fail(self, error: int) -> None: ...


class Keepalive:
    def __init__(self, sock: _Socket) -> None:
        self._socket = sock
        self._scheduler = sock.machine.scheduler
        self._due_ns: int | None = None
        """The time of the next check. Timers are not cancelled, so one for any other time does nothing."""
        self._probe_answered_ns = 0

    def start(self) -> None:
        """Schedule a check for the end of the idle time, unless an earlier one is pending."""
        due_ns = max(self._idle_until_ns(), self._scheduler.now)
        if self._due_ns is None or due_ns < self._due_ns:
            self._check_at(due_ns, unanswered=0)

    def gives_up_after_ns(self) -> float:
        """How long an idle connection outlives its peer."""
        option = self._socket.option
        if not option(socket.SOL_SOCKET, socket.SO_KEEPALIVE):
            return math.inf
        idle_ns = option(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, KEEPALIVE_IDLE_S) * 10**9
        interval_ns = option(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, KEEPALIVE_INTERVAL_S) * 10**9
        if limit_ms := option(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT):
            return max(idle_ns + interval_ns, limit_ms * 10**6)
        return idle_ns + interval_ns * option(socket.IPPROTO_TCP, socket.TCP_KEEPCNT, KEEPALIVE_PROBES)

    def _check_at(self, due_ns: int, unanswered: int) -> None:
        self._due_ns = due_ns
        self._scheduler.at(due_ns, self._check, due_ns, unanswered, self._active_ns())

    def _check(self, due_ns: int, unanswered: int, active_before_ns: int) -> None:
        """Probe an idle peer, or give up on it. ``unanswered`` counts the probes since ``active_before_ns``."""
        if due_ns != self._due_ns:
            return
        self._due_ns = None
        sock = self._socket
        now_ns = self._scheduler.now
        if sock.state != OPEN or not sock.option(socket.SOL_SOCKET, socket.SO_KEEPALIVE):
            return
        if self._active_ns() != active_before_ns:
            unanswered = 0
        if self._has_timed_out(unanswered):
            sock.fail(errno.ETIMEDOUT)
            return
        if now_ns >= self._idle_until_ns() and sock.transmitter.is_idle():
            if sock.probe_peer():
                self._probe_answered_ns = now_ns
                unanswered = 0
            else:
                unanswered += 1
        interval_ns = sock.option(socket.IPPROTO_TCP, socket.TCP_KEEPINTVL, KEEPALIVE_INTERVAL_S) * 10**9
        idle_ns = self._idle_until_ns()
        self._check_at(idle_ns if idle_ns > now_ns else now_ns + interval_ns, unanswered)

    def _has_timed_out(self, unanswered: int) -> bool:
        limit_ms = self._socket.option(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT)
        if limit_ms:
            return unanswered > 0 and self._scheduler.now - self._active_ns() >= limit_ms * 10**6
        return unanswered >= self._socket.option(socket.IPPROTO_TCP, socket.TCP_KEEPCNT, KEEPALIVE_PROBES)

    def _active_ns(self) -> int:
        """When the peer last sent or acknowledged something."""
        return max(self._socket.last_traffic_ns(), self._probe_answered_ns)

    def _idle_until_ns(self) -> int:
        idle_s = self._socket.option(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, KEEPALIVE_IDLE_S)
        return self._active_ns() + idle_s * 10**9
