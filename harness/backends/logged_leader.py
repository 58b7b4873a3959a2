"""Follow the leader of a system that has no ``leader()``, by the line that a new leader logs."""

from collections.abc import Callable

from harness.systems.system import System, defines_leader
from nemesis.plan import Plan
from nemesis.triggers.election_events import winner_events


class LoggedLeader:
    """The node that last logged its election leads until it goes down. A restart does not give it the role back."""

    def __init__(self, plan: Plan, system: System, incarnation_of: Callable[[int], int | None]) -> None:
        """``incarnation_of`` returns None for a node that is down."""
        self._events = {} if defines_leader(system) else winner_events(system.log_events)
        self._nodes = range(plan.cluster.nodes)
        self._incarnation_of = incarnation_of
        self._latest: tuple[int, int] | None = None
        """The node and its incarnation."""

    def observe(self, node: int, incarnation: int, event: str) -> bool:
        """Take one of the system's ``log_events``. Returns whether the node has become the leader."""
        is_election = event in self._events and node in self._nodes
        if not is_election or self._latest == (node, incarnation):
            return False
        self._latest = (node, incarnation)
        return True

    def current(self) -> int | None:
        if self._latest is None:
            return None
        node, incarnation = self._latest
        return node if self._incarnation_of(node) == incarnation else None
