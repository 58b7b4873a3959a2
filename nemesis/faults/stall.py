"""The fault ``stall``: the thread that fired the trigger is held at that point, while the node's other threads run."""

from nemesis.faults.interference import Interference
from nemesis.faults.kind import Kind
from nemesis.faults.steps import Active, Nodes
from nemesis.port import Evidence, Parameter
from nemesis.triggers import event_of

NO_THREAD = (
    "no thread of the target has fired the trigger; a stall needs one such as line:raft.go:120, synced or log:TEXT"
)


class Stall(Interference):
    def inject(self, active: Active, nodes: Nodes) -> Evidence:
        evidence = super().inject(active, nodes)
        return evidence or {"nobody": NO_THREAD}

    def arguments(self, active: Active) -> dict[str, Parameter]:
        return {"event": event_of(active.fault.trigger)}


KIND = Kind(
    "stall",
    "simulation",
    "Holds the thread that fired the trigger, at that source line, file operation or log line. The node's other threads run. "
    "It needs a trigger and the target `it`. In virtual time only.",
    "stall a thread of {targets}",
    steps=Stall(),
)
