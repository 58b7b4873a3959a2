"""A candidate joins the pages of promises, also across its ballots. It leads only with a majority, and obeys P2c."""

from itertools import combinations

from hypothesis import given
from hypothesis import strategies as st

from paxos_impl.messages import NO_BALLOT, NO_OP, Accept, Nack, PastVote, Prepare, Promise
from paxos_impl.proposing.promises import PromiseBook, first_unreported
from tests.models.batches import BATCHES, batch
from tests.models.plain_acceptor import PlainAcceptor
from tests.models.scripts import examples, play, scripts, step
from tests.paxos_impl.agreement.one_node import OneNode, end_of_prefix, of_type

PEERS = (0, 1, 2)
SLOTS = (1, 2, 3, 4)
RIVAL = 0
EARLIER_BALLOTS = ((1, 0), (1, 1), (2, 0))


def pages_of(acceptor, prepare, votes_per_page):
    holds = prepare.told > prepare.slot and not acceptor.has_voted_since(prepare.since)
    start = prepare.told if holds else prepare.slot
    since = prepare.since if holds else NO_BALLOT
    votes = [PastVote(slot, *acceptor.votes[slot], chosen=False) for slot in sorted(acceptor.votes) if slot >= start]
    while len(votes) >= votes_per_page:
        page, votes = votes[:votes_per_page], votes[votes_per_page:]
        yield Promise(prepare.ballot, start, last=False, floor=0, votes=tuple(page), since=since)
        start = page[-1].slot + 1
    yield Promise(prepare.ballot, start, last=True, floor=0, votes=tuple(votes), since=since)


class Candidate:
    def __init__(self, earlier_votes):
        self.node = OneNode("proposer")
        self.addresses = self.node.config.acceptors
        self.acceptors = [PlainAcceptor() for _ in PEERS]
        self.proposed = {}
        for ballot, peer, slot, value in sorted(earlier_votes):
            self.vote(peer, ballot, slot, value)
        self.prepares = {}
        """Peer -> the latest request to it."""
        self.pages = {peer: [] for peer in PEERS}
        """All pages that each peer has sent. Any of them can arrive, any number of times."""
        self.ballots = []
        self.note(self.node.campaign())

    def vote(self, peer, ballot, slot, value):
        self.acceptors[peer].accept(ballot, slot, batch(self.proposed.setdefault((ballot, slot), value)))

    def note(self, sent):
        for peer in PEERS:
            for prepare in of_type(Prepare, sent, to=self.addresses[peer]):
                self.prepares[peer] = prepare
        if accepts := of_type(Accept, sent, to=self.addresses[0]):
            self.check_proposals({accept.slot: accept.value for accept in accepts})
        elif self.node.state == "leading" and not self.node.proposer.slots.proposals:
            self.check_proposals({})

    def check_proposals(self, proposals):
        promised = [acceptor for acceptor in self.acceptors if acceptor.promised == self.node.ballot]
        assert sorted(proposals) == list(range(1, len(proposals) + 1))
        assert any(self.is_safe(proposals, majority) for majority in combinations(promised, 2))

    def is_safe(self, proposals, majority):
        """A vote from outside the majority may have been reported too, and counts if its ballot is higher."""
        for slot in SLOTS:
            highest = max((one.votes[slot][0] for one in majority if slot in one.votes), default=NO_BALLOT)
            allowed = [
                batch(value) for (ballot, at), value in self.proposed.items() if at == slot and ballot >= highest
            ]
            if highest == NO_BALLOT:
                allowed += [NO_OP, None]
            if proposals.get(slot) not in allowed:
                return False
        return True

    @step(weight=4, peer=PEERS, votes_per_page=(1, 2, 3), arriving=(0, 1, 1, 2))
    def answer(self, peer, votes_per_page, arriving):
        prepare = self.prepares[peer]
        if self.acceptors[peer].prepare(prepare.ballot):
            pages = list(pages_of(self.acceptors[peer], prepare, votes_per_page))
            self.pages[peer] += pages
            for page in pages[:arriving]:
                self.note(self.node.ask(self.addresses[peer], page))

    @step(weight=5, peer=PEERS, age=(1, 1, 2, 3, 4, 6))
    def deliver(self, peer, age):
        if age <= len(self.pages[peer]):
            self.note(self.node.ask(self.addresses[peer], self.pages[peer][-age]))

    @step()
    def retransmit(self):
        self.node.now_ns += self.node.config.retransmit_ns
        if self.node.state == "preparing":
            self.note(self.node.fire("retransmit"))

    @step(weight=2, voters=((), (0,), (1,), (0, 2)), slot=SLOTS, value=BATCHES[:4], restarts=(False, False, True))
    def lose_ballot(self, voters, slot, value, restarts):
        """A rival gets some votes, and the candidate tries again."""
        ballot = self.node.ballot
        round_, _ = ballot
        rival = (round_ + 1, RIVAL) if voters else (round_, 99)
        for peer in voters:
            self.vote(peer, rival, slot, value)
        if restarts:
            self.node.cut_power_and_restart()
        if voters or not restarts:
            self.node.ask(self.addresses[0], Nack(ballot, rival))
        self.node.proposer.begin_phase_1()
        self.note(self.node.sync())
        assert self.node.ballot > ballot


class Book:
    """The last slot stands for all further ones, which only a last page covers."""

    def __init__(self):
        self.real = PromiseBook()
        self.pages = {peer: [] for peer in PEERS}

    @step(weight=5, peer=PEERS[:2], start=SLOTS, votes=(1, 2, 0), is_last=(False, True))
    def add(self, peer, start, votes, is_last):
        slots = range(start, min(start + votes, SLOTS[-1]))
        if slots or is_last:
            past_votes = tuple(PastVote(slot, (1, 0), NO_OP, chosen=False) for slot in slots)
            self.pages[peer].append(Promise((2, 0), start, is_last, floor=0, votes=past_votes))
            self.real.add(peer, self.pages[peer][-1])

    @step(peer=PEERS[:2])
    def forget(self, peer):
        self.pages[peer].clear()
        self.real.forget(peer)

    def check(self):
        for peer, pages in self.pages.items():
            reported = {vote.slot for page in pages for vote in page.votes}
            covered = reported.union(*(SLOTS[page.start - 1 :] for page in pages if page.last))
            assert (peer in self.real.complete()) == (covered == set(SLOTS))
            assert first_unreported(pages, 1) == end_of_prefix(reported) + 1


@examples(40)
@given(scripts(Book, length=20))
def test_promise_is_complete_when_its_pages_cover_every_slot(script):
    play(Book(), script)


earlier_vote = st.tuples(*map(st.sampled_from, (EARLIER_BALLOTS, PEERS, SLOTS, BATCHES[:4])))


@examples(90)
@given(st.lists(earlier_vote, max_size=10), scripts(Candidate, length=20))
def test_candidate_proposes_what_a_majority_of_whole_promises_requires(earlier_votes, script):
    candidate = Candidate(earlier_votes)
    play(candidate, script)
    for peer in PEERS[:2]:
        candidate.answer(peer, votes_per_page=1, arriving=len(SLOTS) + 1)
    assert candidate.node.state == "leading"
