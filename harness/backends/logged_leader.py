"""Follow the leader of a system that has no ``leader()``, by the line that a new leader logs and by the votes."""

from collections import Counter, deque
from collections.abc import Callable

from harness.systems.system import System, defines_leader
from nemesis.plan import Plan
from nemesis.targets import depends_on_leader
from nemesis.triggers.election_events import winner_events
from nemesis.triggers.printed_steps import ACCEPTED, PrintedStep

RECENT_VOTES = 9


class LoggedLeader:
    """The node that last logged its election leads until it goes down. A restart does not give it the role back.

    A beaten candidate may log last. So later votes outrank the line: the node whose messages they answer leads.
    """

    def __init__(self, plan: Plan, system: System, incarnation_of: Callable[[int], int | None]) -> None:
        """``incarnation_of`` returns None for a node that is down."""
        self._events = {} if defines_leader(system) else winner_events(system.log_events)
        self._nodes = range(plan.cluster.nodes)
        self._incarnation_of = incarnation_of
        self._latest: tuple[int, int] | None = None
        """The node and its incarnation."""
        self._votes: deque[tuple[int, int | None]] = deque(maxlen=RECENT_VOTES)
        """For each vote since then, the node that has asked for it, and its incarnation."""
        aims_at_leader = any(depends_on_leader(fault.target, it=None) for fault in plan.faults)
        self.needs_votes = bool(system.accepted) and aims_at_leader and len(self._nodes) > 1
        self.needs_votes &= plan.storm is None and not defines_leader(system)

    def observe(self, node: int, incarnation: int, event: str) -> bool:
        """Take one of the system's ``log_events``. Returns whether the node has become the leader."""
        is_election = event in self._events and node in self._nodes
        if not is_election or self._latest == (node, incarnation):
            return False
        self._latest = (node, incarnation)
        self._votes.clear()
        return True

    def observe_step(self, step: PrintedStep) -> None:
        if self.needs_votes and step.kind == ACCEPTED and step.senders and step.senders[0].node in self._nodes:
            sender = step.senders[0].node
            self._votes.append((sender, self._incarnation_of(sender)))

    def current(self) -> int | None:
        leader = self._vote_getter() or self._latest
        if leader is None:
            return None
        node, incarnation = leader
        return node if incarnation is not None and self._incarnation_of(node) == incarnation else None

    def _vote_getter(self) -> tuple[int, int | None] | None:
        """A leader's own vote may follow any message, so it takes a majority of the votes."""
        counts = Counter(self._votes)
        return next((sender for sender, votes in counts.items() if 2 * votes > len(self._votes)), None)
