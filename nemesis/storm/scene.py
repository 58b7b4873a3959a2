"""The vocabulary of scenarios: what the system and the backend offer, and random choices sized by the failover time."""

from __future__ import annotations

import math
import re
from collections.abc import Mapping, Sequence
from typing import Any, TypeVar

import msgspec

from nemesis.aliases import LEADER, follower_aliases
from nemesis.draws import Draw, choice, weighted
from nemesis.faults import KINDS, Fault, Parameter
from nemesis.plan import MILLISECOND, SECOND
from nemesis.storm.parameters import log_uniform, parameters
from nemesis.triggers import FAILOVER, SAID, ordinal

T = TypeVar("T")
LONGEST_SPAN_NS = 4 * SECOND
"""Limit on a drawn length, unless that is less than two failovers."""
LONGEST_SURGE_NS = SECOND
CRASHES = ("kill", "power", "terminate")
OUTAGES = ("partition", "pause", *CRASHES)
"""Kinds that take a node away from the others."""
RARE_MOMENTS = ("created", "renamed")
"""A node may go a long time without one of these, so only the next few are waited for."""
_ELECTION = re.compile(r"elect|leader|promot|primary|master", re.IGNORECASE)


class Offer(msgspec.Struct, frozen=True):
    """What the backend and the system offer to a strategy."""

    kinds: tuple[str, ...]
    """Fault kinds that the backend can inject and that mean something for this system."""
    moments: tuple[str, ...] = ()
    """Trigger events inside a node, such as ``synced``."""
    log_events: tuple[str, ...] = ()
    actions: tuple[str, ...] = ()
    names_leader: bool = False
    failover_ns: int = 0
    """The longest that a failover may take; 0: the system does not fail over."""
    excluded: tuple[str, ...] = ()
    """Kinds that the system does not claim to tolerate."""
    processes: tuple[tuple[str, str], ...] = ()
    """(node, name) of each process of the nodes that have several."""


class Scene:
    """Collects the faults of one scenario. Times are in nanoseconds from its start; ``unit_ns`` is the time of a failover."""

    def __init__(
        self,
        offer: Offer,
        kinds: Mapping[str, float],
        nodes: int,
        unit_ns: int,
        recovery_ns: int,
        fails_over: bool,
        draw: Draw,
    ) -> None:
        """``kinds``: those of this run, with their weights. ``recovery_ns``: how long a restart may take."""
        self.offer = offer
        self.kinds = kinds
        self.unit_ns = unit_ns
        self.recovery_ns = recovery_ns
        self.fails_over = fails_over
        self.draw = draw
        self.followers = follower_aliases(nodes)
        self.nodes = [LEADER, *self.followers]
        self.faults: list[Fault] = []
        self.least_ns = 0
        """The scenario lasts at least this long, even if its faults are over."""
        self.background: list[int] = []
        """Places of the faults whose end the next scenario does not wait for."""

    # Random choices.

    def chance(self, probability: float) -> bool:
        return self.draw() < probability

    def pick(self, items: Sequence[T]) -> T:
        return choice(self.draw, items)

    def span(self, lowest: float, highest: float) -> int:
        """A time between these multiples of the failover time. Each order of magnitude is equally likely."""
        highest_ns = min(highest * self.unit_ns, max(LONGEST_SPAN_NS, 2 * self.unit_ns))
        return int(log_uniform(self.draw, min(lowest * self.unit_ns, highest_ns), highest_ns)) // 1000 * 1000

    def instant(self) -> int:
        """The delay between an event and the fault that it triggers: none, or about as long as a few messages take."""
        return 0 if self.chance(0.4) else int(log_uniform(self.draw, 0.2 * MILLISECOND, 0.3 * self.unit_ns))

    def downtime(self) -> int:
        return 0 if self.chance(0.35) else self.span(0.05, 2)

    def node(self) -> str:
        """Any node, the leader about half of the time."""
        return LEADER if self.chance(0.3) else self.pick(self.nodes)

    def kind(self, *among: str) -> str | None:
        """One of these kinds, or of all; None if the run has none of them."""
        weights = {kind: weight for kind, weight in self.kinds.items() if not among or kind in among}
        return weighted(self.draw, weights) if weights else None

    # Triggers.

    def election(self) -> str | None:
        """The event that marks a new leader. A log line comes sooner than the answer of ``leader()``."""
        lines = [
            SAID + name for name in self.offer.log_events if _ELECTION.search(name) and name not in self.offer.actions
        ]
        return self.pick(lines) if lines else FAILOVER if self.fails_over else None

    def moment(self, node: str | None, latest: int) -> str | None:
        """A trigger at one of the next file operations or messages of a node, or of any; None if the backend sees none."""
        if not self.offer.moments:
            return None
        kind = weighted(self.draw, {kind: 0.5 if kind in RARE_MOMENTS else 1.0 for kind in self.offer.moments})
        latest = min(latest, 4) if kind in RARE_MOMENTS else latest
        nth = ordinal(math.floor(log_uniform(self.draw, 1, latest + 1)))
        return f"{nth} agent {node} {kind}" if node else f"{nth} {kind}"

    def rare_moment(self, node: str) -> str | None:
        """A trigger at one of the next files that a node creates or renames; None if the backend sees neither."""
        kinds = [kind for kind in RARE_MOMENTS if kind in self.offer.moments]
        return f"{ordinal(self.pick((1, 1, 2, 2, 3)))} agent {node} {self.pick(kinds)}" if kinds else None

    def event(self, node: str | None = None) -> str | None:
        """A trigger at a log event, or else at a moment. An event that is named after an action comes only with that."""
        spontaneous = [name for name in self.offer.log_events if name not in self.offer.actions]
        if spontaneous and self.chance(0.4):
            return SAID + self.pick(spontaneous)
        return self.moment(node, 30)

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
        """Add a fault, unless the run lacks its kind. With the trigger ``on``, it waits for that up to ``at_ns`` and a few
        failovers more; a scenario passes a trigger that may be None, and gets the fault at ``at_ns`` instead."""
        if kind is None or kind not in self.kinds:
            return
        if on is None:
            target = self.node() if target == "it" else target
            fields = {name: value for name, value in fields.items() if name != "after_ns"} | {"at_ns": at_ns}
        else:
            fields |= {"trigger": on, "within_ns": at_ns + max(5 * self.unit_ns, self.recovery_ns)}
        drawn = parameters(kind, self.draw, self.unit_ns, self.offer.actions) | dict(params or {})
        length_ns = max(length_ns, self.unit_ns // 10) if KINDS[kind].lasts or kind == "pause" else length_ns
        target = f"agent:{target}" if target.startswith("@") else target
        self.faults.append(Fault(kind, target, duration_ns=length_ns, params=drawn, **fields))

    def crash_kind(self) -> str | None:
        """A power cut shows most of what a kill shows, and more, so every run favours it."""
        return "power" if "power" in self.kinds and self.chance(0.5) else self.kind(*CRASHES)

    def crash(self, target: str, length_ns: int | None = None, **when: Any) -> None:
        self.add(self.crash_kind(), target, self.downtime() if length_ns is None else length_ns, **when)

    def take_away(self, target: str, length_ns: int, kind: str | None = None, **when: Any) -> None:
        """Make the target useless to the others, by any kind that can."""
        kind = kind or self.kind(*OUTAGES)
        shape: dict[str, Parameter] = {"shape": "isolate"}
        if self.chance(0.2):
            shape = {"shape": "one_way", "direction": "mute"}
        self.add(kind, target, length_ns, params=shape if kind == "partition" else None, **when)

    def depose(self, linger_ns: int, kind: str | None = None, target: str = LEADER, **when: Any) -> None:
        """Take the leader away until another node has led for ``linger_ns``."""
        if self.fails_over:
            self.take_away(target, 5 * self.unit_ns + linger_ns, kind, until=FAILOVER, linger_ns=linger_ns, **when)
        else:
            self.take_away(target, self.span(1, 2) + linger_ns, kind, **when)

    def slow_all(self, kind: str, length_ns: int, **params: Parameter) -> None:
        if kind in self.kinds:
            self.background.append(len(self.faults))
            self.add(kind, "all", length_ns, params=params)

    def surge(self, target: str, length_ns: int, at_ns: int = 0) -> None:
        """More changes for a while. They are the most expensive part of a run, so it is a short while."""
        self.add("surge", target, min(length_ns, LONGEST_SURGE_NS), at_ns=at_ns)

    def link(self, kind: str, source: str, target: str, length_ns: int, at_ns: int = 0, **params: Parameter) -> None:
        """A fault on the messages from one node to another, or with ``way="both"`` between them."""
        self.add(kind, source, length_ns, at_ns=at_ns, params={"way": "out", "peer": target, **params})
