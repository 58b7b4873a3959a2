"""The rules and excuses that a ``Consensus`` shares with a ``System``, on written records."""

import pytest

from harness.checkers.not_tried import Untried, untried_by_both
from harness.checkers.verdict import assemble
from harness.record.excuses import DATA_ELSEWHERE, Excuse
from harness.record.results import Verdict
from harness.record.rows import FaultEvent
from tests.guilty_twins import guilty_twin
from tests.harness.programs.consensus.checkers.test_checks import HEALED_S, Record, ns


@pytest.fixture
def record(tmp_path):
    record = Record(tmp_path)
    record.decide(1, 0, "x")
    return record


def note(record, at, kind, *targets, **evidence):
    record.rows.append(FaultEvent(ns(at), "note", -1, kind, targets, evidence))


@pytest.mark.parametrize("at", [15.5, 16.5])
def test_assertion_counts_before_and_during_the_shutdown(record, at):
    note(record, 16, "disks")
    record.log(at, "node: node.c:7: stop: Assertion `queue == 0' failed.")
    assert record.outcome("crashes") == "crash/assertion"


def test_node_that_is_killed_after_the_faults_has_ended(record):
    note(record, HEALED_S + 1, "exit", "n2", code=-9)
    assert record.outcome("crashes") == "recovery/node-ended"


@pytest.mark.parametrize(("bug", "outcome"), [("", Verdict.PASS), ("BUG: two leaders", "recovery/node-ended")])
def test_action_excuses_no_exit_after_the_bug_line(record, bug, outcome):
    record.fault("action", "n2", 2, 3)
    note(record, 3.5, "exit", "n2", code=-15, bug=bug)
    assert record.outcome("crashes") == outcome


@pytest.mark.parametrize(("at", "outcome"), [(-0.9, Verdict.PASS), (-0.2, "crash/unprovoked")])
def test_exit_during_the_warm_up_is_a_crash(record, at, outcome):
    note(record, -0.5, "ready")
    note(record, at, "exit", "n2", code=3)
    assert record.outcome("crashes") == outcome


@pytest.fixture
def stalled(record):
    record.log(HEALED_S + 1, "submitting y")
    assert record.outcome("progress") == "progress/stalled"
    return record


def test_stall_of_starved_nodes_is_inconclusive(stalled):
    note(stalled, 16, "settled", processor_starved={"waited_ns": 20 * 10**9, "starved_ns": 18 * 10**9})
    assert stalled.outcome("progress") is Verdict.INCONCLUSIVE
    assert [excuse.rule for excuse in stalled.check("progress").excused] == ["outage/starved"]


@pytest.mark.parametrize(("nodes", "outcome"), [(("n2",), "progress/stalled"), (("n2", "n3"), Verdict.INCONCLUSIVE)])
def test_stall_is_excused_only_if_a_majority_has_lost_its_files(stalled, nodes, outcome):
    for node in nodes:
        stalled.fault("wipe", node, 2, 3)
    assert stalled.outcome("progress") == outcome


def after_power_cut(record, stray_node, **disk):
    record.declared["kinds"] = ("kill", "power")
    record.fault("power", "n1", 2, 3)
    record.rows[0].evidence["n1"] = {"state": "gone"}
    record.decide(HEALED_S + 1, 1, "y")
    note(record, 16, "disks", **{stray_node: {"writes": 0, "syncs": 0, "writes_elsewhere": ["/tmp/votes"]} | disk})
    plan = record.case().plan
    return assemble(record.directory, plan, backend="virtual", interrupted=False, reproduce="", environment={})


@pytest.mark.parametrize(("stray_node", "not_tried"), [("n1", ["power"]), ("n2", [])])
def test_power_cut_that_misses_the_data_is_not_tried(record, stray_node, not_tried):
    results = after_power_cut(record, stray_node)
    assert results.verdict is (Verdict.INCONCLUSIVE if not_tried else Verdict.PASS), results.sentence
    assert [name for name in results.not_tried if name == "power"] == not_tried
    assert ["/tmp/votes" in excuse.example for excuse in results.excused] == [True] * len(not_tried)


def test_file_that_is_never_read_again_is_no_state(record):
    assert after_power_cut(record, "n1", read_again=False).verdict is Verdict.PASS


@guilty_twin("fault/data-elsewhere")
def test_data_elsewhere_excuses_no_disagreement(record):
    record.log(4, "learned 0 z", ("n1",), incarnation=2)
    assert after_power_cut(record, "n1").verdict is Verdict.FAIL


def test_one_run_with_data_elsewhere_voids_the_power_cuts_of_a_campaign():
    missed = Untried(("pause", "power"), [Excuse(DATA_ELSEWHERE, "")])
    other = Untried(("drop",), [])
    assert untried_by_both(missed, other) == untried_by_both(other, missed) == ("power",)
    assert untried_by_both(missed._replace(excused=[]), other) == ()
