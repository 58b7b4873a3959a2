"""The disk is lost."""

from nemesis.faults.disks import DiskDamage
from nemesis.faults.kind import Kind, Words
from nemesis.faults.traits import Trait

KIND = Kind(
    "wipe",
    "disk",
    "Cuts the power and empties the disk; the node restarts when the fault ends. A replica of the built-in Paxos "
    "then does not vote until the cluster readmits it; a separate acceptor or proposer never returns.",
    "wipe the disk of {targets}",
    lasts=False,
    leaves="down",
    steps=DiskDamage("wipe"),
    traits=Trait.CUTS_POWER | Trait.DAMAGES_DATA | Trait.EMPTIES_DISK | Trait.IRREVERSIBLE,
    words=Words("the disk was wiped on {who}", plain_noun="lost disk"),
)
