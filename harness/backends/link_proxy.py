"""Shared code for the proxy processes that carry a system's messages.

They also apply link faults and take commands from the harness.

Depending on the proxy, a message is an IP packet (boxes), a line of JSON (Maelstrom), or a frame (the built-in Paxos).
A command is ``[name, request id, arguments…]``, and its reply is ``["answer", request id, result]``.
"""

import heapq
import queue
import time
from collections import deque
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from typing import Any

import msgspec

from harness.backends.observers.links import ObservedLinks
from nemesis.backend_interface import Evidence, LinkRule
from paxos_impl.ipc.frames import CONTROL_ADDRESS, HEAD, decode_control, encode_frames
from paxos_impl.ipc.seq_queue import SeqQueue

SWITCHBOARD_ADDRESS = 0xFFFF_FFFE
"""The proxy's own address in frames (``ipc/frames.py``)."""
_NO_INCARNATION = 0
"""The harness and the proxy never restart."""
ANSWER_S = 30.0


class LinkProxy[Message]:
    """The active link faults, and the messages that they delay.

    ``commands`` maps additional commands to their handlers. A proxy with its own queue of delayed messages passes
    ``queued``, which returns their number.
    """

    def __init__(
        self, seed: int, commands: Mapping[str, Callable[..., Evidence | None]], queued: Callable[[], int] | None = None
    ) -> None:
        self.links = ObservedLinks(seed, queued or (lambda: len(self.delayed)))
        self.delayed: list[tuple[int, int, Message]] = []
        """A heap of (due time, serial number, message)."""
        self._number = 0
        self._handlers = {
            "add_links": lambda rules: self.links.add(msgspec.convert(rules, list[LinkRule])),
            "remove_links": self.links.remove,
            "links_so_far": self.links.so_far,
            **commands,
        }

    def execute(self, word: str, *arguments: Any) -> Evidence:
        if word not in self._handlers:
            return {"error": f"unknown command {word!r}"}
        return self._handlers[word](*arguments) or {}

    def delay(self, message: Message, until_ns: int) -> None:
        self._number += 1
        heapq.heappush(self.delayed, (until_ns, self._number, message))

    def timeout_s(self) -> float:
        """Return the time until the next message is due, in the form that ``epoll.poll`` takes."""
        if not self.delayed:
            return -1
        return max(0.0, self._until_next_ns() / 1e9)

    def due(self) -> Iterator[Message]:
        while self.delayed and self._until_next_ns() <= 0:
            _, _, message = heapq.heappop(self.delayed)
            yield message

    def _until_next_ns(self) -> int:
        due_ns, _, _ = self.delayed[0]
        return due_ns - time.monotonic_ns()


def answer_frames(number: int, result: Evidence) -> list[bytes]:
    return encode_frames(SWITCHBOARD_ADDRESS, _NO_INCARNATION, (CONTROL_ADDRESS,), ("answer", number, result))


class ProxyConnection:
    """The harness's connection to the proxy.

    It sends commands to the proxy, nodes and clients, and receives their reports.
    """

    def __init__(self, queue_: SeqQueue) -> None:
        self.queue = queue_
        self._number = 0
        self.pending: deque[tuple[int, int, list[Any]]] = deque()
        """The (source, incarnation, content) of each report that has not been handled."""

    def order(self, target: int, *content: Any) -> None:
        """Send a command to the process at the address ``target``, without waiting for a reply."""
        for frame in encode_frames(CONTROL_ADDRESS, _NO_INCARNATION, (target,), content):
            self.queue.put(frame, timeout=ANSWER_S)

    def call(self, word: str, *arguments: Any, timeout_s: float = ANSWER_S) -> Any:
        """Send a command to the proxy, and return its reply. Raises TimeoutError or EOFError."""
        self._number += 1
        self.order(SWITCHBOARD_ADDRESS, word, self._number, *arguments)
        until = time.monotonic() + timeout_s
        while True:
            try:
                frame = self.queue.get(timeout=max(0.0, until - time.monotonic()))
            except queue.Empty:
                raise TimeoutError(f"the message proxy did not answer {word!r} within {timeout_s:g} s") from None
            source, content = self._receive(frame)
            if source == SWITCHBOARD_ADDRESS:
                _, request_id, result = content
                if request_id == self._number:  # otherwise it answers a call that has timed out
                    return result

    def listen(self) -> None:
        """Move all pending reports to ``pending``. Raises EOFError if the proxy is gone."""
        with suppress(queue.Empty):
            while True:
                self._receive(self.queue.get_nowait())

    def _receive(self, frame: bytes) -> tuple[int, list[Any]]:
        """Return a frame's source and content. Unless it is the proxy's answer, also add it to ``pending``."""
        source, incarnation, *_ = HEAD.unpack_from(frame)
        content = decode_control(frame)
        if source != SWITCHBOARD_ADDRESS:
            self.pending.append((source, incarnation, content))
        return source, content
