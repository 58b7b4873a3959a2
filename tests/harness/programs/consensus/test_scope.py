"""A Consensus may vary its size, and its PASS says which sizes and transports it has had."""

import json
from collections import Counter

import pytest

import harness
from harness import UserError
from harness.record.scope import Scope
from harness.runs.system_plan import PlanOptions, plan_for
from nemesis.plan import Pace
from nemesis.tolerance.fault_model import TCP, UDP, UNIX, USUAL_KINDS, describe_messages
from reports.text.caveats import caveats_of
from tests.harness.programs.consensus.checkers.test_checks import NODES, VOTES, Record

# The last node tells the others each value. They also print a vote, as in Raft.
AGENT = """
import socket, sys
me, nodes, family = map(int, sys.argv[1:])
address = lambda node: ("127.0.0.1", 7000 + node) if family == socket.AF_INET else f"/tmp/agent{node}"
sock = socket.socket(family, socket.SOCK_DGRAM)
sock.bind(address(me))
for value in sys.stdin if me == nodes else ():
    for node in range(1, nodes):
        sock.sendto(value.strip().encode(), address(node))
while True:
    value = sock.recv(99).decode()
    print(f"{me} votes for 1 in term {value}\\nlearned {value} {value}", flush=True)
"""
SYSTEM = """
import socket, sys
from pathlib import Path
from harness import Consensus

class Mine(Consensus):
    waived = ("catch-up", "progress")
    excluded_faults = ("kill",)
    learned = r"learned (?P<instance>\\d+) (?P<value>.*)"
    agreement = {{"vote": r"(?P<key_node>\\d+) votes for (?P<value>\\d+) in term (?P<key_term>\\d+)"}}
    {body}

    def command(self, node, cluster):
        me = cluster.nodes.index(node) + 1
        return [sys.executable, "-S", Path(__file__).with_name("agent.py"), me, len(cluster.nodes), {family}]

    def submit_line(self, value, node, cluster):
        return value
"""
ROLES = "roles = {'acceptor': 3, 'proposer': 2}; client_roles = ('proposer',)"


@pytest.fixture
def system(tmp_path):
    def write(body, family="AF_INET"):
        (tmp_path / "agent.py").write_text(AGENT)
        (tmp_path / "mine.py").write_text(SYSTEM.format(body=body, family=f"int(socket.{family})"))
        return str(tmp_path / "mine.py")

    return write


def sizes(file, seeds, **options):
    options = {"virtual": True, "pace": Pace()} | options
    return [plan_for(PlanOptions(file, seed=seed, **options)).cluster.nodes for seed in seeds]


@pytest.mark.slow
def test_sizes_take_turns_and_meet_every_scenario(system):
    tried = sizes(system("nodes = 3; cluster_sizes = (3, 5)"), range(16))
    assert tried[0] == 3
    assert Counter(tried) == {3: 8, 5: 8}
    assert all(set(tried[turn::4]) == {3, 5} for turn in range(4))


@pytest.mark.parametrize("options", [{"nodes": 3}, {"pace": None}, {"kinds": ()}], ids=["--nodes", "trial", "calm"])
def test_only_the_search_varies_the_size(system, options):
    assert sizes(system("nodes = 3; cluster_sizes = (3, 5)"), [1], **options) == [3]


@pytest.mark.parametrize(
    ("body", "phrase"),
    [
        ("nodes = 3; cluster_sizes = (1, 3)", "cannot list 1"),
        ("nodes = 1; cluster_sizes = (3, 5)", "one program"),
        ("nodes = 3; cluster_sizes = (3, 5); vote_quorum = 2", "vote_quorum holds for only one"),
        (f"{ROLES}; cluster_sizes = (5, 7); quorum_sizes = {{'acceptor': 2}}", "quorum_sizes holds for only one"),
        (f"{ROLES}; cluster_sizes = (2, 3)", r"cluster_sizes = \(5, 7\)"),
    ],
)
def test_sizes_that_cannot_work_are_refused(system, body, phrase):
    with pytest.raises(UserError, match=phrase):
        sizes(system(body), [0])


@pytest.mark.parametrize(
    ("roles", "advice"),
    [
        ("", "`cluster_sizes = (3, 5)`"),
        ("aaabb", "`cluster_sizes = (5, 7)`"),
        ("baaa", "list a first"),
        ("aaaaab", ""),
    ],
)
def test_five_acceptors_are_suggested_unless_they_were_tried(tmp_path, roles, advice):
    record = Record(tmp_path)
    nodes = {f"n{number}": role for number, role in enumerate(roles, 1)} or dict.fromkeys(NODES, "")
    record.declared |= VOTES | {"roles": nodes, "needed": dict.fromkeys(nodes.values(), 1)}
    record.log(1, "accepted 0 1 x", ("n2", "n3"))
    given = record.check("agreement").stats["scope"].get("size_advice", "")
    assert advice in given
    assert bool(advice) == bool(given)


@pytest.mark.slow
@pytest.mark.parametrize(("declared", "advice"), [((3, 5), "also tries 5 nodes"), ((3, 4), "add 5 to")])
def test_file_with_sizes_is_not_told_to_set_them(system, tmp_path, declared, advice):
    file = system(f"nodes = 3; cluster_sizes = {declared}")
    result = harness.run(file, backend="in-process", faults="none", duration="1s", store=tmp_path / "store")
    assert advice in result.results.scope.size_advice


@pytest.mark.slow
def test_fault_on_the_leader_gets_advice_that_a_consensus_can_follow(system, tmp_path):
    plan = {"duration": "1s", "faults": [{"kind": "pause", "target": "leader", "at": "100ms", "duration": "100ms"}]}
    (tmp_path / "plan.json").write_text(json.dumps(plan))
    with pytest.raises(harness.UserError, match="step:proposer") as refusal:
        harness.run(system("nodes = 3"), plan=tmp_path / "plan.json", backend="in-process", store=tmp_path / "store")
    assert "leader()" not in str(refusal.value)


def test_search_adds_up_its_sizes_and_transports():
    three = Scope("nobody crashes", tuple(USUAL_KINDS), (TCP,), {"3 nodes": 1}, "try five")
    five = Scope("nobody crashes", tuple(USUAL_KINDS), (UDP,), {"5 nodes": 1})
    assert three.merged(three).size_advice
    total = three.merged(five).merged(three)
    assert (total.sizes, total.size_advice) == ({"3 nodes": 2, "5 nodes": 1}, "")
    assert total.fault_model.endswith("lost or duplicated on UDP, and late, or lost in a reset on TCP")


@pytest.mark.parametrize("transports", [(), (TCP,), (UNIX,), (TCP, UNIX)])
def test_only_udp_and_resets_lose_messages(transports):
    assert describe_messages(USUAL_KINDS - {"reset"}, transports).startswith("messages are only late")
    assert ("reset" in describe_messages(USUAL_KINDS, transports)) == (TCP in transports)


@pytest.mark.slow
@pytest.mark.parametrize(("family", "transport"), [("AF_INET", UDP), ("AF_UNIX", UNIX)])
def test_pass_names_what_it_has_used(system, tmp_path, family, transport):
    body = "roles = {'learner': 2, 'proposer': 1}; client_roles = ('proposer',); cluster_sizes = (3, 4)"
    result = harness.simulate(system=system(body, family), runs=2, jobs=1, duration="2s", store=tmp_path / "store")
    assert result.verdict == "PASS", result.sentence
    assert result.fault_model.endswith(f"({transport})")
    assert "4 nodes (3 learner, 1 proposer) in 1 run" in caveats_of(result).sizes
    assert "4 nodes (3 learner, 1 proposer) in 1 run" in result.report.read_text()
