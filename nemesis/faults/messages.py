"""The common base of link faults: which messages they apply to, their counters, and their shared parameters.

A link is directed: (source id, target id). All clients together count as one endpoint, ``CLIENTS``.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from itertools import product
from typing import Any, ClassVar

from msgspec.structs import replace

from nemesis.backend_interface import AgentView, Evidence, LinkRule, Parameter
from nemesis.draws import Draw, stream
from nemesis.faults.fault import LONGEST_NS, Fault, ParameterSpec
from nemesis.faults.steps import Active, Nodes, Steps
from nemesis.targets.agents import agent_evidence
from nemesis.triggers.printed_steps import PROCESSES, pids_in

CLIENTS = -1
"""The id that represents all clients as one endpoint of a link."""
ALL_CLIENTS = "clients"
"""The value of a link fault's parameter ``peer`` that selects the links to and from all clients."""
NOBODY_TALKS = "nobody_talks"
"""The evidence key which says that the nodes on a link fault's links never send each other anything, by design."""
WITHIN = "within"
"""The value of a link fault's parameter ``way`` that selects the messages between the processes of one node."""
PEER_PROCESSES = "peer_processes"
"""Beside ``processes``: the ids of the only processes at the other end."""
Link = tuple[int, int]

PROBABILITY = ParameterSpec(0.3, 0.0, 1.0, about="the fraction of messages that are affected")
JITTER = ParameterSpec(5_000_000, 0, LONGEST_NS, about="the maximum additional random delay, ns")
WHICH_LINKS: dict[str, ParameterSpec] = {
    "way": ParameterSpec(
        "both",
        choices=("both", "in", "out", WITHIN),
        about="in: messages to the target; out: messages from it; within: between its own processes (virtual time)",
    ),
    "peer": ParameterSpec(
        "",
        about=(
            "affect only messages between the target and this node, or `clients` (which needs client_links_faulty in "
            "the plan, unless the fault only delays them)"
        ),
    ),
}
LIMIT = ParameterSpec(0, 0, 1_000_000, about="affect only this many messages in total; 0: no limit")
WHICH_MESSAGES = {**WHICH_LINKS, "limit": LIMIT}


class Tally:
    """Message counts for one link fault, summed over all its links."""

    __slots__ = ("affected", "dropped_earlier", "effects", "links", "seen")

    def __init__(self) -> None:
        self.links = 0
        self.seen = 0
        """Messages that reached this fault while it was active. No effect is counted more often."""
        self.dropped_earlier: dict[int, int] = {}
        """Index of another fault -> the number of messages that it dropped before they reached this fault."""
        self.affected = 0
        """Messages that this fault changed in any way."""
        self.effects: defaultdict[str, int] = defaultdict(int)
        """Effect (``dropped``, ``delayed``, …) -> messages."""


class OnMessages:
    """One fault on one directed link.

    ``apply`` takes the extra delay of each copy of a message, and returns new delays.
    """

    effect: ClassVar[str]
    """The name of the counter for the fault's intended effect, such as ``dropped``."""
    stage: ClassVar[int]
    """Several faults on one link act in the order of their stages."""
    only_delays: ClassVar[bool] = False
    may_reset: ClassVar[bool] = False
    """Whether ``resets_connection`` applies."""
    acts_on_arrival = False
    """Whether it decides a message's fate at the end of the link. It then counts the messages there."""
    no_effect_reason: ClassVar[str] = "by chance it affected none of the {count} messages on its links"
    """The explanation if messages reached the fault but none was affected."""

    def __init__(self, rule: LinkRule, tally: Tally, key: str) -> None:
        self.fault = rule.fault
        self.tally = tally
        self.limit = int(rule.params.get("limit", 0))
        self.probability = float(rule.params.get("probability", 1.0))
        self.jitter_ns = int(rule.params.get("jitter_ns", 0))
        self.inside = set(pids_in(rule.params.get(PROCESSES, "")))
        """Within one node: the processes whose Queues and Pipes the fault affects. Empty if it affects the whole link."""
        self._peers = set(pids_in(rule.params.get(PEER_PROCESSES, "")))
        self.is_only_in_pipes = self.only_delays and bool(self.inside)
        self._way = rule.params.get("way")
        self._key = key
        self.draw: Draw = self._draw_first
        """The random stream of this fault on this link."""
        self.configure(rule.params, key)

    def _draw_first(self) -> float:
        """Create the random stream on the first draw, because seeding is slow and many links carry no message."""
        if self.draw == self._draw_first:  # a caller may still hold a reference to this method
            self.draw = stream(self._key)
        return self.draw()

    def configure(self, params: dict[str, Parameter], key: str) -> None:
        """Read the kind's other parameters, in which defaults are filled in. ``key`` names a random stream."""

    def applies_between(self, sender_pid: int, receiver_pid: int) -> bool:
        """For a fault on some processes of one node."""
        leaves = sender_pid in self.inside and self._way != "in" and (not self._peers or receiver_pid in self._peers)
        arrives = receiver_pid in self.inside and self._way != "out" and (not self._peers or sender_pid in self._peers)
        return (leaves or arrives) and sender_pid != receiver_pid

    def limit_reached(self) -> bool:
        return 0 < self.limit <= self.tally.affected

    def count_effect(self) -> None:
        tally = self.tally
        tally.affected += 1
        tally.effects[self.effect] += 1

    def apply(self, copies: list[int], now_ns: int) -> list[int]:
        """Return the extra delay in ns of each remaining copy. An empty list means that the message is lost."""
        raise NotImplementedError

    def resets_connection(self) -> bool:
        """Whether the TCP data that ``apply`` has just let through is replaced by a reset."""
        return False

    @classmethod
    def whole_cluster(cls, params: Mapping[str, Parameter]) -> bool:
        """Whether the fault affects the whole cluster, and ignores its target."""
        return False

    @classmethod
    def links(
        cls,
        params: Mapping[str, Parameter],
        agents: Sequence[AgentView],
        targets: Sequence[int],
        *,
        leader: int | None,
        draw: Draw,
        clients: bool,
    ) -> tuple[list[Link], list[list[int]]]:
        """The directed links that the fault affects, and the groups into which it splits the cluster, if any."""
        way = WITHIN if params.get(PROCESSES) else str(params["way"])
        return touched(agents, targets, way=way, peer=str(params["peer"]), clients=clients), []


class OnLinks(Steps):
    """The steps of a link fault: add rules to links, and remove them."""

    def __init__(self, on_messages: type[OnMessages]) -> None:
        self._on_messages = on_messages

    def inject(self, active: Active, nodes: Nodes) -> Evidence:
        backend = nodes.backend
        kind = active.fault.kind
        links, groups = self._on_messages.links(
            active.params,
            backend.agents(),
            active.targets,
            leader=backend.leader(),
            draw=active.draw,
            clients=nodes.client_links,
        )
        evidence = backend.add_links([LinkRule(active.index, kind, *link, active.params, active.key) for link in links])
        if not links and active.targets:
            evidence["untouched"] = _why_no_link(active)
        if groups:
            evidence["groups"] = [nodes.names(group) for group in groups]
        return evidence | self.describe_links(active, nodes, links) | _agents_hit(active, nodes)

    def describe_links(self, active: Active, nodes: Nodes, links: list[Link]) -> Evidence:
        """What the plan and the groups do not say about the affected links. The plan may name a peer by an alias."""
        return {"peer": active.params["peer"]} if active.params.get("peer") else {}

    def heal(self, active: Active, nodes: Nodes) -> Evidence:
        return nodes.backend.remove_links(active.index)

    def took_effect(self, targets: Sequence[str], evidence: Mapping[str, Any]) -> bool:
        """Whether the fault affected at least one message. A throttle may also drop messages."""
        return bool(evidence.get(self._on_messages.effect) or evidence.get("dropped")) or NOBODY_TALKS in evidence

    def more_effective(self, fault: Fault, params: Mapping[str, Parameter], heartbeat_ns: int) -> Fault:
        """Retry the fault on all links, with a probability of at least 0.5."""
        kept = {name: value for name, value in fault.params.items() if name not in ("peer", "way")}
        if params.get("way") == WITHIN:
            kept["way"] = WITHIN
        if "probability" in params:
            kept["probability"] = max(float(params["probability"]), 0.5)
        return replace(fault, target="all", params=kept)


def _agents_hit(active: Active, nodes: Nodes) -> Evidence:
    """An episode knows the agents of one program only by their process ids."""
    pids = pids_in(active.params.get(PROCESSES, ""))
    if not pids or nodes.agents is None:
        return {}
    agents = [agent for agent in nodes.agents.running() if agent.pid in pids]
    return agent_evidence(agents) if agents else {}


def _why_no_link(active: Active) -> str:
    peer = active.params.get("peer")
    if peer in active.names:
        return f"it matched no link, because its peer {peer} is also its target"
    return f"it matched no link, because {', '.join(active.names)} has no other node to talk to"


def touched(agents: Sequence[AgentView], targets: Sequence[int], *, way: str, peer: str, clients: bool) -> list[Link]:
    """The targets' links in direction ``way`` (in, out, both or within).

    ``peer`` restricts them to one node or to the clients.
    """
    if way == WITHIN:
        return [(target, target) for target in targets]
    others = [view.id for view in agents if not peer or view.name == peer]
    if peer == ALL_CLIENTS or (clients and not peer):
        others.append(CLIENTS)
    links: list[Link] = []
    for target, other in product(targets, others):
        if target == other:
            continue
        if way != "in":
            links.append((target, other))
        if way != "out":
            links.append((other, target))
    return list(dict.fromkeys(links))  # a link between two targets was added twice
