"""The fault ``clock_jump``: a node's clock jumps forwards or backwards."""

from nemesis.faults.fault import LONGEST_NS, ParameterSpec
from nemesis.faults.kind import Kind
from nemesis.faults.steps import OnClock

KIND = Kind(
    "clock_jump",
    "clock",
    "The target's clock jumps, and jumps back when the fault ends.",
    "jump the clock of {targets} by {offset_ns}",
    {"offset_ns": ParameterSpec(200_000_000, -LONGEST_NS, LONGEST_NS, about="added to its clock, ns")},
    steps=OnClock(),
)
