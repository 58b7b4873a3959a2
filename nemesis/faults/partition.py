"""The fault ``partition``: the cluster is split into groups that cannot communicate."""

from collections.abc import Mapping, Sequence
from itertools import permutations, product

from msgspec.structs import replace

from nemesis.draws import Draw, between, choice, sample
from nemesis.faults.fault import Fault, ParameterSpec
from nemesis.faults.kind import Kind
from nemesis.faults.messages import CLIENTS, Link, OnLinks, OnMessages
from nemesis.faults.steps import Active, Nodes
from nemesis.port import AgentView, Parameter
from nemesis.targets import majority_size, minority_size, voters


class Cut(OnMessages):
    effect = "dropped"
    stage = 1

    def apply(self, copies: list[int], now_ns: int) -> list[int]:
        self.count_effect()
        return []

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
        if params["shape"] == "holes":
            return holes(agents, float(params["share"]), draw), []
        shape = str(params["shape"])
        direction = str(params["direction"])
        return partition(shape, direction, agents, targets, leader=leader, draw=draw, clients=clients)


class _Steps(OnLinks):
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
    },
    on_messages=Cut,
    steps=_Steps(Cut),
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
    shuffled = sample(draw, sorted(view.id for view in voters(agents)), len(agents))
    # The first voter becomes the bridge, so the leader must neither be that voter nor share its side.
    if shape == "bridge" and shuffled and shuffled[0] == leader:
        shuffled.append(shuffled.pop(0))
    side_of = {voter: [voter] for voter in shuffled}  # each voter, and the non-voters that share its side
    for node in ids:
        if node not in side_of and shuffled:
            sides = shuffled[1:] if node == leader and shape == "bridge" else shuffled
            side_of[choice(draw, sides or shuffled)].append(node)
    reaches, groups = _reachable(shape, shuffled, draw)
    links: list[Link] = []
    for near, far in permutations(shuffled, 2):
        if far not in reaches[near]:
            links += [(source, target) for target in side_of[near] for source in side_of[far]]

    def with_non_voters(group: list[int]) -> list[int]:
        return sorted(node for voter in group for node in side_of[voter])

    return links, [with_non_voters(group) for group in groups]


def _cut_off(
    inside: list[int], ids: list[int], shape: str, direction: str, clients: bool
) -> tuple[list[Link], list[list[int]]]:
    """The links and groups of the shapes ``isolate`` and ``one_way``."""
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


def _reachable(shape: str, shuffled: list[int], draw: Draw) -> tuple[dict[int, set[int]], list[list[int]]]:
    """The voters that each voter can reach, and the groups. ``shuffled``: the voters in random order."""
    count = len(shuffled)
    if shape == "ring":
        # Each voter reaches a different majority: its neighbours on a circle.
        size = majority_size(count)
        before = (size - 1) // 2
        near = {}
        for index, voter in enumerate(shuffled):
            near[voter] = {shuffled[(index - before + step) % count] for step in range(size)}
        return near, [list(shuffled)]
    bridge = shuffled[:1] if shape == "bridge" else []
    rest = shuffled[len(bridge) :]
    if shape == "majority":
        size = between(draw, 1, max(1, minority_size(count)))
    else:
        size = len(rest) // 2 if draw() < 0.5 else (len(rest) + 1) // 2
    groups = [group for group in (rest[:size], rest[size:]) if group]
    reaches = {voter: set(shuffled) for voter in bridge}
    for group in groups:
        reaches |= {voter: {*group, *bridge} for voter in group}
    return reaches, [[*group, *bridge] for group in groups]
