"""Everything that the generation of an episode may read: the cluster, the enabled fault kinds and the knowledge.

``episode.py`` defines an episode and its parts, and ``parts.py`` their traits.
"""

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any

from harness.programs.servers.storm.episode import Episode
from harness.programs.servers.storm.features import features_in
from harness.programs.servers.storm.knowledge import Knowledge
from harness.programs.servers.storm.offer import Offer
from harness.programs.servers.storm.turns import share
from nemesis.draws import weighted
from nemesis.search_memory.dice import Dice
from nemesis.search_memory.kinds import ACTION, CRASHES, FAVOURED_KINDS
from nemesis.search_memory.memory import LINES_KNOWN
from nemesis.search_memory.parts import Part
from nemesis.search_memory.tuning import SMALLEST_CLUSTER, SOMETIMES
from nemesis.targets.aliases import LEADER, follower_aliases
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
    kinds: tuple[str, ...]
    """The enabled fault kinds."""
    cluster: Cluster
    knowledge: Knowledge
    dice: Dice
    traits: frozenset[str] = frozenset()
    """The traits of the episode's parts."""
    stimulus: str = ""
    """The key under which the episode's sites and choices are remembered."""
    replaceable: str = ""
    """A follower that may now lose its disk and be replaced, if there is one."""
    avoided: frozenset[str] = frozenset()
    """The features that this run leaves out (``features.py``). ``kinds`` and ``offer`` already lack theirs."""

    def having(self, *traits: str) -> Scene:
        return replace(self, traits=self.traits.union(traits))

    def has(self, *kinds: str) -> bool:
        return any(kind in self.kinds for kind in kinds)

    def rules_out(self, *kinds: str) -> bool:
        """Whether the system excludes one of these kinds, and the user has not asked for it."""
        return any(kind in self.offer.excluded and not self.has(kind) for kind in kinds)

    def avoids(self, episode: Episode) -> bool:
        """Whether this run leaves out the episode's scenario, or one of its sites."""
        return bool(self.avoided) and not self.avoided.isdisjoint(features_in(episode))

    def choose(
        self,
        decision: str,
        options: Iterable[str],
        favoured: Collection[str] = (),
        cost: Callable[[str], float] = lambda option: 1,
    ) -> str:
        """The option that has been used least with this stimulus."""
        return self.knowledge.choose(f"{decision} in {self.stimulus}", options, self.dice.draw, favoured, cost)

    def take_turns(self, decision: str, options: Iterable[str]) -> str:
        """Like ``choose``, but the order decides between equals. A short campaign gets only to the first options."""
        return self.knowledge.choose(f"{decision} in {self.stimulus}", options, draw=lambda: 0)

    def possible[AnyPart: Part[Any]](self, parts: Mapping[str, AnyPart]) -> dict[str, AnyPart]:
        return {name: part for name, part in parts.items() if self._allows(part)}

    def _allows(self, part: Part[Any]) -> bool:
        has_kinds = (not part.needs or self.has(*part.needs)) and all(map(self.has, part.needs_all))
        return has_kinds and len(self.cluster.members) >= part.min_nodes and part.fits(self.traits)

    def node(self) -> str:
        """A random member, which is the leader about half of the time."""
        return LEADER if self.dice.chance(SOMETIMES) else self.dice.pick(self.cluster.members)

    def kind(self, *among: str) -> str | None:
        """A random one of these fault kinds; None if none of them is enabled."""
        weights = {kind: share(is_favoured=kind in FAVOURED_KINDS) for kind in self.kinds if kind in among}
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

    def actions(self) -> tuple[str, ...]:
        return self.offer.actions if self.has(ACTION) else ()

    def cheap_actions(self) -> list[str]:
        return [action for action in self.actions() if not self.knowledge.is_costly(action, self.offer)]

    def extra_actions(self) -> list[str]:
        """The actions that any scenario may add, because they have proved cheap."""
        return [action for action in self.cheap_actions() if self.knowledge.tally(f"{ACTION} {action}").played]

    def choose_extra_action(self, decision: str) -> str:
        """Returns "" if there is none."""
        actions = self.extra_actions()
        return self.choose(decision, actions, cost=self.knowledge.action_cost) if actions else ""
