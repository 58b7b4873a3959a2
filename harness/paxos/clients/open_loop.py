"""An open-loop load generator that does no I/O itself. Operations start on a schedule, not when the previous one ends.

Rules
* Each operation records its scheduled start (``intended_ns``, used for latency) and the time just before its first send
  (``time_ns``, used by the checkers).
* A logical client has one operation in flight. If no client is idle, a new operation waits (``backlog.py``).
* The invocation is recorded before its first message leaves.
* A client whose operation ended in ``info`` continues under a new client id,
  because that operation may still take effect.
* ``rate`` 0 is a closed loop: every client starts its next operation at once (for benchmarks).
"""

import heapq
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from harness.paxos.clients.backlog import Backlog, BoundedBacklog, TimedBacklog
from harness.paxos.clients.malformed import malformed_request
from harness.paxos.workload import Intent, MixedWorkload
from harness.record.rows import NO_NODE, Operation
from harness.record.unstarted import MAX_BURSTS, Unstarted
from nemesis.draws import Draw, sample
from nemesis.plan import Workload
from paxos_impl.client import LOCAL_READ, ClientSession, Finished
from paxos_impl.messages import CLIENT_SERIAL_BITS, AnyMessage, LocalValue, Reply
from paxos_impl.runtime.config import ClientConfig

_ANSWERS = (Reply, LocalValue)


@dataclass(slots=True, eq=False)
class LogicalClient:
    """One logical client: its current session and its operation in flight."""

    index: int
    session: ClientSession
    intent: Intent | None = None
    seq: int = 0
    """The seq of the operation in flight, as recorded in the history."""
    ok_count: int = 0
    began_ns: int = 0
    """When its latest operation was first sent."""


@dataclass(eq=False, repr=False)
class OpenLoop:
    """All logical clients of one address. The host sends ``outbox``, delivers replies and calls ``on_time``."""

    address: int
    workload: Workload
    intents: MixedWorkload
    config: ClientConfig
    draw: Draw
    record: Callable[[Operation], None]
    make_session: Callable[[int, ClientConfig, Draw], ClientSession] = ClientSession
    first_serial: int = 0

    def __post_init__(self) -> None:
        self.outbox: list[tuple[int, AnyMessage]] = []
        self.unstarted = Unstarted(max_bursts=MAX_BURSTS if self.workload.max_waiting else None)
        self.started = 0
        self.in_flight = 0
        self._serial = self.first_serial
        self._interval_ns = 1e9 / self.workload.rate if self.workload.rate > 0 else 0.0
        """The mean time between two operations; 0 in a closed loop."""
        self._closed_loop = not self._interval_ns
        self._next_ns: int | None = None
        """The scheduled start of the next operation."""
        self._backlog = self._new_backlog()
        self._final_reads: deque[Intent] = deque()
        self._deadlines: list[tuple[int, int]] = []
        """A heap of (deadline, client index). An entry stays when its deadline changes, and is dropped at the top."""
        self._by_client: dict[int, LogicalClient] = {}
        self.places: dict[int, int] = {}
        """Client id -> the logical client that uses or used it."""
        self.clients = [LogicalClient(index, self._new_session()) for index in range(self.workload.clients)]
        for client in self.clients:
            self._register(client)
        self._idle = deque(self.clients)

    # -- host side

    def start(self, now_ns: int) -> None:
        if not self._closed_loop:
            self._next_ns = now_ns + int(self._interval_ns * self.draw())
            return
        while self._idle and not self._limit_reached():
            self._begin(self._idle.popleft(), now_ns, now_ns)

    @property
    def waiting_ns(self) -> tuple[int, ...]:
        """When the operations that wait for an idle client were due."""
        return tuple(self._backlog.due_ns)

    @property
    def shed(self) -> int:
        """The number of operations that were dropped while the load ran."""
        return self._backlog.shed

    def slow_down(self, share: float) -> None:
        self._interval_ns /= share

    def stop(self) -> None:
        """No further operation becomes due. Those in flight continue, and those that wait for their timeout."""
        self._next_ns = None
        self._closed_loop = False
        if self.workload.max_waiting:
            self._backlog.abandon()

    def read_back(self, now_ns: int) -> None:
        """Read every key once, ahead of other waiting operations."""
        self._final_reads.extend(self.intents.reads())
        while self._idle and self._final_reads:
            self._begin(self._idle.popleft(), now_ns, now_ns)

    def deadline_ns(self) -> int | None:
        """When to call ``on_time``: at the next scheduled start or client deadline. Drops outdated heap entries."""
        deadlines = self._deadlines
        while deadlines:
            at_ns, index = deadlines[0]
            if self.clients[index].session.deadline_ns == at_ns:
                return at_ns if self._next_ns is None or at_ns <= self._next_ns else self._next_ns
            heapq.heappop(deadlines)
        return self._next_ns

    def on_time(self, now_ns: int) -> None:
        while self._next_ns is not None and self._next_ns <= now_ns:
            intended_ns = self._next_ns
            self._next_ns = intended_ns + int(self._interval_ns * (0.5 + self.draw()))
            if self._limit_reached():
                self._next_ns = None
            elif self._idle:
                self._begin(self._idle.popleft(), intended_ns, now_ns)
            else:
                self._backlog.add(intended_ns)
        deadlines = self._deadlines
        while deadlines and deadlines[0][0] <= now_ns:
            at_ns, index = heapq.heappop(deadlines)
            client = self.clients[index]
            if client.session.deadline_ns == at_ns:
                self._after_step(client, client.session.on_time(now_ns), now_ns)

    def on_message(self, source: int, message: AnyMessage, now_ns: int) -> None:
        """Handle an answer from an agent. Other messages, and answers to clients that gave up, are ignored."""
        if not isinstance(message, _ANSWERS):
            return
        client = self._by_client.get(message.client)
        if client is None:
            return
        if isinstance(message, Reply):
            finished = client.session.on_reply(now_ns, source, message)
        else:
            finished = client.session.on_local_value(source, message)
        self._after_step(client, finished, now_ns)

    def give_up(self, now_ns: int) -> None:
        """End the run: operations still in flight get an unknown outcome."""
        self._backlog.abandon()
        for client in self.clients:
            if client.intent is not None:
                self._complete(client, Finished("info", result=None, node=NO_NODE, error="run ended"), now_ns)

    # -- a host without a clock, which calls these instead of ``start`` and ``on_time``

    @property
    def idle(self) -> int:
        return len(self._idle)

    def begin_now(self, now_ns: int, operations: int) -> None:
        for _ in range(operations):
            self._begin(self._idle.popleft(), now_ns, now_ns)

    def retry_now(self, now_ns: int) -> None:
        for client in self._waiting():
            self._after_step(client, client.session.on_time(now_ns), now_ns)

    def time_out(self, now_ns: int, draw: Draw) -> None:
        """Let a random operation in flight time out."""
        for client in sample(draw, self._waiting(), 1):
            self._after_step(client, client.session.on_time(now_ns + self.config.timeout_ns), now_ns)

    def _waiting(self) -> list[LogicalClient]:
        return [client for client in self.clients if client.intent is not None]

    # -- internals -----------------------------------------------------------------------------------------------------

    def _limit_reached(self) -> bool:
        waiting = 0 if self.workload.max_waiting else len(self._backlog.due_ns)
        return 0 < self.workload.operations <= self.started + waiting

    def _new_backlog(self) -> Backlog:
        if not self.workload.max_waiting:
            return TimedBacklog(self.unstarted, self.config.timeout_ns)
        return BoundedBacklog(self.unstarted, self.workload.max_waiting * self.workload.clients)

    def _new_session(self) -> ClientSession:
        self._serial += 1
        return self.make_session(self.address << CLIENT_SERIAL_BITS | self._serial, self.config, self.draw)

    def _register(self, client: LogicalClient) -> None:
        self._by_client[client.session.client] = client
        self.places[client.session.client] = client.index

    def _begin(self, client: LogicalClient, intended_ns: int, now_ns: int) -> None:
        intent = self._final_reads.popleft() if self._final_reads else self.intents.next()
        client.intent = intent
        client.began_ns = now_ns
        session = client.session
        seq = client.seq = session.invoke(now_ns, intent.f, intent.key, intent.value, intent.expected)
        self.started += 1
        self.in_flight += 1
        due_ns = min(intended_ns, now_ns)
        self.record(Operation("invoke", now_ns, session.client, seq, intent.f, intent.key, _argument(intent), due_ns))
        if self.workload.malformed and self.draw() < self.workload.malformed:
            self.outbox.append((session.server, malformed_request(self.address, self.started, self.draw)))
        self._after_step(client, None, now_ns)

    def _after_step(self, client: LogicalClient, finished: Finished | None, now_ns: int) -> None:
        """Collect the session's messages. If its operation has finished, give the client its next one."""
        session = client.session
        if session.outbox:
            self.outbox.extend(session.outbox)
            session.outbox.clear()
        if finished is not None:
            self._complete(client, finished, now_ns)
            if self._final_reads:
                self._begin(client, now_ns, now_ns)
            elif (due_ns := self._backlog.take(now_ns, busy_ns=now_ns - client.began_ns)) is not None:
                self._begin(client, due_ns, now_ns)
            elif self._closed_loop and not self._limit_reached():
                self._begin(client, now_ns, now_ns)
            else:
                self._idle.append(client)
        elif session.deadline_ns is not None:
            heapq.heappush(self._deadlines, (session.deadline_ns, client.index))

    def _complete(self, client: LogicalClient, finished: Finished, now_ns: int) -> None:
        """Record the completion. ``Operation`` says what ``value``, ``applied`` and ``seen`` mean for each function."""
        intent = client.intent
        session = client.session
        assert intent is not None
        value = _argument(intent)
        applied = None
        seen = None
        if finished.type == "ok":
            client.ok_count += 1
            if intent.f == "read":
                value = finished.result
                self.intents.saw(intent.key, value)
            elif intent.f == "multi":
                value = finished.result
            elif intent.f == "cas":
                applied, seen = _cas_answer(finished.result)
                self.intents.saw(intent.key, intent.value if applied else seen)
            elif intent.f == LOCAL_READ:
                value, seen = finished.result
            elif intent.f == "append":
                seen = finished.result
            elif intent.f == "write":
                self.intents.saw(intent.key, intent.value)
        self.record(
            Operation(
                finished.type,
                now_ns,
                session.client,
                client.seq,
                intent.f,
                intent.key,
                value,
                node=finished.node,
                applied=applied,
                seen=seen,
                error=finished.error,
            )
        )
        client.intent = None
        self.in_flight -= 1
        if finished.type == "info":
            del self._by_client[session.client]
            client.session = self._new_session()
            self._register(client)


def _cas_answer(result: Any) -> tuple[Any, Any]:
    """(swapped, value found). A malformed result is recorded as it is, for the checkers to see."""
    if isinstance(result, list | tuple) and len(result) == 2:
        return tuple(result)
    return (None, result)


def _argument(intent: Intent) -> object:
    return [intent.expected, intent.value] if intent.f in ("cas", "multi") else intent.value
