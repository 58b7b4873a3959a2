"""Messages are lost at random."""

from nemesis.faults.kind import Kind, Words
from nemesis.faults.messages import PROBABILITY, WHICH_MESSAGES, OnLinks, OnMessages
from nemesis.faults.steps import Active, Nodes
from nemesis.faults.traits import Trait


class Drop(OnMessages):
    effect = "dropped"
    stage = 2

    def apply(self, copies: list[int], now_ns: int) -> list[int]:
        if (self.limit and self.limit_reached()) or self.draw() >= self.probability:
            return copies
        self.count_effect()
        return []


class _Steps(OnLinks):
    def disables(self, active: Active, nodes: Nodes) -> list[int]:
        """If a link loses every message, one of its ends counts as unavailable.

        The remaining nodes then still have a quorum. The unavailable end is usually the peer.

        But a proposer can keep leading as long as it reaches acceptors, while a learner
        that it cannot reach misses the commit index. So if the peer is a proposer, the target counts as unavailable
        instead, unless the proposer is cut off from all acceptors.
        """
        agents = nodes.backend.agents()
        peer = next((view for view in agents if view.name == active.params["peer"]), None)
        loses_all = active.params["probability"] == 1 and not active.params["limit"]
        if peer is None or not loses_all or active.targets == [peer.id]:
            return []
        roles = {view.id: view.role for view in agents}
        if len(active.targets) == 1:
            may_lead = peer.role == "proposer" and roles[active.targets[0]] != "proposer"
            return active.targets if may_lead else [peer.id]
        acceptors = {node for node, role in roles.items() if role == "acceptor"}
        return [peer.id] if peer.role == "proposer" and acceptors.issubset(active.targets) else []


KIND = Kind(
    "drop",
    "link",
    "Messages to and from the target are dropped at random. To cut one link, use probability 1 and `peer`.",
    "lose {probability:.0%} of the messages of {targets}",
    {"probability": PROBABILITY, **WHICH_MESSAGES},
    on_messages=Drop,
    steps=_Steps(Drop),
    traits=Trait.LOSES_PACKETS | Trait.DELAYS_MESSAGES,
    words=Words("some messages of {who} were lost", noun="message loss", plain_noun="unreliable link"),
)
