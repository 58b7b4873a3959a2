"""A dead learner does not hold up the cut."""

import pytest

from harness.paxos.oracles.gone_learners import GoneLearners
from harness.paxos.oracles.oracle import Sink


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
