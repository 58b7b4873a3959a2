"""Faults that took effect, and faults that did not: no pass without evidence."""

from pathlib import Path
from typing import Any

import pytest

from harness.checkers.recorded import evidence
from harness.checkers.recorded.fault_results import fault_results
from harness.paxos.simulated_run import write_simulated_run
from harness.record.results import CheckResult, Verdict
from harness.record.rows import FaultEvent
from nemesis.faults import Fault
from nemesis.plan import MILLISECOND, Plan

KILL = Fault("kill", target="agent:r1", at_ns=0)
DROP = Fault("drop", target="agent:r1", at_ns=0, duration_ns=10_000_000)


def weigh(case: Any) -> CheckResult:
    return evidence.check(case, fault_results(case))


def begin_and_end(builder: Any, kind: str, begin: dict[str, Any], end: dict[str, Any], work: bool = True) -> None:
    builder.faults.append(FaultEvent(builder.tick(), "begin", 0, kind, ("r1",), begin))
    if work:
        builder.operate(1, "write", "k", "inside")
    builder.now += 100_000_000
    builder.faults.append(FaultEvent(builder.tick(), "end", 0, kind, ("r1",), end))


def test_plan_without_faults_passes(good: Any) -> None:
    assert weigh(good.case()).verdict is Verdict.PASS


def test_fault_that_took_effect_passes(builder: Any) -> None:
    builder.with_faults(KILL)
    begin_and_end(builder, "kill", {"killed": 1}, {"restarted": ["r1"]})
    builder.operate(1, "write", "k", "after")
    (fault,) = fault_results(builder.case())
    assert fault.landed
    assert fault.operations_ok_inside == 1
    assert fault.evidence == {"killed": 1, "restarted": ["r1"]}
    assert "kill r1" in fault.describe
    assert fault.first_ok_after_heal_ns is not None
    assert weigh(builder.case()).verdict is Verdict.PASS


@pytest.mark.parametrize(
    ("fault", "begin", "end"),
    [
        (KILL, {"unsupported": "no signals here"}, {}),
        (KILL, {"error": "it broke"}, {}),
        (KILL, {"already_down": ["r1"]}, {}),
        (DROP, {"links": 4}, {"links": 4, "messages": 0, "dropped": 0}),
        (DROP, {"links": 4}, {"links": 4, "messages": 7, "dropped": 0}),
        (DROP, {"links": 4}, {}),
    ],
)
def test_fault_without_effect_is_inconclusive(
    builder: Any, fault: Fault, begin: dict[str, Any], end: dict[str, Any]
) -> None:
    builder.with_faults(fault)
    begin_and_end(builder, fault.kind, begin, end)
    result = weigh(builder.case())
    assert result.verdict is Verdict.INCONCLUSIVE
    assert "had no effect" in result.summary


def test_summary_says_why_a_link_fault_affected_no_message(builder: Any) -> None:
    builder.with_faults(DROP)
    why = "chance spared all messages that met it: 7"
    begin_and_end(builder, "drop", {"links": 4}, {"links": 4, "messages": 7, "dropped": 0, "untouched": why})
    assert weigh(builder.case()).summary.endswith(f"fault 0 (drop): {why}")


def test_link_fault_without_an_end_event_is_reported_as_having_no_recorded_effect(builder: Any) -> None:
    builder.with_faults(DROP)
    builder.faults.append(FaultEvent(builder.tick(), "begin", 0, "drop", ("r1",), {"links": 4}))
    builder.operate(1, "write", "k", "inside")
    assert "does not show its effect" in weigh(builder.case()).summary


@pytest.mark.parametrize("met", [0, 3])
def test_link_fault_masked_by_another_fault_does_not_change_the_verdict(builder: Any, met: int) -> None:
    """The near miss: three messages got as far as to it, and it let them pass."""
    builder.with_faults(DROP, Fault("partition", target="agent:r1", at_ns=0, duration_ns=10_000_000))
    begin = builder.tick()
    builder.faults.append(FaultEvent(begin, "begin", 1, "partition", ("r1",), {"links": 4}))
    taken = {
        "messages": met,
        "dropped": 0,
        "taken_first": 9,
        "taken_by": [1],
        "untouched": "0 messages met it: fault 1 …",
    }
    begin_and_end(builder, "drop", {"links": 4}, {"links": 4, **taken})
    builder.faults.append(
        FaultEvent(builder.tick(), "end", 1, "partition", ("r1",), {"links": 4, "messages": 9, "dropped": 9})
    )
    drop, partition = fault_results(builder.case())
    assert (drop.landed, partition.landed) == (False, True)
    assert drop.evidence.get("overshadowed_by") == (None if met else [1])
    assert evidence.check(builder.case(), (drop, partition)).verdict is (Verdict.INCONCLUSIVE if met else Verdict.PASS)


def test_link_fault_that_affected_messages_is_reported_as_effective(builder: Any) -> None:
    builder.with_faults(DROP)
    begin_and_end(builder, "drop", {"links": 4}, {"links": 4, "messages": 7, "dropped": 2})
    assert weigh(builder.case()).verdict is Verdict.PASS


def test_trigger_that_never_fired_is_reported(builder: Any) -> None:
    builder.with_faults(KILL)
    builder.faults.append(FaultEvent(builder.tick(), "note", 0, "kill", (), {"not_begun": "trigger did not come"}))
    result = weigh(builder.case())
    assert result.verdict is Verdict.INCONCLUSIVE
    assert "did not come" in result.summary


def test_fault_missing_from_the_record_is_reported(builder: Any) -> None:
    builder.with_faults(KILL)
    result = weigh(builder.case())
    assert result.verdict is Verdict.INCONCLUSIVE
    assert "fault 0 (kill): not_begun: the record has no event" in result.summary


def test_no_success_during_any_fault_is_inconclusive(builder: Any) -> None:
    builder.with_faults(KILL)
    begin_and_end(builder, "kill", {"killed": 1}, {}, work=False)
    builder.operate(1, "write", "k", "after")
    result = weigh(builder.case())
    assert result.verdict is Verdict.INCONCLUSIVE
    assert "no operation succeeded" in result.summary


def test_fault_evidence_records_both_begin_and_end_values_if_they_differ(builder: Any) -> None:
    builder.with_faults(KILL)
    begin_and_end(builder, "kill", {"r1": {"state": "gone", "ms": 3}, "n": 1}, {"r1": {"ms": 9, "pid": 7}, "n": 1})
    (fault,) = fault_results(builder.case())
    assert fault.evidence == {"r1": {"state": "gone", "ms": 3, "ms_at_end": 9, "pid": 7}, "n": 1}


@pytest.mark.parametrize(("length", "verdict"), [(500, Verdict.PASS), (50, Verdict.INCONCLUSIVE)])
def test_link_fault_on_a_node_that_was_down_throughout_is_reported_as_masked(
    builder: Any, length: int, verdict: Verdict
) -> None:
    """The kill of 500 ms covers the drop, the one of 50 ms does not."""
    builder.with_faults(DROP, KILL)
    begin = builder.tick()
    builder.faults.append(FaultEvent(begin, "begin", 1, "kill", ("r1",), {"killed": 1}))
    begin_and_end(builder, "drop", {"links": 4}, {"links": 4, "messages": 0, "dropped": 0})
    builder.faults.append(FaultEvent(begin + length * 1_000_000, "end", 1, "kill", ("r1",), {}))
    drop, kill = fault_results(builder.case())
    assert (drop.landed, kill.landed) == (False, True)
    assert ("overshadowed_by" in drop.evidence) is (verdict is Verdict.PASS)
    result = evidence.check(builder.case(), (drop, kill))
    assert result.verdict is verdict
    if verdict is Verdict.PASS:
        assert (result.stats["landed"], result.stats["planned"]) == (1, 2)


def test_link_fault_that_matched_no_link_had_no_effect(builder: Any) -> None:
    builder.with_faults(DROP)
    begin_and_end(builder, "drop", {"links": 0}, {})
    (fault,) = fault_results(builder.case())
    assert not fault.landed
    assert evidence.check(builder.case(), (fault,)).verdict is Verdict.INCONCLUSIVE


@pytest.mark.slow
def test_second_of_two_overlapping_partitions_of_one_node_has_no_effect(tmp_path: Path) -> None:
    """So it is in every backend: all ask the same ``Links``."""
    faults = tuple(
        Fault("partition", "agent:r2", at_ns=at_ms * MILLISECOND, duration_ns=long_ms * MILLISECOND)
        for at_ms, long_ms in ((200, 500), (300, 300))
    )
    results = write_simulated_run(Plan(duration_ns=900 * MILLISECOND, faults=faults), tmp_path)
    first, second = results.faults
    assert first.landed and first.evidence["dropped"] == first.evidence["messages"] > 0
    assert not second.landed and second.evidence["messages"] == second.evidence["dropped"] == 0
    assert "fault 0" in second.evidence["untouched"]
    assert second.evidence["overshadowed_by"] == [0]
    assert results.verdict is Verdict.PASS


def test_run_passes_if_a_trigger_that_requires_a_bug_never_fires(builder: Any) -> None:
    waits = Fault("power", target="it", trigger="first would_forget")
    builder.with_faults(waits)
    builder.operate(1, "write", "k", "v")
    alone = weigh(builder.case())
    assert alone.verdict is Verdict.PASS
    assert "needs a bug" in alone.summary
    builder.with_faults(Fault("power", target="it", trigger="first leader"))
    assert weigh(builder.case()).verdict is Verdict.INCONCLUSIVE


@pytest.mark.parametrize(("scenario", "verdict"), [("", Verdict.INCONCLUSIVE), ("episode 1", Verdict.PASS)])
def test_missed_target_is_reported_and_voids_a_handwritten_plan(builder, scenario, verdict):
    builder.with_faults(Fault("kill", "leader", at_ns=0, scenario=scenario))
    begin_and_end(builder, "kill", {"killed": 1, "missed": "no leader was known"}, {})
    result = weigh(builder.case())
    assert result.verdict is verdict
    assert "could not be aimed" in result.summary


@pytest.mark.parametrize(("target", "verdict"), [("leader", Verdict.INCONCLUSIVE), ("one", Verdict.PASS)])
def test_random_partition_cannot_be_aimed(builder, target, verdict):
    builder.with_faults(Fault("partition", target, at_ns=0, duration_ns=1, params={"shape": "halves"}))
    begin_and_end(builder, "partition", {"links": 4}, {"dropped": 3})
    assert weigh(builder.case()).verdict is verdict


@pytest.mark.parametrize(("next_leader", "is_missed"), [("r2", True), ("r1", False)])
def test_leader_that_was_just_restarted_is_stale_unless_it_leads_on(builder, next_leader, is_missed):
    builder.with_faults(Fault("kill", "leader", at_ns=1), KILL)
    builder.faults.append(FaultEvent(builder.tick(), "note", -1, "leader", ("r1",), {}))
    for edge in ("begin", "end"):
        builder.faults.append(FaultEvent(builder.tick(), edge, 1, "kill", ("r1",), {}))
    begin_and_end(builder, "kill", {"killed": 1, "leader": "r1"}, {})
    builder.faults.append(FaultEvent(builder.tick(), "note", -1, "leader", (next_leader,), {}))
    assert ("missed" in fault_results(builder.case())[0].evidence) is is_missed


@pytest.mark.parametrize(("messages", "has_hint"), [(0, True), (7, False)])
def test_link_fault_without_traffic_points_to_the_links_of_clients(builder, messages, has_hint):
    builder.with_faults(DROP)
    begin_and_end(builder, "drop", {}, {"messages": messages, "dropped": 0})
    assert ("client_links_faulty" in weigh(builder.case()).summary) is has_hint


@pytest.mark.parametrize(("key", "verdict"), [("not_observed", Verdict.PASS), ("contradicted", Verdict.INCONCLUSIVE)])
def test_neither_a_scenario_nor_another_fault_excuses_a_contradiction(builder: Any, key: str, verdict: Verdict) -> None:
    builder.with_faults(KILL, Fault("stutter", target="agent:r1", at_ns=0, duration_ns=1, scenario="generated"))
    builder.faults.append(FaultEvent(builder.tick(), "begin", 0, "kill", ("r1",), {}))
    builder.faults.append(FaultEvent(builder.tick(), "begin", 1, "stutter", ("r1",), {key: "why"}))
    builder.operate(1, "write", "k", "inside")
    assert [fault.landed for fault in fault_results(builder.case())] == [True, False]
    assert weigh(builder.case()).verdict is verdict


@pytest.mark.parametrize(("state", "verdict"), [("disk-sleep", Verdict.PASS), ("sleeping", Verdict.INCONCLUSIVE)])
def test_stored_pause_had_no_effect_if_its_target_slept_on(builder: Any, state: str, verdict: Verdict) -> None:
    builder.with_faults(Fault("pause", target="agent:r1", at_ns=0))
    begin_and_end(builder, "pause", {"r1": {"state": state, "confirmed": False}}, {})
    assert weigh(builder.case()).verdict is verdict
