"""Checks, inside a proxy, that link faults do to messages what their counters say.

* A fault that counts an effect must have changed a message in the way that its kind promises.
* A fault must not spare more messages than chance can explain.
* No message may leave the proxy on a link before a copy is due there, so a lost or delayed one cannot slip through.
* Every copy that has not left must still be in the proxy's queue.
"""

import heapq
from collections import defaultdict
from collections.abc import Callable

from nemesis.backend_interface import Evidence, LinkRule
from nemesis.faults import Trait, has_trait
from nemesis.faults.active_links import Links
from nemesis.faults.evidence import CONTRADICTED
from nemesis.faults.messages import Link, OnMessages, Tally

IMPOSSIBLE = 1e-12
"""Chance does not explain an outcome that is less likely than this."""
_BY_PROBABILITY = ("partition", "drop", "duplicate", "delay", "reorder")
"""These kinds affect each message with their ``probability``, or always if they have none."""


def _is_as_promised(rule: LinkRule, before: list[int], after: list[int]) -> bool:
    """The lists hold the extra delay of each copy of one message."""
    if has_trait(rule.kind, Trait.LOSES_PACKETS):
        return not after
    if rule.kind == "duplicate":
        return len(after) > len(before)
    if rule.kind == "delay":
        return bool(after) and min(after) >= min(before) + int(rule.params["delay_ns"])
    return after != before


class _Findings:
    """What one fault was seen to do, on all its links."""

    def __init__(self, rule: LinkRule) -> None:
        self.rule = rule
        self.messages = 0
        self.claimed = 0
        self.changed = 0
        self.slipped_through = 0

    def contradiction(self) -> str:
        if self.slipped_through:
            return "messages that should have been lost or late were delivered early"
        if self.changed:
            return ""
        chance_to_spare_all = (1 - float(self.rule.params.get("probability", 1))) ** self.messages
        if self.claimed or (self.rule.kind in _BY_PROBABILITY and chance_to_spare_all < IMPOSSIBLE):
            return "no message on its links showed its effect"
        return ""


class ObservedLinks(Links):
    """The proxy calls ``on_departure`` for each copy that it sends of a message whose link had a fault on arrival.

    ``queued`` returns how many such copies it still holds.
    """

    def __init__(self, seed: int, queued: Callable[[], int]) -> None:
        super().__init__(seed)
        self._queued = queued
        self._findings: dict[int, _Findings] = {}
        self._due_ns: defaultdict[Link, list[int]] = defaultdict(list)
        """A heap for each link: when the copies that have not left are due."""
        self._copies = [0]
        """The extra delays that the faults have given the latest message."""
        self._arrived_ns = 0

    def _activate(self, rule: LinkRule, tally: Tally, key: str) -> OnMessages:
        active = super()._activate(rule, tally, key)
        findings = self._findings.setdefault(rule.fault, _Findings(rule))
        apply = active.apply

        def apply_and_compare(copies: list[int], now_ns: int) -> list[int]:
            counted = sum(tally.effects.values())
            self._copies = apply(list(copies), now_ns)
            findings.messages += 1
            findings.claimed += sum(tally.effects.values()) - counted
            findings.changed += _is_as_promised(rule, copies, self._copies)
            return self._copies

        active.apply = apply_and_compare  # type: ignore[method-assign]
        return active

    def fate(self, source: int, target: int, now_ns: int) -> tuple[int, ...]:
        self._copies = [0]
        self._arrived_ns = now_ns
        fate = super().fate(source, target, now_ns)
        if (source, target) in self.by_link:
            for extra_ns in self._copies:
                heapq.heappush(self._due_ns[source, target], now_ns + extra_ns)
        return fate

    def resets_connection(self, source: int, target: int) -> bool:
        if not super().resets_connection(source, target):
            return False
        due_ns = self._due_ns[source, target]
        for extra_ns in self._copies:  # the reset takes their place
            due_ns.remove(self._arrived_ns + extra_ns)
        heapq.heapify(due_ns)
        return True

    def on_departure(self, link: Link, now_ns: int) -> None:
        due_ns = self._due_ns[link]
        if not due_ns or heapq.heappop(due_ns) > now_ns:
            for rule in self.by_link.get(link, ()):
                self._findings[rule.fault].slipped_through += 1

    def remove(self, fault: int) -> Evidence:
        evidence = super().remove(fault)
        findings = self._findings.pop(fault, None)
        if findings is None:
            return evidence
        if why := findings.contradiction():
            evidence[CONTRADICTED] = why
        elif sum(map(len, self._due_ns.values())) > self._queued():
            evidence[CONTRADICTED] = "messages that should have been late or duplicated were never delivered"
        return evidence
