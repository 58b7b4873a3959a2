"""Link: an operator's connection to one node, with one request at a time."""

import time
from abc import ABC, abstractmethod
from collections.abc import Iterable
from typing import Any

from paxos_impl.library.admin.desk import INQUIRY
from paxos_impl.messages import CLIENT_SERIAL_BITS, AnyMessage, ChangeMembers, Command, MembersReply, Reply, Request
from paxos_impl.process.network import ClientNetwork

ANSWER_S = 2.0
"""How long a node may take to answer."""


class Link(ABC):
    """An operator's connection to one node. ``until_s`` is on the monotonic clock.

    Its methods raise OSError, after which it must not be used again.
    """

    def __init__(self, own_address: int, until_s: float) -> None:
        self._client = own_address << CLIENT_SERIAL_BITS
        self._until_s = until_s

    def ask(self, topic: str, value: Any = None) -> Reply:
        reply = self._exchange(Request(Command(self._client, 1, 0, INQUIRY, topic, value)))
        if not isinstance(reply, Reply):
            raise ConnectionError("it has answered another request")
        return reply

    def ask_for_change(self, add: int, remove: int, of: int) -> MembersReply:
        reply = self._exchange(ChangeMembers(self._client, 1, add, remove, of))
        if not isinstance(reply, MembersReply):
            raise ConnectionError("it has answered another request")
        return reply

    def extend(self) -> None:
        """Give the next request its full time, because the task makes progress."""
        self._until_s = time.monotonic() + ANSWER_S

    def _exchange(self, request: AnyMessage) -> AnyMessage:
        self._send(request)
        for left_s in self._waits():
            for reply in self._receive(left_s):
                return reply
        raise TimeoutError("no answer")

    def _waits(self) -> Iterable[float]:
        """Yields the time that is left for an answer, while there is some."""
        until_s = min(self._until_s, time.monotonic() + ANSWER_S)
        while (left_s := until_s - time.monotonic()) > 0:
            yield left_s

    @abstractmethod
    def _send(self, request: AnyMessage) -> None: ...

    @abstractmethod
    def _receive(self, timeout_s: float) -> list[AnyMessage]: ...

    @abstractmethod
    def close(self) -> None: ...


class QueueLink(Link):
    """A link to an agent of a ``Cluster``."""

    def __init__(self, network: ClientNetwork, node: int, until_s: float) -> None:
        super().__init__(network.address, until_s)
        self._network = network
        self._node = node

    def _exchange(self, request: AnyMessage) -> AnyMessage:
        try:
            return super()._exchange(request)
        except EOFError:
            raise ConnectionError("the cluster is closed") from None

    def _send(self, request: AnyMessage) -> None:
        self._network.send_all([(self._node, request)])

    def _receive(self, timeout_s: float) -> list[AnyMessage]:
        deliveries = self._network.receive(timeout_s * 1000)
        return [message for _, _, messages in deliveries for message in messages]

    def close(self) -> None:
        self._network.close()
