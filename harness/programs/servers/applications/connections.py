"""Stops at a request or at its reply if a trigger waits for it, and lets a fault break or hold its connection.

The harness begins its fault while nothing runs, so the fault meets exactly that request.
"""

from collections import defaultdict, deque
from collections.abc import Iterator
from functools import lru_cache
from typing import NamedTuple

from harness.programs.servers.applications.protocols import RequestReader
from harness.programs.servers.applications.reader import UNREADABLE, Command
from harness.programs.servers.applications.subjects import Subjects
from harness.programs.servers.applications.tally import Tally
from harness.programs.servers.applications.work import Operation, Work, Works
from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.kernel.tracee import Thread
from harness.programs.virtual.network.links import Network
from harness.programs.virtual.network.tcp import TcpSocket
from harness.programs.virtual.network.tcp_segments import CLOSED, Segment
from harness.record.observations import ServiceRequest
from nemesis.backend_interface import Evidence
from nemesis.triggers.request_steps import RequestStep, is_request
from nemesis.triggers.single_call import AFTER
from nemesis.triggers.sites import BEFORE, moment_of

MAX_COMMANDS = 4
"""A pipeline is one request, and is named after its first commands."""


class Request(NamedTuple):
    serial: int
    step: RequestStep
    work: Work
    sock: TcpSocket
    program: str


class Requests:
    """The requests of all nodes."""

    def __init__(self, network: Network) -> None:
        self._network = network
        self._count = 0
        self.works = Works()
        self.subjects = Subjects(network.mask)
        self.tally = Tally()
        self.services: dict[str, set[str]] = defaultdict(set)
        """Node -> the nodes to which it has sent a request."""
        self.causes: dict[tuple[int, str], Request] = {}
        """A node and a watched event -> the request that caused it last."""

    def tap(self, sock: TcpSocket, is_accepted: bool) -> _End:
        return _ServerEnd(self, sock) if is_accepted else _ClientEnd(self, sock)

    def begin(self, sock: TcpSocket, thread: Thread, commands: list[Command], data: bytes) -> Request:
        work = self.works.of(thread, data)
        step = RequestStep(work.origin, work.previous, self._name(commands, work, sock.target))
        has_overlapped = work.operation.has_overlapped if work.operation else self.works.do_operations_overlap()
        self.tally.count(sock.machine.number, step, is_reaction=work.is_disturbed, has_overlapped=has_overlapped)
        work.previous = step.name
        work.thread = thread
        work.awaits_reply = True
        if work.operation is None:  # nothing marks the end of a job
            work.is_disturbed = False
        self._count += 1
        self.services[sock.machine.name].add(sock.target.name)
        if sock.machine.observer is not None:
            caller = (work.operation.process, work.operation.seq) if work.operation else None
            observation = ServiceRequest(self._count, step.name, sock.target.name, thread.tid, caller)
            sock.machine.observer.add(observation, thread)
        return Request(self._count, step, work, sock, thread.process.program)

    def _name(self, commands: list[Command], work: Work, service: Machine) -> str:
        if UNREADABLE in commands:
            return f"request {work.next_position()} to {service.role or 'localhost'}"
        names = dict.fromkeys(f"{verb} {self.subjects.masked(subject)}".strip() for verb, subject in commands)
        return ", ".join(list(names)[:MAX_COMMANDS])

    def report(self, request: Request, moment: str) -> bool:
        """Returns whether a trigger waits for the request at this moment."""
        scheduler = self._network.scheduler
        node = request.sock.machine.number
        events = [event for event, pattern in _patterns(scheduler.watched, moment) if pattern.covers(request.step)]
        for event in events:
            self.causes[node, event] = request
            scheduler.report(node, event)
        return bool(events)

    def call_at(self, node: int, event: str) -> Evidence:
        """Describe the request that has just caused the event. A job gets the key of the latest operation."""
        request = self.causes.get((node, event))
        if request is None:
            return {}
        key = request.work.operation.key if request.work.operation else self.works.latest_key
        return {"request": request.step.name, "serial": request.serial, "program": request.program, "key": key}

    def has_overlapped(self, node: int, event: str) -> bool:
        request = self.causes.get((node, event))
        operation = request.work.operation if request else None
        return operation is not None and operation.has_overlapped

    def inject(self, machine: Machine, kind: str, event: str) -> Iterator[Evidence]:
        """The faults ``reset`` and ``hold`` at a request. The generator works as those of ``tracer/faults.py`` do."""
        request = self.causes.get((machine.number, event))
        if request is None:
            return
        sock = request.sock
        evidence = {"connection": f"port {sock.local_port} to {sock.target.name}"}
        if kind == "reset":
            request.work.is_disturbed = True
            request.work.awaits_reply = False
            sock.abort()
            yield evidence
            return
        receiver = sock.peer if moment_of(event) else sock
        if receiver is not None and isinstance(end := receiver.tap, _End):
            end.holds += 1
            yield evidence
            end.release()

    def end_connections_to(self, machine: Machine) -> None:
        """A trusted service notices that a client has lost power. Otherwise it would keep that client's locks."""
        for sock in list(self._network.sockets):
            if (
                isinstance(sock, TcpSocket)
                and sock.target is machine is not sock.machine
                and sock.machine.trust.trusted
            ):
                sock.abort()


@lru_cache(maxsize=64)
def _patterns(watched: frozenset[str], moment: str) -> list[tuple[str, RequestStep]]:
    events = (event for event in sorted(watched) if is_request(event) and moment_of(event) == moment)
    return [(event, RequestStep.parse(event)) for event in events]


class _End:
    """Implements ``network.taps.Tap``. Arriving segments wait while there are ``holds``."""

    def __init__(self, requests: Requests, sock: TcpSocket) -> None:
        self._requests = requests
        self._socket = sock
        self._waiting: deque[Segment] = deque()
        self.holds = 0

    def before_send(self, thread: Thread, data: bytes) -> bool:
        return False

    def on_sent(self, thread: Thread, data: bytes) -> None:
        raise NotImplementedError

    def on_read(self, thread: Thread) -> None:
        pass

    def on_arrival(self, segment: Segment) -> None:
        self._waiting.append(segment)
        self._pass_on()

    def release(self) -> None:
        self.holds -= 1
        self._pass_on()

    def _pass_on(self) -> None:
        while self._waiting and not self.holds and self._socket.state != CLOSED:
            segment = self._waiting.popleft()
            if isinstance(segment, bytes):
                self._on_data()
            self._socket.receive(segment)

    def _on_data(self) -> None:
        raise NotImplementedError


class _ServerEnd(_End):
    _reader: Thread | None = None

    def on_sent(self, thread: Thread, data: bytes) -> None:
        self._requests.works.replies(self._socket, data)

    def on_read(self, thread: Thread) -> None:
        self._reader = thread
        self._requests.works.is_read(self._socket, thread)

    def _on_data(self) -> None:
        caller = self._socket.peer.tap if self._socket.peer else None
        if isinstance(caller, _ClientEnd) and caller.operation:
            self._requests.works.arrives(self._socket, caller.operation, self._reader)


class _ClientEnd(_End):
    def __init__(self, requests: Requests, sock: TcpSocket) -> None:
        super().__init__(requests, sock)
        self.operation: Operation | None = None
        """The one for which it has last sent something."""
        self._reader = RequestReader()
        self._are_replies: deque[bool] = deque()
        """For each waiting segment with data."""
        self._unsent_bytes = 0
        """The reader has seen these, and the program will offer them again."""
        self._unanswered: list[Request] = []

    def before_send(self, thread: Thread, data: bytes) -> bool:
        new = data[self._unsent_bytes :]
        if not new or not self._has_steps(thread):
            return False
        self._unsent_bytes = len(data)
        commands = self._reader.feed(new)
        if not commands or (UNREADABLE in commands and self._continues_request(thread)):
            return False
        self._unanswered.append(self._requests.begin(self._socket, thread, commands, new))
        return self._requests.report(self._unanswered[-1], BEFORE)

    def _has_steps(self, thread: Thread) -> bool:
        """The peers of one role are one service."""
        source, target = self._socket.machine, self._socket.target
        if not source.is_node or thread.process.program in source.trust.trusted or thread.process.from_hook:
            return False
        return target.is_node and (bool(target.trust.trusted) or target.role != source.role)

    def _continues_request(self, thread: Thread) -> bool:
        """In an unknown protocol, a request is all that one piece of work sends before it gets a reply."""
        return bool(self._unanswered) and self._unanswered[-1].work is self._requests.works.of(thread)

    def on_sent(self, thread: Thread, data: bytes) -> None:
        self._unsent_bytes = max(0, self._unsent_bytes - len(data))
        works = self._requests.works
        if not thread.machine.is_node:
            self.operation = works.operation_of(thread)
        elif self._unanswered:
            self.operation = self._unanswered[-1].work.operation
        else:
            self.operation = works.of(thread).operation

    def on_arrival(self, segment: Segment) -> None:
        if isinstance(segment, bytes):
            self._are_replies.append(self._is_reply(segment))
        if isinstance(segment, bytes) and self._are_replies[-1] and not self._waiting:
            awaited = [request for request in self._unanswered if self._requests.report(request, AFTER)]
            if awaited:  # the harness acts before the next timer
                scheduler = self._socket.machine.scheduler
                self.holds += 1
                scheduler.at(scheduler.now, self.release)
        super().on_arrival(segment)

    def _is_reply(self, data: bytes) -> bool:
        """A TLS server may send session tickets before it has read the request."""
        if self._reader.is_encrypted and len(self._unanswered) == 1:
            return self._socket.has_peer_read_all()
        return self._reader.is_reply(data)

    def _on_data(self) -> None:
        machine = self._socket.machine
        for request in self._unanswered:
            request.work.awaits_reply = False
            request.work.active_ns = machine.scheduler.now
        if self._are_replies.popleft():
            self._unanswered.clear()
