"""Channel: one set of connections to a cluster, with its sessions. Only one thread or event loop uses it at a time."""

import secrets
import time
from contextlib import suppress
from typing import Any

from msgspec.structs import replace

from paxos_impl import defaults
from paxos_impl.client import Finished
from paxos_impl.errors import CallError, NotExecuted, OutcomeUnknown
from paxos_impl.library.calls import CALL
from paxos_impl.library.clients.retries import Retries
from paxos_impl.library.clients.session import CallSession
from paxos_impl.messages import CLIENT_SERIAL_BITS, OK, AnyMessage, Reply
from paxos_impl.process.network import ClientNetwork
from paxos_impl.runtime.config import ClientConfig

RETRY_NS = defaults.REAL_CLIENT_RETRY_NS
"""How long a client waits for a node before it asks the next."""
PAUSE_NS = 20_000_000
CLOSED = "the client is closed"

Answer = tuple[Any, list[Any] | CallError]
"""A command's ticket, and its encoded result or its error."""


def not_executed(reason: object) -> NotExecuted:
    return NotExecuted(f"the command was not executed: {reason}")


def _error_of(finished: Finished, reason: str | None) -> CallError:
    if finished.type == "fail":
        return not_executed(reason)
    return OutcomeUnknown(f"the command may have been executed, or may still be: {reason}")


def _is_due(session: CallSession, now_ns: int) -> bool:
    return session.deadline_ns is not None and session.deadline_ns <= now_ns


class Channel:
    def __init__(self, network: ClientNetwork, timeout_ns: int) -> None:
        self.network = network
        self.running: dict[int, CallSession] = {}
        """The sessions that wait for a result, by client id."""
        self.is_broken = False
        self.paused_ns = 0
        """Time that does not count towards timeouts, because the caller's code ran instead of ``step``."""
        self._config = ClientConfig(
            network.servers, retry_ns=RETRY_NS, timeout_ns=timeout_ns, pause_ns=PAUSE_NS, adaptive=True
        )
        self._idle: list[CallSession] = []
        self._outbox: list[tuple[int, AnyMessage]] = []
        """All sessions write to this list."""
        self._leader = network.servers[0]
        self._retries = Retries(quiet_ns=RETRY_NS // 2)
        self._wake_ns = 0
        """When to look at the sessions' deadlines next."""

    def start(self, ticket: Any, operation: str, arguments: bytes, waited_ns: int = 0) -> CallSession:
        """Begin a command, which the next ``step`` sends. ``waited_ns`` of its timeout have already passed."""
        session = self._idle.pop() if self._idle else self._new_session()
        session.ticket = ticket
        session.server = self._leader
        session.invoke(time.monotonic_ns() - self.paused_ns, CALL, operation, arguments)
        if waited_ns:
            session.shorten_timeout(waited_ns)
        assert session.deadline_ns is not None
        if not self.running or session.deadline_ns < self._wake_ns:
            self._wake_ns = session.deadline_ns
        self.running[session.client] = session
        return session

    def next_step_ns(self) -> int:
        """How soon ``step`` must be called if nothing arrives."""
        if self._outbox:
            return 0
        return max(0, self._wake_ns + self.paused_ns - time.monotonic_ns())

    def step(self, wait_ns: int = RETRY_NS) -> list[Answer]:
        """Send what is due, wait at most ``wait_ns`` for replies, and return the commands that have finished."""
        network = self.network
        try:
            if self._outbox:
                network.send_all(self._outbox)
                self._outbox.clear()
            deliveries = network.receive(min(wait_ns, self.next_step_ns()) / 1e6)
        except (EOFError, OSError) as error:
            self.is_broken = True
            return self.abandon_all(network.trouble() or f"the connection was closed; are too many open? ({error})")
        if network.servers is not self._config.servers:
            self._use_new_servers()
        now_ns = time.monotonic_ns() - self.paused_ns
        running = self.running
        answers: list[Answer] = []
        for source, _, messages in deliveries:
            for reply in messages:
                if type(reply) is not Reply or reply.client not in running:
                    continue
                session = running[reply.client]
                if reply.status == OK:
                    self._retries.note_success(session, reply, now_ns)
                    finished = session.on_reply(now_ns, source, reply)
                    if finished is not None or source == session.server:
                        self._leader = session.server
                else:
                    finished = session.on_unsuccessful_reply(now_ns, source, reply)
                if finished is None:
                    self._note_deadline(session)
                else:
                    answers.append(self._finish(session, finished, finished.error))
        if now_ns >= self._wake_ns:
            answers += self._on_time(now_ns)
        return answers

    def abandon(self, session: CallSession, reason: str) -> Answer:
        return self._finish(session, session.abandon(reason), reason)

    def abandon_all(self, reason: str) -> list[Answer]:
        return [self.abandon(session, reason) for session in list(self.running.values())]

    def close(self) -> None:
        """Ask the leader to release the sessions, without waiting. If that is lost, they are evicted in the end."""
        sessions = [*self._idle, *self.running.values()]
        releases = [(self._leader, session.release_request()) for session in sessions if session.session]
        with suppress(EOFError, OSError):
            self.network.send_last(releases)
        self.network.close()

    def _new_session(self) -> CallSession:
        client = self.network.address << CLIENT_SERIAL_BITS | secrets.randbits(CLIENT_SERIAL_BITS)
        session = CallSession(client, self._config, draw=lambda: 0.0)
        session.outbox = self._outbox
        return session

    def _use_new_servers(self) -> None:
        self._config = replace(self._config, servers=self.network.servers)
        for session in (*self._idle, *self.running.values()):
            session.config = self._config

    def _finish(self, session: CallSession, finished: Finished, reason: str | None) -> Answer:
        del self.running[session.client]
        if self._outbox and not self.running:
            self._outbox.clear()
        self._idle.append(session)
        if session in self._retries.scouts:
            self._retries.scouts.remove(session)
            self._leader = session.server  # even after a failure, so that the next command continues the search
        ticket = session.ticket
        session.ticket = None
        return ticket, finished.result if finished.type == "ok" else _error_of(finished, reason)

    def _on_time(self, now_ns: int) -> list[Answer]:
        answers = []
        reason = ""
        self._wake_ns = now_ns + RETRY_NS
        for session in list(reversed(self.running.values())):
            finished = self._retries.on_due(session, self._leader, now_ns) if _is_due(session, now_ns) else None
            if finished is not None:
                reason = reason or self._explain_timeout()
                seq, leaders_reason = session.postponed
                answers.append(self._finish(session, finished, leaders_reason if seq == session.seq else reason))
            elif _is_due(session, now_ns):  # it waits for a scout
                self._wake_ns = min(self._wake_ns, now_ns + PAUSE_NS)
            else:
                self._note_deadline(session)
        return answers

    def _explain_timeout(self) -> str:
        trouble = self.network.trouble() or "is a majority of the nodes running? If so, see their logs"
        return f"no leader answered within {self._config.timeout_ns / 1e9:g} s; {trouble}"

    def _note_deadline(self, session: CallSession) -> None:
        if session.deadline_ns is not None and session.deadline_ns < self._wake_ns:
            self._wake_ns = session.deadline_ns
