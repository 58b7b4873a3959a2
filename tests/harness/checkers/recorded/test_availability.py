"""The verdict of the availability check."""

import pytest

from harness.checkers.case import Case
from harness.checkers.recorded.availability import check
from harness.record.rows import Operation, RecordedRun, RowWriter
from nemesis.faults import Fault
from nemesis.plan import Cluster, Plan, SystemUsed


@pytest.mark.parametrize(
    ("failures", "faults", "verdict"),
    [(6, (), "INCONCLUSIVE"), (5, (), "PASS"), (6, (Fault("kill", at_ns=1),), "PASS")],
)
def test_run_is_inconclusive_if_most_operations_fail_without_faults(tmp_path, failures, faults, verdict):
    writer = RowWriter(tmp_path / "history" / "clients.rows")
    for process in range(10):
        outcome = "info" if process < failures else "ok"
        invocation = Operation("invoke", 10 * process + 1, process, 0, "write", "k")
        writer.write([invocation, Operation(outcome, 10 * process + 5, process, 0, "write", "k")])
    writer.close()
    plan = Plan(cluster=Cluster("system"), system=SystemUsed("store.py"), faults=faults)
    assert check(Case(RecordedRun(tmp_path), plan)).verdict == verdict
