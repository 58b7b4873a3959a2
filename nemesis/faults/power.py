"""The fault ``power``: the power fails, and unsynced data may be lost."""

from collections.abc import Mapping, Sequence
from typing import Any

from nemesis.backend_interface import Evidence
from nemesis.faults.fault import ParameterSpec
from nemesis.faults.kind import Kind, Words
from nemesis.faults.steps import Active, Crash, Nodes
from nemesis.faults.traits import Trait

UNSYNCED = ParameterSpec(
    "lost",
    choices=("lost", "torn", "garbled", "reordered", "scattered", "kept"),
    about=(
        "what happens to unsynced data. lost: all of it is lost; torn: a random prefix survives; garbled: like torn, "
        "with garbage in or after it; reordered: one write to each file is lost, and later ones survive; "
        "scattered: random writes or sectors survive; kept: all of it survives"
    ),
)
OUT_OF_ORDER = "out_of_order"
"""In a node's evidence of a power cut: the files that have kept a write although they have lost an earlier one."""


class PowerCut(Crash):
    """A power cut also affects the disk of a node that is already down."""

    def inject(self, active: Active, nodes: Nodes) -> Evidence:
        _, evidence = nodes.hold_down(active)
        evidence |= nodes.backend.power_cut(active.targets, str(active.params["unsynced"]), active.seed())
        for node, name in zip(active.targets, active.names, strict=True):
            if OUT_OF_ORDER in evidence.get(name, {}):
                nodes.reordered.add(node)
        return evidence

    def took_effect(self, targets: Sequence[str], evidence: Mapping[str, Any]) -> bool:
        return bool(targets)


KIND = Kind(
    "power",
    "process",
    "Cuts the power: the process dies and unsynced data is lost, as `unsynced` specifies.",
    "cut the power of {targets} (unsynced bytes {unsynced})",
    {"unsynced": UNSYNCED},
    lasts=False,
    leaves="down",
    steps=PowerCut(),
    traits=Trait.CRASHES | Trait.CUTS_POWER,
    words=Words("{who} lost power", noun="power cut"),
    milder=("partition", "kill"),
)
