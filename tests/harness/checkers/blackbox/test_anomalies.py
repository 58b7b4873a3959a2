"""A violation names its anomaly, the nodes that served its operations, and the likely fault."""

from pathlib import Path

import pytest

from harness.record.results import Verdict, Violation
from tests.harness.checkers.blackbox.recordings import NODES, Run


def facts(violation: Violation) -> tuple[str, tuple[str, ...], list[int]]:
    assert violation.sentence.startswith(violation.anomaly)
    return violation.anomaly, violation.agents, [event["fault"] for event in violation.events if event.get("suspect")]


@pytest.fixture
def run(tmp_path: Path) -> Run:
    made = Run(tmp_path)
    made.op(1, "n1", "write", "old")
    made.op(4, "n2", "write", "new")
    return made


def overwrite(run: Run) -> None:
    run.op(15, "n1", "write", "last")
    run.op(22, "n1", "read", result="last")


def test_a_lost_write_blames_the_power_loss_and_not_a_later_partition(run: Run) -> None:
    run.fault("power", 4.2, 5, *NODES)
    run.fault("partition", 9, 11, "n1")
    run.op(10, "n1", "read", result="old")
    overwrite(run)
    assert facts(run.violation()) == ("Lost write", ("n2", "n1"), [0])
    assert run.check("durability").verdict is Verdict.FAIL
    assert run.results().sentence == run.violation().sentence
    assert run.violation().details["proof"]


@pytest.mark.parametrize("kind", ["kill", "partition"])
def test_a_fault_that_later_writes_survived_is_not_blamed(run: Run, kind: str) -> None:
    run.fault(kind, 4.2, 5, "n2")
    run.op(6, "n1", "write", "kept", key="other")
    run.fault("power", 19, 19.5, *NODES)
    run.op(21.9, "n1", "read", result="kept", key="other")
    run.op(22, "n1", "read", result="old")
    assert facts(run.violation("durability")) == ("Lost write", ("n2", "n1"), [0])


def test_no_fault_is_blamed_if_newer_writes_survived_them_all(run: Run) -> None:
    run.op(6, "n1", "write", "kept", key="other")
    run.fault("power", 19, 19.5, *NODES)
    run.op(21.9, "n1", "read", result="kept", key="other")
    run.op(22, "n1", "read", result="old")
    assert facts(run.violation("durability")) == ("Lost write", ("n2", "n1"), [])


def test_a_kill_is_not_blamed_if_everything_up_to_a_power_loss_is_gone(run: Run) -> None:
    run.fault("kill", 4.2, 5, "n2")
    run.op(6, "n1", "write", "gone", key="other")
    run.fault("power", 7, 8, *NODES)
    run.op(21.9, "n1", "read", key="other")
    run.op(22, "n1", "read", result="old")
    assert {facts(one)[2][0] for one in run.check("durability").violations} == {1}


def test_a_stale_read_before_the_loss_does_not_hide_the_fault(run: Run) -> None:
    run.op(4.1, "n3", "read", result="old")
    run.fault("power", 4.2, 5, *NODES)
    run.op(22, "n1", "read", result="old")
    assert facts(run.violation("durability")) == ("Lost write", ("n2", "n1"), [0])


def test_a_write_that_outlived_one_power_loss_was_lost_in_the_next(run: Run) -> None:
    run.fault("power", 4.2, 5, *NODES)
    run.op(6, "n3", "read", result="new")
    run.fault("power", 7, 8, *NODES)
    run.op(22, "n1", "read", result="old")
    assert facts(run.violation("durability")) == ("Lost write", ("n2", "n1"), [1])


def test_a_write_on_an_isolated_leader_is_lost_by_the_partition(run: Run) -> None:
    run.note(0, "leader", "n2")
    run.fault("partition", 3, 6, "n2")
    run.note(5, "leader", "n1")
    run.fault("power", 8, 9, *NODES)
    run.op(10, "n1", "read", result="old")
    overwrite(run)
    assert facts(run.violation()) == ("Lost write", ("n2", "n1"), [0])


@pytest.mark.parametrize("read_again", [True, False])
def test_a_deposed_leader_serves_a_stale_read(run: Run, read_again: bool) -> None:
    run.note(0, "leader", "n1")
    run.fault("partition", 3, 6, "n1")
    run.fault("delay", 3.5, 6, "n3")
    run.note(4.2, "leader", "n2")
    run.op(5, "n1", "read", result="old")
    if read_again:
        run.op(7, "n3", "read", result="new")
    overwrite(run)
    assert facts(run.violation()) == ("Stale read", ("n2", "n1"), [0])
    assert run.check("durability").verdict is Verdict.PASS


def test_a_stale_read_without_a_fault_blames_none(run: Run) -> None:
    run.op(4.1, "n3", "read", result="old")
    run.fault("kill", 8, 9, "n3")
    overwrite(run)
    assert facts(run.violation()) == ("Stale read", ("n2", "n3"), [])


def test_writes_on_both_sides_of_a_partition_are_a_split_brain(run: Run) -> None:
    run.fault("partition", 3, 8, "n1")
    run.op(3.5, "n1", "write", "x", key="other")
    run.op(5, "n1", "read", result="old")
    run.op(6, "n2", "read", result="new")
    assert facts(run.violation()) == ("Split brain", ("n2", "n1"), [0])


def test_nodes_that_differ_at_the_end_have_diverged(run: Run) -> None:
    run.op(22, "n3", "read", result="new")
    run.op(22.1, "n1", "read", result="old")
    assert run.violation("durability").anomaly == "Divergence"


@pytest.mark.parametrize("outcome", ["fail", "info"])
def test_reading_a_write_that_never_committed_is_a_dirty_read(run: Run, outcome: str) -> None:
    run.op(5, "n1", "write", "dirty", outcome=outcome)
    run.op(6, "n1", "read", result="dirty")
    run.fault("power", 6.5, 7, "n1")
    run.op(8, "n2", "read", result="new")
    assert run.violation().anomaly == "Dirty read"


@pytest.mark.parametrize(("found", "anomaly"), [(["a", "b", "b"], "Duplicate"), (["a"], "Lost write")])
def test_lists(tmp_path: Path, found: list[str], anomaly: str) -> None:
    run = Run(tmp_path, model="kv")
    run.op(1, "n1", "append", "a")
    run.op(2, "n2", "append", "b")
    run.op(22, "n3", "read", result=found)
    assert run.violation().anomaly == anomaly
