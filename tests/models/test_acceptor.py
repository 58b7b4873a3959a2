"""The acceptor: promises and their pages, votes, compaction and the leases that it grants, across restarts."""

from hypothesis import given
from hypothesis import strategies as st

from paxos_impl.messages import (
    NO_BALLOT,
    Accept,
    Accepted,
    Heartbeat,
    HeartbeatReply,
    Nack,
    Prepare,
    PreVote,
    Truncated,
)
from tests.models.batches import BATCHES, batch
from tests.models.plain_acceptor import PlainAcceptor
from tests.models.scripts import examples, play, scripts, step
from tests.paxos_impl.agreement.one_node import OneNode

ROUNDS_AHEAD = (0, 0, 0, 1, -1)
PROPOSERS = (0, 1)
SLOTS = (1, 2, 3, 4, 5)
TIMEOUT_NS = 100


class Acceptor:
    def __init__(self, role, reads, page_bytes):
        settings = {"page_bytes": page_bytes, "election_timeout_ns": TIMEOUT_NS, "snapshot_every": 2}
        self.node = OneNode(role, reads=reads, **settings)
        self.plain = PlainAcceptor()
        self.proposed = {}
        self.stable = 0
        self.elapsed_ns = 0
        self.leases = {}
        """Leader -> when its lease ends, in ``elapsed_ns``."""
        self.last_promise = (NO_BALLOT, {})
        """Its ballot, and the votes that it has reported."""
        self.grant_lease(leader=None)
        self.wait(TIMEOUT_NS)

    def ballot(self, rounds_ahead, proposer):
        round_, _ = self.plain.promised
        return (max(1, round_ + rounds_ahead), proposer)

    def ask(self, message):
        """Returns the answers to the owner of the message's ballot."""
        _, proposer = message.ballot
        return [answer for target, answer in self.node.ask(proposer, message) if target == proposer]

    def grant_lease(self, leader):
        if self.node.config.reads == "lease":
            self.leases[leader] = self.elapsed_ns + TIMEOUT_NS

    def is_leased_to_other_than(self, proposer):
        return any(end_ns > self.elapsed_ns for leader, end_ns in self.leases.items() if leader != proposer)

    @step(weight=6, rounds_ahead=ROUNDS_AHEAD, proposer=PROPOSERS, slot=SLOTS, value=BATCHES)
    def accept(self, rounds_ahead, proposer, slot, value):
        ballot = self.ballot(rounds_ahead, proposer)
        value = self.proposed.setdefault((ballot, slot), value)
        (answer,) = self.ask(Accept(ballot, slot, batch(value), commit=0))
        if isinstance(answer, Truncated):
            assert slot <= answer.floor <= self.stable
        elif self.plain.accept(ballot, slot, batch(value)):
            assert answer == Accepted(ballot, slot)
        else:
            assert answer == Nack(ballot, self.plain.promised)

    @step(weight=4, rounds_ahead=(1, 1, 0, -1), proposer=PROPOSERS, slot=(1, 1, 2, 4), told=(0, 3, 6))
    def prepare(self, rounds_ahead, proposer, slot, told):
        """With ``told``, the candidate has the votes of the last promise below that slot."""
        ballot = self.ballot(rounds_ahead, proposer)
        since, reported = self.last_promise
        if slot > 1 or not NO_BALLOT < since < ballot:
            told = 0
        pages = self.ask(Prepare(ballot, slot, since, told))
        if ballot > self.plain.promised and self.is_leased_to_other_than(proposer):
            assert not pages
        elif not self.plain.prepare(ballot):
            assert pages == [Nack(ballot, self.plain.promised)]
        elif told and pages[0].since == since:
            self.check_promise(ballot, slot, told, pages, {at: vote for at, vote in reported.items() if at < told})
        else:
            self.check_promise(ballot, slot, slot, pages, {})

    def check_promise(self, ballot, first_slot, next_slot, pages, reported):
        """Ask for the remaining pages, as a candidate does. ``reported`` has the votes below ``next_slot``."""
        floor = 0
        for page in pages:
            assert (page.ballot, page.start) == (ballot, next_slot)
            reported |= {vote.slot: (vote.ballot, vote.value) for vote in page.votes}
            floor = max(floor, page.floor)
            if page.last:
                break
            next_slot = page.votes[-1].slot + 1
            if page is pages[-1]:
                pages += self.ask(Prepare(ballot, first_slot, ballot, next_slot))
                if pages[-1] is not page and pages[pages.index(page) + 1].since == NO_BALLOT:
                    assert self.plain.has_voted_since(ballot) or floor  # so it begins again
                    return
        assert pages[-1].last
        assert floor <= self.stable
        for slot in range(max(first_slot, floor + 1), SLOTS[-1] + 1):
            assert reported.get(slot) == self.plain.votes.get(slot)
        if first_slot == 1:
            self.last_promise = (ballot, reported)

    @step(weight=2, rounds_ahead=ROUNDS_AHEAD, proposer=PROPOSERS, stable=(0, 0, 1, 2, 4))
    def heartbeat(self, rounds_ahead, proposer, stable):
        ballot = self.ballot(rounds_ahead, proposer)
        (answer,) = self.ask(Heartbeat(ballot, beat=7, commit=0, stable=stable))
        if ballot < self.plain.promised:
            assert answer == Nack(ballot, self.plain.promised)
            return
        assert answer == HeartbeatReply(ballot, 7, applied=0, durable=0)
        self.stable = max(self.stable, stable)
        self.grant_lease(proposer)

    @step(rounds_ahead=(1, 0), proposer=PROPOSERS)
    def pre_vote(self, rounds_ahead, proposer):
        ballot = self.ballot(rounds_ahead, proposer)
        (answer,) = self.ask(PreVote(ballot))
        assert answer.promised == self.plain.promised
        if answer.granted:
            assert ballot > self.plain.promised
            assert not self.is_leased_to_other_than(proposer)

    @step(weight=3, duration_ns=(TIMEOUT_NS, TIMEOUT_NS // 2, TIMEOUT_NS - 1))
    def wait(self, duration_ns):
        self.elapsed_ns += duration_ns
        self.node.now_ns += duration_ns

    @step(by_ns=(TIMEOUT_NS // 2, 3 * TIMEOUT_NS))
    def set_clock_back(self, by_ns):
        self.node.node.handle([], self.node.now_ns)
        self.node.now_ns -= by_ns
        self.node.node.handle([], self.node.now_ns)

    @step()
    def restart(self):
        self.node.cut_power_and_restart()
        self.grant_lease(leader=None)


@examples(130)
@given(
    st.sampled_from([("acceptor", "log"), ("replica", "log"), ("replica", "lease")]),
    st.sampled_from([1000, 100, 1]),
    scripts(Acceptor),
)
def test_acceptor_keeps_its_promises_votes_and_leases(role_and_reads, page_bytes, script):
    play(Acceptor(*role_and_reads, page_bytes), script)
