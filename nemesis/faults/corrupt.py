"""The fault ``corrupt``: synced data on a node's disk is damaged."""

from nemesis.faults.disks import DiskDamage
from nemesis.faults.fault import ParameterSpec
from nemesis.faults.kind import Kind

KIND = Kind(
    "corrupt",
    "disk",
    "Kills the process and changes one byte of synced data. It restarts when the fault ends.",
    "flip a byte in the log of {targets}",
    {
        "record": ParameterSpec(
            "any",
            choices=("any", "newest"),
            about="which record to damage; newest: the one synced last, so that the damage looks like a torn write",
        )
    },
    lasts=False,
    leaves="down",
    steps=DiskDamage("corrupt"),
)
