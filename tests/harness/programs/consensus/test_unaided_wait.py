"""The harness's own values must not rescue a learner that an idle cluster leaves behind, and no action excuses it."""

import json
from pathlib import Path

import pytest

import harness
from tests.guilty_twins import guilty_twin

pytestmark = pytest.mark.slow

SYSTEM = r"""
import json, socket, sys
from harness import Consensus

def send(node, *message):
    with socket.socket(type=socket.SOCK_DGRAM) as sock:
        sock.settimeout(1)
        sock.sendto(json.dumps(message).encode(), (node.address, 7000))
        if message[0] == "submit":
            sock.recv(100)

class Client:
    def __init__(self, first):
        self.first = first

    def write(self, key, value):
        send(self.first, "submit", value)

class Log(Consensus):
    nodes = 3
    recovery_s = 5
    learned = r"learned (?P<instance>\d+) (?P<value>.*)"
    actions = ("snapshot", "leave", "leave_and_raise", "join", "join_again", "pretend_to_join")
    removes_node = ("leave", "leave_and_raise")
    undoes = {{"join": "leave", "pretend_to_join": "leave", "join_again": "leave_and_raise"}}

    def command(self, node, cluster):
        return [sys.executable, "-S", {program!r}, {repair!r}, *(one.address for one in (node, *cluster.nodes))]

    def snapshot(self, node, cluster): ...
    def pretend_to_join(self, node, cluster): ...
    def leave(self, node, cluster): send(node, "leave")
    def join(self, node, cluster): send(node, "join")
    def join_again(self, node, cluster): send(node, "join")

    def leave_and_raise(self, node, cluster):
        send(node, "leave")
        raise ConnectionResetError

    {load}
"""
SUBMIT = "def submit(self, value, node, cluster): send(cluster.nodes[0], 'submit', value)"
CONNECT = "def connect(self, node, cluster): return Client(cluster.nodes[0])"
CUT = {"kind": "partition", "target": "agent:n3", "at": "1300ms", "duration": "forever"}
BEHIND = "catch-up/learner-behind"


def run_log(repair, load, *faults):
    program = str(Path(__file__).with_name("announcing_log.py"))
    Path("log.py").write_text(SYSTEM.format(program=program, repair=repair, load=load))
    plan = {"duration": "2s", "faults": faults, "workload": {"rate": 20, "clients": 1}}
    Path("plan.json").write_text(json.dumps(plan))
    return harness.run("log.py", plan="plan.json", backend="in-process").results


def action(name, node, at_ms):
    timing = {"at": f"{at_ms}ms", "duration": "200ms"}
    return {"kind": "action", "target": f"agent:{node}", "params": {"name": name}, **timing}


@pytest.fixture(autouse=True)
def directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@guilty_twin("state/needs-new-values")
@pytest.mark.parametrize("load", [SUBMIT, CONNECT], ids=["submit", "connect"])
@pytest.mark.parametrize(
    ("repair", "violations", "warnings"),
    [
        ("on a timer", [], []),
        ("at the second entry", [], ["state/needs-new-values"]),
        ("slowly", [], ["state/needs-new-values"]),
        ("at the third entry", [BEHIND], []),
    ],
)
def test_verdict_depends_on_the_help_that_a_learner_needs(load, repair, violations, warnings):
    results = run_log(repair, load, CUT)
    assert [violation.rule for violation in results.violations] == violations
    assert [excuse.rule for excuse in results.excused if excuse.rule.startswith("state/")] == warnings
    assert results.verdict == ("FAIL" if violations else "PASS")
    assert ("n3 did not learn" in results.sentence) == bool(violations)


@pytest.mark.parametrize(
    ("load", "faults", "is_behind"),
    [
        pytest.param(CONNECT, [action("snapshot", "n3", 100), CUT], True, id="an action that removes nothing"),
        pytest.param(SUBMIT, [action("leave", "n2", 100), CUT], True, id="another node is removed"),
        pytest.param(SUBMIT, [action("leave", "n3", 100)], False, id="removed"),
        pytest.param(CONNECT, [action("leave", "n3", 100), action("pretend_to_join", "n3", 900)], True, id="undone"),
        pytest.param(
            CONNECT,
            [action("leave_and_raise", "n3", 100), action("join_again", "n3", 900)],
            True,
            id="raised, and undone after further writes",
        ),
        pytest.param(
            CONNECT,
            [action("leave_and_raise", "n3", 100), action("join_again", "n3", 300)],
            False,
            id="raised, and undone at once",
        ),
    ],
)
def test_only_a_removed_node_need_not_catch_up(load, faults, is_behind):
    results = run_log("never", load, *faults)
    assert [violation.rule for violation in results.violations] == [BEHIND] * is_behind
    assert ("n3 did not learn" in results.sentence) == is_behind
    assert not next(check for check in results.checks if check.name == "catch-up").not_tested
