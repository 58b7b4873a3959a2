"""The fault ``clock_jump``: a node's clock jumps forwards or backwards."""

from nemesis.faults.clock_dates import YEAR_NS
from nemesis.faults.fault import ParameterSpec
from nemesis.faults.kind import Kind, Words
from nemesis.faults.steps import OnClock
from nemesis.faults.traits import Trait

FARTHEST_NS = 200 * YEAR_NS

KIND = Kind(
    "clock_jump",
    "clock",
    "The target's clock jumps, and jumps back when the fault ends.",
    "jump the clock of {targets} by {offset_ns}",
    {
        "offset_ns": ParameterSpec(
            200_000_000, -FARTHEST_NS, FARTHEST_NS, about="added to its clock, ns; up to 200 years"
        )
    },
    steps=OnClock(),
    traits=Trait.SHIFTS_CLOCK | Trait.BACKGROUND,
    words=Words("the clock jumped on {who}"),
)
