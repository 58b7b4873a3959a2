"""The verdict counts failovers, and says so if there was none."""

from pathlib import Path

import pytest

from harness.commands.run_output import print_verdict
from harness.programs.checks import failovers
from harness.record.results import CheckResult, Verdict
from harness.record.rows import FaultEvent
from tests.harness.programs.checks.recordings import NODES, Run, ns


def checked(run: Run) -> CheckResult:
    result = failovers.check(run.case())
    assert result is not None and result.verdict is Verdict.PASS
    return result


def test_only_leader_changes_during_faults_count_as_failovers(tmp_path: Path) -> None:
    run = Run(tmp_path)
    run.fault("partition", 2, 6, "n2")
    for at, name in ((-2, "n1"), (-1, "n2"), (1, "n2"), (5, "n3"), (22, "n1")):
        run.note(at, "leader", name)
    stats = checked(run).stats
    assert (stats["failovers"], stats["median_failover_ns"]) == (1, 3 * 10**9)


def test_pass_without_a_failover_explains_how_to_cause_one(tmp_path: Path) -> None:
    run = Run(tmp_path)
    run.fault("partition", 2, 3, "n1")
    run.note(-1, "leader", "n1")
    result = checked(run)
    assert result.stats["reached"]["failover"] == 0
    assert "no failover was seen" in failovers.mention([result])
    assert "until" in failovers.mention([result])


@pytest.mark.parametrize(
    ("kind", "target", "leaders", "words"),
    [
        ("partition", "n1", {-1: "n1", 22: "n2"}, "n2 took over from n1"),
        ("partition", "n1", {-1: "n1", 22: "n1", 23: "n2"}, "n2 took over from n1"),
        ("partition", "n1", {-1: "n1", 4: "n1"}, "stopped naming n1"),
        ("power", "n1", {-1: "n1"}, "n1 went down"),
        ("power", "n2", {-2: "n2", -1: "n1"}, "named only n1"),
        ("power", "n2", {1: "n1"}, "named only n1"),
        ("power", "n2", {-1: "n1", 32: "n2"}, "named only n1"),
    ],
)
def test_run_without_a_failover_reports_lost_leadership_until_the_final_power_cut(
    tmp_path, kind, target, leaders, words
):
    run = Run(tmp_path)
    run.fault(kind, 2, 3, target)
    run.rows += [FaultEvent(ns(30), "begin", -1, "power", NODES, {}), FaultEvent(ns(31), "end", -1, "power", NODES, {})]
    for at, name in leaders.items():
        run.note(at, "leader", name)
    result = checked(run)
    assert result.stats["failovers"] == 0
    assert words in result.summary


@pytest.mark.parametrize(
    ("refused_until", "count", "words"),
    [(2, 0, "define leader()"), (4, 1, "1 failover"), (7, 0, failovers.NO_FAILOVER)],
)
def test_failover_without_leader_events_is_inferred_when_writes_resume_during_an_outage(
    tmp_path, refused_until, count, words
):
    run = Run(tmp_path)
    run.fault("kill", 2, 6, "n1")
    for tenth in range(10, 80):
        run.op(tenth / 10, "n2", "write", f"v{tenth}", outcome="fail" if 2 <= tenth / 10 < refused_until else "ok")
    result = checked(run)
    assert result.stats["failovers"] == count
    assert words in failovers.mention([result])


def test_crash_is_classified_as_during_catch_up_only_until_the_node_serves_a_client(tmp_path: Path) -> None:
    run = Run(tmp_path)
    run.note(-1, "leader", "n1")
    for start in (2, 4, 6):
        run.fault("kill", start, start + 1, "n2")
    run.op(5.5, "n2", "read")
    assert checked(run).stats["reached"]["restart during catch-up"] == 1


@pytest.mark.parametrize(
    ("event", "successor", "count"), [("elected", "n2", 1), ("elected", "n1", 0), ("leader lost", "n2", 0)]
)
def test_second_node_that_logs_its_election_is_a_failover(
    tmp_path: Path, event: str, successor: str, count: int
) -> None:
    run = Run(tmp_path, body=f"log_events = {{{event!r}: 'role changed'}}")
    run.fault("partition", 2, 6, "n1")
    run.log(-1, "n1", "role changed")
    run.log(3, successor, "role changed")
    stats = checked(run).stats
    assert (stats["failovers"], stats["median_failover_ns"]) == (count, 10**9 if count else None)


def test_passing_run_prints_its_advice_once(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    run = Run(tmp_path)
    run.op(2.5, "n2", "write", "a")
    run.op(21.5, "n1", "read", result="a")
    run.fault("partition", 2, 3, "n1")
    run.note(-1, "leader", "n1")
    results = run.results()
    assert results.verdict == "PASS", results.sentence
    print_verdict(results, tmp_path, [])
    assert capsys.readouterr().out.count("to force a failover") == 1
