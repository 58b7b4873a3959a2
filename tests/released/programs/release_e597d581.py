"""Written against the manual of release e597d581, where it also passes. Never update it."""

from nemesis.faults import KINDS, has_trait, kinds_with
from nemesis.faults.disks import DiskCondition
from nemesis.faults.kind import Kind, Words
from nemesis.faults.traits import Trait

KINDS["write_error"] = Kind(
    "write_error",
    "disk",
    "Every write fails with EIO.",
    "fail the writes of {targets}",
    steps=DiskCondition("fail_writes", counter="writes_failed"),
    traits=Trait.FAILS_DISK_CALLS,
    words=Words("writes failed on {who}"),
)

assert has_trait("write_error", Trait.FAILS_DISK_CALLS)
assert not has_trait("write_error", Trait.DELAYS_MESSAGES)
assert {"write_error", "disk_full"} <= set(kinds_with(Trait.FAILS_DISK_CALLS))
