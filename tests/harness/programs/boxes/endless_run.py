"""A harness to be killed: ``python -m tests.harness.programs.boxes.endless_run FOLDER`` runs until then."""

import random
import sys
from pathlib import Path
from typing import Any

from harness.programs.boxes.backend import BoxesBackend
from harness.systems.system import Cluster, Node, System
from nemesis.faults import Fault, fault_params
from nemesis.plan import Cluster as PlannedCluster
from nemesis.plan import Plan
from tests.harness.programs.boxes import echo


class Echo(System):
    log_events = {"marked": r"^mark"}  # noqa: RUF012

    def command(self, node: Node, cluster: Cluster) -> list[str]:
        return [sys.executable, "-S", echo.__file__, node.address, "fork"]


def torture(folder: Path) -> None:
    plan = Plan(cluster=PlannedCluster(deployment="system", nodes=2))
    backend = BoxesBackend(plan, Echo(), folder, folder / "data", lambda *_: None)
    backend.start()
    helper = backend.run_in_clients_box(echo.answer_questions)
    print("started", flush=True)
    kinds = random.Random(1)
    for number in range(10**9):
        kind = kinds.choice(["pause", "stutter", "hog", "kill", "power", "slow_sync"])
        params: Any = fault_params(Fault(kind, at_ns=0))
        if kind == "pause":
            backend.pause([0])
        elif kind in ("stutter", "hog"):
            backend.slow(number, kind, [0], params)
        elif kind == "slow_sync":
            backend.disk_fault(number, kind, [0], params, number)
        elif kind == "kill":
            backend.kill([0])
        else:
            backend.power_cut([0], "torn", number)
        assert helper.alive()
        backend.heal_everything()


if __name__ == "__main__":
    torture(Path(sys.argv[1]))
