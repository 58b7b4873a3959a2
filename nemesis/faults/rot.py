"""The fault ``rot``: one entry of a node's state is corrupted in memory."""

from nemesis.backend_interface import Evidence
from nemesis.faults.fault import ParameterSpec
from nemesis.faults.kind import Kind, Words
from nemesis.faults.steps import Active, Nodes, Steps
from nemesis.faults.traits import Trait


class Rot(Steps):
    def inject(self, active: Active, nodes: Nodes) -> Evidence:
        return nodes.backend.damage_memory(active.targets, active.params, active.seed())


KIND = Kind(
    "rot",
    "memory",
    "Corrupts one entry of the state in memory, but not on disk. Only `limits.checksum_every` detects it. Only in "
    "the Paxos simulator and in lockstep.",
    "damage the memory of {targets} ({part})",
    {
        "part": ParameterSpec(
            "entry",
            choices=("entry", "session"),
            about="what is corrupted: the value of a key, or the reply that is kept for a client's retries",
        )
    },
    lasts=False,
    steps=Rot(),
    traits=Trait.IRREVERSIBLE,
    words=Words("an entry was corrupted in the memory of {who}", noun="memory corruption", plain_noun="memory error"),
)
