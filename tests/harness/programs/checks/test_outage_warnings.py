"""Outages and refusals that break no rule, but that a user must not overlook."""

import pytest
from msgspec.structs import replace

from reports.text.caveats import caveats_of
from tests.guilty_twins import guilty_twin
from tests.harness.programs.checks.recordings import NODES, Run


def write(run, at, node, error=None):
    run.op(at, node, "write", f"{node}-{at}", outcome="fail" if error else "ok")
    run.history[-1] = replace(run.history[-1], error=error)


def load(run, failing, until=17):
    """Every node gets a write each second. Those in ``failing`` fail theirs from 3 s on."""
    for second in range(20):
        for node in NODES:
            write(run, second + 0.1, node, "busy" if node in failing and 3 <= second < until else None)


def warnings(run):
    return [row.rule for row in caveats_of(run.results()).warnings]


@pytest.mark.parametrize(
    ("kind", "targets", "failing", "until", "is_warning"),
    [
        ("kill", ["n1"], NODES, 17, True),
        ("partition", ["n1"], NODES, 17, True),
        ("kill", ["n1"], NODES, 12, False),
        ("kill", ["n1", "n2"], NODES, 17, False),
        ("slow_sync", ["n1", "n2"], NODES, 17, False),
        ("slow_sync", ["n1"], ["n3"], 17, True),
        ("pause", ["n3"], ["n3"], 17, False),
        ("drop", ["n1"], ["n3"], 17, False),
        ("surge", NODES, ["n2", "n3"], 17, False),
    ],
)
@guilty_twin("outage/lasting")
def test_long_outage_is_a_warning_unless_the_faults_explain_it(tmp_path, kind, targets, failing, until, is_warning):
    run = Run(tmp_path)
    run.fault(kind, 2, 17, *targets)
    load(run, failing, until)
    assert warnings(run) == ["outage/lasting"] * is_warning


@pytest.mark.parametrize(("window_s", "expected"), [(1, ["outage/lasting"]), (10, [])])
def test_node_that_keeps_a_dead_connection_is_a_warning(tmp_path, window_s, expected):
    run = Run(tmp_path)
    run.fault("withhold", 2, 17, "n3")
    run.rows[-1].evidence["n3"] = {"connections": 1}
    run.faults[-1] = replace(run.faults[-1], params={"window_ns": window_s * 10**9})
    load(run, ["n3"])
    assert warnings(run) == expected


def test_time_in_which_nobody_asked_is_no_outage(tmp_path):
    run = Run(tmp_path)
    run.fault("kill", 2, 17, "n1")
    for at in (3, 4, 16):
        write(run, at, "n2", "busy")
    assert warnings(run) == []


@pytest.mark.parametrize(("error", "expected"), [("ask node 3", []), ("log is stuck", ["outage/unusual-refusal"])])
@guilty_twin("outage/unusual-refusal")
def test_follower_must_refuse_as_its_peers_do(tmp_path, error, expected):
    run = Run(tmp_path)
    run.fault("kill", 2, 3, "n3")
    write(run, 1, "n2", "ask node 1")
    write(run, 22, "n3", error)
    (reads,) = [row for row in run.rows if row.kind == "last_reads"]
    reads.evidence["last_reads"].update(n2="refuses", n3="refuses")
    assert warnings(run) == expected


@pytest.mark.parametrize(
    ("victim", "next_leader", "is_advised"), [("n1", None, True), ("n1", "n2", False), ("n3", None, False)]
)
def test_outage_of_a_leader_that_was_never_replaced_mentions_failover_s(tmp_path, victim, next_leader, is_advised):
    run = Run(tmp_path)
    run.note(-1, "leader", "n1")
    if next_leader:
        run.note(18, "leader", next_leader)
    run.fault("kill", 2, 17, victim)
    load(run, NODES)
    [warning] = caveats_of(run.results()).warnings
    assert ("failover_s = 0" in warning.example) == is_advised


def test_follower_that_refuses_while_the_others_lead_in_turn_is_no_outage(tmp_path):
    run = Run(tmp_path)
    run.fault("slow_sync", 2, 17, "n1")
    for second in range(20):
        leader = "n3" if second < 2 else NODES[second // 3 % 2]
        for node in NODES:
            write(run, second + 0.1, node, None if node == leader else "moved")
    assert warnings(run) == []


def test_outage_is_not_put_down_to_a_short_fault(tmp_path):
    run = Run(tmp_path)
    run.fault("slow_sync", 4, 6, "n1")
    load(run, ["n3"])
    [warning] = caveats_of(run.results()).warnings
    assert "partly during" in warning.example
