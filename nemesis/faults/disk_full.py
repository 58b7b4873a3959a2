"""The disk is full."""

from __future__ import annotations

from nemesis.faults.kind import Kind
from nemesis.faults.steps import OnDisk

KIND = Kind(
    "disk_full", "disk", "The disk is full: appends fail with ENOSPC.", "fill the disk of {targets}", steps=OnDisk()
)
