"""A violation names its anomaly and its nodes. It lists the faults around it, and blames one only after a rerun."""

from pathlib import Path

import msgspec
import pytest

from harness.checkers.anomalies.naming import MAY_BE_LOST
from harness.record import rewrites
from harness.record.results import RERUNS, Reruns, Verdict, Violation
from tests.harness.programs.checks.recordings import NODES, Run


def facts(violation: Violation) -> tuple[str, tuple[str, ...], list[int]]:
    """The anomaly, the nodes, and the faults that are shown."""
    assert violation.sentence.startswith(violation.anomaly)
    assert not blamed(violation)
    return violation.anomaly, violation.agents, [one["fault"] for one in violation.events if one["kind"] == "fault"]


def blamed(violation: Violation) -> list[int]:
    return [event["fault"] for event in violation.events if event.get("suspect")]


@pytest.fixture
def run(tmp_path: Path) -> Run:
    made = Run(tmp_path)
    made.op(1, "n1", "write", "old")
    made.op(4, "n2", "write", "new")
    return made


def overwrite(run: Run) -> None:
    run.op(15, "n1", "write", "last")
    run.op(22, "n1", "read", result="last")


def test_write_that_stays_missing_after_a_crash_is_a_lost_write(run: Run) -> None:
    run.fault("power", 4.2, 5, *NODES)
    run.fault("partition", 9, 11, "n1")
    run.op(10, "n1", "read", result="old")
    overwrite(run)
    assert facts(run.violation()) == ("Lost write", ("n2", "n1"), [0, 1])
    assert run.check("durability").verdict is Verdict.FAIL
    assert run.results().sentence == run.violation().sentence
    assert run.violation().details["proof"]


def test_write_briefly_missed_by_a_restarted_node_is_a_stale_read_not_a_lost_write(run: Run) -> None:
    run.fault("power", 4.2, 5, *NODES)
    run.op(5.1, "n1", "read", result="old")
    overwrite(run)
    assert facts(run.violation()) == ("Stale read", ("n2", "n1"), [0])
    assert run.check("durability").verdict is Verdict.PASS


def test_replica_that_catches_up_during_final_reads_is_not_reported_for_a_lost_write(run: Run) -> None:
    run.op(22, "n2", "read", result="new")
    run.op(22.1, "n1", "read", result="old")
    run.op(22.4, "n1", "read", result="new")
    run.op(22.5, "n3", "read", result="new")
    assert run.violation().anomaly == "Stale read"
    assert run.check("durability").verdict is Verdict.PASS


def test_single_read_after_the_change_of_an_old_key_does_not_prove_a_loss(run: Run) -> None:
    run.op(22, "n1", "read", result="new")
    run.note(23, rewrites.BEGIN)
    run.op(23.1, "n1", "write", "newest")
    run.op(23.2, "n1", "read", result="new")
    assert run.violation().anomaly == "Stale read"
    assert MAY_BE_LOST in run.violation().sentence
    assert run.check("durability").verdict is Verdict.PASS


def test_every_kind_of_fault_before_a_violation_is_listed(run: Run) -> None:
    run.fault("clock_jump", 2, 2.5, "n1")
    for start in range(5, 12):
        run.fault("kill", start, start + 0.5, "n2")
    run.fault("sync_error", 13, 14, "n3")
    run.op(22, "n1", "read", result="old")
    sentence = run.violation("durability").sentence
    assert all(word in sentence for word in ("clock jump", "killed", "failed sync"))


def test_fault_is_blamed_only_after_a_rerun_without_it(run: Run) -> None:
    run.fault("sync_error", 2, 3, "n1")
    run.fault("power", 4.2, 5, *NODES)
    run.op(22, "n1", "read", result="old")
    assert blamed(run.violation("durability")) == []
    (run.directory / RERUNS).write_bytes(msgspec.json.encode(Reruns("durability/lost-write", (0,), (1,))))
    assert blamed(run.violation("durability")) == [0]
    assert blamed(run.violation("linearizability")) == []


def test_write_on_an_isolated_leader_is_reported_as_lost(run: Run) -> None:
    run.note(0, "leader", "n2")
    run.fault("partition", 3, 6, "n2")
    run.note(5, "leader", "n1")
    run.op(10, "n1", "read", result="old")
    overwrite(run)
    assert facts(run.violation()) == ("Lost write", ("n2", "n1"), [0])


@pytest.mark.parametrize("read_again", [True, False])
def test_read_from_a_deposed_leader_is_reported_as_stale(run: Run, read_again: bool) -> None:
    run.note(0, "leader", "n1")
    run.fault("partition", 3, 6, "n1")
    run.fault("delay", 3.5, 6, "n3")
    run.note(4.2, "leader", "n2")
    run.op(5, "n1", "read", result="old")
    if read_again:
        run.op(7, "n3", "read", result="new")
    overwrite(run)
    assert facts(run.violation()) == ("Stale read", ("n2", "n1"), [0, 1])
    assert run.check("durability").verdict is Verdict.PASS


def test_stale_read_without_faults_blames_no_fault(run: Run) -> None:
    run.op(4.1, "n3", "read", result="old")
    run.fault("kill", 8, 9, "n3")
    overwrite(run)
    assert facts(run.violation()) == ("Stale read", ("n2", "n3"), [])


def test_writes_on_both_sides_of_a_partition_are_reported_as_split_brain(run: Run) -> None:
    run.fault("partition", 3, 8, "n1")
    run.op(3.5, "n1", "write", "x", key="other")
    run.op(5, "n1", "read", result="old")
    run.op(6, "n2", "read", result="new")
    assert facts(run.violation()) == ("Split brain", ("n2", "n1"), [0])


def test_no_split_brain_is_claimed_if_a_value_has_crossed_the_partition(run: Run) -> None:
    run.fault("partition", 3, 8, "n1")
    run.op(3.5, "n1", "write", "x", key="other")
    run.op(3.7, "n2", "read", result="x", key="other")
    run.op(5, "n1", "read", result="old")
    run.op(6, "n2", "read", result="new")
    assert run.violation().anomaly == "Stale read"


def test_nodes_that_differ_at_the_end_are_reported_as_divergence(run: Run) -> None:
    run.op(22, "n3", "read", result="new")
    run.op(22.1, "n1", "read", result="old")
    assert run.violation("durability").anomaly == "Divergence"


@pytest.mark.parametrize("outcome", ["fail", "info"])
def test_read_of_an_uncommitted_write_is_reported_as_dirty_read(run: Run, outcome: str) -> None:
    run.op(5, "n1", "write", "dirty", outcome=outcome)
    run.op(6, "n1", "read", result="dirty")
    run.fault("power", 6.5, 7, "n1")
    run.op(8, "n2", "read", result="new")
    assert run.violation().anomaly == "Dirty read"


@pytest.mark.parametrize(("found", "anomaly"), [(["a", "b", "b"], "Duplicate"), (["a"], "Lost write")])
def test_violation_in_a_list_history_is_labelled_with_its_anomaly(
    tmp_path: Path, found: list[str], anomaly: str
) -> None:
    run = Run(tmp_path, model="kv")
    run.op(1, "n1", "append", "a")
    run.op(2, "n2", "append", "b")
    run.op(22, "n3", "read", result=found)
    assert run.violation().anomaly == anomaly


def test_same_fault_from_two_scenarios_is_listed_once(run: Run) -> None:
    run.fault("kill", 5, 6, "n2")
    run.fault("kill", 5, 6, "n2")
    run.op(22, "n1", "read", result="old")
    assert run.violation().sentence.count("n2 was killed") == 1
