"""The outages of real programs, with and without a leader, against their learners' raw lines."""

import shutil
from itertools import pairwise
from pathlib import Path

import pytest

import harness
from harness.examples import own_paxos
from reports.figures.lanes import node_lanes
from reports.loading import load
from tests.harness.programs.consensus.checkers.modelled_cluster import first_learned_s

pytestmark = pytest.mark.nightly

LEADER_AGENT = """
'''Node 1 leads. Node 2 takes over after 2.5 s without a heartbeat. It is safe only while node 2 hears node 1.'''
import socket, sys, time

me = int(sys.argv[1])
sock = socket.socket(type=socket.SOCK_DGRAM)
sock.bind(("127.0.0.1", 7000 + me))
sock.settimeout(0.02)
leads, heard, beaten, instance, ballot = me == 1, time.monotonic(), 0, 0, "1"

def broadcast(text):
    for peer in sorted((1, 2, 3), key=lambda peer: peer != me):
        sock.sendto(text.encode(), ("127.0.0.1", 7000 + peer))

while True:
    now = time.monotonic()
    if me == 2 and not leads and now > heard + 2.5:
        leads = True
        print("promised 2", flush=True)
        broadcast("promised 2")
    if leads and now > beaten + 0.05:
        beaten = now
        broadcast(f"beat {me}")
    try:
        message, sender = sock.recvfrom(99)
    except TimeoutError:
        continue
    kind, *fields = message.decode().split()
    if kind in ("promised", "beat") and fields[0] > ballot:
        ballot, leads = fields[0], me == 2
    if kind == "accepted" and fields[1] < ballot:
        continue
    if kind == "submit":
        sock.sendto(b"ok" if leads else b"no", sender)
        if leads:
            instance += 1
            print(f"accepted {instance} {me} {fields[0]}", flush=True)
            broadcast(f"accepted {instance} {me} {fields[0]}")
    elif kind == "beat":
        heard = time.monotonic()
    else:
        print(message.decode(), flush=True)
        if kind == "accepted" and not leads:
            instance = int(fields[0])
            sock.sendto(f"voted {fields[0]} {fields[2]}".encode(), sender)
        if kind == "voted":
            print("learned", *fields, flush=True)
            broadcast(f"learned {fields[0]} {fields[1]}")
"""
LEADER_SYSTEM = r"""
import socket, sys
from pathlib import Path
from harness import Consensus, Refused

class LeaderOnly(Consensus):
    nodes = 3
    skips_instances = True  # nothing is sent again if a paused node's socket has overflowed
    learned = r"learned (?P<instance>\d+) (?P<value>.*)"
    promised = r"promised (?P<ballot>\d+)"
    accepted = r"accepted (?P<instance>\d+) (?P<ballot>\d+) (?P<value>.*)"

    def command(self, node, cluster):
        return [sys.executable, "-S", Path(__file__).with_name("agent.py"), node.ordinal]

    def submit(self, value, node, cluster):
        with socket.socket(type=socket.SOCK_DGRAM) as sock:
            sock.settimeout(1)
            sock.sendto(f"submit {value}".encode(), ("127.0.0.1", 7000 + node.ordinal))
            if sock.recv(99) != b"ok":
                raise Refused("not the leader")
"""
RATES = [2, 20, 100]


def run_with_one_outage(faults, rate, stop_s):
    """``stop_s``: when the cluster truly decides nothing. The JSON and the plots must agree with the raw lines."""
    result = harness.run("my_paxos.py", backend="in-process", faults=faults, duration="9s", rate=rate, seed=1)
    assert result.verdict == "PASS", result.results.sentence
    model = load(result.directory)
    assert model.availability.outage_ns == result.results.metrics["outage_ns"]
    silences = list(pairwise(first_learned_s(result.directory)))
    for begin_ns, end_ns in model.availability.outages:
        assert any(before - 1e-3 <= begin_ns / 1e9 and abs(after - end_ns / 1e9) < 1e-3 for before, after in silences)
    round_s = max(4.5 / rate, 0.3)
    longest = max(model.availability.outages, key=lambda outage: outage[1] - outage[0])
    assert [time_ns / 1e9 for time_ns in longest] == pytest.approx(stop_s, abs=round_s)
    assert model.availability.outage_ns - model.availability.longest_outage_ns < 0.5e9  # proposers duel for a moment
    return model


@pytest.mark.parametrize("rate", RATES)
def test_without_a_leader_only_the_loss_of_the_majority_is_an_outage(tmp_path, monkeypatch, rate):
    monkeypatch.chdir(tmp_path)
    for name in ("agents.py", "my_paxos.py"):
        shutil.copy(Path(own_paxos.__file__).with_name(name), name)
    faults = [
        {"kind": "pause", "target": "agent:proposer1", "at": "1s", "duration": "3s"},
        {"kind": "pause", "target": "agent:acceptor1,acceptor2", "at": "5s", "duration": "2500ms"},
    ]
    run_with_one_outage(faults, rate, stop_s=[5, 7.5])


@pytest.mark.parametrize("rate", RATES)
def test_with_a_leader_the_failover_is_an_outage_and_is_drawn(tmp_path, monkeypatch, rate):
    monkeypatch.chdir(tmp_path)
    Path("agent.py").write_text(LEADER_AGENT)
    Path("my_paxos.py").write_text(LEADER_SYSTEM)
    faults = [
        {"kind": "pause", "target": "agent:n3", "at": "500ms", "duration": "2s"},
        {"kind": "kill", "target": "agent:n1", "at": "4s", "duration": "100ms"},
    ]
    model = run_with_one_outage(faults, rate, stop_s=[4, 6.5])
    terms = [(lane.kind, bar) for lane in node_lanes(model) if lane.device == "leader" for bar in lane.bars]
    assert [node for node, _ in terms] == ["n1", "n2"]
    assert [terms[0][1].end_ns / 1e9, terms[1][1].begin_ns / 1e9] == pytest.approx([4, 6.5], abs=0.1)
    causes_ns = model.results.metrics["outage_causes_ns"]
    assert causes_ns["electing"] > 0
    assert max(causes_ns, key=causes_ns.get) == "noticing"
