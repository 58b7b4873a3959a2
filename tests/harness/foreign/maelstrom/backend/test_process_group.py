"""A Maelstrom node is the root of its processes, so a fault must reach that one too."""

import subprocess

from harness.foreign.maelstrom.backend.backend import ProcessGroup
from nemesis.processes import ProcessFaults


def test_stutter_stops_a_node_without_children():
    faults = ProcessFaults()
    with subprocess.Popen(["sleep", "600"]) as node:
        try:
            faults.stutter(0, [ProcessGroup("n0", node.pid)], running=0.2, period_ns=20_000_000)
            evidence = faults.end_stutter(0)["n0"]
        finally:
            node.kill()
    assert evidence["seen_stopped"] > 0
