"""When a proposer polls, campaigns, waits and steps down."""

import pytest

from paxos_impl.messages import (
    NO_NODE,
    NO_OP,
    UNKNOWN_SLOT,
    CatchUp,
    Detour,
    Heartbeat,
    Nack,
    Prepare,
    PreVote,
    PreVoteReply,
    Probe,
    Resign,
)
from paxos_impl.proposing.election import MAX_BACKOFF
from paxos_impl.proposing.states import FOLLOWING, LEADING, POLLING, PREPARING
from paxos_impl.timing.adaptive_election import EAGER_TIMEOUTS, PHASE_1_WAITS
from tests.paxos_impl.agreement.one_node import OLD, chosen_values, of_type, value
from tests.paxos_impl.rules.clocked_node import (
    BEAT,
    MS,
    TIMEOUT,
    ClockedNode,
    after_change,
    leading,
    targets,
)

JITTER = BEAT // 4
WAIT = TIMEOUT + JITTER
FIXED_WAIT = TIMEOUT * 3 // 2
HIGH = (50, 1)


def in_state(state, role="proposer", **settings):
    """It has followed ``OLD``."""
    node = ClockedNode(role, **settings)
    node.ask(0, Heartbeat(OLD, 1, 0, 0))
    if state == POLLING:
        node.expire("election")
    elif state == PREPARING:
        node.campaign()
    elif state == LEADING:
        node.lead()
    assert node.state == state
    return node


def grant(node, source, promised=OLD):
    return node.ask(source, PreVoteReply(node.proposer.election.polled, True, promised))


def lose(node):
    node.ask(3, Nack(node.ballot, (node.ballot[0] + 1, 0)))


@pytest.mark.parametrize(
    ("adaptive", "first_ns", "next_ns", "probed"),
    [(True, JITTER, BEAT, [3, 4, 5]), (False, FIXED_WAIT, FIXED_WAIT, [])],
)
def test_node_polls_after_its_start(adaptive, first_ns, next_ns, probed):
    node = ClockedNode(adaptive=adaptive)
    assert node.left_ns("election") == first_ns
    sent = node.expire("election")
    assert of_type(PreVote, sent) == [PreVote((1, 2), UNKNOWN_SLOT)] * 3
    assert targets(Probe, sent) == probed
    assert not of_type(Resign, sent)
    assert node.left_ns("election") == next_ns


def test_replica_polls_with_its_position():
    node = ClockedNode("replica")
    node.ask(0, chosen_values(1, 3))
    assert of_type(PreVote, node.expire("election"), to=0) == [PreVote((1, 2), 3)]


@pytest.mark.parametrize(
    ("state", "ballot", "follows"),
    [
        (FOLLOWING, OLD, True),
        (FOLLOWING, HIGH, True),
        (FOLLOWING, (0, 1), False),
        (POLLING, OLD, True),
        (POLLING, HIGH, True),
        (POLLING, (0, 1), False),
        (PREPARING, OLD, False),
        (PREPARING, (2, 1), False),
        (PREPARING, HIGH, True),
        (LEADING, OLD, False),
        (LEADING, HIGH, True),
    ],
)
def test_node_follows_only_the_highest_leader(state, ballot, follows):
    node = in_state(state)
    leadership = node.proposer.leadership
    node.wait(MS)
    unchanged = (state, leadership.leader, leadership.leader_ballot, node.left_ns("election"))
    node.proposer.election.follow(ballot)
    expected = (FOLLOWING, ballot[1], ballot, WAIT) if follows else unchanged
    assert (node.state, leadership.leader, leadership.leader_ballot, node.left_ns("election")) == expected
    assert leadership.next_ballot() > ballot


def test_polling_node_follows_a_leader_below_its_abandoned_ballot():
    node = in_state(PREPARING)
    node.wait(PHASE_1_WAITS * WAIT)
    node.expire("election")
    node.expire("election")
    assert node.state == POLLING
    node.ask(1, Heartbeat((2, 1), 1, 0, 0))
    assert node.state == FOLLOWING


def test_own_ballot_does_not_end_or_prolong_a_campaign():
    node = in_state(PREPARING)
    node.wait(MS)
    node.proposer.election.follow(node.ballot)
    assert (node.state, node.left_ns("election")) == (PREPARING, WAIT - MS)


@pytest.mark.parametrize(
    ("adaptive", "draw", "factors"),
    [(True, 0.99, [1, 4, MAX_BACKOFF]), (False, 0.99, [2, 4, MAX_BACKOFF]), (True, 0, [1, 1, 1])],
)
@pytest.mark.parametrize("wins", [False, True])
def test_wait_grows_with_lost_elections_until_some_node_leads(adaptive, draw, factors, wins):
    node = ClockedNode(adaptive=adaptive)
    node.context.draw = lambda: draw
    election = node.proposer.election
    shortest_ns = election.election_wait_ns()
    for factor in factors:
        node.campaign()
        lose(node)
        assert node.left_ns("election") == factor * shortest_ns
    if wins:
        node.lead()
    else:
        election.follow(HIGH)
    assert election.election_wait_ns() == shortest_ns


@pytest.mark.parametrize(
    ("state", "adaptive", "failures"),
    [(POLLING, False, 0), (LEADING, False, 1), (LEADING, True, 0), (PREPARING, True, 1)],
)
def test_stepping_down_leaves_only_the_election_timer(state, adaptive, failures):
    node = in_state(state, adaptive=adaptive)
    node.request(value(1))
    node.proposer.election.step_down("test")
    assert set(node.node.timers) == {"election"}
    assert node.proposer.election.failures == failures
    assert node.proposer.leadership.leader == (NO_NODE if state == LEADING else 0)
    assert not node.proposer.slots.proposals


def test_winner_leads_without_an_election_timer():
    node = in_state(PREPARING)
    node.proposer.election.win()
    node.proposer.election.on_election_timeout()
    leadership = node.proposer.leadership
    assert (node.state, leadership.leader, leadership.leader_ballot) == (LEADING, 2, node.ballot)
    assert node.left_ns("election") is None


@pytest.mark.parametrize(
    ("rounds_later", "promised", "state"),
    [(0, HIGH, FOLLOWING), (-1, HIGH, LEADING), (1, HIGH, LEADING), (0, OLD, LEADING)],
)
def test_only_a_refusal_of_the_current_ballot_deposes(rounds_later, promised, state):
    node = leading()
    node.ask(3, Nack((node.ballot[0] + rounds_later, 2), promised))
    assert node.state == state


def test_late_refusal_does_not_end_the_next_poll():
    node = leading()
    lose(node)
    node.expire("election")
    lose(node)
    assert node.state == POLLING
    node.proposer.election.give_way(OLD)
    assert node.state == FOLLOWING


@pytest.mark.parametrize("state", [FOLLOWING, POLLING, PREPARING, LEADING])
def test_higher_candidate_gets_a_whole_wait(state):
    node = in_state(state, "replica")
    node.wait(MS)
    node.ask(1, Prepare(HIGH, 1))
    assert (node.state, node.left_ns("election")) == (FOLLOWING, WAIT)
    assert node.proposer.leadership.next_ballot() > HIGH


def test_candidate_does_not_give_way_to_a_lower_one():
    node = in_state(PREPARING)
    node.proposer.election.give_way(OLD)
    assert node.state == PREPARING


def test_quorum_of_grants_begins_phase_1_once_above_their_promises():
    node = in_state(POLLING)
    assert not grant(node, 3, HIGH)
    assert not grant(node, 3)
    for ballot, granted in (((2, 2), False), ((1, 2), True), ((3, 2), True)):
        assert not node.ask(4, PreVoteReply(ballot, granted, OLD))
    assert targets(Prepare, grant(node, 4)) == [3, 4, 5]
    assert node.ballot > HIGH
    assert not grant(node, 5)


@pytest.mark.parametrize(
    ("reads", "has_promised", "state"),
    [("lease", True, POLLING), ("lease", False, PREPARING), ("log", True, PREPARING)],
)
def test_with_leases_a_fresh_promise_prevents_phase_1(reads, has_promised, state):
    node = in_state(POLLING, "replica", reads=reads, adaptive=False)
    if has_promised:
        node.ask(1, Prepare((1, 1), 1))
    grant(node, 0)
    assert node.state == state


@pytest.mark.parametrize(
    ("adaptive", "age_ns", "promised", "asked"),
    [
        (True, TIMEOUT - 1, OLD, [4, 5]),
        (True, TIMEOUT, OLD, [3, 4, 5]),
        (True, MS, HIGH, [3, 4, 5]),
        (False, MS, OLD, [3, 4, 5]),
    ],
)
def test_adaptive_grant_is_kept_for_a_timeout(adaptive, age_ns, promised, asked):
    node = in_state(POLLING, adaptive=adaptive)
    grant(node, 3, promised)
    node.set_clock_back()
    node.wait(age_ns)
    assert targets(PreVote, node.fire("election")) == asked


def test_grant_is_void_once_the_leader_is_heard():
    node = in_state(POLLING)
    grant(node, 3)
    node.ask(0, Heartbeat(OLD, 2, 0, 0))
    node.ask(0, Resign(OLD))
    assert targets(PreVote, node.expire("election")) == [3, 4, 5]


def test_polls_slow_down_in_each_outage():
    node = ClockedNode()
    for beat in (1, 2):
        node.ask(0, Heartbeat(OLD, beat, 0, 0))
        for interval_ns in [BEAT] * EAGER_TIMEOUTS + [2 * BEAT]:
            node.wait(WAIT)
            node.fire("election")
            assert node.left_ns("election") == interval_ns


@pytest.mark.parametrize("adaptive", [False, True])
def test_unanswered_adaptive_poll_tests_the_links(adaptive):
    node = in_state(POLLING, adaptive=adaptive)
    node.wait(TIMEOUT - 1)
    assert bool(of_type(Detour, node.fire("election"))) == adaptive
    assert not of_type(Probe, node.expire("election"))


def test_poll_is_repeated_without_an_allowance():
    node = in_state(POLLING)
    node.context.timing.on_slow_work(TIMEOUT)
    assert of_type(PreVote, node.expire("election"))


@pytest.mark.parametrize(("ballot", "leader", "left_ns"), [(OLD, NO_NODE, JITTER), ((0, 1), 0, WAIT), (HIGH, 0, WAIT)])
def test_resignation_of_the_leader_ends_the_wait(ballot, leader, left_ns):
    node = in_state(FOLLOWING)
    node.ask(0, Resign(ballot))
    assert (node.proposer.leadership.leader, node.left_ns("election")) == (leader, left_ns)


def test_late_messages_of_a_resigned_leader_change_nothing():
    node = in_state(FOLLOWING)
    node.ask(0, Resign(OLD))
    node.wait(MS)
    node.ask(0, Resign(OLD))
    node.ask(0, Heartbeat(OLD, 2, 0, 0))
    assert node.left_ns("election") == JITTER - MS
    assert not of_type(Resign, node.expire("election"))


def test_resignation_does_not_cut_phase_1_short():
    node = in_state(PREPARING)
    node.ask(0, Resign(OLD))
    assert node.left_ns("election") == WAIT


def test_resignation_is_repeated_less_and_less_often_during_the_first_poll():
    node = ClockedNode()
    for _ in range(2):
        node.lead()
        node.proposer.election.abdicate("test")
        assert of_type(Resign, node.sync()) == [Resign(node.ballot)] * 8
        assert node.left_ns("election") == JITTER
        assert [poll for poll in range(10) if of_type(Resign, node.expire("election"))] == [1, 3]


def test_leader_with_fixed_timeouts_abdicates_silently():
    node = leading(adaptive=False)
    node.proposer.election.abdicate("test")
    assert (node.state, node.sync()) == (FOLLOWING, [])


def test_deposed_leader_announces_no_resignation():
    node = leading()
    lose(node)
    assert not of_type(Resign, node.expire("election"))


def test_allowance_is_spent_in_steps_with_few_probes():
    node = in_state(FOLLOWING)
    node.set_clock_back()
    node.context.timing.on_slow_work(3 * BEAT + MS)
    for probed, left_ns in (([3, 4, 5], BEAT), ([], BEAT), ([], BEAT), ([], MS)):
        assert targets(Probe, node.expire("election")) == probed
        assert (node.state, node.left_ns("election")) == (FOLLOWING, left_ns)
    assert of_type(PreVote, node.expire("election"))


def test_fixed_timeout_has_no_allowance():
    node = in_state(FOLLOWING, adaptive=False)
    node.note_syncs(TIMEOUT)
    assert of_type(PreVote, node.expire("election"))


@pytest.mark.parametrize(
    ("state", "reads", "extra_ns"),
    [(FOLLOWING, "lease", 0), (PREPARING, "log", WAIT + 4 * MS), (PREPARING, "lease", WAIT + 4 * MS)],
)
def test_only_phase_1_waits_for_the_disks_and_leases_of_acceptors(state, reads, extra_ns):
    node = in_state(state, "replica", reads=reads)
    node.measure(0, sync_ns=MS)
    assert node.proposer.election.timing.allowance_left_ns() == WAIT + extra_ns


@pytest.mark.parametrize(("sync_ns", "rounds"), [(MS, 0), (10 * TIMEOUT, 1)])
def test_pause_during_a_sync_does_not_delay_the_poll_for_long(sync_ns, rounds):
    node = in_state(FOLLOWING)
    node.note_syncs(sync_ns)
    node.expire("election")
    assert node.proposer.leadership.rounds_logged == rounds
    assert of_type(PreVote, node.expire("election"))


@pytest.mark.parametrize("reason", ["unsound", "forgot", "removed"])
def test_unfit_node_neither_polls_nor_takes_over(reason):
    node = after_change(NO_OP, remove=2 if reason == "removed" else 0)
    node.agent.is_sound = lambda: reason != "unsound"
    node.context.forgot = "disk lost" if reason == "forgot" else ""
    sent = node.expire("election")
    node.proposer.election.take_over()
    assert (node.state, node.left_ns("election")) == (FOLLOWING, WAIT)
    assert bool(of_type(CatchUp, sent)) == (reason != "unsound")


@pytest.mark.parametrize(
    ("state", "is_sound", "left_ns"), [(LEADING, True, None), (LEADING, False, WAIT), (FOLLOWING, False, WAIT - MS)]
)
def test_unsound_node_steps_down_once(state, is_sound, left_ns):
    node = in_state(state, "replica")
    node.agent.is_sound = lambda: is_sound
    node.wait(MS)
    node.proposer.election.step_down_if_unsound()
    assert node.left_ns("election") == left_ns


def test_leader_follows_a_successor_with_a_higher_id():
    node = leading()
    node.ask(3, Heartbeat((50, 3), 1, 0, 0))
    assert node.state == FOLLOWING


def test_phase_1_is_given_up_after_two_waits():
    node = in_state(PREPARING)
    node.wait(2 * WAIT - 1)
    node.fire("election")
    assert node.state == PREPARING
    assert not node.expire("election")
    assert (node.state, node.left_ns("retransmit")) == (FOLLOWING, None)


def test_resignation_is_not_repeated_after_another_leader():
    node = leading()
    node.proposer.election.abdicate("test")
    node.ask(1, Heartbeat(HIGH, 1, 0, 0))
    assert not of_type(Resign, node.expire("election"))


def test_resignation_is_not_repeated_after_another_campaign():
    node = leading()
    node.proposer.election.abdicate("test")
    node.campaign()
    lose(node)
    assert not of_type(Resign, node.expire("election"))


def test_resignation_of_a_successor_is_not_passed_on():
    node = leading()
    node.ask(1, Heartbeat(HIGH, 1, 0, 0))
    node.ask(1, Resign(HIGH))
    assert not of_type(Resign, node.expire("election"))
