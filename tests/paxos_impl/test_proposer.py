"""The proposer: phase 1 in pages, the choice of value, counting votes, retransmission and refusals."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nemesis.plan import Cluster
from paxos_impl.acceptor import PAGES_AT_ONCE
from paxos_impl.messages import (
    MALFORMED,
    NO_OP,
    Accept,
    Command,
    HeartbeatReply,
    PastVote,
    Prepare,
    PreVote,
    PreVoteReply,
    Promise,
    Reply,
    Truncated,
)
from paxos_impl.proposing.promises import PromiseBook

VALUE = (Command(1, 1, 1, "write", "k", "x" * 40),)


def page(start: int, slots: list[int], *, last: bool, floor: int = 0) -> Promise:
    votes = tuple(PastVote(slot, (1, 0), VALUE, False) for slot in slots)
    return Promise((2, 1), start, last, floor, votes)


# -- promises in pages ------------------------------------------------------------------------------------------------


def test_promise_is_complete_once_its_pages_include_every_slot() -> None:
    book = PromiseBook()
    book.first_slot = 5
    book.add(0, page(8, [8, 9], last=True))
    assert book.complete() == []
    book.add(0, page(5, [5, 7], last=False))
    assert book.complete() == [0]
    assert sorted(book.votes) == [5, 7, 8, 9]


def test_mixed_pages_of_two_promises_leave_no_slot_unreported() -> None:
    """An acceptor that has compacted its log splits its second answer into different pages; slots 11 to 20 are still
    missing. Regression: pages were counted instead of joined by slot, so no-ops were proposed over chosen values."""
    book = PromiseBook()
    book.add(0, page(1, list(range(1, 11)), last=False))
    book.add(0, page(21, list(range(21, 26)), last=True, floor=10))
    assert book.complete() == []
    book.add(0, page(1, list(range(11, 21)), last=False, floor=10))
    assert book.complete() == [0]
    assert sorted(book.votes) == list(range(1, 26))


def test_duplicate_promise_pages_are_ignored() -> None:
    book = PromiseBook()
    for _ in range(3):
        book.add(0, page(1, [1], last=False))
        book.add(1, page(1, [1], last=True))
    assert book.complete() == [1]
    assert len(book.votes[1]) == 2


@given(
    cuts=st.lists(st.lists(st.integers(1, 30), max_size=6), min_size=1, max_size=4),
    arrivals=st.lists(st.integers(0, 1000), max_size=30),
)
def test_a_complete_promise_reports_every_vote(cuts: list[list[int]], arrivals: list[int]) -> None:
    """Several answers with different page boundaries arrive in any order, and some pages come only when repeated."""
    voted = list(range(1, 31, 2))
    pages = []
    for cut in cuts:
        starts = [1]
        for at in sorted(set(cut)):
            below = [slot for slot in voted if starts[-1] <= slot <= at]
            if below:
                pages.append(page(starts[-1], below, last=False))
                starts.append(below[-1] + 1)
        pages.append(page(starts[-1], [slot for slot in voted if slot >= starts[-1]], last=True))
    book = PromiseBook()
    for arrived in [*(pages[arrival % len(pages)] for arrival in arrivals), *pages]:
        book.add(0, arrived)
        if book.complete():
            assert sorted(book.votes) == voted
    assert book.complete()


def test_a_new_leader_waits_for_all_pages(hand_cluster: Any) -> None:
    cluster = hand_cluster(page_bytes=300)
    cluster.start()
    for slot in range(1, 9):
        cluster.inject((0, 1, 1, Accept((1, 0), slot, VALUE, 0)))
    cluster.wire.clear()
    cluster.cut = {(1, 0), (0, 1)}
    cluster.now_ns += 300_000_000
    cluster.fire(2, "election")
    for kind in (PreVote, PreVoteReply, Prepare):
        cluster.deliver(kind=kind)
    cluster.kill(0)
    pages = cluster.lose(kind=Promise, source=1)
    assert len(pages) > 2 and [packet.message.last for packet in pages][-2:] == [False, True]
    cluster.lose(kind=Promise)
    proposer = cluster.agent(2).proposer
    proposer.collector.book.pages.pop(0, None)
    proposer.collector.book.last_page.pop(0, None)
    for packet in reversed(pages[1:]):
        cluster.inject(packet)
        assert proposer.leadership.state == "preparing"
    cluster.inject(pages[0])
    assert proposer.leadership.state == "leading"
    assert list(proposer.slots.proposals) == list(range(1, 9))
    assert all(proposal.value == VALUE for proposal in proposer.slots.proposals.values())


# -- slots that an acceptor has cut -----------------------------------------------------------------------------------


def test_window_limits_open_slots_and_waiting_commands_are_batched_into_the_next_slot(
    hand_cluster: Any, client: int
) -> None:
    """Pipelining and batching: slots are opened without waiting for the one before, until the window is full."""
    cluster = hand_cluster(window=2, batch_commands=3)
    cluster.start()
    cluster.elect(0)
    cluster.wire.clear()
    opened = [Command(client + number, 0, 0, "open", "") for number in range(6)]
    for command in opened:
        cluster.request(0, command)
    proposed = [packet.message for packet in cluster.under_way(kind=Accept, target=1)]
    assert [(one.slot, one.value) for one in proposed] == [(1, (opened[0],)), (2, (opened[1],))]
    cluster.quiet()
    values = {slot: value for agent, kind, _, slot, value, _ in cluster.trace if kind == "propose"}
    assert [len(value) for value in values.values()] == [1, 1, 3, 1]
    assert sum(values.values(), ()) == tuple(opened)
    assert cluster.agent(0).applied_slot() == 4


def test_late_accept_for_a_compacted_slot_does_not_depose_the_leader(hand_cluster: Any, client: int) -> None:
    """A late copy of an Accept is for a slot that is now compacted. Regression: the reply made a healthy leader step down."""
    cluster = hand_cluster(snapshot_every=2, keep_slots=0)
    cluster.start()
    cluster.elect(0)
    session = cluster.open(0, client)
    cluster.request(0, Command(client, 1, session, "write", "k", "v"))
    late = cluster.under_way(kind=Accept, target=2)
    cluster.quiet()
    cluster.pass_time(40_000_000)
    assert cluster.agent(2).acceptor.floor == 2
    cluster.inject(late[0])
    assert [packet.message for packet in cluster.under_way(kind=Truncated)] == [Truncated((1, 0), 2)]
    cluster.quiet()
    assert cluster.agent(0).proposer.leadership.state == "leading"


def test_leader_repeats_phase_1_after_proposing_in_a_compacted_slot(hand_cluster: Any) -> None:
    """A compacted slot has some chosen value, not necessarily this leader's. Regression: a deposed leader took its own
    value as chosen and spread it."""
    cluster = hand_cluster()
    cluster.start()
    cluster.elect(0)
    cluster.inject((2, 1, 0, Truncated((1, 0), 40)))
    proposer, learner = cluster.agent(0).proposer, cluster.agent(0).learner
    assert proposer.leadership.state == "following"
    assert (learner.catch_up.known_commit, learner.catch_up.commit_source) == (40, 2)


@pytest.mark.parametrize("told_by", ["acceptor", "learners"])
def test_separate_proposer_drops_its_proposals_for_compacted_slots(
    hand_cluster: Any, client: int, told_by: str
) -> None:
    cluster = hand_cluster(Cluster(deployment="classic", proposers=1, acceptors=3, learners=1))
    cluster.start()
    cluster.elect(0)
    cluster.quiet()
    proposer = cluster.agent(0)
    first = proposer.slots.next_slot
    for number in range(3):
        cluster.request(0, Command(client + number, 0, 0, "open", ""))
        cluster.lose(kind=Accept)
    assert list(proposer.slots.proposals) == [first, first + 1, first + 2]
    told = {
        "acceptor": (2, 1, 0, Truncated(proposer.leadership.ballot, first + 1)),
        "learners": (
            4,
            1,
            0,
            HeartbeatReply(proposer.leadership.ballot, proposer.followers.beat, first + 1, first + 1),
        ),
    }
    cluster.inject(told[told_by])
    assert proposer.leadership.state == "leading"
    assert list(proposer.slots.proposals) == [first + 2] and proposer.slots.commit == first + 1
    assert set(proposer.requests.in_progress) == {client + 2}  # the other clients may retry
    assert not set(proposer.learners.decided) & {first, first + 1}  # it does not know which values were chosen
    cluster.inject((2, 1, 0, Truncated(proposer.leadership.ballot, first + 9)))
    assert proposer.slots.next_slot == first + 10 and not proposer.slots.proposals


def test_alternating_retries_of_two_commands_are_not_queued_again(hand_cluster: Any, client: int) -> None:
    """The client waits for the later command. A new leader learns of both from their next retries."""
    cluster = hand_cluster(Cluster(deployment="classic", proposers=1, acceptors=3, learners=1))
    cluster.start()
    cluster.elect(0)
    cluster.quiet()
    proposer = cluster.agent(0)
    first = proposer.slots.next_slot
    for seq in (3, 3, 4, 3, 4, 4, 3):
        cluster.request(0, Command(client, seq, 7, "read", "k"))
    assert [[command.seq for command in one.value] for one in proposer.slots.proposals.values()] == [[3], [4]]
    cluster.request(0, Command(client, 5, 7, "read", "k"))
    assert proposer.slots.next_slot == first + 3


@pytest.mark.parametrize(("f", "value"), [("sum", "1"), ("write", {"a": "b"})])
def test_invalid_command_is_refused_before_it_is_proposed(hand_cluster: Any, client: int, f: str, value: Any) -> None:
    cluster = hand_cluster()
    cluster.start()
    cluster.elect(0)
    session = cluster.open(0, client)
    slots = cluster.agent(0).proposer.slots.next_slot
    cluster.request(0, Command(client, 1, session, f, "k", value))
    (reply,) = cluster.lose(kind=Reply)
    assert (reply.message.status, reply.message.seq) == (MALFORMED, 1)
    assert cluster.agent(0).proposer.slots.next_slot == slots
    cluster.request(0, Command(client, 2, session, "write", "k", "v"))
    cluster.quiet()
    assert cluster.agent(0).learner.applier.applied == slots


def test_classic_proposers_log_is_bounded_and_keeps_its_round(hand_cluster: Any) -> None:
    cluster = hand_cluster(Cluster(deployment="classic"))
    cluster.start()
    proposer = cluster.nodes[0].agent
    kept = proposer.config.rounds_kept
    for _ in range(3 * kept):
        proposer.begin_phase_1()
        proposer.election.step_down("tried")
        cluster.nodes[0].finish()
        while cluster.nodes[0].wants_sync:
            cluster.nodes[0].begin_sync()
            cluster.disks[0].end_sync()
            cluster.nodes[0].end_sync(cluster.now_ns)
    rounds = proposer.leadership.round
    assert sum(len(cluster.disks[0].read(name)) for name in cluster.disks[0].names()) < 100 * kept
    cluster.disks[0].power_cut("lost", lambda: 0.0)
    cluster.start(0)
    assert cluster.nodes[0].agent.leadership.next_ballot() > (rounds, 0)


def test_leader_never_proposes_more_than_a_window_beyond_the_first_unchosen_slot(
    hand_cluster: Any, client: int
) -> None:
    """Paxos Made Simple, section 3. Regression: chosen slots after a lost Accept made room for ever more slots."""
    cluster = hand_cluster(window=4)
    cluster.start()
    cluster.elect(0)
    session = cluster.open(0, client)
    cluster.request(0, Command(client, 1, session, "write", "k", "lost"))
    cluster.lose(kind=Accept)
    for seq in range(2, 12):
        cluster.request(0, Command(client, seq, session, "write", "k", str(seq)))
        cluster.quiet()
    leader = cluster.agent(0).proposer
    assert leader.slots.next_slot == leader.slots.commit + 5
    assert len(leader.slots.proposals) == 1
    cluster.pass_time(50_000_000)
    assert leader.slots.commit == leader.slots.next_slot - 1
    assert not leader.requests.queue
    assert cluster.violations == []


# -- phase 1 that takes longer than its ballot lives --------------------------------------------------------------------


def slow_phase_1(hand_cluster: Any, slots: int = 30) -> Any:
    """Three replicas; replica 1 alone has voted in many slots, and replica 2 is a candidate that knows nothing."""
    cluster = hand_cluster(page_bytes=200)
    cluster.start()
    for slot in range(1, slots + 1):
        cluster.inject((0, 1, 1, Accept((1, 0), slot, VALUE, 0)))
    cluster.wire.clear()
    cluster.kill(0)
    cluster.now_ns += 300_000_000
    cluster.fire(2, "election")
    for kind in (PreVote, PreVoteReply):
        cluster.deliver(kind=kind)
    return cluster


def test_promise_is_sent_a_few_pages_at_a_time(hand_cluster: Any) -> None:
    cluster = slow_phase_1(hand_cluster)
    cluster.deliver(kind=Prepare)
    assert len(cluster.under_way(kind=Promise)) == PAGES_AT_ONCE
    cluster.deliver(kind=Promise)
    (asked,) = (packet.message for packet in cluster.under_way(kind=Prepare, target=1))
    assert (asked.slot, asked.told) == (1, 9)
    cluster.quiet()
    assert cluster.agent(2).proposer.leadership.state == "leading"
    assert cluster.agent(2).learner.chosen.learned == 30
    assert cluster.violations == []


def test_next_ballot_reuses_the_last_ballots_pages(hand_cluster: Any) -> None:
    """Regression: each ballot started from the first page, and none finished within an election timeout."""
    cluster = slow_phase_1(hand_cluster)
    for _ in range(3):
        cluster.deliver(kind=Prepare)
        cluster.deliver(kind=Promise)
    cluster.wire.clear()
    cluster.fire(2, "election")
    assert cluster.agent(2).proposer.leadership.state == "following"
    cluster.now_ns += 300_000_000
    cluster.fire(2, "election")
    for kind in (PreVote, PreVoteReply):
        cluster.deliver(kind=kind)
    (asked,) = (packet.message for packet in cluster.under_way(kind=Prepare, target=1))
    assert (asked.ballot, asked.since, asked.told) == ((3, 2), (2, 2), 25)
    cluster.deliver(kind=Prepare)
    assert [page.message.start for page in cluster.under_way(kind=Promise)] == [25, 27, 29, 31]
    cluster.quiet()
    assert cluster.agent(2).learner.chosen.learned == 30
    assert all(value == VALUE for value in cluster.agent(2).learner.chosen.decided.values())
    assert cluster.violations == []


def test_acceptor_resends_all_promise_pages_if_it_voted_since_the_last_ballot(hand_cluster: Any) -> None:
    cluster = slow_phase_1(hand_cluster)
    cluster.deliver(kind=Prepare)
    cluster.deliver(kind=Promise)
    cluster.wire.clear()
    cluster.fire(2, "election")
    cluster.inject((0, 2, 1, Accept((5, 0), 3, NO_OP, 0)))
    cluster.wire.clear()
    cluster.agent(2).proposer.leadership.round = 5
    cluster.now_ns += 300_000_000
    cluster.fire(2, "election")
    for kind in (PreVote, PreVoteReply, Prepare):
        cluster.deliver(kind=kind)
    assert cluster.under_way(kind=Promise)[0].message.start == 1
    cluster.quiet()
    assert cluster.agent(2).learner.chosen.decided[3] == NO_OP
    assert cluster.violations == []
