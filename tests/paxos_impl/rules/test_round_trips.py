"""What a proposer concludes from the time that a quorum takes to answer."""

import pytest

from paxos_impl.messages import (
    Detour,
    Probe,
    ProbeReply,
    Promise,
)
from paxos_impl.timing.round_trips import GAP_TIMEOUTS, OPEN_ROUNDS_MAX, RESENDS_PER_HEARTBEAT, WINDOW_TIMEOUTS
from tests.paxos_impl.agreement.one_node import of_type
from tests.paxos_impl.rules.clocked_node import (
    BEAT,
    HOUR,
    MS,
    TIMEOUT,
    ClockedNode,
    targets,
)


def measuring(role="proposer"):
    node = ClockedNode(role)
    return node, node.proposer.timing.round_trips


def complete(trips, beat):
    trips.note_answer(3, beat)
    trips.note_answer(4, beat)


def check_links(node, heard_ns=None):
    node.proposer.timing.round_trips.check_links(heard_ns or {})
    return node.sync()


def test_probes_are_numbered_and_spaced():
    node, trips = measuring()
    for after_ns, probes in ((0, [Probe(1)]), (BEAT - 1, []), (1, [Probe(2)])):
        node.wait(after_ns)
        trips.probe(unless_within_ns=BEAT)
        assert of_type(Probe, node.sync()) == probes * 3


def test_round_ends_with_the_answer_that_completes_a_quorum():
    node, trips = measuring()
    trips.probe()
    for source, sync_ns in ((3, 7), (3, 7), (4, 5), (5, 90)):
        node.wait(BEAT)
        node.ask(source, ProbeReply(1, sync_ns))
    assert (trips.latest_ns, trips.sync_wait_ns()) == (3 * BEAT, 7)


def test_only_the_latest_rounds_stay_open():
    node, trips = measuring()
    for beat in range(OPEN_ROUNDS_MAX + 1):
        trips.begin(beat, node.now_ns)
    assert list(trips.open) == list(range(1, OPEN_ROUNDS_MAX + 1))


@pytest.mark.parametrize(("beats", "allowance_ns"), [(1, BEAT), (3, 3 * BEAT), (9, 5 * BEAT)])
def test_leader_counts_only_the_time_in_which_it_sent_heartbeats(beats, allowance_ns):
    node, trips = measuring()
    for beat in range(1, beats + 1):
        trips.ticks += 1
        trips.begin(beat, node.now_ns)
    node.wait(5 * BEAT)
    complete(trips, 1)
    assert trips.allowance_ns(node.now_ns) == allowance_ns


@pytest.mark.parametrize(("later_ns", "allowance_ns"), [(10, 50), (11, 40), (40, 40), (41, 0)])
def test_measurement_counts_only_for_waits_that_begin_soon_after_it(later_ns, allowance_ns):
    node, trips = measuring()
    node.measure(10, sync_ns=20)
    node.set_clock_back()
    assert trips.allowance_ns(node.now_ns + later_ns) == allowance_ns


@pytest.mark.parametrize(
    ("sync_ns", "for_acceptors", "allowance_ns"), [(3, False, 116), (3, True, 150), (30, True, 170)]
)
def test_allowance_is_a_round_trip_two_syncs_and_a_slow_command(sync_ns, for_acceptors, allowance_ns):
    node, trips = measuring()
    node.measure(10, sync_ns=20)
    node.note_syncs(sync_ns)
    node.context.timing.delays.slow_work.note(100, node.now_ns)
    assert trips.allowance_ns(node.now_ns, for_acceptors) == allowance_ns


@pytest.mark.parametrize(("took_ns", "expected"), [(5, (5, 5)), (50, (50, 20)), (TIMEOUT, (TIMEOUT // 2, 20))])
def test_phase_1_counts_as_a_measurement(took_ns, expected):
    node, trips = measuring()
    node.measure(10, sync_ns=20)
    node.campaign()
    node.set_clock_back()
    node.wait(took_ns)
    for source in (3, 4):
        node.ask(source, Promise(node.ballot, 1, last=True, floor=0, votes=()))
    assert (trips.latest_ns, trips.sync_wait_ns()) == expected


def test_votes_are_overdue_after_twice_the_best_recent_time():
    node, trips = measuring()
    assert trips.overdue_after_ns() == BEAT // RESENDS_PER_HEARTBEAT
    node.note_syncs(MS)
    node.measure(BEAT)
    window_ns = int(WINDOW_TIMEOUTS * TIMEOUT)
    node.measure(window_ns)
    assert trips.overdue_after_ns() == 2 * (BEAT + MS)
    node.measure(2 * BEAT)
    assert trips.overdue_after_ns() == 2 * (2 * BEAT + MS)


@pytest.mark.parametrize(("role", "sync_ns"), [("proposer", 0), ("replica", 7)])
def test_pace_is_the_shortest_round_trip_and_a_sync_unless_a_round_is_stuck(role, sync_ns):
    node, trips = measuring(role)
    node.note_syncs(7)
    node.measure(10)
    node.measure(30)
    assert trips.pace_ns() == 10 + sync_ns
    assert trips.sync_wait_ns() == sync_ns
    trips.probe()
    node.wait(50)
    assert trips.pace_ns() == 50 + sync_ns
    node.wait(HOUR)
    assert trips.pace_ns() == HOUR + 50 + sync_ns
    node.measure(90)
    assert (trips.pace_ns(), trips.best_ns) == (90 + sync_ns, 10 + sync_ns)


@pytest.mark.parametrize(("lost_ns", "pace_ns"), [(TIMEOUT, TIMEOUT // 2), (TIMEOUT + 1, 0)])
def test_lost_round_counts_unless_it_belongs_to_an_earlier_outage(lost_ns, pace_ns):
    node, trips = measuring()
    trips.probe()
    node.wait(lost_ns)
    node.measure(0)
    assert trips.pace_ns() == pace_ns


def test_last_sample_expires_after_the_longest_gap():
    node, trips = measuring()
    node.measure(2 * TIMEOUT)
    node.wait(int(GAP_TIMEOUTS * TIMEOUT))
    assert trips.pace_ns() == 2 * TIMEOUT
    node.wait(1)
    assert trips.pace_ns() is None


def test_measuring_starts_again_after_a_clock_jump():
    node, trips = measuring()
    node.measure(MS)
    trips.probe()
    node.sync()
    node.set_clock_back()
    assert trips.pace_ns() is None
    trips.probe(unless_within_ns=BEAT)
    assert of_type(Probe, node.sync())


@pytest.mark.parametrize(("sync_ns", "probed"), [(BEAT, []), (BEAT + 1, [3, 4, 5])])
def test_slow_disks_are_probed_again(sync_ns, probed):
    node, _ = measuring()
    node.measure(0, sync_ns)
    assert not check_links(node)
    node.wait(TIMEOUT)
    assert targets(Probe, check_links(node)) == probed


def test_links_are_tested_from_silence_until_a_probe_succeeds():
    node, trips = measuring()
    node.measure(MS)
    node.wait(1)
    trips.begin(1, node.now_ns)
    trips.note_answer(3, 1)
    node.wait(2 * BEAT + MS)
    assert not check_links(node)
    node.wait(1)
    sent = check_links(node)
    assert (targets(Detour, sent), targets(Probe, sent)) == ([4, 5], [3, 4, 5])
    node.ask(5, ProbeReply(trips.probes))
    trips.note_answer(4, 1)  # perhaps through a relay
    node.wait(BEAT)
    assert not check_links(node)
    node.wait(TIMEOUT)
    assert targets(Detour, check_links(node)) == [3, 4]
    node.measure(0)
    node.wait(HOUR)
    assert not check_links(node)


@pytest.mark.parametrize(("age_ns", "tested"), [(2 * BEAT, []), (2 * BEAT + 1, [0, 1])])
def test_recent_votes_show_that_links_work(age_ns, tested):
    node, trips = measuring("replica")
    trips.begin(1, node.now_ns)
    node.wait(TIMEOUT)
    assert targets(Detour, check_links(node, dict.fromkeys((0, 1), node.now_ns - age_ns))) == tested


def test_late_answers_cause_no_detours():
    node, trips = measuring()
    trips.begin(1, node.now_ns)
    trips.begin(2, node.now_ns)
    node.wait(HOUR)
    complete(trips, 1)
    assert not check_links(node)


def test_answered_heartbeat_keeps_the_sync_time_of_the_acceptors():
    node, trips = measuring()
    node.measure(0, sync_ns=MS)
    trips.begin(1, node.now_ns)
    complete(trips, 1)
    assert trips.sync_wait_ns() == MS


def test_silent_minority_causes_no_detours():
    node, trips = measuring()
    trips.begin(1, node.now_ns)
    node.wait(TIMEOUT)
    assert not check_links(node, dict.fromkeys((3, 4), node.now_ns))


def test_link_that_answers_a_later_probe_is_not_tested_again():
    node, trips = measuring()
    trips.probe()
    node.wait(TIMEOUT)
    check_links(node)
    node.ask(5, ProbeReply(trips.probes))
    node.wait(TIMEOUT)
    assert targets(Detour, check_links(node)) == [3, 4]


def test_replica_tests_no_link_to_itself():
    node, trips = measuring("replica")
    trips.begin(1, node.now_ns)
    node.wait(TIMEOUT)
    trips.check_links({})
    assert list(node.context.gate.loopback) == [Probe(1)]
