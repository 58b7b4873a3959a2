"""The process is killed."""

from nemesis.faults.children import KillChild
from nemesis.faults.kind import Kind
from nemesis.faults.processes import KillProcess
from nemesis.faults.steps import Crash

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
)
