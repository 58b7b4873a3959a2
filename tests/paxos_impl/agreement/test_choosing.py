"""Whatever the acceptors have voted for, a new leader proposes the safe values, and only a quorum's votes choose them."""

import random

import pytest
from msgspec.structs import replace

from paxos_impl.messages import NO_OP, Accept, Accepted, CatchUp, Heartbeat, Learn, Nack, Prepare, Promise
from tests.paxos_impl.agreement.one_node import OneNode, end_of_prefix, of_type, value

SLOTS = 12
OLD_BALLOTS = ((1, 0), (1, 1), (2, 0), (3, 1))


class Election:
    """A candidate, and real acceptors to which the test has sent the proposals of earlier leaders."""

    def __init__(self, seed, role, adaptive):
        self.draw = draw = random.Random(seed)
        settings = {
            "adaptive": adaptive,
            "window": draw.choice((1, 3, 8)),
            "page_bytes": draw.choice((1, 200, 1 << 16)),
        }
        self.candidate = OneNode(role, voters=draw.choice((3, 4, 5)), **settings)
        self.proposer = self.candidate.proposer
        self.config = self.candidate.config
        self.quorum = len(self.config.acceptors) // 2 + 1
        self.own = {self.config.node} & set(self.config.acceptors)
        self.peers = {node: OneNode("acceptor", **settings) for node in self.config.acceptors if node not in self.own}
        self.votes = {node: {} for node in self.config.acceptors}
        for ballot in OLD_BALLOTS:
            self.let_rival_propose(ballot)

    def let_rival_propose(self, ballot):
        _, rival = ballot
        for slot in self.draw.sample(range(1, SLOTS + 1), 5):
            proposed = value(self.draw.randrange(4))
            for node in self.draw.sample(self.config.acceptors, 2):
                self.peers.get(node, self.candidate).ask(rival, Accept(ballot, slot, proposed, commit=0))
                self.votes[node][slot] = (ballot, proposed)
        self.candidate.ask(min(self.peers), Nack(self.proposer.leadership.ballot, ballot))

    def campaign(self, electors, deliveries):
        """Deliver messages in any order, some twice. Returns what the candidate sends when it leads, or None."""
        self.proposer.begin_phase_1()
        assert not self.candidate.node.take_outbox()  # the ballot is not durable yet
        self.ballot = self.proposer.leadership.ballot
        sent = self.candidate.sync()
        pages = []
        for _ in range(deliveries):
            for node in electors:
                for prepare in of_type(Prepare, sent, to=node):
                    pages += [(node, page) for page in of_type(Promise, self.peers[node].ask(2, prepare))]
            if not pages:
                self.candidate.now_ns += self.config.retransmit_ns
                sent = self.candidate.fire("retransmit")
                continue
            self.draw.shuffle(pages)
            source, page = pages[-1] if self.draw.random() < 0.1 else pages.pop()
            sent = self.candidate.ask(source, page)
            if of_type(Heartbeat, sent):
                return sent
        return None

    def fail_to_be_elected(self):
        """Too few acceptors answer. Then a rival takes over, and may make their pages outdated."""
        electors = self.draw.sample(sorted(self.peers), self.quorum - len(self.own) - 1)
        assert self.campaign(electors, deliveries=self.draw.randint(1, 10)) is None
        for node in self.peers:
            for other in self.other_ballots():
                assert not self.candidate.ask(node, Promise(other, start=1, last=True, floor=0, votes=()))
        _, higher = self.other_ballots()
        if self.draw.random() < 0.5:
            self.let_rival_propose(higher)
        self.proposer.election.step_down("its time is up")

    def other_ballots(self):
        round_, node = self.ballot
        return (round_ - 1, node), (round_ + 1, 0)

    def safe_values(self, electors):
        """Slot -> the value of the highest vote among the electors, or a no-op in a gap."""
        highest = {}
        for node in electors:
            for slot, vote in self.votes[node].items():
                highest[slot] = max(highest.get(slot, vote), vote, key=lambda one: one[0])
        return {slot: highest[slot][1] if slot in highest else NO_OP for slot in range(1, max(highest, default=0) + 1)}

    def is_unanimous(self, slot, electors):
        """Then the slot is already chosen, and need not be proposed again."""
        votes = {self.votes[node].get(slot) for node in electors}
        return len(votes) == 1 and None not in votes

    def reported_as_chosen(self, slots):
        """What the leader sends to a learner that asks for each slot, and the commit index that it announces."""
        reported = {}
        for slot in slots:
            for page in of_type(Learn, self.candidate.ask(self.config.learners[0], CatchUp(slot))):
                reported.update(enumerate(page.values, page.slot))
        return reported, of_type(Heartbeat, self.candidate.fire("heartbeat"))[0].commit


def check_votes_are_counted(election, proposed, skipped):
    voters = {slot: set(election.config.acceptors if slot in skipped else election.own) for slot in proposed}
    answers = [(node, Accepted(election.ballot, slot)) for node in election.peers for slot in proposed]
    election.draw.shuffle(answers)
    for number, (node, answer) in enumerate(answers):
        for other in election.other_ballots():
            election.candidate.ask(node, replace(answer, ballot=other))
        if number % 6 == 0:
            chosen = {slot: proposed[slot] for slot in proposed if len(voters[slot]) >= election.quorum}
            assert election.reported_as_chosen(proposed) == (chosen, end_of_prefix(chosen))
        for _ in range(2):
            election.candidate.ask(node, answer)
        voters[answer.slot].add(node)
    assert election.reported_as_chosen(proposed) == (proposed, len(proposed))


@pytest.mark.parametrize("first_seed", [0, 8, 16])
@pytest.mark.parametrize("adaptive", [False, True])
@pytest.mark.parametrize("role", ["proposer", "replica"])
def test_new_leader_chooses_only_safe_values(role, adaptive, first_seed):
    for seed in range(first_seed, first_seed + 8):
        election = Election(f"{seed} {adaptive}", role, adaptive)
        for _ in range(election.draw.randrange(3)):
            election.fail_to_be_elected()
        electors = election.draw.sample(sorted(election.peers), election.quorum - len(election.own))
        sent = election.campaign(electors, deliveries=400)

        safe = election.safe_values([*electors, *election.own])
        skipped = safe.keys() - {accept.slot for accept in of_type(Accept, sent)}
        assert all(election.is_unanimous(slot, [*electors, *election.own]) for slot in skipped)
        commit = end_of_prefix(skipped)
        accepts = [Accept(election.ballot, slot, safe[slot], commit) for slot in safe if slot not in skipped]
        for node in election.peers:
            assert of_type(Accept, sent, to=node) == accepts
        check_votes_are_counted(election, safe, skipped)

        sent = election.candidate.request(value(1000))
        assert set(of_type(Accept, sent)) == {Accept(election.ballot, len(safe) + 1, value(1000), commit=len(safe))}
