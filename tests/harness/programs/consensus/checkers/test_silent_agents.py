"""A restarted acceptor or proposer that takes no more part keeps a run from a PASS, if the program used them all."""

import pytest

from harness.programs.consensus.checkers.known_quorums import REMOVED_NOTE
from harness.programs.consensus.checkers.liveness import check_catch_up, check_progress
from harness.record.excuses import SILENT_AGENT
from harness.record.results import Verdict
from harness.record.rows import SUBMISSIONS, FaultEvent, Operation, RowWriter
from tests.guilty_twins import guilty_twin
from tests.harness.programs.consensus.checkers.test_checks import NODES, VOTES, Record, ns

PROBES_S = (11, 11.25, 11.5, 11.75, 12, 12.25)


@pytest.fixture
def run(tmp_path):
    run = Record(tmp_path)
    run.declared |= VOTES | {"has_load": True, "restarts": True, "takers": NODES}
    run.ended_s = 30
    run.fault("kill", "n3", 5, 5.1)
    return run


def play(run, *, voters, late_voters, proposers, late_proposers):
    """Each node gets a value in turn, three before the fault and six after it. All nodes learn."""
    (run.directory / "history").mkdir(exist_ok=True)
    writer = RowWriter(run.directory / SUBMISSIONS)
    instance = 0
    for seq, at_s in enumerate((1, 2, 3, *PROBES_S)):
        is_late, node, value = at_s > 5, seq % 3, f"v{seq}"
        writer.write([Operation("invoke", ns(at_s), 0, seq, "submit", "", value, ns(at_s), node)])
        writer.write([Operation("ok", ns(at_s), 0, seq, "submit", "", value, node=node)])
        if NODES[node] not in (late_proposers if is_late else proposers):
            continue
        for name in NODES:
            incarnation = 2 if is_late and name == "n3" else 1
            if name in (late_voters if is_late else voters):
                run.log(at_s + 0.01, f"accepted {instance} 1 {value}", (name,), incarnation)
            run.log(at_s + 0.02, f"learned {instance} {value}", (name,), incarnation)
        instance += 1
    writer.close()
    return check_catch_up(run.case())


ALL = {"voters": NODES, "late_voters": NODES, "proposers": NODES, "late_proposers": NODES}


@pytest.mark.parametrize(
    ("changes", "is_suspected"),
    [
        pytest.param({}, False, id="all take part"),
        pytest.param({"late_voters": NODES[:2]}, True, id="the acceptor hangs"),
        pytest.param({"late_voters": NODES[1:]}, False, id="another acceptor is not asked"),
        pytest.param({"voters": NODES[1:], "late_voters": NODES[:2]}, False, id="a thrifty leader"),
        pytest.param({"late_proposers": NODES[:2]}, True, id="the proposer hangs"),
        pytest.param({"proposers": NODES[2:], "late_proposers": NODES[:1]}, False, id="followers drop values"),
    ],
)
def test_restarted_agent_must_take_part_if_all_did_before(run, changes, is_suspected):
    result = play(run, **ALL | changes)
    assert result.verdict is (Verdict.INCONCLUSIVE if is_suspected else Verdict.PASS)
    assert [excuse.rule for excuse in result.excused] == [SILENT_AGENT] * is_suspected


@guilty_twin("unconfirmed/silent-agent")
def test_silent_agents_that_stop_the_others_fail(run):
    play(run, **ALL | {"late_proposers": ()})
    assert check_progress(run.case()).verdict is Verdict.FAIL


def test_request_that_is_received_after_the_faults_must_be_learned_too(run):
    run.declared["received"] = r"received (?P<value>.*)"
    run.log(10.5, "received dropped", ("n1",))
    play(run, **ALL)
    assert [violation.rule for violation in check_progress(run.case()).violations] == ["progress/lost-request"]


def test_acceptor_that_was_removed_from_the_cluster_may_be_silent(run):
    run.rows.append(FaultEvent(ns(6), "note", -1, REMOVED_NOTE, (), {"ever": ["n3"]}))
    assert play(run, **ALL | {"late_voters": NODES[:2]}).verdict is Verdict.PASS
