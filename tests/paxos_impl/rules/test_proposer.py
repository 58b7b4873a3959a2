"""The proposer's timers, heartbeats and requests."""

import pytest

from paxos_impl.acceptor import promise_pages_at_once
from paxos_impl.extensions.epochs import WHICH_EPOCH
from paxos_impl.messages import (
    BUSY,
    MALFORMED,
    NO_NODE,
    NO_OP,
    OK,
    Accept,
    Accepted,
    Applied,
    CatchUp,
    Command,
    Detour,
    Heartbeat,
    Pace,
    PastVote,
    Prepare,
    Probe,
    Promise,
    Reply,
    Resign,
)
from paxos_impl.proposer import PATIENCE_TIMEOUTS
from paxos_impl.proposing.collector import MAX_SAME_REQUESTS
from paxos_impl.proposing.learner_watch import GONE_TIMEOUTS
from paxos_impl.proposing.states import FOLLOWING, LEADING
from paxos_impl.timing.flight_limit import SMALLEST_BYTES
from tests.paxos_impl.agreement.one_node import CLIENT, OLD, chosen_values, of_type, old_votes, proposed_slots, value
from tests.paxos_impl.rules.clocked_node import (
    BEAT,
    MS,
    RETRANSMIT,
    TIMEOUT,
    ClockedNode,
    after_change,
    leading,
    targets,
)


def read(number=1):
    return (Command(CLIENT + number, 1, 1, "read", "key"),)


def statuses(sent):
    return [reply.status for reply in of_type(Reply, sent)]


def page(node, slot, last=False):
    return Promise(node.ballot, slot, last=last, floor=0, votes=old_votes(slot))


def after_choice():
    node = leading()
    node.request(value(1))
    for source in (3, 4):
        node.ask(source, Accepted(node.ballot, 1))
    return node


def test_starting_proposer_asks_the_learners_for_their_positions():
    node = ClockedNode()
    node.proposer.start()
    assert targets(Probe, node.sync()) == [6, 7, 8]


@pytest.mark.parametrize(
    ("adaptive", "round_trip_ns", "interval_ns"),
    [(False, 0, RETRANSMIT), (True, 0, BEAT), (True, BEAT // 2 + 1, BEAT + 2), (True, TIMEOUT, RETRANSMIT)],
)
def test_prepare_is_repeated_as_often_as_the_links_allow(adaptive, round_trip_ns, interval_ns):
    node = ClockedNode(adaptive=adaptive)
    node.measure(round_trip_ns)
    node.campaign()
    assert targets(Prepare, node.expire("retransmit")) == [3, 4, 5]
    assert node.left_ns("retransmit") == interval_ns


def test_prepare_is_repeated_only_to_silent_acceptors_with_pages_left():
    node = ClockedNode()
    node.campaign()
    node.ask(3, page(node, 1, last=True))
    node.ask(4, page(node, 1))
    node.set_clock_back()
    for after_ns, asked in ((RETRANSMIT - 1, [5]), (1, [4, 5])):
        node.wait(after_ns)
        assert targets(Prepare, node.fire("retransmit")) == asked


def test_next_pages_are_requested_after_each_burst_but_duplicates_do_not_multiply():
    node = ClockedNode(page_bytes=1)
    node.campaign()
    pages = promise_pages_at_once(node.config)
    slots = list(range(1, pages + 1)) * (MAX_SAME_REQUESTS + 1)
    assert [slot for slot in slots if node.ask(3, page(node, slot))] == [pages] * MAX_SAME_REQUESTS


def test_unanswered_candidate_tests_its_links():
    node = ClockedNode()
    node.expire("election")
    node.campaign()
    node.wait(TIMEOUT)
    assert of_type(Detour, node.fire("retransmit"))


def test_follower_ignores_the_timers_of_a_leader():
    node = ClockedNode()
    node.proposer.on_heartbeat_due()
    node.proposer.on_retransmit_due()
    assert not node.sync()
    assert set(node.node.timers) == {"election"}


@pytest.mark.parametrize("adaptive", [False, True])
def test_numbered_heartbeats_go_to_all_nodes(adaptive):
    node = leading(adaptive=adaptive)
    for beat in (2, 3, 4, 5):
        assert node.left_ns("heartbeat") == BEAT
        sent = node.expire("heartbeat")
        assert of_type(Heartbeat, sent) == [Heartbeat(node.ballot, beat, 0, 0)] * 8
    assert bool(of_type(Pace, sent)) == bool(of_type(Detour, sent)) == adaptive


def test_pace_includes_a_late_heartbeat_and_its_round_trip():
    node = leading()
    node.set_clock_back()
    node.wait(2 * BEAT)
    assert node.fire("heartbeat")[0] == (0, Pace(node.ballot, 2, 0, BEAT, 0))
    node.wait(MS)
    node.answer_heartbeat(3, 4)
    assert of_type(Pace, node.expire("heartbeat"), to=0) == [Pace(node.ballot, 3, 0, BEAT + MS, 0)]


def test_backlog_excuses_a_late_heartbeat():
    node = ClockedNode()
    node.lead(old_votes(1, 2, size=SMALLEST_BYTES))
    node.wait(2 * BEAT)
    assert not of_type(Pace, node.fire("heartbeat"))


def test_one_slow_sync_does_not_keep_a_deaf_leader():
    node = leading()
    node.note_syncs(10 * TIMEOUT)
    node.wait(TIMEOUT)
    assert of_type(Heartbeat, node.fire("heartbeat"))
    assert of_type(Resign, node.expire("heartbeat"))


@pytest.mark.parametrize(
    ("adaptive", "beat", "restarts"), [(True, 1, False), (True, 2, False), (True, 3, True), (False, 2, True)]
)
def test_old_heartbeat_is_no_sign_of_life_with_adaptive_timeouts(adaptive, beat, restarts):
    node = ClockedNode(adaptive=adaptive)
    node.ask(0, Heartbeat(OLD, 2, 0, 0))
    wait_ns = node.left_ns("election")
    node.wait(MS)
    node.ask(0, Heartbeat(OLD, beat, 0, 0))
    assert (node.left_ns("election") == wait_ns) == restarts


def test_phase_1_after_another_leader_begins_afresh_above_its_stable_slot():
    node = ClockedNode()
    node.campaign()
    node.ask(3, Promise(node.ballot, 1, last=False, floor=0, votes=old_votes(9)))
    node.ask(0, Heartbeat((50, 0), 1, 4, 4))
    assert of_type(Prepare, node.campaign(), to=3) == [Prepare(node.ballot, 5)]


def test_full_queues_refuse_commands_and_reads():
    for make in (value, read):
        node = leading("replica", reads="index", window=1, queue_commands=1, batch_commands=1)
        assert [statuses(node.request(make(number))) for number in (1, 2, 3)] == [[], [], [BUSY]]


@pytest.mark.parametrize(
    ("epochs", "client", "status"), [(True, CLIENT, OK), (False, CLIENT, MALFORMED), (True, 0, MALFORMED)]
)
def test_epoch_query_needs_epochs_and_a_client(epochs, client, status):
    node = leading("replica", epochs=epochs)
    node.ask(0, Accepted(node.ballot, 1))
    assert statuses(node.request((Command(client, 1, 1, WHICH_EPOCH, ""),))) == [status]
    assert proposed_slots(node.request(value(1))) == [2 if epochs else 1]


def test_read_takes_one_extra_heartbeat_and_no_slot():
    node = leading("replica", reads="index")
    node.wait(MS)
    assert [type(message) for _, message in node.request(read())] == [Heartbeat] * 2
    assert node.left_ns("heartbeat") == BEAT - MS
    assert statuses(node.answer_heartbeat(0)) == [OK]


def test_read_waits_for_the_inherited_slots():
    node = ClockedNode("replica", reads="index")
    node.lead(old_votes(1))
    node.request(read(2))
    assert not statuses(node.answer_heartbeat(0))
    assert CLIENT + 2 in [reply.client for reply in of_type(Reply, node.ask(0, Accepted(node.ballot, 1)))]


@pytest.mark.parametrize("interrupt", [ClockedNode.set_clock_back, ClockedNode.lead])
def test_lease_ends_with_a_clock_jump_or_a_new_ballot(interrupt):
    node = leading("replica", reads="lease")
    node.answer_heartbeat(0, 1)
    assert statuses(node.request(read(1))) == [OK]
    interrupt(node)
    assert not statuses(node.request(read(2)))


def test_inherited_slot_is_pending_and_is_proposed_when_there_is_room():
    node = ClockedNode("replica")
    assert proposed_slots(node.lead(old_votes(1, 2, 3, 4, size=SMALLEST_BYTES // 2))) == [1, 2]
    assert [slot for slot in range(6) if node.proposer.slots.is_pending(*value(slot, SMALLEST_BYTES // 2))] == [
        1,
        2,
        3,
        4,
    ]
    assert 3 in proposed_slots(node.ask(0, Accepted(node.ballot, 1)))


@pytest.mark.parametrize(("role", "counts"), [("proposer", [1, 2, 0]), ("replica", [1, 2, 3])])
def test_only_a_separate_proposer_compacts_its_rounds(role, counts):
    node = ClockedNode(role, rounds_kept=2)
    for count in counts:
        node.campaign()
        assert node.proposer.leadership.rounds_logged == count


@pytest.mark.parametrize(("leader", "hint"), [(0, 0), (2, NO_NODE), (3, 3)])
def test_refusal_names_only_another_node(leader, hint):
    node = ClockedNode()
    node.ask(leader, Heartbeat((1, leader), 1, 0, 0))
    assert [reply.leader for _, reply in node.request(value(1))] == [hint]


@pytest.mark.parametrize(("source", "applied", "slots"), [(6, 1, [2]), (6, 0, []), (3, 1, [])])
def test_retry_gets_a_slot_only_after_a_learner_has_applied_the_first(source, applied, slots):
    node = after_choice()
    node.answer_heartbeat(source, applied=applied)
    node.expire("heartbeat")
    assert proposed_slots(node.request(value(1))) == slots


def test_retry_gets_a_slot_if_all_learners_are_gone():
    node = after_choice()
    node.wait(GONE_TIMEOUTS * TIMEOUT)
    node.proposer.send_heartbeat()
    assert proposed_slots(node.request(value(1))) == [2]


def test_snapshots_of_a_majority_make_slots_stable():
    node = leading("replica")
    node.answer_heartbeat(0, 1, durable=4)
    assert node.proposer.learners.stable == 4


def test_snapshot_of_the_last_separate_learner_makes_slots_stable():
    node = leading()
    node.wait(GONE_TIMEOUTS * TIMEOUT)
    node.proposer.heartbeat_due_ns = node.now_ns  # the leader has been running
    node.answer_heartbeat(3, 4, 6, durable=4)
    assert of_type(Heartbeat, node.fire("heartbeat"), to=3) == [Heartbeat(node.ballot, 2, 4, 4)]


def test_leader_skips_slots_that_an_earlier_one_found_stable():
    node = leading()
    node.ask(0, Heartbeat(OLD, 1, 4, 4))
    node.expire("heartbeat")
    assert proposed_slots(node.request(value(1))) == [5]


@pytest.mark.parametrize(("floor", "early_ns", "state"), [(2, 0, FOLLOWING), (2, 1, LEADING), (0, 0, LEADING)])
def test_leader_gives_up_if_compacted_values_do_not_come(floor, early_ns, state):
    node = ClockedNode("replica")
    node.lead(floor=floor)
    node.wait(PATIENCE_TIMEOUTS * TIMEOUT - early_ns)
    node.answer_heartbeat(0, 1)
    node.fire("heartbeat")
    assert node.state == state


def test_leader_serves_a_lagging_learner():
    assert after_choice().ask(6, CatchUp(1)) == [(6, chosen_values(1, 1))]


@pytest.mark.parametrize("leads", [True, False])
def test_leader_repeats_phase_1_for_a_skipped_slot_that_no_learner_supplies(leads):
    node = ClockedNode()
    node.ask(7, Applied(3))
    node.lead()
    assert not node.ask(6, CatchUp(1))
    if not leads:
        node.proposer.election.step_down("test")
    node.wait(TIMEOUT)
    assert node.ask(6, CatchUp(1))[:1] == ([(3, Prepare(node.ballot, 1))] if leads else [])
    assert node.left_ns("heartbeat") is None


@pytest.mark.parametrize(("adaptive", "timeouts"), [(True, 2), (False, 3)])
def test_removed_leader_announces_its_last_slot_and_holds_back(adaptive, timeouts):
    node = after_change(remove=2, adaptive=adaptive)
    node.lead()
    sent = node.ask(0, Accepted(node.ballot, 2))
    assert [heartbeat.commit for heartbeat in of_type(Heartbeat, sent)] == [2, 2]
    assert (node.state, node.left_ns("election")) == (FOLLOWING, timeouts * TIMEOUT)


def test_heartbeats_show_the_progress_that_changes_of_members_need():
    node = leading("replica", by_decree=True)
    node.answer_heartbeat(0, applied=3)
    assert node.proposer.changes.progress_of[0] == (3, node.now_ns)
    assert list(node.proposer.changes.recent_commits) == [(node.now_ns, 0)]
    assert node.proposer.followers.answered_after(0) == {0, 2}


@pytest.mark.parametrize(
    ("later_values", "nodes", "elects"),
    [((), {1, 2}, True), ((), {0, 2}, False), ((), {2, 3}, False), ((NO_OP,), {2, 3}, True)],
)
def test_election_needs_a_quorum_of_each_open_membership(later_values, nodes, elects):
    quorums = after_change(*later_values, add=3, remove=0).proposer.quorums
    assert quorums.may_campaign()
    assert quorums.could_elect(nodes) == elects


def test_idle_leader_fills_the_slots_up_to_a_change_that_it_has_just_learned():
    node = ClockedNode("replica", by_decree=True, window=2)
    node.lead([PastVote(1, OLD, after_change(remove=1).traced["chosen"][1], chosen=False)])
    assert of_type(Accept, node.ask(0, Accepted(node.ballot, 1)), to=0) == [Accept(node.ballot, 2, NO_OP, 1)]
