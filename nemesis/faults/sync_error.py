"""A sync fails."""

from nemesis.faults.disks import DiskCondition
from nemesis.faults.kind import Kind, Words
from nemesis.faults.traits import Trait

KIND = Kind(
    "sync_error",
    "disk",
    "The next sync fails with EIO, and its data is lost. If the node exits, it restarts when the fault ends.",
    "fail the next sync of {targets}",
    steps=DiskCondition("sync_error", "syncs_failed"),
    traits=Trait.FAILS_DISK_CALLS | Trait.STRIKES_ONCE | Trait.MILD,
    words=Words("a sync failed on {who}", noun="failed sync", plain_noun="disk error"),
)
