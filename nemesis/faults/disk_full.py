"""The disk is full."""

from nemesis.faults.disks import DiskCondition
from nemesis.faults.kind import Kind

KIND = Kind(
    "disk_full",
    "disk",
    "The disk is full: appends fail with ENOSPC.",
    "fill the disk of {targets}",
    steps=DiskCondition("set_full", "appends_refused"),
)
