"""What a cluster can do while a given set of obstacles (``fault_reach.py``) is in its way."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import NamedTuple

from harness.record.fault_reach import CLIENTS, Effect, Obstacle

_NO_FAULTS = ("starting", "crashed", "stalled", "stalled long")
_NOBODY: frozenset[str] = frozenset()


class Quorum(NamedTuple):
    """At least ``size`` of ``nodes`` must take part."""

    nodes: frozenset[str]
    size: int


@dataclass(frozen=True)
class Conditions:
    names: Sequence[str]
    quorums: Sequence[Quorum]
    learners: frozenset[str]
    obstacles: frozenset[Obstacle]
    _can_serve_without: dict[frozenset[str], bool] = field(default_factory=dict)
    _can_lead: dict[str, bool] = field(default_factory=dict)
    _is_slowed: dict[str, bool] = field(default_factory=dict)
    _neighbours_of: dict[str, list[str]] = field(default_factory=dict)

    def having(self, effect: Effect) -> frozenset[str]:
        return self._nodes_by_effect.get(effect, _NOBODY)

    @cached_property
    def _nodes_by_effect(self) -> dict[Effect, frozenset[str]]:
        effects = {obstacle.effect for obstacle in self.obstacles}
        return {effect: frozenset([one.node for one in self.obstacles if one.effect == effect]) for effect in effects}

    @property
    def has_faults(self) -> bool:
        return any(obstacle.effect not in _NO_FAULTS for obstacle in self.obstacles)

    def can_serve(self, without: frozenset[str] = _NOBODY) -> bool:
        """Whether a majority can communicate, as ``majority.py`` defines it, even if the nodes ``without`` are down."""
        if without not in self._can_serve_without:
            self._can_serve_without[without] = self._has_majority(self._reach(self.having("down") | without))
        return self._can_serve_without[without]

    def _has_majority(self, reach: dict[str, set[str]]) -> bool:
        entries = [name for name in reach if not self._is_cut(CLIENTS, name)]
        exits = {name for name in reach if not self._is_cut(name, CLIENTS)}
        for name in {reached for entry in entries for reached in reach[entry]}:
            can_reply = any(reach[learner] & exits for learner in reach[name] & self.learners)
            if can_reply and self._has_quorums(other for other in reach[name] if name in reach[other]):
                return True
        return False

    def is_in_majority(self, node: str) -> bool:
        """Whether the node works, and exchanges messages with a quorum, directly or through other nodes."""
        reach = self._working_reach
        return node in reach and self._has_quorums(other for other in reach[node] if node in reach[other])

    def can_take_requests(self, node: str) -> bool:
        return self.is_in_majority(node) and not self._is_cut(CLIENTS, node) and not self._is_cut(node, CLIENTS)

    def hears(self, receiver: str, sender: str) -> bool:
        """Whether both nodes work, and messages get through, directly or through other nodes."""
        return receiver in self._working_reach.get(sender, ())

    def can_lead(self, node: str) -> bool:
        """Whether the node works, and has links in both directions to a quorum."""
        if node not in self._can_lead:
            self._can_lead[node] = node in self._working_reach and self._has_quorums(self._neighbours(node))
        return self._can_lead[node]

    def is_slowed(self, node: str) -> bool:
        """Whether faults slow the node down, or leave it no quorum of fast nodes on fast links."""
        if node not in self._is_slowed:
            self._is_slowed[node] = self.runs_slowly(node) or self._lacks_fast_quorum(node)
        return self._is_slowed[node]

    def _lacks_fast_quorum(self, node: str) -> bool:
        neighbours = self._neighbours(node)
        fast = [other for other in neighbours if not self.runs_slowly(other) and not self.is_link_slowed(node, other)]
        return self._has_quorums(neighbours) and not self._has_quorums(fast)

    def runs_slowly(self, node: str) -> bool:
        effects: tuple[Effect, ...] = ("slow disk", "throttled", "hogged")
        return any(node in self.having(effect) for effect in effects)

    def is_link_slowed(self, one: str, other: str) -> bool:
        return not self.obstacles.isdisjoint([Obstacle("slow link", one, other), Obstacle("slow link", other, one)])

    def _neighbours(self, node: str) -> list[str]:
        """The working nodes that have links in both directions to this node, including the node itself."""
        if node not in self._neighbours_of:
            reached = (other for other in self._working_reach if not self._is_cut(node, other))
            self._neighbours_of[node] = [other for other in reached if not self._is_cut(other, node)]
        return self._neighbours_of[node]

    def _is_cut(self, source: str, target: str) -> bool:
        return (source, target) in self._cut_links

    @cached_property
    def _cut_links(self) -> set[tuple[str, str]]:
        return {(one.node, one.receiver) for one in self.obstacles if one.effect == "cut"}

    def _has_quorums(self, group: Iterable[str]) -> bool:
        voting = set(group) - self.having("cannot vote")
        return all(len(voting & quorum.nodes) >= quorum.size for quorum in self.quorums)

    @cached_property
    def _working_reach(self) -> dict[str, set[str]]:
        return self._reach(self.having("down") | self.having("crashed") | self.having("starting"))

    def _reach(self, absent: frozenset[str]) -> dict[str, set[str]]:
        """For each node that is not absent, those that its messages can get to."""
        running = [name for name in self.names if name not in absent]
        receivers = {source: {target for target in running if not self._is_cut(source, target)} for source in running}
        reach = {}
        for start in running:
            found = {start}
            frontier = [start]
            while frontier:
                new = receivers[frontier.pop()] - found
                found |= new
                frontier += new
            reach[start] = found
        return reach
