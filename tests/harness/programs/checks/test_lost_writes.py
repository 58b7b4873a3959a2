"""The final reads and compare-and-sets must reflect every acknowledged write."""

from collections import defaultdict
from types import SimpleNamespace
from typing import Any

import pytest

from harness.checkers.calls import Call
from harness.programs.checks import lost_writes
from harness.record.results import CheckResult, Verdict
from harness.record.rows import FaultEvent
from harness.workloads.register import trial_key
from nemesis.faults import Fault
from nemesis.plan import Plan
from tests.harness.programs.checks.recordings import Run

END_NS = 1000


def judged(*later: Call, faults: tuple[Fault, ...] = ()) -> CheckResult:
    """A value was put there from nothing; then all lost their power, and somebody asked."""
    first = Call(0, 1, 0, "cas", "i1", [None, "old"], 10, 10, "ok", 20, applied=True)
    evidence = {"last_reads": {"n1": "answered"}}
    cut = [FaultEvent(END_NS, edge, -1, "power", ("n1",), evidence) for edge in ("begin", "end")]
    names = SimpleNamespace(names=["n1"])
    case: Any = SimpleNamespace(
        calls=[first, *later],
        faults=cut,
        notes=lambda kind: [row for row in cut if row.kind == kind and not row.is_planned],
        healed_ns=900,
        problems=defaultdict(list),
        roster=names,
        plan=Plan(faults=faults),
    )
    return lost_writes.check(case)


@pytest.mark.parametrize(
    ("asked", "verdict"),
    [
        ({"f": "read", "value": None, "result": "old"}, Verdict.PASS),
        ({"f": "read", "value": None, "result": None}, Verdict.FAIL),
        ({"f": "cas", "value": [None, "new"], "applied": False, "seen": "old"}, Verdict.PASS),
        ({"f": "cas", "value": [None, "new"], "applied": True}, Verdict.FAIL),
        ({"f": "cas", "value": [None, "new"], "applied": False}, Verdict.INCONCLUSIVE),
    ],
)
def test_final_cas_reveals_a_lost_write_like_a_read(asked: dict[str, Any], verdict: Verdict) -> None:
    f, value = asked.pop("f"), asked.pop("value")
    last = Call(1, 2, 0, f, "i1", value, END_NS + 10, END_NS + 10, "ok", END_NS + 20, **asked)
    assert judged(last).verdict is verdict


def test_only_the_write_of_a_size_trial_needs_no_final_read() -> None:
    write = Call(1, 2, 0, "write", trial_key(1), "large", 30, 30, "ok", 40)
    read = Call(2, 2, 0, "read", "i1", None, END_NS + 10, END_NS + 10, "ok", END_NS + 20, result="old")
    assert judged(write, read).excused
    assert not judged(write, read, faults=(Fault("surge", params={"trial": 1}),)).excused


@pytest.mark.parametrize(("total", "verdict"), [(5, Verdict.PASS), (2, Verdict.FAIL)])
def test_counter_is_left_to_its_model_and_not_counted_as_checked(tmp_path, total, verdict):
    run = Run(tmp_path, model="counter")
    run.history.clear()
    run.op(1, "n1", "add", 2)
    run.op(2, "n1", "add", 3)
    run.op(22, "n1", "read", result=total)
    durability = run.check("durability")
    assert durability.coverage.checked == 0
    assert durability.verdict is not Verdict.PASS
    assert run.results().verdict is verdict


@pytest.mark.parametrize(("model", "is_lost"), [("set", True), ("cart.py:Cart", False)])
def test_users_model_decides_what_its_operations_mean(tmp_path, model, is_lost):
    run = Run(tmp_path, model=model)
    run.op(1, "n1", "add", "milk")
    run.op(2, "n1", "add", "tea")  # a cart with room for one item
    run.op(22, "n1", "read", result=["tea"])
    assert bool(lost_writes.check(run.case()).violations) == is_lost
