"""The send barrier (``Gate``): a message is sent only when the log records that it relies on are durable.

**Durability rule.** A message waits for all records that this agent has appended so far, even while handling earlier
events. That includes messages to itself, and answers repeated from memory. One sync releases all waiting messages
(group commit).

**Exemption.** A leader's Accept may be sent before the leader's own vote is durable. Phase 2a promises nothing about
the sender's disk: the ballot was durable before the Prepare was sent, and the leader's vote counts only through an
Accepted to itself, which waits like any other message. (Paxos Made Simple, section 2.3; Paxos Made Live, section 4.1.)
A Pace need not wait either. It only says that the leader is slow, which is most urgent when its disk is the reason.
"""

from collections import deque
from collections.abc import Callable

from paxos_impl.messages import FIRST_CLIENT_ADDRESS, Accept, AnyMessage, Pace
from paxos_impl.storage.log import Log


class Gate:
    """An agent's outgoing messages, in order. ``outbox`` is ready to be sent; ``loopback`` is for the agent itself."""

    def __init__(self, node: int, log: Log) -> None:
        self.node = node
        self.log = log
        self.outbox: list[tuple[int, AnyMessage]] = []
        self.loopback: deque[AnyMessage] = deque()
        self.held: deque[tuple[int, int, AnyMessage]] = deque()
        """(log offset that must be durable first, target, message), in order of offset."""
        self.admits: Callable[[int, AnyMessage], bool] | None = None
        """While this is set, it can drop a message, as the network can."""
        self.on_send: Callable[[int, AnyMessage], None] | None = None
        """While this is set, it gets each message, and can send copies."""

    def send(self, target: int, message: AnyMessage) -> None:
        if self.admits is not None and not self.admits(target, message):
            return
        log = self.log
        if log.end > log.durable and not self.may_leave(message, log.end):
            self.held.append((log.end, target, message))
        elif target == self.node:
            self.loopback.append(message)
        else:
            self.outbox.append((target, message))
        if self.on_send is not None:
            self.on_send(target, message)

    def may_leave(self, message: AnyMessage, offset: int) -> bool:
        """A message may be sent once the log is durable up to ``offset``, where its records end.

        An Accept or a Pace need not wait.
        """
        return offset <= self.durable_offset() or type(message) in (Accept, Pace)

    def durable_offset(self) -> int:
        """The log is synced up to here."""
        return self.log.durable

    def withdraw_answers(self) -> None:
        """Drop the replies to clients that have not been sent yet.

        They come from a state that may be damaged.
        """
        self.outbox = [(target, message) for target, message in self.outbox if target < FIRST_CLIENT_ADDRESS]
        self.held = deque(
            (offset, target, message) for offset, target, message in self.held if target < FIRST_CLIENT_ADDRESS
        )

    def release_durable(self) -> None:
        """A sync has finished: release the messages that waited for it."""
        durable = self.durable_offset()
        held = self.held
        while held:
            offset, target, message = held[0]
            if offset > durable:
                break
            held.popleft()
            self._release(target, message)

    def _release(self, target: int, message: AnyMessage) -> None:
        if target == self.node:
            self.loopback.append(message)
        else:
            self.outbox.append((target, message))
