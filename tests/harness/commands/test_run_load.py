"""Which load ``torture run`` gives to a strategy that is about the load."""

import pytest

from harness.api.options import normalized
from harness.paxos.planning import real_time_tasks


def plan_of(*arguments):
    pairs = zip(arguments[::2], arguments[1::2], strict=True)
    options = {name[2:].replace("-", "_"): int(value) if value.isdigit() else value for name, value in pairs}
    return real_time_tasks(normalized({"duration": "5s", **options}))(1).make_plan()


def workload_of(*arguments):
    return plan_of(*arguments).workload


@pytest.mark.parametrize("strategy", ["heavy", "sizes"])
def test_a_strategy_of_real_sizes_brings_its_own_values(strategy):
    assert workload_of("--strategy", strategy).value_bytes > workload_of().value_bytes


def test_the_strategy_of_malformed_requests_sends_them():
    assert workload_of("--strategy", "malformed").malformed > 0


def test_a_load_that_is_asked_for_is_taken():
    assert workload_of("--strategy", "heavy", "--value-bytes", "33").value_bytes == 33


def test_a_large_state_gets_no_tiny_pages():
    assert plan_of("--strategy", "laggard").limits.page_bytes <= 4096
    assert plan_of("--strategy", "laggard", "--keys", "100000", "--value-bytes", "100").limits.page_bytes == 65_536
