"""The disk is lost."""

from __future__ import annotations

from nemesis.faults.disks import DiskDamage
from nemesis.faults.kind import Kind

KIND = Kind(
    "wipe",
    "disk",
    "The power fails and the disk comes back empty; restarted when it ends. A replica of this project's own Paxos then takes no"
    " part until a decree makes it a new member; an acceptor or proposer of its own takes no part any more.",
    "wipe the disk of {targets}",
    lasts=False,
    leaves="down",
    steps=DiskDamage("wipe"),
)
