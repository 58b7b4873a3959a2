"""What the event loop and the client need from a network, and the network of one machine. ``tcp/`` has the other."""

import secrets
from collections.abc import Callable, Sequence
from typing import Protocol

from paxos_impl.ipc.frames import decode_control
from paxos_impl.messages import FIRST_CLIENT_ADDRESS, MALFORMED, AnyMessage, Reply
from paxos_impl.process.mailbox import UNREADABLE, Mailbox, decode_frame, decode_readable, is_control, is_from_client

FRAMES_AT_ONCE = 512
_CLIENT_ADDRESSES = (1 << 31) - FIRST_CLIENT_ADDRESS

Delivery = tuple[int, int, Sequence[AnyMessage]]
"""(sender, its incarnation, messages)."""


class StopRequested(Exception):
    """The supervisor has told this agent to stop."""


class Network(Protocol):
    """One process's connection to all others. It may lose, delay and duplicate messages."""

    def send_all(self, outbox: Sequence[tuple[int, AnyMessage]]) -> None:
        """Send (target, message) pairs without waiting."""

    def receive(self, timeout_ms: float | None) -> list[Delivery]:
        """Wait ``timeout_ms`` at most (None: forever), and return what has arrived.

        Agents' messages come before clients', because a busy machine may have a large backlog. Raises EOFError if the
        network is gone, and StopRequested.
        """


class ClientNetwork(Network, Protocol):
    """A client's network. It never duplicates a request."""

    address: int
    """The client's own address."""
    servers: tuple[int, ...]
    """It grows when the network learns of more."""

    def trouble(self) -> str:
        """What may explain a timeout; empty if nothing is known."""

    def descriptors(self) -> dict[int, bool]:
        """The descriptors that ``receive`` would wait for, and whether each has unsent data."""

    def send_last(self, outbox: Sequence[tuple[int, AnyMessage]]) -> None:
        """Send what can be sent at once, before ``close``. This is safe after another method was interrupted."""

    def close(self) -> None:
        """Close this process's descriptors, without sending anything."""


def random_client_address() -> int:
    return FIRST_CLIENT_ADDRESS + secrets.randbelow(_CLIENT_ADDRESSES)


class QueueNetwork:
    """A ``Network`` on a mailbox. It refuses an undecodable request, and drops any other undecodable message.

    ``on_unreadable`` is called with the sender of such a message, and the problem.
    """

    def __init__(self, mailbox: Mailbox, on_unreadable: Callable[[int, str], None] = lambda *_: None) -> None:
        self._mailbox = mailbox
        self._on_unreadable = on_unreadable

    def send_all(self, outbox: Sequence[tuple[int, AnyMessage]]) -> None:
        self._mailbox.send_all(outbox)

    def receive(self, timeout_ms: float | None) -> list[Delivery]:
        frames = self._mailbox.receive_all(FRAMES_AT_ONCE, timeout_ms)
        if len(frames) > 1:
            frames.sort(key=is_from_client)
        deliveries: list[Delivery] = []
        for frame in frames:
            if is_control(frame):
                if decode_control(frame)[0] == "stop":
                    raise StopRequested
                continue
            try:
                deliveries.append(decode_frame(frame))
            except UNREADABLE:
                deliveries.append(self._decode_damaged(frame))
        return deliveries

    def _decode_damaged(self, frame: bytes) -> Delivery:
        source, incarnation, messages, unreadable = decode_readable(frame)
        for problem, asked_for in unreadable:
            self._on_unreadable(source, problem)
            if asked_for is not None and source >= FIRST_CLIENT_ADDRESS:
                reply = Reply(*asked_for, MALFORMED, f"cannot be read: {problem}", self._mailbox.address)
                self.send_all([(source, reply)])
        return source, incarnation, messages


class QueueClientNetwork(QueueNetwork):
    """Implements ``ClientNetwork``."""

    def __init__(self, mailbox: Mailbox, servers: tuple[int, ...], trouble: Callable[[], str]) -> None:
        super().__init__(mailbox)
        self.address = mailbox.address
        self.servers = servers
        self.trouble = trouble

    def descriptors(self) -> dict[int, bool]:
        return {self._mailbox.queue.fileno(): self._mailbox.has_unsent()}

    def send_last(self, outbox: Sequence[tuple[int, AnyMessage]]) -> None:
        self.send_all(outbox)

    def close(self) -> None:
        self._mailbox.queue.close()
