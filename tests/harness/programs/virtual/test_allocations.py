"""A file that grows by ``fallocate`` is not truncated."""

import json

import pytest

import harness
from harness.record.results import read_results

SYSTEM = """
from harness import System

class Client:
    def echo(self, value):
        return value

class Grower(System):
    nodes = 1

    def command(self, node, cluster):
        return ["sh", "-c", "for size in $(seq 99); do fallocate -l ${size}K data; sleep 0.5; done"]

    def connect(self, node, cluster) -> Client:
        return Client()
"""


@pytest.mark.slow
def test_allocation_is_no_truncation(tmp_path):
    (tmp_path / "grower.py").write_text(SYSTEM)
    pause = {"kind": "pause", "target": "it", "duration": "10ms"}
    faults = [pause | {"trigger": f"file:{operation} data"} for operation in ("allocate", "truncate")]
    plan = tmp_path / "plan.json"
    plan.write_text(json.dumps({"duration": "1s", "faults": faults}))
    run = harness.run(str(tmp_path / "grower.py"), plan=plan, backend="virtual", rate=5, store=tmp_path)
    assert [fault.begin_ns is not None for fault in read_results(run.directory).faults] == [True, False]
