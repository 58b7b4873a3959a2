"""What the event loop needs from a network. ``mailbox.py`` provides it on one machine."""

from collections.abc import Sequence
from typing import Protocol

from paxos_impl.messages import AnyMessage


class Network(Protocol):
    """One process's connection to all others. It may lose, delay and duplicate messages."""

    def send_all(self, outbox: Sequence[tuple[int, AnyMessage]]) -> None:
        """Send (target, message) pairs without waiting."""

    def receive_all(self, limit: int, timeout_ms: float | None = 0) -> list[bytes]:
        """About ``limit`` frames at most, waiting ``timeout_ms`` (None: forever) for the first.

        Raises EOFError if the network is gone.
        """
