"""Decides which operation a request belongs to.

A client announces each operation. The operation then travels with the bytes: a program works on it from their arrival
until it replies, and passes it on to the services that it calls meanwhile. Any other request is the background work of
its thread.

This is exact if a node has one operation at a time, or a thread for each. In an event loop, a request goes to the
operation whose arguments it carries, or else to the one that has last received something.
"""

import re
from collections import defaultdict
from dataclasses import dataclass

from harness.programs.virtual.kernel.machine import Machine
from harness.programs.virtual.kernel.tracee import Thread
from harness.programs.virtual.network.tcp import TcpSocket
from harness.programs.virtual.network.tcp_segments import CLOSED
from nemesis.triggers.request_steps import BACKGROUND, FIRST

MAX_POSITION = 12
"""The later requests of an unknown protocol share one step, so that a polling loop has finitely many."""
_WORD = re.compile(rb"\w{2,}")


def words_in(data: bytes) -> frozenset[bytes]:
    return frozenset(_WORD.findall(data))


@dataclass(eq=False)
class Operation:
    name: str
    key: str
    process: int
    seq: int
    """These two identify it in the history."""
    words: frozenset[bytes] = frozenset()
    """The words in the arguments of the operation."""
    has_ended: bool = False
    has_overlapped: bool = False
    """Its requests may then be those of a contention, or belong to the other operation."""


@dataclass(eq=False)
class Work:
    """The work of one program for one operation, or of one thread in the background."""

    operation: Operation | None
    thread: Thread | None = None
    """The last that has worked on it. None until the program reads the connection."""
    reader: Thread | None = None
    """The last that has read the connection."""
    previous: str = FIRST
    position: int = 0
    active_ns: int = 0
    awaits_reply: bool = False
    has_replied: bool = False
    is_disturbed: bool = False

    @property
    def origin(self) -> str:
        return self.operation.name if self.operation else BACKGROUND

    def next_position(self) -> int:
        self.position = min(self.position + 1, MAX_POSITION)
        return self.position


class Works:
    def __init__(self) -> None:
        self._announced: dict[Thread, Operation] = {}
        self._serving: dict[Machine, dict[TcpSocket, Work]] = defaultdict(dict)
        """Keyed by the accepted end of the connection that has brought the operation."""
        self.latest_key = ""
        self._background: dict[Thread, Work] = {}

    def begin(self, client: Thread, operation: Operation) -> None:
        self._announced[client] = operation
        self.latest_key = operation.key
        if len(self._announced) > 1:
            for running in self._announced.values():
                running.has_overlapped = True
        self._background = {thread: work for thread, work in self._background.items() if thread.alive}
        for work in self._background.values():  # a job's requests are counted from the operation that has caused it
            work.position = 0

    def end(self, client: Thread) -> None:
        if operation := self._announced.pop(client, None):
            operation.has_ended = True

    def do_operations_overlap(self) -> bool:
        return any(operation.has_overlapped for operation in self._announced.values())

    def operation_of(self, client: Thread) -> Operation | None:
        """An event loop or a client program sends for another thread, most likely for the latest."""
        return self._announced.get(client) or next(reversed(self._announced.values()), None)

    def arrives(self, accepted: TcpSocket, operation: Operation, reader: Thread | None) -> None:
        serving = self._still_served(accepted.machine)
        if accepted not in serving or serving[accepted].operation is not operation:
            serving[accepted] = Work(operation, reader, reader)
        serving[accepted].active_ns = accepted.machine.scheduler.now

    def is_read(self, accepted: TcpSocket, reader: Thread) -> None:
        if work := self._serving[accepted.machine].get(accepted):
            work.thread = work.reader = reader
            work.active_ns = accepted.machine.scheduler.now

    def replies(self, accepted: TcpSocket, data: bytes) -> None:
        """With TLS or HTTP/2, the bytes need not be the reply, so the work lasts until the client has its answer."""
        serving = self._serving[accepted.machine]
        if data.startswith(b"HTTP/1.1 100"):  # only a go-ahead
            return
        if data.startswith(b"HTTP/1."):
            serving.pop(accepted, None)
        elif accepted in serving:
            serving[accepted].has_replied = True

    def of(self, sender: Thread, data: bytes = b"") -> Work:
        """The work that a request of this thread belongs to."""
        program = sender.process.program
        served = self._still_served(sender.machine).values()
        begun = [work for work in served if work.thread and work.thread.process.program == program]
        possible = [work for work in begun if work.thread is sender] or [one for one in begun if not one.awaits_reply]
        if not possible:
            return self._background.setdefault(sender, Work(None))
        if data and len(begun) > 1:
            return _likeliest([work for work in begun if work.reader is sender] or begun, sender, data)
        return min(possible, key=lambda work: (work.has_replied, work.awaits_reply, -work.active_ns))

    def _still_served(self, machine: Machine) -> dict[TcpSocket, Work]:
        serving = self._serving[machine]
        for accepted, work in list(serving.items()):
            is_answered = work.has_replied and work.operation is not None and work.operation.has_ended
            if is_answered or accepted.state == CLOSED:
                del serving[accepted]
        return serving


def _likeliest(works: list[Work], sender: Thread, data: bytes) -> Work:
    """A thread that has sent for one operation may send for others too, as a driver's own event loop does."""

    def rank(work: Work) -> tuple[int, bool, bool, bool, int]:
        carried = sum(word in data for word in work.operation.words) if work.operation else 0
        has_other_sender = work.thread not in (sender, work.reader)
        return -carried, work.has_replied, work.awaits_reply, has_other_sender, -work.active_ns

    return min(works, key=rank)
