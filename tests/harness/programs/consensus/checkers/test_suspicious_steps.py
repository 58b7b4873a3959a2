"""An acceptor that goes below its own promise or vote gets a warning, and a correct one never does."""

import pytest

from harness.programs.consensus.checkers.situations import counts
from harness.record import situations
from harness.record.excuses import SUSPICIOUS_STEP
from tests.guilty_twins import guilty_twin
from tests.harness.programs.consensus.checkers.planted_cluster import PlantedCluster
from tests.harness.programs.consensus.checkers.test_checks import VOTES, Record

SUSPICIOUS = (situations.SUSPICIOUS_IN_INCARNATION, situations.SUSPICIOUS_ACROSS_RESTART)


def with_lines(directory, *lines):
    """n1 prints them a second apart. "restart" stands for a kill."""
    record = Record(directory)
    record.declared |= VOTES | {"restarts": True}
    record.log(0.1, "promised 9", ("n2", "n3"))
    record.log(9, "accepted 5 9 x", ("n2", "n3"))
    incarnation = 1
    for second, line in enumerate(lines, 1):
        if line == "restart":
            record.fault("kill", "n1", second, second + 0.5)
            incarnation += 1
        else:
            record.log(second, line, ("n1",), incarnation)
    return record


def warnings_of(record):
    return [excuse for excuse in record.check("votes").excused if excuse.rule == SUSPICIOUS_STEP]


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        (["promised 3", "promised 2"], [1, 0]),
        (["promised 3", "restart", "promised 2"], [0, 1]),
        (["accepted 0 3 x", "promised 2"], [1, 0]),
        (["accepted 0 3 x", "restart", "accepted 0 2 x"], [0, 1]),
        (["accepted 0 3 x", "accepted 1 2 y"], [0, 0]),
        (["accepted 0 3 x", "promised 3"], [0, 0]),
        (["promised 2", "promised 3", "promised 2"], [0, 0]),
        (["accepted 0 2 x", "accepted 0 3 x", "restart", "accepted 0 2 x", "accepted 0 3 x"], [0, 0]),
    ],
)
def test_only_a_new_step_in_a_lower_ballot_is_suspicious(tmp_path, lines, expected):
    record = with_lines(tmp_path, *lines)
    reached = situations.paxos_situations(counts(record.case())["reached"])
    assert [reached.get(name, 0) for name in SUSPICIOUS] == expected
    assert record.outcome("votes") == "PASS"
    warnings = warnings_of(record)
    assert len(warnings) == sum(expected)
    assert all(f"`{lines[0]}`" in one.example and f"`{lines[-1]}`" in one.example for one in warnings)


def test_step_that_a_crash_may_have_lost_raises_no_suspicion(tmp_path):
    record = with_lines(tmp_path, "promised 3")
    record.fault("kill", "n1", 1.000001, 2)
    record.log(3, "promised 2", ("n1",), incarnation=2)
    assert not warnings_of(record)


@guilty_twin("vote/suspicious-step")
def test_vote_below_a_promise_fails_instead(tmp_path):
    record = with_lines(tmp_path, "promised 3", "promised 2", "accepted 0 2 x")
    assert record.outcome("votes") == "promise/broken"
    assert not warnings_of(record)


@pytest.mark.slow
@pytest.mark.parametrize("mistake", ["", "does not raise its promise"])
def test_generated_cluster_gets_the_warning_only_with_the_mistake(tmp_path, mistake):
    record = PlantedCluster(mistake).play(range(60)).record(tmp_path / "run")
    assert counts(record.case())["reached"].keys().isdisjoint(SUSPICIOUS) == (not mistake)
