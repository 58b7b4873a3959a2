"""Operations that change the disk fail with an I/O error."""

from collections.abc import Mapping

from nemesis.backend_interface import Parameter
from nemesis.faults.disks import DiskCondition
from nemesis.faults.fault import ParameterSpec
from nemesis.faults.kind import Kind, Words
from nemesis.faults.traits import Trait

ALL_OPERATIONS = 10**12


class FailOperations(DiskCondition):
    def amount_of(self, params: Mapping[str, Parameter]) -> int:
        return int(params["operations"]) or ALL_OPERATIONS


KIND = Kind(
    "io_error",
    "disk",
    "Writes, syncs, creations, renames, truncations and removals fail with EIO. "
    "So do reads, if the trigger is `before file:read`. "
    "If the node exits, it restarts when the fault ends.",
    "fail the disk operations of {targets}",
    {"operations": ParameterSpec(0, 0, 10**6, about="only this many operations fail; 0: all, until the fault ends")},
    steps=FailOperations("fail_operations", "operations_failed"),
    traits=Trait.FAILS_DISK_CALLS | Trait.MILD,
    words=Words("the disk returned I/O errors on {who}", noun="I/O error", plain_noun="disk error"),
)
