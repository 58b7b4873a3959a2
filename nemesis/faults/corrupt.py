"""A byte on the disk changes."""

from __future__ import annotations

from nemesis.faults.disks import DiskDamage
from nemesis.faults.fault import ParameterSpec
from nemesis.faults.kind import Kind

KIND = Kind(
    "corrupt",
    "disk",
    "Kills the process and changes one byte of a record that was synced. It restarts when the fault ends.",
    "flip a byte in the log of {targets}",
    {
        "record": ParameterSpec(
            "any",
            choices=("any", "newest"),
            about="which one; newest: the one synced last, whose damage looks like a write that a power cut tore",
        )
    },
    lasts=False,
    leaves="down",
    steps=DiskDamage("corrupt"),
)
