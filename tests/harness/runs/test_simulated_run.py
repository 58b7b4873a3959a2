"""What a simulated run leaves behind says all that the simulator saw."""

from pathlib import Path

import msgspec
import pytest

from harness.paxos.backends.simulated.simulation import simulate
from harness.paxos.simulated_run import write_simulated_run
from harness.record.results import Verdict
from harness.record.rows import RecordedRun
from harness.runs.checking import check_run
from nemesis.plan import Plan, Plant, Workload
from nemesis.strategies import generate
from nemesis.strategies.frame import Frame

SMALL = Frame(nodes=3, duration_ns=400_000_000, settle_ns=1_500_000_000, workload=Workload(clients=3, rate=60.0))


def planted(bug: str) -> Plan:
    return msgspec.structs.replace(generate("no-faults", 1, SMALL), mutant=Plant(bug, ""))


@pytest.mark.slow
def test_violation_seen_only_by_the_simulator_is_added_to_the_stored_results(tmp_path: Path) -> None:
    plan = planted("E14")
    assert {one.rule for one in simulate(plan).violations} == {"election/no-pre-vote"}
    results = write_simulated_run(plan, tmp_path)
    assert results.verdict is Verdict.FAIL
    assert [(one.name, one.violations[0].rule) for one in results.checks if one.violations] == [
        ("invariants", "election/no-pre-vote")
    ]
    again = check_run(tmp_path)
    assert (again.verdict, again.checks) == (results.verdict, results.checks)


def test_passing_simulated_run_records_no_violation(tmp_path: Path) -> None:
    plan = msgspec.structs.replace(generate("no-faults", 1, SMALL), mutant=None)
    assert write_simulated_run(plan, tmp_path).verdict is Verdict.PASS
    assert [row for row in RecordedRun(tmp_path).faults() if row.kind == "violation"] == []
