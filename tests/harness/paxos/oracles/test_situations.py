"""Each coverage point is reached by its scenario, and not by a near miss."""

import pytest

from harness.paxos.oracles.situations import SITUATIONS
from tests.harness.checkers.conftest import Trace, X, Y

ALL = (0, 1, 2)
LOW, HIGH = (1, 0), (2, 1)


@pytest.fixture
def trace() -> Trace:
    """Three replicas; the first leads, and one value of it is under way in slot 1."""
    trace = Trace(learners=ALL)
    for agent in ALL:
        start(trace, agent)
    lead(trace, LOW)
    trace.propose(LOW, 1, X)
    return trace


def start(trace: Trace, agent: int, commit: int = 0) -> None:
    trace(agent, "started", None, 0, None, {"role": "replica", "commit": commit})


def lead(trace: Trace, ballot: tuple[int, int], own: int = 1) -> None:
    trace.prepare(ballot, 1)
    for agent in ALL:
        trace(agent, "promised", ballot)
    trace(ballot[1], "leader", ballot, own, None, list(ALL))


def choose(trace: Trace, slot: int, value: object, agent: int = 0) -> None:
    trace(agent, "chosen", None, slot, value)
    trace(agent, "applied", None, slot, value, [7, []])


def reached(trace: Trace) -> set[str]:
    found = trace.oracles.situations.all_reached()
    assert list(found) == [name for name in SITUATIONS if name in found]
    return set(found)


def test_fault_free_run_reaches_no_coverage_point(trace: Trace) -> None:
    trace.vote(LOW, 1, X, *ALL)
    for agent in ALL:
        choose(trace, 1, X, agent)
    assert reached(trace) == set()


def test_repeated_phase_1_is_recorded_as_a_coverage_point(trace: Trace) -> None:
    trace.prepare((2, 1), 1)
    assert reached(trace) == set()
    trace.prepare((3, 1), 1)
    assert reached(trace) == {"phase 1 lost"}


def test_lost_phase_1_is_recorded_as_a_coverage_point_on_retry_but_not_on_restart(trace: Trace) -> None:
    trace.prepare((2, 1), 1)
    trace(1, "step_down", (2, 1))
    start(trace, 1)
    assert reached(trace) == set()
    trace.prepare((3, 1), 1)
    assert reached(trace) == set()
    trace(1, "step_down", (3, 1))
    trace.prepare((4, 1), 1)
    assert reached(trace) == {"phase 1 lost"}


def test_two_candidates_in_one_round_are_recorded_as_a_coverage_point(trace: Trace) -> None:
    trace.prepare((2, 1), 1)
    trace.prepare((2, 2), 1)
    assert reached(trace) == {"same round"}


def test_candidate_restart_is_recorded_as_a_coverage_point(trace: Trace) -> None:
    trace.prepare((2, 1), 1)
    start(trace, 2)
    assert reached(trace) == set()
    start(trace, 1)
    assert reached(trace) == {"candidate restarts"}


def test_leader_restart_and_reelection_are_recorded_as_coverage_points(trace: Trace) -> None:
    start(trace, 0)
    lead(trace, (2, 0))
    assert reached(trace) == {"leader restarts", "leader follows itself"}


def test_restart_after_stepping_down_is_not_a_leader_restart(trace: Trace) -> None:
    trace(0, "step_down", LOW)
    start(trace, 0)
    assert reached(trace) == set()


def test_proposal_by_a_deposed_leader_is_recorded_as_a_coverage_point(trace: Trace) -> None:
    lead(trace, HIGH)
    trace.propose(HIGH, 1, X)
    assert reached(trace) == set()
    trace.propose(LOW, 2, Y)
    assert reached(trace) == {"late leader"}


def tell(trace: Trace, agent: int, voted: tuple[int, int], ballot: tuple[int, int], *, chosen: bool = False) -> None:
    trace(agent, "told_promise", ballot, 1, None, [True, [(1, voted, chosen)]])


@pytest.fixture
def divided(trace: Trace) -> Trace:
    """Slot 1 has a vote for each of two values."""
    trace.vote(LOW, 1, X, 0)
    lead(trace, HIGH)
    trace.propose(HIGH, 1, Y)
    trace.vote(HIGH, 1, Y, 1)
    return trace


def test_phase_1_reporting_two_values_is_recorded_as_a_coverage_point(divided: Trace) -> None:
    tell(divided, 0, LOW, (3, 2))
    assert reached(divided) == set()
    tell(divided, 1, HIGH, (3, 2))
    assert reached(divided) == {"two ballots told", "two values told"}


def test_values_reported_to_different_ballots_are_not_a_conflict(divided: Trace) -> None:
    tell(divided, 0, LOW, (3, 2))
    tell(divided, 1, HIGH, (4, 2))
    tell(divided, 0, LOW, (3, 2))
    assert reached(divided) == set()


def test_value_reported_as_chosen_is_not_recorded_as_a_conflicting_vote(divided: Trace) -> None:
    tell(divided, 0, LOW, (3, 2))
    tell(divided, 1, HIGH, (3, 2), chosen=True)
    assert reached(divided) == set()


def test_answer_to_a_repeated_prepare_is_not_recorded_as_a_second_vote(divided: Trace) -> None:
    tell(divided, 0, LOW, HIGH)
    tell(divided, 1, HIGH, HIGH)
    assert reached(divided) == set()


def test_same_value_in_two_ballots_is_recorded_as_a_coverage_point(trace: Trace) -> None:
    trace.vote(LOW, 1, X, 0)
    lead(trace, HIGH)
    trace.propose(HIGH, 1, X)
    trace.vote(HIGH, 1, X, 1)
    tell(trace, 0, LOW, (3, 2))
    tell(trace, 1, HIGH, (3, 2))
    assert reached(trace) == {"two ballots told"}


def test_inherited_values_and_filled_gaps_are_recorded_as_coverage_points(trace: Trace) -> None:
    lead(trace, HIGH, own=3)
    trace.propose(HIGH, 1, X)
    assert reached(trace) == {"value inherited"}
    trace.propose(HIGH, 2, ())
    assert reached(trace) == {"value inherited", "gap filled"}


def test_vote_for_an_unchosen_value_is_recorded_as_a_coverage_point(divided: Trace) -> None:
    divided.vote(HIGH, 1, Y, 2)
    assert reached(divided) == set()
    choose(divided, 1, Y)
    assert reached(divided) == {"vote in vain"}


def test_value_chosen_in_two_ballots_is_recorded_as_a_coverage_point(trace: Trace) -> None:
    trace.vote(LOW, 1, X, 0, 1)
    choose(trace, 1, X)
    lead(trace, HIGH)
    trace.propose(HIGH, 1, X)
    trace.vote(HIGH, 1, X, 1)
    assert reached(trace) == set()
    trace.vote(HIGH, 1, X, 2)
    assert reached(trace) == {"chosen twice"}


@pytest.mark.parametrize("begun", [False, True])
def test_power_loss_during_a_vote_sync_is_recorded_as_a_coverage_point(trace: Trace, begun: bool) -> None:
    trace.vote(LOW, 1, X, 1)
    if begun:
        trace(1, "sync_begun")
    trace(1, "power_lost")
    assert reached(trace) == {"vote cut off"}


def test_power_loss_after_the_sync_loses_no_vote(trace: Trace) -> None:
    trace.vote(LOW, 1, X, 1)
    trace(1, "sync_begun")
    trace(1, "sync_ended")
    trace(1, "power_lost")
    assert reached(trace) == set()


def test_undone_compaction_is_recorded_as_a_coverage_point(trace: Trace) -> None:
    trace(1, "cut", None, 5)
    trace.restart(1, LOW, [], floor=5)
    assert reached(trace) == set()
    trace(1, "cut", None, 9)
    trace.restart(1, LOW, [], floor=5)
    assert reached(trace) == {"cut undone"}


def test_recovered_stale_vote_is_recorded_as_a_coverage_point(divided: Trace) -> None:
    divided.vote(HIGH, 1, Y, 2)
    choose(divided, 1, Y)
    divided.restart(1, HIGH, [[1, HIGH]])
    assert "stale vote back" not in reached(divided)
    divided.restart(0, HIGH, [[1, LOW]])
    assert "stale vote back" in reached(divided)


def test_snapshot_restore_and_install_are_recorded_as_coverage_points(trace: Trace) -> None:
    trace(1, "restored", None, 4, None, 11)
    assert reached(trace) == {"snapshot restored"}
    trace(2, "installed", None, 4, None, 11)
    assert reached(trace) == {"snapshot restored", "snapshot installed"}


def test_snapshot_installed_over_a_pending_vote_is_recorded_as_a_coverage_point(trace: Trace) -> None:
    trace.vote(LOW, 1, X, 2)
    trace(2, "installed", None, 1, None, 11)
    assert reached(trace) == {"snapshot installed", "installed over a vote"}


def test_snapshot_over_slots_known_to_be_chosen_is_not_recorded_as_replacing_a_vote(trace: Trace) -> None:
    trace.vote(LOW, 1, X, *ALL)
    choose(trace, 1, X, 2)
    trace(2, "installed", None, 1, None, 11)
    assert reached(trace) == {"snapshot installed"}


def test_leader_behind_a_compaction_is_recorded_as_a_coverage_point(trace: Trace) -> None:
    trace.vote(LOW, 1, X, *ALL)
    choose(trace, 1, X)
    trace(0, "heard_cut", LOW, 1)
    trace(1, "heard_cut", LOW, 2)
    assert reached(trace) == set()
    trace(0, "heard_cut", LOW, 2)
    assert reached(trace) == {"leader behind a cut"}


def test_compaction_notice_for_another_ballot_reaches_no_coverage_point(trace: Trace) -> None:
    trace(0, "heard_cut", HIGH, 2)
    assert reached(trace) == set()


def test_separate_proposer_behind_a_compaction_is_recorded_as_a_coverage_point() -> None:
    trace, ballot = Trace(learners=(5, 6)), (1, 4)
    trace(4, "started", None, 0, None, {"role": "proposer", "commit": 0})
    trace.prepare(ballot, 1)
    for agent in ALL:
        trace(agent, "promised", ballot)
        trace(4, "heard_promise", ballot, 1, None, (agent, None))
    trace(4, "leader", ballot, 50, None, list(ALL))
    trace(4, "heard_cut", ballot, 49)
    assert reached(trace) == set()
    trace(4, "heard_cut", ballot, 50)
    assert reached(trace) == {"leader behind a cut"}


def test_catch_up_is_recorded_as_a_coverage_point(trace: Trace) -> None:
    trace(1, "told_catch_up", None, 1, None, (0, 1))
    assert reached(trace) == {"catch-up"}


def test_command_refused_for_its_epoch_is_not_counted_as_chosen_twice(trace: Trace) -> None:
    trace.vote(LOW, 1, X, *ALL)
    trace(0, "chosen", None, 1, X)
    trace(0, "applied", None, 1, X, [7, [[0, "outdated"]]])
    assert reached(trace) == set()


@pytest.mark.parametrize(("how", "name"), [("duplicate", "command twice"), ("expired", "session gone")])
def test_skipped_commands_are_recorded_as_coverage_points(trace: Trace, how: str, name: str) -> None:
    trace.vote(LOW, 1, X, *ALL)
    trace(0, "chosen", None, 1, X)
    trace(0, "applied", None, 1, X, [7, [[0, how]]])
    assert reached(trace) == {name}
