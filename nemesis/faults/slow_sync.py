"""Syncs are slow."""

from nemesis.faults.disks import DiskCondition
from nemesis.faults.fault import LONGEST_NS, ParameterSpec
from nemesis.faults.kind import Kind, Words
from nemesis.faults.traits import Trait

KIND = Kind(
    "slow_sync",
    "disk",
    "Every sync takes longer.",
    "slow the syncs of {targets} by {delay_ns}",
    {"delay_ns": ParameterSpec(50_000_000, 0, LONGEST_NS, about="added to each sync, ns")},
    steps=DiskCondition("slow_sync", "syncs_slowed", amount="delay_ns"),
    traits=Trait.SLOWS_DISK | Trait.ONLY_TIMING | Trait.MILD | Trait.BACKGROUND,
    words=Words("the disk synced slowly on {who}", plain_noun="slow disk"),
)
