"""Client: sends commands to a cluster, and retries them until they have a result."""

import random
import secrets
import threading
import time
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, Protocol, Self

from paxos_impl import defaults
from paxos_impl.client import ClientConfig, ClientSession, Finished
from paxos_impl.errors import CallError, NotExecuted, OutcomeUnknown, SetupError
from paxos_impl.library.call_codec import CallCodec
from paxos_impl.library.calls import CALL, UNENCODABLE, encode, problem_with_call
from paxos_impl.messages import CLIENT_SERIAL_BITS, FIRST_CLIENT_ADDRESS, NO_NODE, AnyMessage, Reply
from paxos_impl.process.network import Network

TIMEOUT_S = 10.0
RETRY_NS = defaults.REAL_CLIENT_RETRY_NS
"""How long a client waits for a node before it asks the next."""
PAUSE_NS = 20_000_000
AT_ONCE_MAX = 1024
_ADDRESSES = (1 << 31) - FIRST_CLIENT_ADDRESS


def random_client_address() -> int:
    return FIRST_CLIENT_ADDRESS + secrets.randbelow(_ADDRESSES)


class ClientNetwork(Network, Protocol):
    address: int
    """The client's own address."""
    servers: tuple[int, ...]

    def trouble(self) -> str:
        """What may explain a timeout; empty if nothing is known."""

    def close(self) -> None: ...


class Client:
    """A connection to a cluster, from ``Cluster.client`` or ``connect``.

    It finds the leader, and retries a command until it has a result or ``timeout_s`` has passed. However often a command
    is retried, it is executed at most once. Threads that share a client take turns.
    """

    def __init__(self, network: ClientNetwork, timeout_s: float) -> None:
        if not timeout_s > 0:
            network.close()
            raise SetupError(f"timeout_s is {timeout_s!r}; it must be above 0")
        self._network = network
        self._timeout_s = timeout_s
        timeout_ns = int(min(timeout_s, 1e9) * 1e9)
        self._config = ClientConfig(network.servers, retry_ns=RETRY_NS, timeout_ns=timeout_ns, pause_ns=PAUSE_NS)
        self._lock = threading.RLock()
        self._is_closed = False
        self._idle: list[ClientSession] = []
        self._leader = network.servers[0]

    def call(self, operation: str, *args: Any) -> Any:
        """Execute one command, and return what ``apply`` returned.

        Raises NotExecuted, OutcomeUnknown or CommandFailed.
        """
        ((_, result),) = self.call_many([(operation, *args)], at_once=1)
        if isinstance(result, CallError):
            raise result
        return result

    def call_many(self, commands: Iterable[Sequence[Any]], at_once: int = 64) -> Iterator[tuple[int, Any]]:
        """Execute commands ``(operation, *args)`` concurrently, and so in any order.

        Yields (the command's index, its result or its ``CallError``) as they finish. If you stop iterating, the commands
        under way may still be executed.
        """
        if not 1 <= at_once <= AT_ONCE_MAX:
            raise SetupError(f"at_once is {at_once!r}; it must be between 1 and {AT_ONCE_MAX}")
        waiting = enumerate(commands)
        calls = _CallsUnderWay(self._network)
        with self._lock:
            while True:
                if refused := self._start(waiting, calls, at_once):
                    yield from refused
                    continue
                if not calls.sessions:
                    return
                try:
                    finished_calls = calls.wait()
                except EOFError:
                    self._is_closed = True
                    finished_calls = calls.abandon()
                for index, session, finished in finished_calls:
                    self._idle.append(session)
                    self._leader = session.server
                    yield index, self._result_of(finished)

    def close(self) -> None:
        self._is_closed = True
        self._network.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _start(
        self, waiting: Iterator[tuple[int, Sequence[Any]]], calls: "_CallsUnderWay", at_once: int
    ) -> list[tuple[int, NotExecuted]]:
        """Start commands until ``at_once`` are under way. Returns those that cannot be sent."""
        refused = []
        now_ns = time.monotonic_ns()
        while len(calls.sessions) < at_once and (item := next(waiting, None)) is not None:
            index, command = item
            operation = command[0]
            try:
                arguments = encode(command[1:])
                problem = problem_with_call(operation, arguments)
            except UNENCODABLE as error:
                problem = f"its arguments cannot be encoded: {error}"
            if self._is_closed:
                problem = "the client or its cluster is closed"
            if problem is not None:
                refused.append((index, NotExecuted(f"the command was not executed: {problem}")))
                if len(refused) >= at_once:
                    break
                continue
            session = self._idle.pop() if self._idle else self._new_session()
            session.server = self._leader
            session.invoke(now_ns, CALL, operation, arguments)
            calls.add(index, session)
        return refused

    def _new_session(self) -> ClientSession:
        client = self._network.address << CLIENT_SERIAL_BITS | secrets.randbits(CLIENT_SERIAL_BITS)
        return ClientSession(client, self._config, random.Random().random)

    def _result_of(self, finished: Finished) -> Any:
        if finished.type == "ok":
            return CallCodec().decode("the command", finished.result)
        reason = finished.error
        if finished.node == NO_NODE and not self._is_closed:
            trouble = self._network.trouble() or "is a majority of the nodes running?"
            reason = f"no leader answered within {self._timeout_s:g} s; {trouble}"
        if finished.type == "fail":
            return NotExecuted(f"the command was not executed: {reason}")
        return OutcomeUnknown(f"the command may have been executed, or may still be: {reason}")


class _CallsUnderWay:
    """The sessions that wait for a result, each with the index of its command."""

    def __init__(self, network: Network) -> None:
        self.sessions: dict[int, tuple[int, ClientSession]] = {}
        self._network = network
        self._outbox: list[tuple[int, AnyMessage]] = []
        self._wake_ns = 0
        """No session's deadline is earlier than this."""

    def add(self, index: int, session: ClientSession) -> None:
        if not self.sessions:
            self._wake_ns = session.deadline_ns or 0
        self.sessions[session.client] = (index, session)
        self._outbox += session.outbox
        session.outbox.clear()

    def wait(self) -> list[tuple[int, ClientSession, Finished]]:
        """Send what is due, wait for replies or the next deadline, and return the calls that have finished."""
        if self._outbox:
            self._network.send_all(self._outbox)
            self._outbox = []
        deliveries = self._network.receive(max(0, self._wake_ns - time.monotonic_ns()) / 1e6)
        now_ns = time.monotonic_ns()
        sessions = self.sessions
        done = []
        for source, _, messages in deliveries:
            for reply in messages:
                if type(reply) is not Reply or reply.client not in sessions:
                    continue
                index, session = sessions[reply.client]
                finished = session.on_reply(now_ns, source, reply)
                if finished is None:
                    self._follow(session)
                else:
                    del sessions[reply.client]
                    done.append((index, session, finished))
        if now_ns >= self._wake_ns:
            done += self._on_time(now_ns)
        return done

    def abandon(self) -> list[tuple[int, ClientSession, Finished]]:
        unknown = Finished("info", None, NO_NODE, "the cluster was closed")
        abandoned = [(index, session, unknown) for index, session in self.sessions.values()]
        self.sessions.clear()
        return abandoned

    def _on_time(self, now_ns: int) -> list[tuple[int, ClientSession, Finished]]:
        done = []
        self._wake_ns = now_ns + RETRY_NS
        for index, session in list(self.sessions.values()):
            is_due = session.deadline_ns is not None and session.deadline_ns <= now_ns
            finished = session.on_time(now_ns) if is_due else None
            if finished is None:
                self._follow(session)
            else:
                del self.sessions[session.client]
                done.append((index, session, finished))
        return done

    def _follow(self, session: ClientSession) -> None:
        """Take the session's messages, and note its new deadline."""
        self._outbox += session.outbox
        session.outbox.clear()
        if session.deadline_ns is not None and session.deadline_ns < self._wake_ns:
            self._wake_ns = session.deadline_ns
