"""A promise in pages hides no vote, even if it is resumed after a restart or at a later ballot."""

import pytest

from paxos_impl.messages import NO_BALLOT, Accept, Heartbeat, Nack, Prepare, Promise
from paxos_impl.proposing.promises import EarlierPages, PromiseBook, first_unreported
from tests.paxos_impl.agreement.one_node import OLD, OneNode, of_type, old_votes, value


def page(start, *slots, last=False, floor=0, ballot=(6, 2), since=NO_BALLOT):
    return Promise(ballot, start, last, floor, old_votes(*slots), since)


@pytest.mark.parametrize("votes_since", [False, True])
@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("ballot", [(2, 0), (3, 0)])
def test_acceptor_resumes_only_if_it_knows_that_it_has_not_voted_since(ballot, restarts, votes_since):
    acceptor = OneNode("acceptor")
    for slot in (1, 2, 3):
        acceptor.ask(0, Accept(OLD, slot, value(slot), 0))
    acceptor.ask(0, Prepare((2, 0), 1))
    if votes_since:
        acceptor.ask(0, Accept((2, 0), 1, value(9), 0))
    if restarts:
        acceptor.cut_power_and_restart()
    (promise,) = of_type(Promise, acceptor.ask(0, Prepare(ballot, 1, since=(2, 0), told=3)))
    resumes = not votes_since and (ballot == (2, 0) or not restarts)
    assert (promise.start, promise.since) == ((3, (2, 0)) if resumes else (1, NO_BALLOT))


def test_acceptor_confirms_no_earlier_pages_if_the_candidate_has_none():
    (promise,) = of_type(Promise, OneNode("acceptor").ask(0, Prepare((3, 0), 4, since=(2, 0), told=4)))
    assert (promise.start, promise.since) == (4, NO_BALLOT)


@pytest.mark.parametrize("adaptive", [False, True])
def test_adaptive_acceptor_does_not_repeat_a_long_promise_at_once(adaptive):
    acceptor = OneNode("acceptor", adaptive=adaptive)
    acceptor.ask(0, Accept(OLD, 1, value(1, size=5000), 0))
    assert acceptor.ask(0, Prepare((2, 0), 1))
    assert bool(acceptor.ask(0, Prepare((2, 0), 1))) != adaptive


@pytest.mark.parametrize(
    ("pages", "is_complete"),
    [
        ([page(1, 1), page(2, last=True)], True),
        ([page(1, 1), page(3, last=True)], False),
        ([page(1, 1, 2, 3), page(2, 2), page(4, last=True)], True),
    ],
)
def test_pages_must_leave_out_no_slot(pages, is_complete):
    book = PromiseBook()
    for one in pages:
        book.add(0, one)
    assert bool(book.complete()) == is_complete


def test_highest_compaction_point_of_an_acceptors_pages_counts():
    book = PromiseBook()
    book.add(0, page(2, last=True, floor=5))
    book.add(0, page(1, 1))
    assert book.floors == {0: 5}


def test_earlier_pages_are_reused_only_up_to_their_first_gap():
    pages = [page(2, 2), page(1, 1), page(2, last=True), page(4, 4)]
    earlier = EarlierPages((6, 2), pages, told=first_unreported(pages, 1))
    assert earlier.at((7, 2)) == [page(2, 2, ballot=(7, 2)), page(1, 1, ballot=(7, 2))]


def test_page_within_a_longer_one_is_no_reason_to_ask_again():
    assert first_unreported([page(1, 1, 2, 3), page(2, 2)], 1) == 4


def candidate_with_an_earlier_page(**settings):
    candidate = OneNode("replica", **settings)
    candidate.campaign()
    candidate.ask(0, page(1, 1))
    candidate.proposer.election.step_down("its time is up")
    return candidate


@pytest.mark.parametrize("since", [NO_BALLOT, (5, 2), (6, 2), (7, 2)])
def test_earlier_page_counts_only_if_the_acceptor_confirms_its_ballot(since):
    candidate = candidate_with_an_earlier_page()
    assert of_type(Prepare, candidate.campaign(), to=0) == [Prepare((7, 2), 1, since=(6, 2), told=2)]
    candidate.ask(0, page(2, 2, last=True, ballot=(7, 2), since=since))
    assert (candidate.state == "leading") == (since == (6, 2))


def test_candidate_waits_while_pages_arrive_and_then_asks_only_for_the_rest():
    candidate = candidate_with_an_earlier_page()
    candidate.campaign()
    candidate.now_ns += 10 * candidate.config.election_timeout_ns
    candidate.ask(0, page(2, 2, ballot=(7, 2), since=(6, 2)))
    assert candidate.node.timers["election"] > candidate.now_ns
    assert of_type(Prepare, candidate.fire("retransmit"), to=0) == []
    candidate.now_ns += candidate.config.retransmit_ns
    assert of_type(Prepare, candidate.fire("retransmit"), to=0) == [Prepare((7, 2), 1, since=(7, 2), told=3)]


def test_phase_1_gets_a_timeout_that_complete_promises_do_not_extend():
    candidate = OneNode("proposer")
    candidate.now_ns = 10 * candidate.config.election_timeout_ns
    candidate.campaign()
    deadline_ns = candidate.node.timers["election"]
    candidate.now_ns += 1
    candidate.ask(3, page(1, last=True))
    assert candidate.node.timers["election"] == deadline_ns > candidate.now_ns


@pytest.mark.parametrize("leads_itself", [False, True])
def test_earlier_pages_are_dropped_when_some_node_leads(leads_itself):
    candidate = candidate_with_an_earlier_page()
    if leads_itself:
        candidate.lead(old_votes(1))
        candidate.ask(1, Nack(candidate.ballot, (8, 1)))
    else:
        candidate.ask(1, Heartbeat((8, 1), 1, 0, 0))
    assert of_type(Prepare, candidate.campaign(), to=0) == [Prepare((9, 2), 1)]


@pytest.mark.parametrize("first_is_complete", [False, True])
def test_promise_must_come_from_one_incarnation_if_members_can_change(first_is_complete):
    candidate = OneNode("replica", voters=5, by_decree=True)
    candidate.campaign()
    ballot = candidate.ballot
    candidate.ask(0, page(1, 1, last=first_is_complete, ballot=ballot), incarnation=1)
    candidate.ask(0, page(2, 2, last=True, ballot=ballot), incarnation=2)
    candidate.ask(1, page(1, last=True, ballot=ballot))
    assert candidate.state == "preparing"
    assert candidate.proposer.collector.prepare_for(0) == Prepare(ballot, 1)
    candidate.ask(0, page(1, 1, ballot=ballot), incarnation=2)
    assert candidate.state == "leading"


@pytest.mark.parametrize("by_decree", [False, True])
def test_earlier_page_of_another_incarnation_counts_only_with_fixed_members(by_decree):
    candidate = candidate_with_an_earlier_page(by_decree=by_decree)
    candidate.campaign()
    candidate.ask(0, page(2, last=True, ballot=(7, 2), since=(6, 2)), incarnation=2)
    assert (candidate.state == "leading") != by_decree
