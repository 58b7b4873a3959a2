"""The fault ``hog``: a process competes with busy loops for its CPU."""

from collections.abc import Mapping

from nemesis.backend_interface import Evidence, Parameter
from nemesis.faults.fault import ParameterSpec
from nemesis.faults.kind import Kind, Words
from nemesis.faults.steps import Slowdown
from nemesis.faults.traits import Trait
lazy from nemesis.processes import ProcessFaults, Victim


class Hog(Slowdown):
    def share(self, params: Mapping[str, Parameter]) -> float:
        return 1.0 / (1.0 + float(params["hogs"]))

    def begin(
        self, faults: ProcessFaults, fault: int, victims: list[Victim], params: Mapping[str, Parameter]
    ) -> Evidence:
        return faults.hog(fault, victims, int(params["hogs"]))

    def end(self, faults: ProcessFaults, fault: int) -> Evidence:
        return faults.end_hog(fault)


KIND = Kind(
    "hog",
    "process",
    "The process shares one core with busy loops.",
    "make {targets} share a core with {hogs} busy loops",
    {"hogs": ParameterSpec(2, 1, 16, about="the number of busy loops")},
    steps=Hog(),
    traits=Trait.TAKES_PROCESSOR | Trait.ONLY_TIMING | Trait.MILD,
    words=Words("{who} {was} short of processor time", noun="processor shortage", plain_noun="CPU slowdown"),
)
