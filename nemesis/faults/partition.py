"""The fault ``partition``: the cluster is split into groups that cannot communicate."""

from collections.abc import Mapping, Sequence
from itertools import permutations, product
from typing import Any, NamedTuple

from msgspec.structs import replace

from nemesis.backend_interface import AgentView, Evidence, Parameter
from nemesis.draws import Draw, between, choice, sample
from nemesis.faults.fault import LONGEST_NS, Fault, ParameterSpec
from nemesis.faults.kind import Kind, Words
from nemesis.faults.messages import CLIENTS, Link, OnLinks, OnMessages
from nemesis.faults.steps import Active, Nodes
from nemesis.faults.traits import Trait
from nemesis.targets import majority_size, minority_size, voters
from nemesis.triggers.printed_steps import PROCESSES

CUT_LINKS = "cut_links"
"""In the evidence of a shape that has no sides: for each node, the nodes that its messages do not reach."""
IN_FLIGHT = "in_flight"
ARRIVE = "arrive"
LOST = "lost"
HELD = "held"


class Cut(OnMessages):
    effect = "dropped"
    stage = 1

    def configure(self, params: dict[str, Parameter], key: str) -> None:
        in_flight = params.get(IN_FLIGHT, ARRIVE)
        self.acts_on_arrival = in_flight != ARRIVE
        self.holds = in_flight == HELD
        self.spread_ns = int(params.get("spread_ns", 0))
        self.window_ns = int(params.get("window_ns", 0))
        self._direction = params["direction"] if params.get("shape") == "one_way" else ""

    def apply(self, copies: list[int], now_ns: int) -> list[int]:
        if self.acts_on_arrival:
            return copies
        self.count_effect()
        return []

    def stops(self, sender_pid: int, receiver_pid: int) -> bool:
        """Whether a message that has reached the end of this link goes no further."""
        if not self.acts_on_arrival or not self.inside:
            return self.acts_on_arrival
        leaves = sender_pid in self.inside
        crosses = leaves != (receiver_pid in self.inside)
        return crosses and self._direction != ("deaf" if leaves else "mute")

    def count_stopped(self, *, is_held: bool) -> None:
        self.tally.affected += 1
        self.tally.effects["delayed" if is_held else "dropped"] += 1

    @classmethod
    def whole_cluster(cls, params: Mapping[str, Parameter]) -> bool:
        return params["shape"] not in ("isolate", "one_way")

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
        if params.get(PROCESSES):
            return [(target, target) for target in targets], []
        if params["shape"] == "holes":
            return holes(agents, float(params["share"]), draw), []
        shape = str(params["shape"])
        direction = str(params["direction"])
        return partition(shape, direction, agents, targets, leader=leader, draw=draw, clients=clients)


class _Steps(OnLinks):
    def describe_links(self, active: Active, nodes: Nodes, links: list[Link]) -> Evidence:
        if active.params.get(PROCESSES):
            return {"process": active.params[PROCESSES]}
        if active.params["shape"] not in ("ring", "holes"):
            return {}
        name_of = {view.id: view.name for view in nodes.backend.agents()}
        cut: dict[str, list[str]] = {}
        for source, target in sorted(links):
            cut.setdefault(name_of[source], []).append(name_of[target])
        return {CUT_LINKS: cut}

    def took_effect(self, targets: Sequence[str], evidence: Mapping[str, Any]) -> bool:
        return super().took_effect(targets, evidence) or bool(evidence.get("delayed"))

    def disables(self, active: Active, nodes: Nodes) -> list[int]:
        return active.targets

    def more_effective(self, fault: Fault, params: Mapping[str, Parameter], heartbeat_ns: int) -> Fault:
        return replace(fault, target="leader", params={"shape": "isolate"})


KIND = Kind(
    "partition",
    "link",
    "Splits the cluster into groups, and drops the messages between them. Only the shapes isolate and one_way have a "
    "target.",
    "partition ({shape}) {targets}",
    {
        "shape": ParameterSpec(
            "isolate",
            choices=("isolate", "halves", "majority", "ring", "bridge", "one_way", "holes"),
            about=(
                "isolate: the target is cut off; halves: two random halves; majority: a random minority is cut off; "
                "ring: each voter reaches a different majority; bridge: two halves, and one voter that reaches both; "
                "one_way: the target can only send or only receive; holes: each direction of each link is cut at "
                "random"
            ),
        ),
        "direction": ParameterSpec(
            "deaf",
            choices=("deaf", "mute"),
            about="with shape one_way. deaf: the target receives nothing; mute: its messages are dropped",
        ),
        "share": ParameterSpec(0.3, 0.0, 1.0, about="with shape holes: the fraction of links that are cut"),
        IN_FLIGHT: ParameterSpec(
            ARRIVE,
            choices=(ARRIVE, LOST, HELD),
            about=(
                "in an episode: what becomes of the messages that are on their way. lost: like all later ones; "
                "held: no message is lost, and all arrive when the partition ends"
            ),
        ),
        "spread_ns": ParameterSpec(
            0, 0, LONGEST_NS, about="with in_flight: each connection resumes up to this long after the partition, ns"
        ),
        "window_ns": ParameterSpec(
            0,
            0,
            LONGEST_NS,
            about="with in_flight: stop only the connections in use within this time of the first, ns; 0: all",
        ),
    },
    on_messages=Cut,
    steps=_Steps(Cut),
    traits=Trait.ISOLATES | Trait.LOSES_PACKETS | Trait.DELAYS_MESSAGES,
    words=Words("{who} {was} cut off", plain_noun="network partition", shows_parameters=False),
)


def holes(agents: Sequence[AgentView], share: float, draw: Draw) -> list[Link]:
    """Choose each directed link with probability ``share``."""
    ids = sorted(view.id for view in agents)
    return [(source, target) for source, target in product(ids, ids) if draw() < share and source != target]


def partition(
    shape: str,
    direction: str,
    agents: Sequence[AgentView],
    targets: Sequence[int],
    *,
    leader: int | None,
    draw: Draw,
    clients: bool,
) -> tuple[list[Link], list[list[int]]]:
    """The directed links that a partition cuts, and the groups it makes.

    ``isolate`` and ``one_way`` separate the targets, as a group, from all other nodes and from the clients. If all
    nodes are targets, each is alone. The other shapes split the *voters*, and put each other node on the side of a
    random voter. The leader is never the bridge: followers hardly talk to each other, so that partition would drop
    almost nothing.
    """
    ids = sorted(view.id for view in agents)
    if shape in ("isolate", "one_way"):
        return _cut_off(sorted(set(targets)), ids, shape, direction, clients)
    voter_ids = sorted(view.id for view in voters(agents))
    shuffled = sample(draw, voter_ids, len(voter_ids))
    # The first voter becomes the bridge, so the leader must neither be that voter nor share its side.
    avoids_first = leader if shape == "bridge" else None
    if shuffled and shuffled[0] == avoids_first:
        shuffled.append(shuffled.pop(0))
    side_of = _sides(shuffled, ids, avoids_first, draw)
    hears, groups = _ring(shuffled) if shape == "ring" else _two_groups(shape, shuffled, draw)

    links: list[Link] = []
    for receiver, sender in permutations(shuffled, 2):
        if sender not in hears[receiver]:
            links += [(source, target) for target in side_of[receiver] for source in side_of[sender]]

    def with_non_voters(group: list[int]) -> list[int]:
        return sorted(node for voter in group for node in side_of[voter])

    return links, [with_non_voters(group) for group in groups]


def _cut_off(
    inside: list[int], ids: list[int], shape: str, direction: str, clients: bool
) -> tuple[list[Link], list[list[int]]]:
    """The links and groups of the shapes ``isolate`` and ``one_way``. ``inside``: the targets; ``ids``: all."""
    each_alone = inside == ids
    outside = [node for node in ids if each_alone or node not in inside]
    if clients:
        outside.append(CLIENTS)
    outward = [(near, far) for near, far in product(inside, outside) if far != near]
    inward = [(far, near) for near, far in outward]
    if shape == "one_way":
        links = inward if direction == "deaf" else outward
        return links, [inside]
    groups = [[node] for node in ids] if each_alone else [inside]
    return list(dict.fromkeys(inward + outward)), groups


def _sides(shuffled: list[int], ids: list[int], avoids_first: int | None, draw: Draw) -> dict[int, list[int]]:
    """Attach each node that does not vote to a random voter. Returns each voter's *side*: itself and those nodes."""
    if not shuffled:
        return {}
    side_of = {voter: [voter] for voter in shuffled}
    non_voters = [node for node in ids if node not in side_of]
    for node in non_voters:
        skips_first = node == avoids_first and len(shuffled) > 1
        voter = choice(draw, shuffled[1:] if skips_first else shuffled)
        side_of[voter].append(node)
    return side_of


class _Split(NamedTuple):
    """A partition of the voters (the nodes that count towards a quorum)."""

    hears: dict[int, set[int]]
    """Voter -> the voters whose messages still reach it."""
    groups: list[list[int]]
    """The groups to report in the fault's evidence."""


def _ring(shuffled: list[int]) -> _Split:
    """Put the voters on a circle, where each hears a different majority: of five, itself and its two neighbours."""
    size = majority_size(len(shuffled))
    to_the_left = (size - 1) // 2
    offsets = range(-to_the_left, size - to_the_left)
    hears = {}
    for index, voter in enumerate(shuffled):
        hears[voter] = {shuffled[(index + offset) % len(shuffled)] for offset in offsets}
    return _Split(hears, groups=[list(shuffled)])


def _two_groups(shape: str, shuffled: list[int], draw: Draw) -> _Split:
    """The shapes ``halves``, ``majority`` and ``bridge``. The bridge is the first voter, and is in both groups."""
    bridge = shuffled[:1] if shape == "bridge" else []
    rest = [voter for voter in shuffled if voter not in bridge]
    if shape == "majority":
        first_size = between(draw, 1, max(1, minority_size(len(shuffled))))
    else:
        rounds_down = draw() < 0.5
        first_size = len(rest) // 2 if rounds_down else (len(rest) + 1) // 2
    groups = [group for group in (rest[:first_size], rest[first_size:]) if group]
    hears = {voter: set(shuffled) for voter in bridge}
    for group in groups:
        hears |= {voter: {*group, *bridge} for voter in group}
    return _Split(hears, groups=[[*group, *bridge] for group in groups])
