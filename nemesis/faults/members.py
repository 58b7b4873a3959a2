"""The fault ``members``: an operator changes the membership of the cluster."""

from collections.abc import Mapping, Sequence

from nemesis.backend_interface import AgentView, Evidence, MemberChange, Parameter
from nemesis.draws import Draw, sample
from nemesis.faults.fault import ParameterSpec
from nemesis.faults.kind import Kind, Words
from nemesis.faults.steps import Active, Nodes, Steps
from nemesis.faults.traits import Trait


class ChangeMembers(Steps):
    effect_key = "in_force"

    def candidates(self, params: Mapping[str, Parameter], agents: list[AgentView]) -> list[AgentView]:
        """Only a node that is not a member can be added; the other changes target members."""
        adding = params["change"] == "add"
        return [view for view in agents if view.votes != adding]

    def inject(self, active: Active, nodes: Nodes) -> Evidence:
        change = str(active.params["change"])
        by = str(active.params["by"])
        wanted = changes(change, by, nodes.backend.agents(), active.targets, active.draw)
        evidence = {"nobody": "no spare node is left to replace it"} if len(wanted) < len(active.targets) else {}
        return evidence | nodes.backend.change_members(active.index, wanted)

    def heal(self, active: Active, nodes: Nodes) -> Evidence:
        return nodes.backend.end_change(active.index)


KIND = Kind(
    "members",
    "members",
    "An operator requests a membership change until it takes effect or the fault ends. It is not undone. Only for "
    "replicas of the built-in Paxos; `cluster.spares` are nodes that start outside the membership.",
    "{change} {targets} as a member",
    {
        "change": ParameterSpec(
            "replace",
            choices=("add", "remove", "replace"),
            about="add: the target is a spare to add; remove or replace: the target is a member",
        ),
        "by": ParameterSpec(
            "", about="with replace: the node that takes the target's place; by default a random spare"
        ),
    },
    steps=ChangeMembers(),
    traits=Trait.IRREVERSIBLE,
    words=Words("a membership change was requested for {who}", noun="membership change"),
)


def changes(
    change: str, by: str, agents: Sequence[AgentView], targets: Sequence[int], draw: Draw
) -> list[MemberChange]:
    """The changes that the operator requests, in order. A target is skipped if no spare is left to replace it."""
    if change == "add":
        return [MemberChange(add=node) for node in targets]
    if change == "remove":
        return [MemberChange(remove=node) for node in targets]
    spares = [view.id for view in agents if not view.votes and by in ("", view.name)]
    up = {view.id for view in agents if view.up}
    available = [node for node in spares if node in up] or spares
    return [MemberChange(new, old) for new, old in zip(sample(draw, available, len(targets)), targets, strict=False)]
