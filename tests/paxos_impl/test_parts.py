"""Each part of the proposer and the learner on its own, without a role or a cluster."""

import operator
import re
from collections import deque
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest

from harness.paxos.backends.simulated.disk import SimulatedDisk
from paxos_impl.extensions.changes import Changes
from paxos_impl.extensions.checksums import Checksums
from paxos_impl.extensions.decrees import CHECKSUM
from paxos_impl.extensions.leader_leases import Leases
from paxos_impl.extensions.members import Members
from paxos_impl.extensions.own_decrees import OwnDecrees
from paxos_impl.extensions.reads import Reads
from paxos_impl.learning.applier import Applier
from paxos_impl.learning.catch_up import CatchUpClient
from paxos_impl.learning.chosen import ChosenValues
from paxos_impl.learning.fetcher import SnapshotFetcher
from paxos_impl.learning.scans import Scans
from paxos_impl.learning.schedule import SnapshotSchedule
from paxos_impl.learning.server import CatchUpServer
from paxos_impl.learning.snapshots import Snapshots
from paxos_impl.learning.tally import Tally
from paxos_impl.messages import (
    FIRST_CLIENT_ADDRESS,
    MALFORMED,
    NO_OP,
    NOT_LEADER,
    Accept,
    Accepted,
    CatchUp,
    ChangeMembers,
    Command,
    Learn,
    PastVote,
    Prepare,
    PreVoteReply,
    Promise,
    SnapshotPage,
    StateChecksum,
)
from paxos_impl.parts import CORRECT
from paxos_impl.proposing import phases as phases_module
from paxos_impl.proposing.collector import PromiseCollector
from paxos_impl.proposing.election import Election
from paxos_impl.proposing.followers import Followers
from paxos_impl.proposing.leadership import Leadership
from paxos_impl.proposing.learner_watch import LearnerWatch
from paxos_impl.proposing.phases import Phases
from paxos_impl.proposing.promises import PromiseBook
from paxos_impl.proposing.quorums import Quorums
from paxos_impl.proposing.requests import Requests
from paxos_impl.proposing.slots import Proposal, Slots
from paxos_impl.proposing.states import LEADING
from paxos_impl.runtime.agent import Agent, ProtocolViolation
from paxos_impl.runtime.config import Config
from paxos_impl.runtime.local_roles import LocalRoles
from paxos_impl.state.kv import KeyValueStore
from paxos_impl.state.sessions import StateMachine

CLIENT = FIRST_CLIENT_ADDRESS << 32 | 1
WRITE, OTHER_WRITE = Command(CLIENT, 1, 1, "write", "k", "a"), Command(CLIENT + 1, 1, 1, "write", "k", "b")
NODES = (0, 1, 2)


class LocalLearner(LocalRoles):
    def __init__(self):
        self.membership = Members(NODES, window=2)

    def members(self):
        return self.membership

    def read(self, command):
        return "value"


def make_context(**settings):
    """The context of node 0 of three. Its messages are appended to ``context.sent`` at once."""
    config = msgspec.structs.replace(Config(0, "replica", ("a", "b", "c"), NODES, NODES, NODES, False), **settings)
    context = CORRECT.make_context(config, SimulatedDisk(), lambda: 0.0, lambda *event: None, 1)
    context.local, context.sent = LocalLearner(), []
    context.gate.send = lambda target, message: context.sent.append((target, message))
    return context


def voting_parts(context, state="following"):
    leadership, slots = Leadership(context, operator.lt), Slots(context)
    leadership.state = state
    collector = PromiseCollector(context, leadership, slots, PromiseBook)
    return leadership, slots, collector, Quorums(context, slots, collector)


def timing_of(context, quorums):
    return context.timing.for_proposer(SimpleNamespace(quorums=quorums, slots=quorums.slots))


def state_parts(context, use_snapshot=None, discard_state=None):
    chosen, applier = ChosenValues(context, Tally(bool)), Applier(context, StateMachine(KeyValueStore(), 8))
    scans = Scans(context, applier)
    checksums = Checksums(context, chosen, applier, scans, use_snapshot, discard_state)
    return chosen, applier, checksums, Snapshots(context, chosen, applier, scans, checksums)


@pytest.mark.parametrize("role", [CORRECT.acceptor, CORRECT.proposer, CORRECT.learner, CORRECT.replica])
def test_role_classes_are_at_most_two_inheritance_levels_below_agent(role):
    assert role.__mro__.index(Agent) <= 2


def test_phases_module_does_not_mention_optional_features():
    assert not re.findall("lease|member|checksum|decree|epoch", Path(phases_module.__file__).read_text().lower())


def test_phases_repropose_the_highest_vote_and_fill_gaps():
    context = make_context()
    leadership, slots, collector, quorums = voting_parts(context)
    learners, requests = LearnerWatch(context, slots), Requests(context, leadership)
    phases = Phases(
        context,
        leadership,
        slots,
        collector,
        quorums,
        learners,
        requests,
        requests.take_batch,
        timing_of(context, quorums).proposals,
    )
    phases.prepare()
    assert context.sent == [(node, Prepare((1, 0), 1)) for node in NODES]
    assert not phases.add_promise(1, Promise((1, 0), 1, True, 0, (PastVote(2, (0, 2), (WRITE,), False),)))
    assert phases.add_promise(2, Promise((1, 0), 1, True, 0, (PastVote(2, (0, 1), (OTHER_WRITE,), False),)))
    phases.inherit()
    phases.fill_window()
    assert [sent for node, sent in context.sent[3:] if node == 1] == [
        Accept((1, 0), 1, NO_OP, 0),
        Accept((1, 0), 2, (WRITE,), 0),
    ]
    for source, slot in ((1, 2), (2, 2), (1, 1), (1, 1)):
        phases.add_vote(source, Accepted((1, 0), slot))
    assert (slots.commit, learners.decided) == (0, {2: (WRITE,)})
    phases.add_vote(0, Accepted((1, 0), 1))
    assert slots.commit == 2


def test_next_ballot_is_above_every_round_seen():
    leadership = Leadership(make_context(), operator.lt)
    leadership.note_round((7, 2))
    leadership.note_round((3, 1))
    leadership.begin_ballot()
    assert leadership.ballot == (8, 0) and leadership.context.log.pending


def test_skipping_slots_drops_their_proposals():
    slots = Slots(make_context())
    slots.proposals = {1: Proposal((WRITE,), 0), 4: Proposal(NO_OP, 0)}
    slots.chosen_above = {3}
    assert slots.skip_to(2) == [(WRITE,)]
    assert (slots.commit, list(slots.proposals)) == (3, [4])


def test_new_ballot_requests_only_the_promise_pages_that_the_failed_ballot_did_not_get():
    leadership, _, collector, _ = voting_parts(make_context())
    leadership.begin_ballot()
    collector.add(1, Promise((1, 0), 1, False, 0, (PastVote(4, (0, 1), NO_OP, False),)))
    collector.suspend()
    leadership.begin_ballot()
    assert (collector.prepare_for(1), collector.prepare_for(2)) == (Prepare((2, 0), 1, (1, 0), 5), Prepare((2, 0), 1))


def test_votes_for_each_proposal_are_counted_against_that_proposals_membership():
    *_, quorums = voting_parts(make_context(by_decree=True))
    small, large = Proposal(NO_OP, 0, {0: 0}), Proposal(NO_OP, 0, dict.fromkeys(range(5), 0))
    small.accepted_by, large.accepted_by = {0}, {0, 1}
    assert not quorums.counts_vote(1, 1, small)
    assert not quorums.is_chosen(large)
    assert quorums.counts_vote(1, 2, large)
    assert quorums.is_chosen(small)


def test_election_begins_phase_1_after_a_quorum_of_pre_votes():
    context, begun = make_context(), []
    leadership, _, _, quorums = voting_parts(context)
    timing = timing_of(context, quorums)
    election = timing.proposer.election = Election(
        context, leadership, quorums, timing, lambda: begun.append(True), None
    )
    election.on_election_timeout()
    for source, granted in ((1, True), (1, True), (2, False)):
        election.on_pre_vote_reply(source, PreVoteReply((1, 0), granted, (0, 0)))
    assert not begun
    election.on_pre_vote_reply(0, PreVoteReply((1, 0), True, (0, 0)))
    assert begun


def test_leader_loses_quorum_contact_after_an_election_timeout_without_replies():
    context = make_context()
    leadership, _, _, quorums = voting_parts(context)
    followers = Followers(context, leadership, quorums, timing_of(context, quorums))
    followers.begin([0, 1])
    context.now_ns = context.config.election_timeout_ns
    assert followers.hears_quorum()
    context.now_ns += 1
    followers.hear(2)
    assert not followers.hears_quorum()


def test_stable_slot_needs_a_majority_of_learners():
    context = make_context()
    learners = LearnerWatch(context, Slots(context))
    assert learners.note_durable(1, 9) and learners.stable_slot() == 0
    assert learners.note_durable(2, 5) and learners.stable_slot() == 5


def test_request_queue_ignores_retries_and_refuses_only_unproposed_commands():
    context = make_context()
    requests = Requests(context, voting_parts(context, LEADING)[0])
    assert requests.screen(0, WRITE)
    requests.enqueue(WRITE)
    assert not requests.screen(0, WRITE) and requests.take_batch() == (WRITE,)
    requests.enqueue(OTHER_WRITE)
    requests.refuse_waiting()
    assert [(reply.client, reply.status) for _, reply in context.sent] == [(OTHER_WRITE.client, NOT_LEADER)]


@pytest.mark.parametrize(("slot", "busy", "first"), [(5, False, CHECKSUM), (4, False, "write"), (5, True, "write")])
def test_due_checksum_decree_precedes_the_batch(slot, busy, first):
    context = make_context(checksum_every=4)
    leadership, slots, *_ = voting_parts(context)
    requests = Requests(context, leadership)
    requests.queue, slots.next_slot = deque([WRITE]), slot + 1
    assert OwnDecrees(context, leadership, slots, requests, lambda: busy).next_batch()[0].f == first


def test_lease_period_starts_at_the_heartbeat():
    context = make_context(reads="lease")
    leadership, _, _, quorums = voting_parts(context)
    leases = Leases(context, Followers(context, leadership, quorums, timing_of(context, quorums)))
    leases.note_heartbeat_sent(1)
    context.now_ns = leases.lease_ns() - 1
    leases.note_lease(0, 1)
    leases.note_lease(1, 1)
    assert leases.holds_lease(1)
    context.now_ns += 1
    assert not leases.holds_lease(1)


def test_read_waits_for_answers_to_a_later_heartbeat():
    context = make_context(reads="index")
    leadership, slots, _, quorums = voting_parts(context, LEADING)
    followers, requests = (
        Followers(context, leadership, quorums, timing_of(context, quorums)),
        Requests(context, leadership),
    )
    reads = Reads(context, leadership, slots, followers, Leases(context, followers), requests, lambda: None)
    followers.beat = 1
    reads.add(Command(CLIENT, 1, 1, "read", "k"))
    for beat, results in ((1, []), (2, ["value"])):
        reads.note_beat(0, beat)
        reads.note_beat(1, beat)
        reads.answer_reads()
        assert [reply.result for _, reply in context.sent] == results


def test_change_is_proposed_only_with_a_live_quorum():
    context = make_context(by_decree=True)
    leadership, slots, _, quorums = voting_parts(context, LEADING)
    requests = Requests(context, leadership)
    changes = Changes(
        context,
        leadership,
        slots,
        quorums,
        Followers(context, leadership, quorums, timing_of(context, quorums)),
        requests,
    )
    assert changes.change_members(ChangeMembers(CLIENT, 1, remove=7))[0] == MALFORMED
    changes.note_heartbeat_sent()
    changes.change_members(ChangeMembers(CLIENT, 1, remove=2, of=0))
    assert not requests.queue
    changes.progress_of[1] = (0, 0)
    changes.change_members(ChangeMembers(CLIENT, 1, remove=2, of=0))
    assert [decree.key for decree in requests.queue] == ["-2"]


def test_chosen_values_close_gaps_and_never_change():
    chosen = ChosenValues(make_context(), Tally(bool))
    assert chosen.add(2, None, (WRITE,)) and chosen.learned == 0
    assert chosen.add(1, None, NO_OP) and chosen.learned == 2
    assert not chosen.add(2, None, (WRITE,))
    with pytest.raises(ProtocolViolation):
        chosen.add(2, None, NO_OP)


def test_applier_can_suppress_client_replies_and_reload_its_own_snapshot():
    context = make_context()
    first, second = (Applier(context, StateMachine(KeyValueStore(), 8)) for _ in range(2))
    first.execute(1, (Command(CLIENT, 0, 0, "open", ""),), answers_clients=False)
    second.load(first.snapshot_content())
    assert not context.sent and (second.applied, second.state_digest()) == (1, first.state_digest())


def test_store_stays_frozen_until_the_last_scan_ends():
    context = make_context()
    scans = Scans(context, Applier(context, StateMachine(store := KeyValueStore(), 8)))
    scans.begin_image(0)
    scans.begin_sum()
    frozen, scans.image = scans.image.entries, None
    scans.thaw_if_done()
    store.write("k", "later")
    assert frozen == {}


@pytest.mark.parametrize(("offset", "expected"), [(0, ["confirmed"]), (1, ["discarded"])])
def test_majority_confirms_or_refutes_a_checksum(offset, expected):
    context, events = make_context(checksum_every=1), []
    _, applier, checksums, _ = state_parts(
        context, lambda slot: events.append("confirmed"), lambda: events.append("discarded")
    )
    applier.execute(1, NO_OP, answers_clients=False)
    checksums.begin_checksum()
    for peer in (1, 2):
        checksums.on_peer_checksum(peer, StateChecksum(1, context.sent[0][1].checksum + offset))
    assert events == expected


def test_snapshot_waits_for_its_checksum():
    _, applier, _, snapshots = state_parts(make_context(checksum_every=1))
    applier.execute(1, NO_OP, answers_clients=False)
    snapshots.take_snapshot()
    assert not snapshots.data
    snapshots.on_confirmed(1)
    assert snapshots.slot == 1 and snapshots.checkpoint_wanted


def test_small_state_is_snapshotted_at_regular_slot_intervals():
    context, taken = make_context(snapshot_every=2), []
    chosen, applier, checksums, snapshots = state_parts(context)
    schedule = SnapshotSchedule(context, chosen, applier, checksums, snapshots)
    for slot in range(1, 5):
        chosen.add(slot, None, NO_OP)
        applier.execute(slot, NO_OP, answers_clients=False)
        schedule.take_snapshot_if_due(slot)
        taken.append(snapshots.slot)
    assert taken == [0, 2, 2, 4]


def test_server_sends_a_snapshot_for_compacted_slots():
    context = make_context()
    chosen, _, checksums, snapshots = state_parts(context)
    chosen.add(1, None, NO_OP)
    chosen.add(2, None, (WRITE,))
    snapshots.adopt(1, b"state", None)
    chosen.cut(1)
    server = CatchUpServer(context, chosen, checksums, snapshots)
    server.on_catch_up(1, CatchUp(1))
    server.on_catch_up(2, CatchUp(2))
    assert context.sent == [(1, SnapshotPage(1, 0, 1, b"state")), (2, Learn(2, ((WRITE,),), 2))]


def test_fetcher_joins_pages_of_one_peer_in_order():
    context = make_context()
    fetcher = SnapshotFetcher(context, ChosenValues(context, Tally(bool)))
    assert fetcher.add_page(1, SnapshotPage(5, 1, 2, b"b")) and fetcher.advance() is None
    assert not fetcher.add_page(2, SnapshotPage(5, 0, 2, b"x"))
    assert fetcher.add_page(1, SnapshotPage(5, 0, 2, b"a")) and fetcher.advance() == b"ab"


def test_catch_up_asks_the_source_of_the_commit_index_first():
    context = make_context()
    chosen = ChosenValues(context, Tally(bool))
    catch_up = CatchUpClient(context, chosen, SnapshotFetcher(context, chosen))
    catch_up.raise_commit(2, 3)
    for _ in range(3):
        catch_up.on_catch_up_due()
    assert context.sent == [(peer, CatchUp(1)) for peer in (2, 1, 2)]
