"""Active link faults: what happens to a message on each directed link. Each kind is defined in its file in ``faults/``.

The simulated network and the link proxy for real processes both use the class ``Links``.

Rules
-----
* A link is directed: (source id, target id). All clients together count as one endpoint, ``CLIENTS``. The link from a
  node to itself joins its processes, and only a fault with ``way = "within"`` affects it.
* A message's fate is decided when it is sent. A message in flight when a partition begins still arrives. A delayed
  message still arrives late after the fault ends, so healing is complete only when the longest delay has passed.
* Several faults on one link act in the order of their stages: partition, drop, duplicate, delay, reorder, throttle.
* Each fault draws from a random stream of its own on each link, so that removing one fault from a plan does not affect
  the others. Partitions and throttles use no random numbers.
* A message that one fault has dropped never reaches the faults after it. Their evidence says which fault dropped it.
* A link without faults costs one dictionary look-up: ``links.by_link.get((source, target))`` is None. The dictionary is
  never replaced, so a caller may cache its bound method ``get``.

Not injected: damaged messages (a frame arrives whole or not at all), and loss in a pipe.
"""

from collections import defaultdict
from collections.abc import Sequence
from functools import cache
from itertools import filterfalse
from operator import attrgetter
from typing import NamedTuple

from harness.text.plurals import plural
from nemesis.backend_interface import Evidence, LinkRule
from nemesis.faults import KINDS
from nemesis.faults.messages import Link, OnMessages, Tally
from nemesis.faults.partition import Cut

UNTOUCHED = (0,)
LOST: tuple[int, ...] = ()
_ONLY_DELAYS = attrgetter("only_delays")
_IS_ONLY_IN_PIPES = attrgetter("is_only_in_pipes")
_ACTS_ON_ARRIVAL = attrgetter("acts_on_arrival")
_MAY_RESET = attrgetter("may_reset")


@cache
def effect_names() -> tuple[str, ...]:
    """Counts in the evidence of a link fault that show an effect. If all are zero, it affected no message."""
    return tuple(dict.fromkeys(kind.on_messages.effect for kind in KINDS.values() if kind.on_messages is not None))


def _on_messages(kind: str) -> type[OnMessages]:
    on_messages = KINDS[kind].on_messages
    assert on_messages is not None, f"{kind} is not a link fault"
    return on_messages


def evidence_of(kind: str, tally: Tally) -> Evidence:
    """A link fault's evidence.

    It has its non-zero counts, the count of its intended effect, and why it had no effect, if so.
    """
    shown: Evidence = {"links": tally.links, "messages": tally.seen}
    intended = _on_messages(kind).effect
    shown |= {name: tally.effects[name] for name in effect_names() if tally.effects[name] or name == intended}
    if tally.dropped_earlier:
        shown |= {"taken_first": sum(tally.dropped_earlier.values()), "taken_by": sorted(tally.dropped_earlier)}
    if not tally.affected:
        shown["untouched"] = _why_untouched(kind, tally)
    return shown


def _why_untouched(kind: str, tally: Tally) -> str:
    by = sorted(tally.dropped_earlier)
    earlier = f"{plural(len(by), 'fault')} {' and '.join(map(str, by))}"
    if tally.seen:
        spared = _on_messages(kind).no_effect_reason.format(count=tally.seen)
        if by:
            return f"{spared}; {earlier} had already dropped {sum(tally.dropped_earlier.values())} more"
        return spared
    if by:
        return f"0 messages reached this fault: {earlier} had already dropped them"
    return "no message was sent on its links"


class _LinkFault(NamedTuple):
    kind: str
    tally: Tally
    links: set[Link]


class LinkRules:
    """The rules on one link, sorted by what they act on. The object stays valid while faults come and go."""

    __slots__ = ("_in_pipes", "_on_packets", "cuts", "on_send", "resetting", "rules")

    def __init__(self) -> None:
        self.set(())

    def set(self, rules: tuple[OnMessages, ...]) -> None:
        self.rules = rules
        self._in_pipes = list(filter(_ONLY_DELAYS, rules))
        self._on_packets = list(filterfalse(_IS_ONLY_IN_PIPES, rules))
        self.on_send = list(filterfalse(_ACTS_ON_ARRIVAL, self._on_packets))
        self.resetting = list(filter(_MAY_RESET, rules))
        self.cuts = [rule for rule in filter(_ACTS_ON_ARRIVAL, rules) if isinstance(rule, Cut)]
        """The partitions that act at the end of the link."""

    def copies(self, now_ns: int) -> list[int]:
        """The extra delay in ns of each copy of a message sent now."""
        copies = [0]
        for rule in self.on_send:
            rule.tally.seen += 1
            copies = rule.apply(copies, now_ns)
            if not copies:
                for later in self._on_packets[self._on_packets.index(rule) + 1 :]:
                    later.tally.dropped_earlier[rule.fault] = later.tally.dropped_earlier.get(rule.fault, 0) + 1
                break
        return copies

    def count_arrival(self) -> None:
        """A message has reached the end of the link. It may have been sent before the link's faults began."""
        for cut in self.cuts:
            cut.tally.seen += 1

    def cut_between(self, sender_pid: int, receiver_pid: int) -> Cut | None:
        for cut in self.cuts:
            if cut.stops(sender_pid, receiver_pid):
                return cut
        return None

    def lateness_ns(self, now_ns: int, sender_pid: int, receiver_pids: Sequence[int]) -> int:
        """The delay of a message sent now through one of a node's pipes, which never lose or repeat one."""
        copies = [0]
        for rule in self._in_pipes:
            if not rule.inside or any(rule.applies_between(sender_pid, pid) for pid in receiver_pids):
                rule.tally.seen += 1
                copies = rule.apply(copies, now_ns)
        return copies[0]

    def resets_connection(self) -> bool:
        """Whether TCP data that ``copies`` has not lost must be replaced by a reset of its connection."""
        return any(rule.resets_connection() for rule in self.resetting)


class Links:
    """The active link faults of one run. ``seed`` is the plan's."""

    def __init__(self, seed: int) -> None:
        self.seed = seed
        self.by_link: dict[Link, tuple[OnMessages, ...]] = {}
        """The rules on each faulted link, in the order they act; empty when no link fault is active."""
        self.rules_on: defaultdict[Link, LinkRules] = defaultdict(LinkRules)
        """The same for any link. A caller may keep the values."""
        self._faults: dict[int, _LinkFault] = {}
        """By the fault's index in the plan."""

    def add(self, rules: Sequence[LinkRule]) -> Evidence:
        self.activate(rules)
        return coverage_of(rules)

    def activate(self, rules: Sequence[LinkRule]) -> None:
        """Parameters must include defaults (``fault_params``)."""
        for rule in rules:
            if rule.fault not in self._faults:
                self._faults[rule.fault] = _LinkFault(rule.kind, Tally(), set())
            fault = self._faults[rule.fault]
            link = (rule.source, rule.target)
            key = f"{self.seed}/link/{rule.source}>{rule.target}/{rule.stream}"
            active = self._activate(rule, fault.tally, key)
            fault.links.add(link)
            fault.tally.links = len(fault.links)
            self._set(link, sorted((*self.by_link.get(link, ()), active), key=attrgetter("stage")))

    def _set(self, link: Link, rules: list[OnMessages]) -> None:
        self.rules_on[link].set(tuple(rules))
        if rules:
            self.by_link[link] = tuple(rules)
        else:
            self.by_link.pop(link, None)

    def _activate(self, rule: LinkRule, tally: Tally, key: str) -> OnMessages:
        return _on_messages(rule.kind)(rule, tally, key)

    def remove(self, fault: int) -> Evidence:
        """Remove a fault's rules and return its evidence; {} if it is not active."""
        if fault not in self._faults:
            return {}
        kind, tally, links = self._faults.pop(fault)
        for link in links:
            self._set(link, [rule for rule in self.by_link.get(link, ()) if rule.fault != fault])
        return evidence_of(kind, tally)

    def so_far(self, fault: int) -> Evidence:
        """The evidence of a fault so far; {} if it is not active."""
        if fault not in self._faults:
            return {}
        kind, tally, _ = self._faults[fault]
        return evidence_of(kind, tally)

    def fate(self, source: int, target: int, now_ns: int) -> tuple[int, ...]:
        """Extra delay in ns of each copy of a message sent now: ``(0,)`` untouched, ``()`` lost."""
        link = (source, target)
        return tuple(self.rules_on[link].copies(now_ns)) if link in self.by_link else UNTOUCHED

    def lateness_ns(self, node: int, now_ns: int, sender_pid: int = 0, receiver_pids: Sequence[int] = ()) -> int:
        return self.rules_on[node, node].lateness_ns(now_ns, sender_pid, receiver_pids)

    def resets_connection(self, source: int, target: int) -> bool:
        return self.rules_on[source, target].resets_connection()


def coverage_of(rules: Sequence[LinkRule]) -> Evidence:
    if not rules:
        return {"links": 0, "untouched": "it matched no link"}
    return {"links": len({(rule.source, rule.target) for rule in rules})}
