"""The builder for an episode (one fault scenario): helpers that add faults, with random times scaled to the failover time."""

import math
import re
from collections.abc import Mapping, Sequence
from typing import Any, TypeVar

import msgspec

from nemesis.aliases import LEADER, follower_aliases
from nemesis.draws import Draw, choice, weighted
from nemesis.faults import KINDS, Fault, Parameter
from nemesis.plan import MILLISECOND, SECOND
from nemesis.storm.memory import Knowledge
from nemesis.storm.parameters import bounded, log_uniform, parameters
from nemesis.triggers import FAILOVER, FAULT, SAID, SERVED
from nemesis.verification import REMOVES_NODE

T = TypeVar("T")
BACKGROUND, STIMULUS, STRIKE, FOLLOW_UP, LOAD = "background", "stimulus", "strike", "follow-up", "load"
"""The ``name`` of a fault says which part of its episode it belongs to."""
STRUCK = FAULT + STRIKE
WHOLE_EPISODE = -1
"""Placeholder duration of a background fault. The scheduler sets the real one when the rest of the episode is over."""
USUAL_UNIT_NS = 500 * MILLISECOND
"""The assumed failover time until one is measured."""
SHORTEST_UNIT_NS = 250 * MILLISECOND
LONGEST_SPAN_NS = 4 * SECOND
"""Upper limit on a random duration from ``span``. The limit is twice the failover time if that is longer."""
LONGEST_SURGE_NS = SECOND
LEAD_NS = 40 * MILLISECOND
CRASHES = ("kill", "power", "terminate")
OUTAGES = ("partition", "pause", *CRASHES)
"""Fault kinds that make a node unavailable to the other nodes."""
_ELECTION = re.compile(r"elect|leader|promot|primary|master", re.IGNORECASE)


class Offer(msgspec.Struct, frozen=True):
    """What the backend and the system offer to a strategy."""

    kinds: tuple[str, ...]
    """Fault kinds that the backend can inject and that apply to this system."""
    moments: tuple[str, ...] = ()
    """Trigger events that the backend always provides, such as ``sent``, unlike sites, which are discovered during runs."""
    log_events: tuple[str, ...] = ()
    actions: tuple[str, ...] = ()
    names_leader: bool = False
    failover_ns: int = 0
    """The longest that a failover may take; 0: the system does not fail over."""
    excluded: tuple[str, ...] = ()
    """Kinds that the system does not claim to tolerate."""
    processes: tuple[tuple[str, str], ...] = ()
    """(node, name) of each process of the nodes that have several."""
    undoes: dict[str, str] = {}
    """Action -> the action that it undoes."""
    processors: int = 1

    def removals(self) -> list[str]:
        """The actions that take a node out of the cluster and can be undone."""
        return [name for name in self.undoes.values() if REMOVES_NODE.search(name)]


class Episode:
    """Collects the faults of one episode. Times count from the start of the stimulus, so a background has negative ones."""

    def __init__(
        self,
        offer: Offer,
        kinds: Mapping[str, float],
        nodes: int,
        removed: Sequence[str],
        knowledge: Knowledge,
        draw: Draw,
    ) -> None:
        """``kinds``: the enabled fault kinds, with their weights. ``removed``: the aliases of nodes that left the cluster."""
        self.offer = offer
        self.kinds = kinds
        self.knowledge = knowledge
        self.draw = draw
        self.unit_ns = max(SHORTEST_UNIT_NS, knowledge.failover_ns or USUAL_UNIT_NS)
        """The failover time, which is the unit of ``span``."""
        self.short_ns = int(math.sqrt(self.unit_ns * SHORTEST_UNIT_NS))
        """The unit of waits that need not outlast a timeout. It grows only as the root of ``unit_ns``, as waiting is costly."""
        self.fails_over = offer.names_leader and knowledge.failover_ns is not None
        everyone = follower_aliases(nodes)
        self.followers = [one for one in everyone if one not in removed] or everyone
        self.removed = [one for one in everyone if one not in self.followers]
        self.nodes = [LEADER, *self.followers]
        spare = max(1, len(self.followers) // 2)
        self.minority, self.up_to_date = self.followers[-spare:], self.followers[:-spare]
        """``minority``: as many followers as can fail without losing the quorum. ``up_to_date``: the remaining followers."""
        self.faults: list[Fault] = []
        self.part = STIMULUS
        """The part of the episode (background, stimulus, strike, …) to which new faults are added."""
        self.label = ""
        self.stimulus = ""
        self.context = ""
        """The key under which reached sites are remembered: the stimulus, plus the background if there is one."""
        self.subject = ""
        """The node that the stimulus acts on, if there is one."""
        self.lagging = False
        """Whether the background keeps the minority unavailable, so that one more failure loses the quorum."""
        self.strike_ns = 0
        """When the trigger of the strike (the episode's targeted fault) is armed."""
        self.window_ns = self.short_ns // 2
        """A strike without a trigger starts at a random time within this long after ``strike_ns``."""
        self.grace_ns = self.short_ns // 2
        """How long triggers are still awaited after the last fault has ended."""
        self.strike = ""
        """The kind of the strike; empty if there is none."""
        self.crash_point = ""
        """A rarely tested file site, if the strike is to be a crash there."""
        self.strikes_repeatedly = False
        """Whether every trigger of the strike may fire. Otherwise they are alternatives, and the first cancels the others."""
        self.is_chore = False
        """Whether the episode only runs a forced action. It then does not count towards the run's minimum."""
        self.strike_label = ""
        """The name under which the search memory counts the strike, if that differs from its kind."""
        self.struck: list[str] = []
        """The nodes that are struck, where that is known in advance."""

    @property
    def enumerating(self) -> bool:
        return bool(self.crash_point)

    # Random choices.

    def chance(self, probability: float) -> bool:
        return self.draw() < probability

    def pick(self, items: Sequence[T]) -> T:
        return choice(self.draw, items)

    def choose(self, decision: str, weights: Mapping[str, float]) -> str:
        return self.knowledge.choose(decision, weights, self.draw)

    def span(self, lowest: float, highest: float) -> int:
        """A log-uniform random time between these multiples of the failover time."""
        highest_ns = min(highest * self.unit_ns, max(LONGEST_SPAN_NS, 2 * self.unit_ns))
        return int(log_uniform(self.draw, min(lowest * self.unit_ns, highest_ns), highest_ns)) // 1000 * 1000

    def short_span(self, lowest: float, highest: float) -> int:
        """Like ``span``, in multiples of ``short_ns``."""
        return int(log_uniform(self.draw, lowest, highest) * self.short_ns) // 1000 * 1000

    def instant(self) -> int:
        """A random delay between an event and the fault that it triggers: zero, or about a few message latencies."""
        return 0 if self.chance(0.6) else int(log_uniform(self.draw, 0.2 * MILLISECOND, 0.1 * self.short_ns))

    def downtime(self) -> int:
        return 0 if self.chance(0.5) else self.short_span(0.02, 0.8)

    def node(self) -> str:
        """A random node, which is the leader about half of the time."""
        return LEADER if self.chance(0.3) else self.pick(self.nodes)

    def kind(self, *among: str) -> str | None:
        """A weighted random choice among these fault kinds; None if none of them is enabled in this run."""
        weights = {kind: weight for kind, weight in self.kinds.items() if kind in among}
        return weighted(self.draw, weights) if weights else None

    def has(self, *kinds: str) -> bool:
        return not self.kinds.keys().isdisjoint(kinds)

    def election_events(self) -> list[str]:
        """Log events that mark a new leader, as declared by the system or else learned. They fire sooner than ``failover``."""
        names = [name for name in self.offer.log_events if _ELECTION.search(name) and name not in self.offer.actions]
        return [SAID + name for name in names] or self.knowledge.election_sites()

    def election(self) -> str | None:
        events = self.election_events()
        return self.pick(events) if events else FAILOVER if self.fails_over else None

    # Faults.

    def add(
        self,
        kind: str | None,
        target: str,
        length_ns: int,
        *,
        at_ns: int = 0,
        on: str | None = None,
        params: Mapping[str, Parameter] | None = None,
        **fields: Any,
    ) -> None:
        """Add a fault, unless the run lacks its kind. It starts at ``at_ns``, or at the first event ``on`` after that time."""
        if kind is None or kind not in self.kinds or not target:
            return
        fields |= {"at_ns": at_ns, "after_ns": 0} if on is None else {"trigger": on, "wait_ns": at_ns}
        drawn = bounded(kind, parameters(kind, self.draw, self.unit_ns, self.offer.actions) | dict(params or {}))
        if length_ns != WHOLE_EPISODE and (KINDS[kind].lasts or kind == "pause" or fields.get("until")):
            length_ns = max(length_ns, self.short_ns // 20)
        target = f"agent:{target}" if target.startswith("@") else target
        name = LOAD if kind == "surge" and self.strike != kind else self.part
        self.faults.append(Fault(kind, target, duration_ns=length_ns, params=drawn, name=name, **fields))

    def crash_kind(self) -> str | None:
        """Choose a kind of crash. Power cuts are preferred, because they expose most bugs that kills do, and others too."""
        return "power" if "power" in self.kinds and self.chance(0.4) else self.kind(*CRASHES)

    def crash(self, target: str, length_ns: int | None = None, **when: Any) -> None:
        self.add(self.crash_kind(), target, self.downtime() if length_ns is None else length_ns, **when)

    def take_away(
        self,
        target: str,
        length_ns: int,
        kind: str | None = None,
        shape: Mapping[str, Parameter] | None = None,
        **when: Any,
    ) -> None:
        """Make the target unavailable, by ``kind`` or a random outage kind. ``shape``: the parameters for a partition."""
        kind = kind or self.kind(*OUTAGES)
        if shape is None:
            shape = {"shape": "one_way", "direction": "mute"} if self.chance(0.15) else {"shape": "isolate"}
        if kind == "partition" and target.startswith("@"):
            target = group([target, *self.former_members()])
        self.add(kind, target, length_ns, params=shape if kind == "partition" else None, **when)

    def former_members(self) -> list[str]:
        """The removed nodes to put on the minority side of a partition, where a node may wrongly count their votes."""
        return self.removed if self.removed and self.chance(0.8) else []

    def act(self, name: str, target: str | None = None, **when: Any) -> None:
        """Run an operator action, by default on a random node."""
        target = target or self.pick([*self.nodes, *self.removed])
        self.add("action", target, self.short_span(0.6, 1.2), params={"name": name}, **when)

    def choose_action(self, decision: str) -> str:
        return self.choose(decision, self.action_shares())

    def action_shares(self) -> dict[str, float]:
        """The relative frequency of each action. An undo is forced where it is needed, and so costs an episode."""
        undoes = self.offer.undoes
        actions = self.offer.actions if self.has("action") else ()
        return {name: 0.1 if name in undoes else 0.6 if name in undoes.values() else 1.0 for name in actions}

    def depose(self, target: str, linger_ns: int, kind: str | None = None, **when: Any) -> None:
        """Make the leader unavailable until another node has led for ``linger_ns``."""
        if election := self.election():
            self.take_away(target, 3 * self.unit_ns + linger_ns, kind, until=election, linger_ns=linger_ns, **when)
        else:
            self.do_without(target, linger_ns + self.unit_ns, kind, **when)

    def do_without(self, target: str, linger_ns: int, kind: str | None = None, **when: Any) -> None:
        """Make the target unavailable until the other nodes have served writes for ``linger_ns``."""
        bound_ns = 3 * self.unit_ns + self.knowledge.recovery_ns // 2 + linger_ns
        self.take_away(target, bound_ns, kind, until=SERVED, linger_ns=linger_ns, **when)

    def surge(self, target: str, length_ns: int, **when: Any) -> None:
        """Add extra write load. Its duration is capped, because writes are the most expensive part of a run."""
        self.add("surge", target, min(length_ns, LONGEST_SURGE_NS), **when)

    def light_writes(self, target: str, length_ns: int, **when: Any) -> None:
        """Add a light write load, so that even a short interval contains several writes."""
        self.surge(target, length_ns, params={"clients": 2, "per_second": 30}, **when)

    def add_uncommitted(self, target: str, *, early: bool) -> None:
        """Give a node that is being cut off many uncommitted writes, possibly more than fit into one batch.

        With ``early``, the writes start just before the cut while replies are delayed, so peers hold uncommitted ones too."""
        clients, at_ns = self.pick((16, 24, 24, 32, 80)), -LEAD_NS * early
        self.add(
            "surge", target, 100 * MILLISECOND, at_ns=at_ns, params={"clients": clients, "per_second": 25 * clients}
        )
        if early:
            self.delay_replies(target)

    def delay_replies(self, target: str) -> None:
        """Keep the last messages to a node in flight until the stimulus begins."""
        self.add("delay", target, LEAD_NS, at_ns=-LEAD_NS, params={"delay_ns": LEAD_NS, "jitter_ns": 0, "way": "in"})

    def fix_message_delay(self) -> int:
        """Delay all messages by the same short time until the episode ends, and return that time."""
        hop_ns, part, self.part = min(self.span(0.02, 0.04), 20 * MILLISECOND), self.part, STIMULUS
        self.add("delay", "all", WHOLE_EPISODE, params={"delay_ns": hop_ns, "jitter_ns": 0, "way": "in"})
        self.part = part
        return hop_ns

    def probe_all(self, length_ns: int, **when: Any) -> None:
        """Send reads and writes to every node, so that a short window contains some even though the usual load is light. A
        fresh client takes over whenever the earlier ones are blocked."""
        rate = max(50, 25 * SECOND // self.short_ns)  # a fast system has short windows
        self.add("surge", "all", length_ns, params={"clients": 12, "per_second": rate, "reads": 0.5}, **when)

    def link(self, kind: str, source: str, target: str, length_ns: int, at_ns: int = 0, **params: Parameter) -> None:
        """A fault on the messages from one node to another, or with ``way="both"`` between them."""
        self.add(kind, source, length_ns, at_ns=at_ns, params={"way": "out", "peer": target, **params})


def group(nodes: Sequence[str]) -> str:
    """Several nodes as one target."""
    return ",".join(nodes)
