"""Messages are lost at random."""

from nemesis.faults.kind import Kind, Words
from nemesis.faults.messages import PROBABILITY, WHICH_MESSAGES, OnLinks, OnMessages
from nemesis.faults.steps import Active, Nodes
from nemesis.faults.traits import Trait
from nemesis.targets import leads_without_vote, voters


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

        But a leader that has no vote keeps leading as long as it reaches voters, while a node that it cannot reach
        falls behind. So if the peer may be such a leader, the target counts as unavailable instead, unless the peer
        is cut off from all voters.
        """
        agents = nodes.backend.agents()
        peer = next((view for view in agents if view.name == active.params["peer"]), None)
        loses_all = active.params["probability"] == 1 and not active.params["limit"]
        if peer is None or not loses_all or active.targets == [peer.id]:
            return []
        external_leaders = {view.id for view in agents if leads_without_vote(view)}
        if len(active.targets) == 1:
            keeps_leading = peer.id in external_leaders and active.targets[0] not in external_leaders
            return active.targets if keeps_leading else [peer.id]
        reaches_no_voter = all(view.id in active.targets for view in voters(agents))
        return [peer.id] if peer.id in external_leaders and reaches_no_voter else []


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
