"""The fault ``clock_drift``: a node's clock runs too fast or too slow."""

from nemesis.faults.fault import ParameterSpec
from nemesis.faults.kind import Kind, Words
from nemesis.faults.steps import OnClock
from nemesis.faults.traits import Trait

KIND = Kind(
    "clock_drift",
    "clock",
    "The target's clock runs too fast or too slow.",
    "run the clock of {targets} at {rate} times its rate",
    {"rate": ParameterSpec(1.2, 0.1, 10.0, about="the clock's speed relative to real time")},
    steps=OnClock(),
    traits=Trait.SHIFTS_CLOCK | Trait.BACKGROUND,
    words=Words("the clock drifted on {who}"),
)
