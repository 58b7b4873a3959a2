"""Slow syncs and slow commands prolong waits, but only for a while."""

import pytest

from paxos_impl.timing.slow_work import LONGEST_TIMEOUTS, REMEMBERED_TIMEOUTS, SlowWork
from paxos_impl.timing.sync_times import SyncTimes
from tests.paxos_impl.rules.clocked_node import (
    HOUR,
    TIMEOUT,
)


def after_syncs(*lengths_ns):
    """The last one ends at 1000."""
    syncs = SyncTimes(election_timeout_ns=100)
    for length_ns in lengths_ns:
        syncs.began_ns = 1000 - length_ns
        syncs.end(1000)
    return syncs


@pytest.mark.parametrize(
    ("lengths_ns", "usual_ns"), [((7,), 7), ((7, 90), 7), ((90, 7), 7), ((7, 80, 90), 80), ((-5,), 0)]
)
def test_usual_time_ignores_a_single_slow_sync(lengths_ns, usual_ns):
    syncs = after_syncs(*lengths_ns)
    syncs.end(5000)  # none is running
    assert syncs.usual_ns() == usual_ns


@pytest.mark.parametrize(
    ("since_ns", "began_ns", "allowance_ns"), [(1030, None, 60), (1031, None, 0), (1030, 1090, 60), (1030, 1050, 100)]
)
def test_allowance_is_twice_the_recent_or_running_sync(since_ns, began_ns, allowance_ns):
    syncs = after_syncs(30)
    syncs.began_ns = began_ns
    assert syncs.allowance_ns(since_ns, 1100) == allowance_ns
    syncs.on_clock_set_back(500)
    assert syncs.allowance_ns(since_ns - 500, 600) == allowance_ns


@pytest.mark.parametrize(
    ("since_ns", "now_ns", "is_needed"),
    [
        (1000, 1099, False),
        (1000, 1100, True),
        (1000, 1449, True),
        (1000, 1450, False),
        (900, 1050, False),
        (900, 1051, True),
    ],
)
def test_new_sample_is_needed_only_if_an_old_sync_prolongs_a_wait_for_long(since_ns, now_ns, is_needed):
    syncs = after_syncs(200)
    assert syncs.needs_new_sample(since_ns, now_ns) == is_needed
    syncs.began_ns = now_ns
    assert not syncs.needs_new_sample(since_ns, now_ns)


def test_each_slow_command_adds_a_bounded_allowance():
    work = SlowWork(TIMEOUT)
    for reports in (1, 2):
        work.note(HOUR, HOUR)
        assert work.allowance_ns(HOUR) == reports * LONGEST_TIMEOUTS * TIMEOUT
    assert work.allowance_ns(0) == 0


@pytest.mark.parametrize(("length_ns", "allowance_ns"), [(49, 0), (50, 100), (120, 120)])
def test_slow_command_is_forgotten_unless_a_similar_one_follows(length_ns, allowance_ns):
    work = SlowWork(TIMEOUT)
    work.note(100, HOUR)
    work.note(length_ns, HOUR + 1)
    assert work.allowance_ns(HOUR + REMEMBERED_TIMEOUTS * TIMEOUT) == allowance_ns
