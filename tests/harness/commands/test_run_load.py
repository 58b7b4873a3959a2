"""Which load ``torture run`` gives to a strategy that is about the load."""

import pytest

from harness.commands.run import _plan, command


def plan_of(*arguments):
    # click keeps the first help option that it makes for a command, so it must be the one of the real program
    with command.make_context(
        "run", ["--seed", "1", "--duration", "5s", *arguments], help_option_names=["-h", "--help"]
    ) as context:
        return _plan(None, context.params)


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
