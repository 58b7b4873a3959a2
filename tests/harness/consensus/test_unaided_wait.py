"""The harness's own values must not rescue a learner that an idle cluster leaves behind."""

import json
from pathlib import Path

import pytest

import harness
from harness.backends.probe.abilities import why_no_virtual_time
from tests.guilty_twins import guilty_twin

pytestmark = [pytest.mark.slow, pytest.mark.skipif(bool(why_no_virtual_time()), reason="needs virtual time")]

SYSTEM = r"""
import json, socket, sys
from harness import Consensus

class Log(Consensus):
    nodes = 3
    learned = r"learned (?P<instance>\d+) (?P<value>.*)"

    def command(self, node, cluster):
        return [sys.executable, "-S", {program!r}, {repair!r}, *(one.address for one in (node, *cluster.nodes))]

    def submit(self, value, node, cluster):
        with socket.socket(type=socket.SOCK_DGRAM) as sock:
            sock.sendto(json.dumps(["submit", value]).encode(), (cluster.nodes[0].address, 7000))
"""
CUT = {"kind": "partition", "target": "agent:n3", "at": "300ms", "duration": "forever"}


@guilty_twin("state/needs-new-values")
@pytest.mark.parametrize(
    ("repair", "violations", "warnings"),
    [
        ("on a timer", [], []),
        ("at the next entry", [], ["state/needs-new-values"]),
        ("every 50 entries", ["catch-up/learner-behind"], []),
    ],
)
def test_verdict_depends_on_the_help_that_a_learner_needs(tmp_path, monkeypatch, repair, violations, warnings):
    monkeypatch.chdir(tmp_path)
    program = str(Path(__file__).with_name("announcing_log.py"))
    Path("log.py").write_text(SYSTEM.format(program=program, repair=repair))
    Path("plan.json").write_text(json.dumps({"duration": "1s", "faults": [CUT], "workload": {"rate": 10}}))
    results = harness.run("log.py", plan="plan.json", backend="virtual").results
    assert [violation.rule for violation in results.violations] == violations
    assert [excuse.rule for excuse in results.excused if excuse.rule.startswith("state/")] == warnings
