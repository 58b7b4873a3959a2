"""When a node's unplanned exit is a violation, is excused, or is inconclusive."""

from typing import Any

import pytest

from harness.paxos.checkers import crashes, liveness
from harness.record.results import Verdict
from harness.record.rows import FaultEvent
from tests.guilty_twins import guilty_twin


def stop(builder: Any, type_: str, text: str = "why") -> None:
    builder.on("r1", "stopped", extra={"type": type_, "error": text})


def fault(builder: Any, kind: str, target: str) -> None:
    builder.faults.append(FaultEvent(builder.tick(), "begin", 0, kind, (target,), {}))


@pytest.mark.parametrize(
    ("type_", "rule"),
    [
        ("ProtocolViolation", "crash/protocol-violation"),
        ("KeyError", "crash/KeyError"),
        ("LogCorrupted", "crash/log-corrupted"),
    ],
)
def test_unplanned_exit_is_a_violation(good: Any, type_: str, rule: str) -> None:
    stop(good, type_, "slot 3: two values")
    result = crashes.check(good.case())
    assert result.verdict is Verdict.FAIL
    assert [violation.rule for violation in result.violations] == [rule]
    assert "r1" in result.summary
    assert "slot 3: two values" in result.summary


def test_clean_stop_is_not_a_violation(good: Any) -> None:
    good.on("r1", "stopped", extra={"commit": 5, "state_digest": 7})
    assert crashes.check(good.case()).verdict is Verdict.PASS


@pytest.mark.parametrize(
    ("type_", "kind"), [("StorageFault", "disk_full"), ("StorageFault", "sync_error"), ("LogCorrupted", "corrupt")]
)
def test_planned_disk_fault_excuses_the_exit_of_the_affected_node(good: Any, type_: str, kind: str) -> None:
    fault(good, kind, "r1")
    stop(good, type_)
    result = crashes.check(good.case())
    assert result.verdict is Verdict.PASS
    assert result.stats["by_planned_disk_faults"] == 1
    assert [excuse.rule for excuse in result.excused] == ["paxos/damaged-disk"]


@pytest.mark.parametrize(("kind", "target"), [("corrupt", "r0"), ("power", "r1"), ("disk_full", "r1")])
@guilty_twin("paxos/damaged-disk")
def test_only_a_corruption_fault_excuses_a_damaged_log(good: Any, kind: str, target: str) -> None:
    fault(good, kind, target)
    stop(good, "LogCorrupted")
    assert crashes.check(good.case()).verdict is Verdict.FAIL


def test_disk_fault_does_not_excuse_an_earlier_exit(good: Any) -> None:
    stop(good, "LogCorrupted")
    fault(good, "corrupt", "r1")
    assert crashes.check(good.case()).verdict is Verdict.FAIL


def test_unplanned_disk_failure_is_inconclusive(good: Any) -> None:
    stop(good, "StorageFault", "no space left on device")
    result = crashes.check(good.case())
    assert result.verdict is Verdict.INCONCLUSIVE
    assert "no space left" in result.summary


def test_external_kill_is_inconclusive(good: Any) -> None:
    seen = {"code": -9, "meaning": "killed by signal 9", "said": ""}
    good.faults.append(FaultEvent(good.tick(), "note", -1, "exit", ("r2",), seen))
    result = crashes.check(good.case())
    assert result.verdict is Verdict.INCONCLUSIVE
    assert "r2 was killed by signal 9" in result.summary


def leave_clients_unanswered(builder: Any) -> int:
    """After the heal, whose time is returned."""
    seen = {"every_client_progressed": False}
    builder.faults.append(FaultEvent(builder.tick(), "note", -1, "settled", (), seen))
    return next(event.time_ns for event in builder.faults if event.kind == "heal")


def test_liveness_is_inconclusive_if_the_host_disk_was_really_full(good: Any) -> None:
    leave_clients_unanswered(good)
    stop(good, "StorageFault", "no space left on device")
    result = liveness.check(good.case())
    assert result.verdict is Verdict.INCONCLUSIVE
    assert "no space left on device" in result.summary


@pytest.mark.parametrize(("later_ns", "verdict"), [(-1, Verdict.FAIL), (1, Verdict.INCONCLUSIVE)])
def test_external_kill_does_not_excuse_silence_after_the_heal(good: Any, later_ns: int, verdict: Verdict) -> None:
    healed_ns = leave_clients_unanswered(good)
    seen = {"code": -9, "meaning": "killed by signal 9"}
    good.faults.append(FaultEvent(healed_ns + later_ns, "note", -1, "exit", ("r2",), seen))
    assert liveness.check(good.case()).verdict is verdict
