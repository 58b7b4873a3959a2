"""What a leader reports about its pace, and when a follower replaces it."""

import pytest

from paxos_impl.messages import (
    Heartbeat,
    Pace,
    PaceReply,
    Prepare,
    Probe,
)
from paxos_impl.proposing.states import FOLLOWING, PREPARING
from paxos_impl.timing.round_trips import GAP_TIMEOUTS
from paxos_impl.timing.takeover import (
    BACKLOG_HEARTBEATS,
    DOUBLINGS_MAX,
    MILD_TIMEOUTS,
    PROOF_FACTOR,
    PROOF_TIMEOUTS,
    REQUEST_NS,
    SETTLED_TIMEOUTS,
    SUCCESSION_TIMEOUTS,
    TOLERATED_TIMEOUTS,
)
from tests.paxos_impl.agreement.one_node import OLD, chosen_values, of_type, value
from tests.paxos_impl.rules.clocked_node import (
    BEAT,
    MS,
    TIMEOUT,
    ClockedNode,
    leading,
    targets,
)

SLOW = 4 * BEAT
GAP = int(GAP_TIMEOUTS * TIMEOUT)


def follower(role="proposer"):
    node = ClockedNode(role)
    node.ask(0, Heartbeat(OLD, 1, 0, 0))
    return node


def compare(node, after_ns=0, pace_ns=SLOW, ballot=OLD, commit=0, takeovers=0):
    """The follower has just measured that it needs no time at all."""
    node.wait(after_ns)
    node.measure(0)
    beat = node.proposer.timing.round_trips.probes
    return node.ask(0, Pace(ballot, beat, commit, pace_ns, takeovers))


def successor(takeovers=0, after_ns=0, role="proposer"):
    node = follower(role)
    compare(node, takeovers=takeovers)
    node.wait(after_ns)
    node.lead()
    node.set_clock_back()
    return node


def report(node, pace_ns, after_ns=1, **arguments):
    """Returns the pace and the number of takeovers that node 0 is told."""
    node.wait(after_ns)
    node.proposer.timing.round_trips.pace_ns = lambda: pace_ns
    node.proposer.timing.takeover.report(1, 0, **arguments)
    return [(pace.pace_ns, pace.takeovers) for pace in of_type(Pace, node.sync(), to=0)]


@pytest.mark.parametrize(("pace_ns", "timeouts"), [(BEAT, 1), (BEAT - 1, MILD_TIMEOUTS)])
def test_follower_takes_over_after_being_faster_for_long_enough(pace_ns, timeouts):
    node = follower()
    for after_ns in [0, TIMEOUT - 1] + [TIMEOUT] * (timeouts - 1):
        assert not compare(node, after_ns, pace_ns)
    assert targets(Prepare, compare(node, 1, pace_ns)) == [3, 4, 5]
    node.proposer.election.step_down("test")
    assert not compare(node, 1, pace_ns)


@pytest.mark.parametrize(("gap_ns", "state"), [(GAP, PREPARING), (GAP + 1, FOLLOWING)])
def test_reports_far_apart_do_not_add_up(gap_ns, state):
    node = follower()
    compare(node)
    compare(node, gap_ns)
    assert node.state == state


@pytest.mark.parametrize(
    "interrupt",
    [
        lambda node: compare(node, pace_ns=0),
        lambda node: node.ask(1, Prepare((2, 1), 1)),
        lambda node: node.ask(1, Heartbeat((2, 1), 1, 0, 0)),
        ClockedNode.set_clock_back,
    ],
    ids=["fast leader", "rival", "new leader", "clock"],
)
def test_interrupted_comparison_begins_again(interrupt):
    node = follower("replica")
    compare(node)
    interrupt(node)
    for state in (FOLLOWING, PREPARING):
        compare(node, TIMEOUT, ballot=node.proposer.leadership.leader_ballot)
        assert node.state == state


@pytest.mark.parametrize(("excess", "state"), [(0, PREPARING), (1, FOLLOWING)])
def test_replica_more_than_a_window_behind_does_not_take_over(excess, state):
    node = follower("replica")
    node.ask(0, chosen_values(1, 2))
    compare(node)
    compare(node, TIMEOUT, commit=2 + node.config.window + excess)
    assert node.state == state


def test_follower_without_a_measurement_only_probes():
    node = follower()
    assert node.ask(0, Pace(OLD, 1, 0, MS, 0)) == [(acceptor, Probe(1)) for acceptor in (3, 4, 5)]
    assert not node.ask(0, Pace(OLD, 2, 0, MS, 0))


def test_faster_follower_keeps_measuring():
    node = follower()
    node.measure(0)
    node.wait(TIMEOUT)
    assert of_type(Probe, node.ask(0, Pace(OLD, 1, 0, SLOW, 0)))


def test_follower_that_is_no_faster_answers_each_new_report_of_its_leader():
    node = follower()
    node.measure(BEAT, sync_ns=BEAT)
    assert not node.ask(0, Pace((0, 1), 1, 0, SLOW, 0))
    assert node.ask(0, Pace(OLD, 2, 0, SLOW, 0)) == [(0, PaceReply(2 * BEAT))]
    for ballot, beat in ((OLD, 2), (OLD, 1), ((2, 1), 3)):
        assert not node.ask(0, Pace(ballot, beat, 0, SLOW, 0))
    node.campaign()
    assert not node.ask(0, Pace(OLD, 3, 0, SLOW, 0))


def test_slow_leader_reports_until_the_follower_replies():
    node = leading()
    assert not report(node, None, after_ns=0)
    assert not report(node, MS)
    assert report(node, SLOW) == [(SLOW, 0)]
    node.ask(0, PaceReply(SLOW))
    assert not report(node, SLOW)
    node.lead()
    assert report(node, SLOW)


def test_time_for_requests_since_the_last_report_is_excused():
    node = follower()
    node.request(value(1))
    node.lead()
    node.set_clock_back()
    for _ in range(2):
        node.request(value(1))
        assert report(node, SLOW, 4 * REQUEST_NS) == [(SLOW * 3 // 4, 0)]


def test_each_backlog_is_excused_for_a_while():
    node = leading()
    node.set_clock_back()
    excused = [(SLOW - BACKLOG_HEARTBEATS * BEAT, 0)]
    for _ in range(2):
        assert report(node, SLOW, TOLERATED_TIMEOUTS * TIMEOUT - 1, has_backlog=True) == excused
        assert report(node, SLOW, has_backlog=True) == [(SLOW, 0)]
        assert report(node, SLOW) == [(SLOW, 0)]


def test_successor_that_is_no_better_is_tolerated_for_a_while():
    node = successor(takeovers=2)
    assert report(node, 3 * SLOW) == [(3 * SLOW, 3)]
    assert not report(node, SLOW, TOLERATED_TIMEOUTS * TIMEOUT - 2)
    assert report(node, SLOW) == [(SLOW, 3)]
    assert report(node, SLOW, (SETTLED_TIMEOUTS - TOLERATED_TIMEOUTS) * TIMEOUT) == [(SLOW, 0)]


def test_much_later_leader_is_no_successor():
    assert report(successor(after_ns=SUCCESSION_TIMEOUTS * TIMEOUT), SLOW) == [(SLOW, 0)]


@pytest.mark.parametrize("takeovers", [0, 1, DOUBLINGS_MAX + 1])
def test_proof_that_a_takeover_helped_takes_longer_each_time(takeovers):
    node = successor(takeovers)
    proof_ns = PROOF_TIMEOUTS * TIMEOUT << min(takeovers, DOUBLINGS_MAX)
    assert not report(node, SLOW // PROOF_FACTOR, proof_ns - 1)
    assert report(node, SLOW // PROOF_FACTOR)


def test_tolerated_leader_reports_its_slow_disk():
    node = successor(role="replica")
    node.note_syncs(BEAT)
    assert report(node, SLOW) == [(BEAT, 1)]
    assert report(node, BEAT // 2) == [(BEAT // 2, 1)]


def test_comparison_begins_again_when_the_measurement_has_expired():
    node = follower()
    node.measure(0)
    for beat in (1, 2):
        node.wait(TIMEOUT)
        node.ask(0, Pace(OLD, beat, 0, SLOW, 0))
    assert not compare(node)
