"""Everything that the generation of an episode may read: the cluster, the enabled fault kinds and the knowledge.

``episode.py`` defines an episode and its parts, and ``parts.py`` their traits.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, replace
from typing import Any

from nemesis.aliases import LEADER, follower_aliases
from nemesis.draws import weighted
from nemesis.storm.dice import Dice
from nemesis.storm.kinds import ACTION, CRASHES
from nemesis.storm.knowledge import Knowledge
from nemesis.storm.memory import LINES_KNOWN
from nemesis.storm.offer import Offer
from nemesis.storm.parts import Part
from nemesis.storm.tuning import HIGH_COST, MARGINAL, MINOR, NORMAL, SMALLEST_CLUSTER, SOMETIMES, VERY_HIGH_COST
from nemesis.triggers import FAILOVER


class Cluster:
    """The nodes, by their aliases. ``members`` are in the cluster, and an operator has taken out the ``removed`` ones.

    Five members are ``@leader``, two ``up_to_date`` followers, and a ``minority`` of two that an episode may let lag.
    """

    def __init__(self, size: int, removed: Collection[str] = ()) -> None:
        all_followers = follower_aliases(size)
        self.followers = [node for node in all_followers if node not in removed]
        self.removed = [node for node in all_followers if node not in self.followers]
        self.members = [LEADER, *self.followers]
        self.nodes = [*self.members, *self.removed]
        minority_size = max(1, len(self.followers) // 2)
        self.minority = self.followers[-minority_size:]
        """As many followers as can fail without losing the quorum."""
        self.up_to_date = self.followers[:-minority_size]
        self.follower = next(iter(self.followers), LEADER)
        """One follower, outside the minority if possible."""

    @property
    def has_shrunk_too_far(self) -> bool:
        """Whether removals have left too few members to tolerate a failure."""
        return bool(self.removed) and len(self.members) < SMALLEST_CLUSTER

    def peers_of(self, node: str) -> list[str]:
        return [member for member in self.members if member != node]


@dataclass(frozen=True)
class Scene:
    offer: Offer
    kinds: Mapping[str, float]
    """The enabled fault kinds, with their weights."""
    cluster: Cluster
    knowledge: Knowledge
    dice: Dice
    traits: frozenset[str] = frozenset()
    """The traits of the episode's parts."""
    stimulus: str = ""
    """The key under which the episode's sites and choices are remembered."""
    replaceable: str = ""
    """A follower that may now lose its disk and be replaced, if there is one."""

    def having(self, *traits: str) -> "Scene":
        return replace(self, traits=self.traits.union(traits))

    def has(self, *kinds: str) -> bool:
        return not self.kinds.keys().isdisjoint(kinds)

    def choose(self, decision: str, weights: Mapping[str, float]) -> str:
        """The option that has been tried least with this stimulus, relative to its weight."""
        return self.knowledge.choose(f"{decision} in {self.stimulus}", weights, self.dice.draw)

    def take_turns(self, decision: str, weights: Mapping[str, float]) -> str:
        """Like ``choose``, but first each option once, in the given order. A short campaign gets only to the first ones."""
        untried = [option for option, weight in weights.items() if weight and not self.times_chosen(decision, option)]
        return self.choose(decision, {untried[0]: NORMAL} if untried else weights)

    def times_chosen(self, decision: str, option: str) -> int:
        return self.knowledge.times_chosen(f"{decision} in {self.stimulus}", option)

    def weights(self, parts: Mapping[str, Part[Any]]) -> dict[str, float]:
        """The parts that are possible here, weighted by their affinities."""
        weights = {}
        enabled = frozenset(self.kinds)
        size = len(self.cluster.members)
        for name, part in parts.items():
            has_kinds = (not part.needs or not enabled.isdisjoint(part.needs)) and enabled.issuperset(part.needs_all)
            if size >= part.min_nodes and has_kinds and (weight := part.weight_with(self.traits)):
                weights[name] = weight
        return weights

    def node(self) -> str:
        """A random member, which is the leader about half of the time."""
        return LEADER if self.dice.chance(SOMETIMES) else self.dice.pick(self.cluster.members)

    def kind(self, *among: str) -> str | None:
        """A weighted random choice among these fault kinds; None if none of them is enabled."""
        weights = {kind: weight for kind, weight in self.kinds.items() if kind in among}
        return weighted(self.dice.draw, weights) if weights else None

    def prefer(self, kind: str, probability: float, *others: str) -> str | None:
        """``kind`` with that probability if it is enabled, and otherwise one of the others."""
        return kind if self.has(kind) and self.dice.chance(probability) else self.kind(*others)

    def crash_kind(self) -> str | None:
        """Power cuts are preferred, because they expose most bugs that kills do, and others too."""
        return self.prefer("power", SOMETIMES, *CRASHES)

    @property
    def fails_over(self) -> bool:
        return self.offer.names_leader and self.knowledge.failover_ns is not None

    @property
    def can_stall_lines(self) -> bool:
        """With one processor, runtimes such as Go's run nothing else during a stall."""
        return bool(self.knowledge.count(LINES_KNOWN)) and self.offer.processors > 1

    def election_events(self) -> list[str]:
        """Log events that mark a new leader, as declared or else learned. They fire sooner than ``failover``."""
        return self.offer.election_events() or self.knowledge.election_sites()

    def election(self) -> str | None:
        """A trigger for "there is a new leader", chosen at random; None if that cannot be observed."""
        events = self.election_events()
        if events:
            return self.dice.pick(events)
        return FAILOVER if self.fails_over else None

    def cheap_actions(self) -> list[str]:
        return [name for name in self.action_weights() if self.knowledge.cost(f"{ACTION} {name}") < VERY_HIGH_COST]

    def action_weights(self) -> dict[str, float]:
        """The weight of each operator action.

        Pairs such as "remove" and "add" get less. The first costs a second episode to undo it, and the scheduler runs
        the second anyway when it is due. Expensive actions, such as a bulk load, get less too.
        """
        if not self.has(ACTION):
            return {}
        weights = {}
        for name in self.offer.actions:
            if self.offer.is_undo(name):
                weight = MARGINAL
            elif self.offer.has_undo(name):
                weight = MINOR
            else:
                weight = NORMAL
            excess_cost = max(1, self.knowledge.cost(f"{ACTION} {name}") / HIGH_COST)
            weights[name] = weight / excess_cost
        return weights
