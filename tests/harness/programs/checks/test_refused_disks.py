"""A node may refuse a file whose writes a power cut has reordered. Each case is next to an edge of that excuse."""

import pytest

from tests.guilty_twins import guilty_twin
from tests.harness.programs.checks.recordings import Run


def cut(run, at, node, *, reorders=True):
    run.fault("power", at, at + 0.5, node)
    run.rows[-2].evidence[node] = {"out_of_order": ["wal"]} if reorders else {}


def exits(run, node, *times, text="wal: bad checksum"):
    for at in times:
        run.log(at, node, text)
        run.note(at, "exit", node, code=1, said=text)


def refuses(run):
    cut(run, 2, "n2")
    exits(run, "n2", 2.6, 20.1)


def refuses_after_being_killed_in_its_start(run):
    cut(run, 2, "n2")
    run.fault("kill", 2.6, 15, "n2")
    exits(run, "n2", 15.1, 20.1)


def nothing_was_reordered(run):
    cut(run, 2, "n2", reorders=False)
    exits(run, "n2", 2.6, 20.1)


def another_node_was_reordered(run):
    cut(run, 2, "n1")
    nothing_was_reordered(run)


def exits_long_after_its_start(run):
    cut(run, 2, "n2")
    exits(run, "n2", 13, 20.1)


def had_accepted_its_disk(run):
    cut(run, 2, "n2")
    run.fault("kill", 5, 6, "n2")
    exits(run, "n2", 6.1, 20.1)


def works_after_the_next_restart(run):
    cut(run, 2, "n2")
    run.op(3, "n2", "read")
    exits(run, "n2", 4)


def has_a_programming_error(run):
    cut(run, 2, "n2")
    exits(run, "n2", 2.6, 20.1, text="KeyError: 'term'")


def a_second_node_refuses(run):
    refuses(run)
    cut(run, 4, "n3")
    exits(run, "n3", 4.6, 20.1)


def a_second_node_is_corrupted(run):
    refuses(run)
    run.fault("corrupt", 4, 5, "n3")


@pytest.mark.parametrize("scenario", [refuses, refuses_after_being_killed_in_its_start])
def test_a_minority_may_refuse_its_disk(scenario, tmp_path):
    run = Run(tmp_path)
    scenario(run)
    crashes = run.check("crashes")
    assert not crashes.violations
    assert [excuse.rule for excuse in crashes.excused] == ["exit/reordered-writes"]
    assert "storage_promises" in run.check("set-up").summary


@pytest.mark.parametrize(
    "scenario",
    [
        nothing_was_reordered,
        another_node_was_reordered,
        exits_long_after_its_start,
        had_accepted_its_disk,
        works_after_the_next_restart,
        has_a_programming_error,
        a_second_node_refuses,
        a_second_node_is_corrupted,
    ],
)
@guilty_twin("exit/reordered-writes")
def test_other_exits_are_reported(scenario, tmp_path):
    run = Run(tmp_path)
    scenario(run)
    assert any("n2" in violation.agents for violation in run.check("crashes").violations)


@pytest.mark.parametrize(("later_exits", "rules"), [((), []), ((6.1, 20.1), ["crash/cannot-restart"])])
def test_refusal_ends_when_the_node_is_replaced(tmp_path, later_exits, rules):
    run = Run(tmp_path)
    cut(run, 2, "n2")
    exits(run, "n2", 2.6, *later_exits)
    run.fault("wipe", 5, 6, "n2")
    run.rows[-1].evidence["n2"] = {"incarnation": 3, "replaced": True}
    assert run.rules("crashes") == rules
