"""The fault ``stutter``: a process is paused and resumed in quick succession, so that it runs slowly."""

from collections.abc import Mapping

from nemesis.backend_interface import Evidence, Parameter
from nemesis.faults.children import StutterChild, StutterProcess
from nemesis.faults.fault import LONGEST_NS, ParameterSpec
from nemesis.faults.kind import Kind, Words
from nemesis.faults.steps import Slowdown
from nemesis.faults.traits import Trait
lazy from nemesis.processes import ProcessFaults, Victim


class Stutter(Slowdown):
    def share(self, params: Mapping[str, Parameter]) -> float:
        return float(params["running"])

    def begin(
        self, faults: ProcessFaults, fault: int, victims: list[Victim], params: Mapping[str, Parameter]
    ) -> Evidence:
        return faults.stutter(fault, victims, float(params["running"]), int(params["period_ns"]))

    def end(self, faults: ProcessFaults, fault: int) -> Evidence:
        return faults.end_stutter(fault)


KIND = Kind(
    "stutter",
    "process",
    "Pauses and resumes the process in quick succession, so that it runs slowly.",
    "slow {targets} to {running:.0%} of the time, in steps of {period_ns},",
    {
        "running": ParameterSpec(0.3, 0.01, 0.99, about="the fraction of the time that the process runs"),
        "period_ns": ParameterSpec(
            40_000_000, 1_000_000, LONGEST_NS, about="the length of one pause-and-run cycle, ns"
        ),
    },
    steps=Stutter(),
    on_process=StutterProcess(),
    on_child=StutterChild(),
    traits=Trait.INTERRUPTS,
    words=Words("{who} ran in short bursts"),
)
