"""TCP keepalive: an idle connection probes its peer, and fails if nobody answers."""

from __future__ import annotations

import errno
import socket
from socket import IPPROTO_TCP
from typing import Protocol

from harness.backends.virtual.machine import Machine

IDLE_S, INTERVAL_S, PROBES = 7200, 75, 9
"""Linux's defaults."""


class Connection(Protocol):
    """What keepalive needs of ``tcp.TcpSocket``."""

    machine: Machine
    target: Machine
    last_arrival_ns: int
    lost: bool

    @property
    def peer(self) -> Connection | None: ...
    def option(self, level: int, name: int, default: int = 0) -> int: ...
    def is_open(self) -> bool: ...
    def is_sending(self) -> bool: ...
    def fail(self, error: int) -> None: ...
    def answer_with_reset(self) -> None: ...


class Keepalive:
    def __init__(self, connection: Connection) -> None:
        self._connection, self._scheduler = connection, connection.machine.scheduler
        self._due_ns = self._answered_ns = self._probed_ns = self._unanswered = 0

    def _active_ns(self) -> int:
        """When the peer last sent or acknowledged something."""
        connection = self._connection
        return max(
            connection.last_arrival_ns, connection.peer.last_arrival_ns if connection.peer else 0, self._answered_ns
        )

    def _idle_until_ns(self) -> int:
        return self._active_ns() + self._connection.option(IPPROTO_TCP, socket.TCP_KEEPIDLE, IDLE_S) * 10**9

    def schedule(self) -> None:
        """Call it when the connection opens and when its options change."""
        due_ns = max(self._idle_until_ns(), self._scheduler.now)
        if not self._due_ns or (due_ns < self._due_ns and not self._unanswered):
            self._check_at(due_ns)

    def _check_at(self, due_ns: int) -> None:
        self._due_ns = due_ns
        self._scheduler.at(due_ns, self._check, due_ns)

    def _check(self, due_ns: int) -> None:
        connection, now_ns, option = self._connection, self._scheduler.now, self._connection.option
        if due_ns != self._due_ns:
            return
        self._due_ns = 0
        if not connection.is_open() or not option(socket.SOL_SOCKET, socket.SO_KEEPALIVE):
            return
        if self._active_ns() >= self._probed_ns:
            self._unanswered = 0
        if now_ns < self._idle_until_ns():
            self._check_at(self._idle_until_ns())
        elif self._gives_up():
            connection.fail(errno.ETIMEDOUT)
        else:
            if not connection.is_sending():
                self._probe()
            self._check_at(now_ns + option(IPPROTO_TCP, socket.TCP_KEEPINTVL, INTERVAL_S) * 10**9)

    def _gives_up(self) -> bool:
        if limit_ms := self._connection.option(IPPROTO_TCP, socket.TCP_USER_TIMEOUT):
            return self._unanswered > 0 and self._scheduler.now - self._active_ns() >= limit_ms * 10**6
        return self._unanswered >= self._connection.option(IPPROTO_TCP, socket.TCP_KEEPCNT, PROBES)

    def _probe(self) -> None:
        connection = self._connection
        self._unanswered, self._probed_ns = self._unanswered + 1, self._scheduler.now
        if delays := connection.machine.network.delays(connection.machine, connection.target):
            self._scheduler.at(self._scheduler.now + min(delays), self._arrive)

    def _arrive(self) -> None:
        connection = self._connection
        if not connection.target.powered or not connection.is_open():
            return
        if connection.peer is None or connection.peer.lost:
            connection.answer_with_reset()
        elif connection.machine.network.delays(connection.target, connection.machine):
            self._answered_ns = self._scheduler.now
            self._unanswered = 0
            self.schedule()
