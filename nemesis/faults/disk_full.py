"""The disk is full."""

from nemesis.faults.disks import DiskCondition
from nemesis.faults.kind import Kind, Words
from nemesis.faults.traits import Trait

KIND = Kind(
    "disk_full",
    "disk",
    "The disk is full: appends fail with ENOSPC.",
    "fill the disk of {targets}",
    steps=DiskCondition("set_full", "appends_refused"),
    traits=Trait.FAILS_DISK_CALLS | Trait.FILLS_DISK | Trait.MILD,
    words=Words("{who} ran out of disk space", noun="full disk"),
)
