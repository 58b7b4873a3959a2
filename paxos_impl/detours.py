"""Detours: messages travel through a third node while direct links give a proposer no quorum. Needs ``Config.adaptive``.

In a partial partition, a majority may be connected although no node has a working link in both directions to a quorum.

Rules
* A proposer whose rounds stay unanswered **asks for detours**, again and again until a direct probe succeeds.
* For half an election timeout after that, it and each node that got the request send each other the messages of
  elections and votes **twice**: directly, and through other nodes. Paxos tolerates duplicates.
* A message is relayed once, and keeps its sender and incarnation. Large ones are not copied, because a quorum that
  answers late may also be overloaded.
"""

from paxos_impl.agent import Agent
from paxos_impl.component import Component
from paxos_impl.context import Context
from paxos_impl.messages import (
    Accept,
    Accepted,
    AnyMessage,
    Detour,
    Heartbeat,
    HeartbeatReply,
    Nack,
    Prepare,
    PreVote,
    PreVoteReply,
    Promise,
    Relayed,
    value_bytes,
)

RELAYS_MAX = 3
COPIED_BYTES_MAX = 1 << 14
_COPIED = frozenset(
    {Detour, Heartbeat, HeartbeatReply, PreVote, PreVoteReply, Prepare, Promise, Accept, Accepted, Nack}
)


class Detours(Component):
    """There is one for each process. It adds its handlers to those of the process's ``agent``."""

    def __init__(self, context: Context, agent: Agent) -> None:
        super().__init__(context)
        self.agent = agent
        self.until_ns: dict[int, int] = {}
        """Peer -> when its detour ends."""
        agent.handlers |= {Detour: self.on_detour, Relayed: self.on_relayed}

    def ask(self, peers: list[int]) -> None:
        for peer in peers:
            self.begin(peer)
            self.send(peer, Detour())

    def on_detour(self, source: int, message: Detour) -> None:
        self.begin(source)

    def begin(self, peer: int) -> None:
        self.until_ns[peer] = self.context.now_ns + self.config.election_timeout_ns // 2
        self.context.gate.on_send = self.copy

    def copy(self, target: int, message: AnyMessage) -> None:
        """Called for every message while any detour is in use."""
        until_ns = self.until_ns.get(target)
        if until_ns is None:
            return
        if not 0 <= until_ns - self.context.now_ns <= self.config.election_timeout_ns:  # the clock may have jumped
            self._end(target)
        elif type(message) in _COPIED and _payload_bytes(message) <= COPIED_BYTES_MAX:
            relayed = Relayed(self.node, self.context.incarnation, target, message)
            for relay in self.relays_to(target):
                self.send(relay, relayed)

    def _end(self, peer: int) -> None:
        del self.until_ns[peer]
        if not self.until_ns:
            self.context.gate.on_send = None

    def relays_to(self, target: int) -> list[int]:
        """Every replica can relay, even if it is no member. With separate roles, the acceptors do."""
        nodes = self.config.proposers if self.config.collapsed else self.config.acceptors
        return [node for node in nodes if node not in (self.node, target)][:RELAYS_MAX]

    def on_relayed(self, source: int, message: Relayed) -> None:
        if message.target == self.node:
            self.agent.receive(message.source, message.incarnation, message.message)
        else:
            self.send(message.target, message)


def _payload_bytes(message: AnyMessage) -> int:
    if isinstance(message, Accept):
        return value_bytes(message.value)
    if isinstance(message, Promise):
        return sum(value_bytes(vote.value) for vote in message.votes)
    return 0
