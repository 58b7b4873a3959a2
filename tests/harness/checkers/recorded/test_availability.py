"""The verdict of the availability check."""

from contextlib import closing

import pytest

from harness.checkers.case import Case
from harness.checkers.recorded.availability import check
from harness.record.rows import UNPLANNED, FaultEvent, Operation, RecordedRun, RowWriter
from nemesis.faults import Fault
from nemesis.plan import Cluster, Plan, SystemUsed


@pytest.mark.parametrize(
    ("failures", "faults", "contended", "verdict"),
    [
        (6, (), False, "INCONCLUSIVE"),
        (5, (), False, "PASS"),
        (6, (Fault("kill", at_ns=1),), False, "PASS"),
        (6, (), True, "PASS"),
    ],
)
def test_run_is_inconclusive_if_most_operations_fail_without_faults(tmp_path, failures, faults, contended, verdict):
    with closing(RowWriter(tmp_path / "faults" / "nemesis.rows")) as notes:
        notes.write([FaultEvent(1, "note", UNPLANNED, "workload", (), {"contended": contended})])
    writer = RowWriter(tmp_path / "history" / "clients.rows")
    for process in range(10):
        outcome = "fail" if process < failures else "ok"
        invocation = Operation("invoke", 10 * process + 1, process, 0, "write", "k")
        writer.write([invocation, Operation(outcome, 10 * process + 5, process, 0, "write", "k")])
    writer.close()
    plan = Plan(cluster=Cluster("system"), system=SystemUsed("store.py"), faults=faults)
    assert check(Case(RecordedRun(tmp_path), plan)).verdict == verdict
