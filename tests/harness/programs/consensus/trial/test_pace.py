"""The search fits itself to a program with a leader, and a PASS says what never happened."""

import json
from pathlib import Path

import pytest

import harness
from harness.backends.probe.abilities import why_no_virtual_time
from harness.commands.campaign_output import campaign_summary, print_campaign
from harness.programs.consensus.trial.trial_runs import try_out
from harness.record import situations
from harness.runs.system_plan import PlanOptions, plan_for
from nemesis.plan import SECOND

pytestmark = [pytest.mark.slow, pytest.mark.skipif(bool(why_no_virtual_time()), reason="needs virtual time")]

# A follower takes over after PATIENCE seconds for each step of its rank. It asks for no votes, so it reuses instances.
AGENT = """
import socket, sys, time
me, patience = int(sys.argv[1]), float(sys.argv[2])
sock = socket.socket(type=socket.SOCK_DGRAM)
sock.bind(("127.0.0.1", 7000 + me))
sock.settimeout(min(patience, 20) / 4)
ballot, slot, heard, voters = 1, 0, time.monotonic(), {}

def send(text, nodes=(1, 2, 3)):
    for node in nodes:
        sock.sendto(text.encode(), ("127.0.0.1", 7000 + node))

while True:
    try:
        kind, *words = sock.recv(999).decode().split()
    except TimeoutError:
        kind = ""
    leader = (ballot - 1) % 3 + 1
    if kind == "value" and leader == me:
        send(f"accept {ballot} {slot} {words[0]}")
        slot += 1
    elif kind == "value" and len(words) == 1:
        send(f"value {words[0]} forwarded", [leader])
    elif kind in ("accept", "beat") and int(words[0]) >= ballot:
        ballot, heard = int(words[0]), time.monotonic()
        if kind == "accept":
            print("accepted", words[1], ballot, words[2], flush=True)
            send(f"voted {me} {ballot} {words[1]} {words[2]}")
    elif kind == "voted":
        voters.setdefault(tuple(words[1:]), set()).add(words[0])
        if len(voters[tuple(words[1:])]) == 2:
            print("learned", words[2], words[3], flush=True)
    silence = time.monotonic() - heard
    if leader == me and silence > min(patience, 20) / 5:
        send(f"beat {ballot}")
    elif leader != me and silence > patience * ((me - leader) % 3):
        ballot += (me - leader) % 3
"""
SYSTEM = """
import socket, sys
from pathlib import Path
from harness import Consensus

class Patient(Consensus):
    nodes = 3
    waived = ("catch-up", "progress")
    learned = r"learned (?P<instance>\\d+) (?P<value>.*)"
    {more}

    def command(self, node, cluster):
        return [sys.executable, "-S", Path(__file__).with_name("agent.py"), node.ordinal, "{patience}"]

    def submit(self, value, node, cluster):
        with socket.socket(type=socket.SOCK_DGRAM) as sock:
            sock.sendto(f"value {{value}}".encode(), ("127.0.0.1", 7000 + node.ordinal))
"""
VOTES = r'accepted = r"accepted (?P<instance>\d+) (?P<ballot>\d+) (?P<value>.*)"'


@pytest.fixture(autouse=True)
def directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def search(patience, more="", agent=AGENT, **options):
    Path("agent.py").write_text(agent)
    Path("patient.py").write_text(SYSTEM.format(patience=patience, more=more))
    return harness.simulate("patient.py", runs=1, jobs=1, fail_fast=True, explain=False, **options)


def test_first_run_deposes_a_leader_whose_followers_wait_for_long():
    result = search(patience=10)
    assert [violation.rule for violation in result.violations] == ["agreement/two-values"]
    assert harness.replay(result.failed_runs[0].directory).exact


@pytest.mark.nightly
@pytest.mark.parametrize("patience", [0.3, 3, 30])
def test_plan_stores_the_pace_and_keeps_to_what_is_declared(patience):
    agent = AGENT.replace("        ballot += (me", "        slot = 10**6 * (ballot + me)\n        ballot += (me")
    search(patience, "recovery_s = 7", agent.replace("slot += 1", "slot += 1; words = []"), rate=1.5, duration="3s")
    run = harness.run("patient.py", backend="virtual", seed=1, rate=1.5, duration="3s")
    plan = json.loads((run.directory / "plan.json").read_text())
    assert patience / 2 < plan["pace"]["takeover_ns"] / SECOND < 2 * patience
    assert (plan["settle_ns"], plan["duration_ns"], plan["workload"]["rate"]) == (7 * SECOND, 3 * SECOND, 1.5)


def test_decisions_of_the_absent_node_are_no_takeover():
    """This leader needs no quorum, so it goes on deciding while it is cut off."""
    agent = AGENT.replace("        ballot += (me", "        slot = 10**6 * (ballot + me)\n        ballot += (me")
    Path("agent.py").write_text(agent.replace("== 2:", "== 1:"))
    Path("patient.py").write_text(SYSTEM.format(patience=10, more=""))
    run = harness.run("patient.py", backend="virtual", seed=1, duration="1s")
    plan = json.loads((run.directory / "plan.json").read_text())
    assert 5 < plan["pace"]["takeover_ns"] / SECOND < 20
    assert plan["duration_ns"] == SECOND


@pytest.mark.parametrize(("wait_calls", "verdict"), [(300, "INCONCLUSIVE"), (10**6, "FAIL")])
def test_recovery_that_costs_too_much_to_wait_for_is_inconclusive(monkeypatch, wait_calls, verdict):
    monkeypatch.setattr("harness.programs.consensus.running.log_watch.MAX_WAIT_CALLS", wait_calls)
    Path("agent.py").write_text(AGENT.replace("min(patience, 20) / 4", "0.05"))
    Path("patient.py").write_text(SYSTEM.format(patience=10**6, more='waived = ("catch-up",); recovery_s = 1'))
    kill = {"kind": "kill", "target": "agent:n1", "at": "0.5s", "duration": "forever"}
    plan = {"faults": [kill], "duration": "1s", "settle": "12s", "virtual": {"max_calls": 10_000, "poll": "5s"}}
    Path("plan.json").write_text(json.dumps(plan))
    result = harness.run("patient.py", plan="plan.json", backend="virtual")
    assert result.verdict == verdict, result.sentence
    assert ("recovery_s" in result.sentence) == (verdict == "INCONCLUSIVE"), "nothing shows that it is only slow"


def test_pass_without_a_rival_says_so_on_its_screen(capsys):
    result = search(patience=10**6, more=VOTES)
    assert result.verdict == "PASS", result.sentence
    assert result.situation_counts[situations.SECOND_BALLOT] == 0
    line = campaign_summary(result)["never_happened"]
    assert line.startswith("No ballot ever had a rival")
    assert "without n1" in line
    print_campaign(result, [])
    assert "No ballot ever had a rival" in " ".join(capsys.readouterr().out.split())
    assert "No ballot ever had a rival" in result.report.read_text()


def test_takeover_is_measured_although_the_client_would_stay_at_the_absent_leader():
    """No write ever fails, so nothing moves the client to another node."""
    agent = AGENT.replace("        ballot += (me", "        slot = 10**6 * (ballot + me)\n        ballot += (me")
    client = """waived = ("catch-up", "progress", "acknowledged")

    def connect(self, node, cluster):
        return types.SimpleNamespace(write=lambda key, value: self.send(value, node, cluster))
    """
    Path("agent.py").write_text(agent)
    system = SYSTEM.format(patience=1, more=client).replace("def submit", "def send")
    Path("patient.py").write_text(f"import types\n{system}")
    plan = plan_for(PlanOptions("patient.py", seed=0, virtual=True))
    pace = try_out(plan, "virtual", Path("store")).options["pace"]
    assert (pace.removal, pace.waited_ns) == ("partition", 0)
    assert 0.5 < pace.takeover_ns / SECOND < 2


def test_busy_program_without_a_takeover_gets_a_cheap_trial(monkeypatch):
    """Its first value is quick, so the runs that wait in vain end at their least budgets."""
    monkeypatch.setattr("harness.programs.consensus.trial.pace.QUICK_PROBE_CALLS", 2000)
    Path("agent.py").write_text(AGENT.replace("min(patience, 20)", "0.2"))
    Path("patient.py").write_text(SYSTEM.format(patience=10**6, more=""))
    plan = plan_for(PlanOptions("patient.py", seed=0, virtual=True))
    pace = try_out(plan, "in-process", Path("store")).options["pace"]
    assert pace.takeover_ns == 0
    assert 0 < pace.waited_ns < 30 * SECOND
