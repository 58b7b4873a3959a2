"""The system file of ``witness.py``. It uses only released names, so that it also runs on earlier revisions."""

import json
import os
from pathlib import Path
from typing import ClassVar

from harness.checkers.recording import Recording
from harness.systems.bundled import raft_kv
from harness.systems.system import Cluster, Node

RECORDS = "WITNESS_RECORDS"
"""The variable that names the directory for the records of the runs."""
WITNESS = Path(__file__).with_name("witness.py")


def keep_record(run: Recording) -> None:
    """Save what the oracle reads, because a campaign deletes its passing runs."""
    plan = json.loads((run.directory / "plan.json").read_text())
    starts_ns = {fault["scenario"]: fault["from_ns"] for fault in plan.get("faults", ()) if "from_ns" in fault}
    lines = [(line.time_ns, line.node, line.text) for line in run.logs]
    cuts = [(fault.start_ns, node) for fault in run.faults if fault.kind == "power" for node in fault.nodes]
    record = {"lines": lines, "power_cuts": cuts, "episodes": [(time_ns, name) for name, time_ns in starts_ns.items()]}
    file = Path(os.environ[RECORDS], f"{plan['seed']}.json")
    if not file.exists():  # a crash test may replay the beginning of a run, under the same seed
        file.write_text(json.dumps(record))


class WitnessedRaft(raft_kv.RaftKv):
    name = "witnessed_raft"
    checkers: ClassVar = [keep_record]

    def command(self, node: Node, cluster: Cluster) -> list[str]:
        return [str(WITNESS) if word == str(raft_kv.SERVER) else word for word in super().command(node, cluster)]

    def environment(self, node: Node, cluster: Cluster) -> dict[str, str]:
        return {"PYTHONPATH": str(raft_kv.SERVER.parent)}
