"""The load that `torture run` uses with strategies that define their own."""

import pytest

from harness.api.options import normalized
from harness.paxos.planning import real_time_tasks


def plan_of(*arguments):
    pairs = zip(arguments[::2], arguments[1::2], strict=True)
    options = {name[2:].replace("-", "_"): int(value) if value.isdigit() else value for name, value in pairs}
    return real_time_tasks(normalized({"duration": "5s", **options}))(1).make_plan()


def workload_of(*arguments):
    return plan_of(*arguments).workload


@pytest.mark.parametrize("strategy", ["large-values", "sizes"])
def test_large_values_strategy_sets_its_own_value_size(strategy):
    assert workload_of("--strategy", strategy).value_bytes > workload_of().value_bytes


def test_malformed_strategy_sends_malformed_requests():
    assert workload_of("--strategy", "malformed").malformed > 0


def test_explicit_load_options_override_the_strategy():
    assert workload_of("--strategy", "large-values", "--value-bytes", "33").value_bytes == 33


def test_snapshot_page_size_is_raised_for_workloads_with_much_data():
    assert plan_of("--strategy", "snapshot-catch-up").limits.page_bytes <= 4096
    assert (
        plan_of("--strategy", "snapshot-catch-up", "--keys", "100000", "--value-bytes", "100").limits.page_bytes
        == 65_536
    )
