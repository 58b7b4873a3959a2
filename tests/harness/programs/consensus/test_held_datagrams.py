"""A partition that holds messages delivers all of them, although they would not fit into the receiver's buffer."""

import json
from pathlib import Path

import pytest

import harness
from harness.backends.probe.abilities import why_no_virtual_time

pytestmark = [pytest.mark.slow, pytest.mark.skipif(bool(why_no_virtual_time()), reason="needs virtual time")]

SYSTEM = Path(__file__).with_name("checkers") / "fixed_leader.py"
HELD = {"kind": "partition", "target": "agent:n3", "duration": "2s", "params": {"in_flight": "held"}}
PLAN = {"duration": "2s", "workload": {"rate": 150}, "faults": [HELD | {"episode": 1, "trigger": "step:decided"}]}


def test_learner_gets_all_that_was_held(tmp_path):
    (tmp_path / "plan.json").write_text(json.dumps(PLAN))
    result = harness.run(str(SYSTEM), plan=tmp_path / "plan.json", backend="virtual", seed=0, store=tmp_path / "store")
    assert [violation.rule for violation in result.violations] == []
