"""A setting that a client would not use, or that the installed server lacks, is refused."""

import pytest
from msgspec.structs import replace

from harness.errors import UserError
from harness.runs.system_plan import PlanOptions, plan_for
from harness.systems.loading.find import load, named
from harness.systems.loading.from_plan import system_of
from harness.systems.system import System
from harness.systems.validation.ineffective_settings import check_server_version, check_workload_settings
from harness.workloads.catalogue import find_workload
from nemesis.plan import SECOND


@pytest.mark.parametrize(
    ("system", "workload", "refusal"),
    [
        ("etcd", "lease@ttl_ms=2000,clock_error_ms=100", None),
        ("etcd", "renewed-lease", None),
        ("etcd", "lease@ttl_ms=1500", "ttl_ms=1500.*steps of 1000"),
        ("redis", "lease@ttl_ms=2000", "do not use ttl_ms"),
        ("redis", "register@keys=2,writes=5", None),
    ],
)
def test_bundled_client_takes_only_the_workload_settings_that_it_uses(system, workload, refusal):
    def check():
        check_workload_settings(load(named(system)), find_workload(workload), is_bundled=True)

    if refusal is None:
        check()
    else:
        with pytest.raises(UserError, match=refusal):
            check()


def test_users_system_is_trusted_unless_it_declares_its_settings():
    class Declares(System):
        workload_settings = {}  # noqa: RUF012

    check_workload_settings(System(), find_workload("lease@ttl_ms=7"), is_bundled=False)
    with pytest.raises(UserError, match="ttl_ms"):
        check_workload_settings(Declares(), find_workload("lease@ttl_ms=7"), is_bundled=False)


@pytest.mark.parametrize("workload", ["lease@ttl_ms=30000", "@ttl_ms=30000"])
def test_declared_lease_reaches_the_system_and_the_time_limit(workload):
    plan = plan_for(PlanOptions("etcd", workload=workload, seed=1, kinds=()))
    system = system_of(plan)
    assert system.workload_setting("ttl_ms") == 30_000
    assert plan.settle_ns == (system.recovery_s + 60) * SECOND
    assert system_of(replace(plan, system=replace(plan.system, workload="watch"))).workload_setting("ttl_ms") is None


@pytest.mark.parametrize(
    ("printed", "setting", "is_refused"),
    [
        ("v2.9.10", "reads=confirmed", True),
        ("v2.9.10", "sync=always", True),
        ("v2.9.10", "reads=leader", False),
        ("v2.10.0", "sync=always", False),
        ("v2.10.27", "reads=confirmed", True),
        ("v2.11.0-RC.1", "reads=confirmed", False),
        ("unknown", "reads=confirmed", False),
    ],
)
def test_server_that_is_too_old_for_a_setting_is_refused(printed, setting, is_refused):
    system = load(named("nats", [setting]))
    system.version_command = ("echo", f"nats-server: {printed}")
    if is_refused:
        with pytest.raises(UserError, match=f"{setting} needs nats 2.1[01] or newer, but {printed[1:]} is installed"):
            check_server_version(system)
    else:
        check_server_version(system)
