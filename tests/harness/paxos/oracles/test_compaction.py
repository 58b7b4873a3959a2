"""Promised floors are covered by snapshots, and a dead learner does not block compaction."""

import pytest

from harness.paxos.oracles.compaction import GoneLearners
from harness.paxos.oracles.oracle import Sink
from tests.harness.checkers.conftest import Trace


@pytest.mark.parametrize(
    ("heard", "stable", "timeouts", "is_wrong"),
    [([5], 19, 14, True), ([5], 20, 14, False), ([5], 0, 11, False), ([5, 6], 0, 14, False), (None, 0, 14, False)],
)
def test_snapshot_of_the_only_reachable_learner_must_become_stable(heard, stable, timeouts, is_wrong):
    sink = Sink(None)
    gone = GoneLearners(sink, (5, 6), election_timeout_ns=100)
    for time_ns in range(0, 100 * timeouts, 20):
        gone.on_told_heartbeat(0, 1, time_ns, (1, 0), 30, None, [stable, heard])
        gone.on_heard_snapshot(0, 1, time_ns, None, 20, None, 5)
    assert {one.rule for one in sink.violations} == ({"stable/held-up"} if is_wrong else set())


@pytest.mark.parametrize(("floor", "wrong"), [(5, False), (6, True)])
def test_compaction_floor_in_a_promise_must_not_exceed_the_snapshot_slot(floor, wrong):
    trace = Trace(learners=(0, 1, 2))
    trace(2, "snapshot", slot=5)
    trace(2, "told_floor", (1, 0), floor)
    assert ("promise/floor" in trace.rules) == wrong
