"""How many nodes may have damaged files. A correct node may refuse such files, and stay down for good."""

from collections.abc import Collection, Mapping, Sequence
from typing import Any

_REPLACED = "replaced"


def replacement_evidence(failure: str) -> dict[str, Any]:
    """For the start of a wiped node, after the system's ``replace`` has ended with this error message or ""."""
    return {"not_replaced": failure} if failure else {_REPLACED: True}


def was_replaced(evidence: Mapping[str, Any], name: str) -> bool:
    """Whether a fault's evidence shows that the node has started as a new member, whose empty disk is no damage."""
    start = evidence.get(name)
    return isinstance(start, Mapping) and _REPLACED in start


def minority_of(nodes: int) -> int:
    return (nodes - 1) // 2


def may_reorder(targets: Sequence[int], at_risk: Collection[int], nodes: int, members: int) -> bool:
    """Whether a power cut may reorder the targets' writes. ``at_risk``: the nodes that may refuse their files already.

    ``members`` of the ``nodes`` are in the cluster now. A system that has no minority must recover on every node.
    """
    return not minority_of(nodes) or len({*targets, *at_risk}) <= minority_of(members)


def substitute_victim(targets: Sequence[int], damaged: Collection[int], nodes: int) -> int | None:
    """The node to damage instead, if ``targets`` would spread the damage beyond a minority; otherwise None.

    A cluster of one or two nodes has no minority, so there one node may be damaged.
    """
    if len({*targets, *damaged}) <= max(1, minority_of(nodes)):
        return None
    damaged_targets = [node for node in targets if node in damaged]
    return min(damaged_targets or damaged or targets)
