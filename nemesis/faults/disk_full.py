"""The disk is full."""

from collections.abc import Mapping

from nemesis.backend_interface import Parameter
from nemesis.faults.disks import DiskCondition
from nemesis.faults.fault import ParameterSpec
from nemesis.faults.kind import Kind, Words
from nemesis.faults.traits import Trait

ALL_CALLS = "all"
THIS_CALL = "this"
SHORT_WRITE = "short"
CALLS = ParameterSpec(
    ALL_CALLS,
    choices=(ALL_CALLS, THIS_CALL, SHORT_WRITE),
    about="all: every call that needs space fails; this: only the call at the trigger `before growing file:…`; "
    "short: the write at the trigger `before divisible file:write …` stores only a part, and nothing fails",
)


class FillDisk(DiskCondition):
    def amount_of(self, params: Mapping[str, Parameter]) -> int:
        return int(params.get("calls", ALL_CALLS) == ALL_CALLS)


KIND = Kind(
    "disk_full",
    "disk",
    "The disk is full: appends fail with ENOSPC.",
    "fill the disk of {targets}",
    {"calls": CALLS},
    steps=FillDisk("set_full", "appends_refused"),
    traits=Trait.FAILS_DISK_CALLS | Trait.FILLS_DISK | Trait.MILD,
    words=Words("{who} ran out of disk space", noun="full disk"),
)
