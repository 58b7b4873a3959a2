"""Programs that others wrote: what is known of them is found again from outside, where they are installed."""

import shutil
from pathlib import Path

import pytest

from harness.backends.probe.abilities import abilities
from harness.record.results import Results, Verdict
from harness.runs.checking import check_run
from harness.runs.run import record_run
from harness.systems.loading.find import named
from nemesis.faults import Fault
from nemesis.plan import SECOND, Cluster, Plan, Timing, Workload

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(bool(abilities().boxes or abilities().disks), reason="no boxes with disks of ours here"),
    pytest.mark.skipif(shutil.which("etcd") is None, reason="apt install etcd-server"),
]


def run(store: Path, system: str) -> Results:
    """Three seconds under load, a power cut of all nodes among them, and another one at the end."""
    plan = Plan(
        duration_ns=3 * SECOND,
        settle_ns=20 * SECOND,
        cluster=Cluster("system", 3),
        timing=Timing(operation_timeout_ns=2 * SECOND),
        workload=Workload(rate=100),
        system=named(system),
        faults=(Fault("power", "all", at_ns=2 * SECOND),),
    )
    outcome = record_run(plan, store)
    return check_run(outcome.directory, errors=outcome.errors)


def test_etcd_loses_no_acknowledged_writes(tmp_path: Path) -> None:
    results = run(tmp_path, "etcd")
    assert results.verdict in (Verdict.PASS, Verdict.INCONCLUSIVE), results.sentence
    assert not any(check.violations for check in results.checks)


def test_etcd_without_fsync_fails(tmp_path: Path) -> None:
    results = run(tmp_path, "etcd --unsafe-no-fsync")
    assert results.verdict is Verdict.FAIL
    rules = {violation.rule for check in results.checks for violation in check.violations}
    assert any(rule.startswith(("durability/", "linearizability/", "recovery/")) for rule in rules)
