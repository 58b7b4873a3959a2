"""Detours: messages travel through a third node while direct links give a proposer no quorum.

In a partial partition, a majority may be connected although no node has a working link in both directions to a quorum.

Rules
* A proposer that hears no quorum **tests its links** to the silent nodes, less and less often. The test and its answer
  travel both directly and through other nodes. ``round_trips.py`` says when a quorum is silent.
* **Copies need proof.** A node asks for them only if a test has arrived through a relay, but not directly. So a dead
  node, a paused node and a slow link cause none.
* For an election timeout after that, the messages of elections and votes also travel through that **one relay**. Paxos
  tolerates duplicates. The next test renews the detour, and one that arrives directly ends it.
* A message is relayed once, and keeps its sender and incarnation. Large ones are not copied.
"""

from collections.abc import Collection
from itertools import count
from typing import NamedTuple

from paxos_impl.messages import (
    NO_NODE,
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
from paxos_impl.timing.backoff import Backoff
from paxos_impl.timing.mechanism import Mechanism
from paxos_impl.timing.views import AgentView, ProcessView

RELAYS_PER_TEST = 2
COPIED_BYTES_MAX = 1 << 14
_COPIED = frozenset({Heartbeat, HeartbeatReply, PreVote, PreVoteReply, Prepare, Promise, Accept, Accepted, Nack})


class _Route(NamedTuple):
    asked_ns: int
    relay: int


class Detours(Mechanism):
    """There is one for each process. It adds its handlers to those of the process's ``agent``."""

    def __init__(self, context: ProcessView, agent: AgentView) -> None:
        super().__init__(context)
        self.agent = agent
        self.routes: dict[int, _Route] = {}
        """The detour to each peer that has asked for one."""
        self.heard_through: dict[int, int] = {}
        """Peer -> the relay that delivered its latest test, if that did not arrive directly."""
        self.direct_ns: dict[int, int] = {}
        """Peer -> when one of its tests last arrived directly."""
        self.direct_test: dict[int, tuple[int, int]] = {}
        """Peer -> the incarnation and the number of that test. On slow links, its relayed copies come much later."""
        self.numbers = count()
        self.answered_ns: dict[int, int] = {}
        timeout_ns = self.config.election_timeout_ns
        self.tests = Backoff(timeout_ns // 2, 2 * timeout_ns)
        self.is_helping = False
        """Whether the answers to this node's latest test have shown that a detour is needed, and works."""
        agent.handlers |= {Detour: self.on_detour, Relayed: self.on_relayed}

    # -- finding a detour ---------------------------------------------------------------------------------------------

    def ask(self, silent: Collection[int], heard: Collection[int]) -> bool:
        """Test the links to the silent peers, if it is time to. Returns whether it was."""
        now_ns = self.context.now_ns
        if self.is_helping:
            self.tests.shorten()
        if not self.tests.is_due(now_ns):
            return False
        if not self._is_within(2 * self.tests.longest_ns, self.tests.attempted_ns):
            self.tests.reset()  # this is another outage
            self.heard_through = {}
        self.tests.note_attempt(now_ns)
        self.is_helping = False
        reachable = {*heard, *self.heard_through}
        for peer in silent:
            relays = [node for node in self.relays_to(peer) if node in reachable]
            self._send_test(peer, Detour(self.heard_through.pop(peer, NO_NODE), number=next(self.numbers)), relays)
        return True

    def on_detour(self, source: int, message: Detour) -> None:
        self.direct_test[source] = (self.agent.incarnations[source], message.number)
        self._on_test(source, message, through=NO_NODE)

    def _on_test(self, source: int, message: Detour, through: int) -> None:
        now_ns = self.context.now_ns
        if message.relay != NO_NODE:
            self.routes[source] = _Route(now_ns, message.relay)
            self.context.gate.on_send = self.copy
        elif message.is_answer and source in self.routes:
            self._end(source)
        is_new = not message.is_answer and not self._is_within(self.config.heartbeat_ns, self.answered_ns.get(source))
        if is_new:
            self.answered_ns[source] = now_ns
            self.heard_through.pop(source, None)
        has_changed = self._note_path(source, through)
        if is_new or has_changed:
            answer = Detour(self.heard_through.get(source, NO_NODE), is_answer=True, number=next(self.numbers))
            self._send_test(source, answer, self.relays_to(source))
        if source in self.heard_through or message.relay != NO_NODE:
            self.is_helping = True

    def _note_path(self, peer: int, through: int) -> bool:
        """Returns whether this changes the copies that this node wants."""
        if through == NO_NODE:
            self.direct_ns[peer] = self.context.now_ns
            return self.heard_through.pop(peer, None) is not None
        if peer in self.heard_through or self._is_within(self.config.election_timeout_ns, self.direct_ns.get(peer)):
            return False
        self.heard_through[peer] = through
        return True

    def _send_test(self, peer: int, message: Detour, relays: list[int]) -> None:
        """Send it directly, and through the relay in use, or else through a few random ones."""
        self.send(peer, message)
        route = self.routes.get(peer)
        if route is not None and self._is_within(self.config.election_timeout_ns, route.asked_ns):
            self._relay(peer, message, route.relay)
            return
        # Most links work in both directions, so a relay that delivers the peer's messages comes first.
        relays = sorted(relays, key=lambda relay: (relay != message.relay, self.context.draw()))
        for relay in relays[:RELAYS_PER_TEST]:
            self._relay(peer, message, relay)

    def _is_within(self, length_ns: int, since_ns: int | None) -> bool:
        return since_ns is not None and 0 <= self.context.now_ns - since_ns <= length_ns  # the clock may be set back

    # -- using it -----------------------------------------------------------------------------------------------------

    def copy(self, target: int, message: AnyMessage) -> None:
        """Called for every message while any detour is in use."""
        route = self.routes.get(target)
        if route is None:
            return
        if not self._is_within(self.config.election_timeout_ns, route.asked_ns):
            self._end(target)
        elif type(message) in _COPIED and _payload_bytes(message) <= COPIED_BYTES_MAX:
            self._relay(target, message, route.relay)

    def _relay(self, target: int, message: AnyMessage, relay: int) -> None:
        self.send(relay, Relayed(self.node, self.context.incarnation, target, message))

    def _end(self, peer: int) -> None:
        del self.routes[peer]
        if not self.routes:
            self.context.gate.on_send = None

    def relays_to(self, target: int) -> list[int]:
        """Every replica can relay, even if it is no member. With separate roles, the acceptors do."""
        nodes = self.config.proposers if self.config.collapsed else self.config.acceptors
        return [node for node in nodes if node not in (self.node, target)]

    def on_relayed(self, source: int, message: Relayed) -> None:
        if message.target != self.node:
            self.send(message.target, message)
        elif isinstance(message.message, Detour):
            if (message.incarnation, message.message.number) > self.direct_test.get(message.source, (0, -1)):
                self._on_test(message.source, message.message, through=source)
        else:
            self.agent.receive(message.source, message.incarnation, message.message)


def _payload_bytes(message: AnyMessage) -> int:
    if isinstance(message, Accept):
        return value_bytes(message.value)
    if isinstance(message, Promise):
        return sum(value_bytes(vote.value) for vote in message.votes)
    return 0
