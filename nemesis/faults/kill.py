"""The process is killed."""

from nemesis.faults.children import KillChild
from nemesis.faults.kind import Kind, Words
from nemesis.faults.processes import KillProcess
from nemesis.faults.steps import Crash
from nemesis.faults.traits import Trait

KIND = Kind(
    "kill",
    "process",
    "Kills the process (SIGKILL). It restarts when the fault ends.",
    "kill {targets}",
    lasts=False,
    leaves="down",
    steps=Crash(),
    on_process=KillProcess(),
    on_child=KillChild(),
    traits=Trait.CRASHES,
    words=Words("{who} {was} killed"),
    milder=("partition",),
)
