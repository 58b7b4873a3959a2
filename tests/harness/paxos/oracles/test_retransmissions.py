"""When a leader must resend an Accept that was not answered. Times are in retransmission intervals."""

import pytest

from tests.harness.checkers.conftest import Trace, X, Y

INTERVAL_NS = 1000
DEADLINE = 3
"""The oracle begins to watch a slot after this long, and then expects a resend within as long again."""
LONG = 20
NOT_REPEATED = {"proposal/not-repeated"}


class Leader:
    """Has proposed in slot 1, and received no vote. By default it is replica 0 of three."""

    def __init__(self, agent=0, voters=3, learners=(0, 1, 2), **options):
        self.agent = agent
        self.peers = [voter for voter in range(voters) if voter != agent]
        self.beat = 0
        self.trace = Trace(voters=voters, learners=learners, retransmit_ns=INTERVAL_NS, **options)
        for started in {agent, *self.peers, *learners}:
            self.trace(started, "started", extra={"role": "any", "commit": 0})
        self.wins_election(round_=1)
        self.trace.propose(self.ballot, 1, X)

    @property
    def broken_rules(self):
        return set(self.trace.rules)

    def wins_election(self, round_):
        self.ballot = (round_, self.agent)
        voters = list(range(self.trace.voters))
        self.trace.prepare(self.ballot, slot=1)
        for voter in voters:
            self.trace(voter, "promised", self.ballot)
            self.trace(voter, "sync_begun")
            self.trace(voter, "sync_ended")
        next_page = None
        for peer in self.peers:
            self.trace(self.agent, "heard_promise", self.ballot, slot=1, extra=(peer, next_page))
        self.trace(self.agent, "leader", self.ballot, slot=1, extra=voters)

    def waits(self, intervals, commit=0, is_delayed=False, answered_by=()):
        """Sends a heartbeat at the end of each interval, which is when the oracle checks."""
        stable_slot = 0
        reachable = None if is_delayed else self.peers
        for _ in range(intervals):
            self.beat += 1
            self.trace.time = self.beat * INTERVAL_NS
            self.trace(self.agent, "told_heartbeat", self.ballot, commit, self.beat, [stable_slot, reachable])
            for peer in answered_by:
                self.trace(self.agent, "heard_confirmation", self.ballot, value=self.beat, extra=peer)

    def resends(self, to, slot=1):
        commit = 0
        for peer in to:
            self.trace(self.agent, "told_accept", self.ballot, slot, extra=(peer, commit))

    def keeps_resending(self, every, to=(1, 2), slot=1, answered_by=()):
        for _ in range(LONG):
            self.waits(every, answered_by=answered_by)
            self.resends(to, slot)

    def receives_votes(self, voters):
        for voter in voters:
            self.trace(self.agent, "heard_vote", self.ballot, slot=1, extra=voter)


@pytest.mark.parametrize("roles", [{}, {"agent": 4, "learners": (5, 6)}], ids=["replica", "separate proposer"])
def test_leader_that_never_resends_is_blamed_after_two_deadlines(roles):
    leader = Leader(**roles)
    leader.waits(2 * DEADLINE)
    assert not leader.broken_rules
    leader.waits(2)
    assert leader.broken_rules == NOT_REPEATED


@pytest.mark.parametrize(
    ("sync", "every", "rules"),
    [(0, DEADLINE, set()), (0, DEADLINE + 1, NOT_REPEATED), (4, DEADLINE + 4, set()), (4, DEADLINE + 5, NOT_REPEATED)],
)
def test_resends_may_be_a_deadline_and_a_blocking_sync_apart(sync, every, rules):
    leader = Leader(blocked_ns=sync * INTERVAL_NS)
    leader.keeps_resending(every)
    assert leader.broken_rules == rules


def test_leader_must_not_leave_out_a_silent_acceptor():
    leader = Leader()
    leader.keeps_resending(every=1, to=[1])
    assert leader.broken_rules == NOT_REPEATED
    assert "to agent 2 for slot" in leader.trace.oracles.violations[0].sentence


def test_leader_may_leave_out_an_acceptor_that_has_voted():
    leader = Leader()
    leader.receives_votes([2])
    leader.keeps_resending(every=1, to=[1])
    assert not leader.broken_rules


@pytest.mark.parametrize(("every", "turns"), [(2, [1, 2]), (1, [1, 1, 1, 1, 2])])
def test_leader_may_resend_to_one_acceptor_at_a_time(every, turns):
    leader = Leader()
    for acceptor in turns * LONG:
        leader.waits(every)
        leader.resends(to=[acceptor])
    assert not leader.broken_rules


def test_resending_a_later_slot_does_not_count():
    leader = Leader()
    leader.trace.propose(leader.ballot, 2, Y)
    leader.keeps_resending(every=1, slot=2)
    assert leader.broken_rules == NOT_REPEATED


@pytest.mark.parametrize(("voters", "rules"), [([1], NOT_REPEATED), ([1, 2], set())])
def test_leader_must_resend_until_it_has_the_votes_of_a_quorum(voters, rules):
    leader = Leader()
    leader.receives_votes(voters)
    leader.waits(LONG)
    assert leader.broken_rules == rules


def test_leader_that_lacks_only_its_own_vote_need_not_resend():
    leader = Leader(voters=2, learners=(0, 1))
    leader.receives_votes([1])
    leader.waits(LONG)
    assert not leader.broken_rules


def test_committed_slot_need_not_be_resent():
    leader = Leader()
    leader.trace.vote(leader.ballot, 1, X, *leader.peers)
    leader.waits(LONG, commit=1)
    assert not leader.broken_rules


def test_time_in_which_a_fault_delays_the_leader_does_not_count():
    leader = Leader()
    leader.waits(LONG, is_delayed=True)
    leader.waits(DEADLINE)
    assert not leader.broken_rules
    leader.waits(2)
    assert leader.broken_rules == NOT_REPEATED


@pytest.mark.parametrize("event", ["step_down", "started"])
def test_former_leader_need_not_resend(event):
    leader = Leader()
    leader.waits(2 * DEADLINE)
    leader.trace(leader.agent, event, leader.ballot)
    leader.waits(LONG)
    assert not leader.broken_rules


def test_proposal_of_an_earlier_ballot_need_not_be_resent():
    leader = Leader()
    leader.waits(2 * DEADLINE)
    leader.wins_election(round_=2)
    leader.waits(LONG)
    assert not leader.broken_rules


@pytest.mark.parametrize(
    ("answered_by", "resent_to", "rules"), [([], [], set()), ([1], [], NOT_REPEATED), ([1], [1], set())]
)
def test_adaptive_leader_must_resend_only_to_an_acceptor_that_answers_later_heartbeats(answered_by, resent_to, rules):
    leader = Leader(adaptive=True)
    leader.keeps_resending(every=2, to=resent_to, answered_by=answered_by)
    assert leader.broken_rules == rules


def test_oracle_asks_to_see_accepts_only_once_a_slot_is_overdue():
    leader = Leader()
    leader.waits(DEADLINE)
    assert "told_accept" not in leader.trace.oracles.wanted
    leader.waits(1)
    assert "told_accept" in leader.trace.oracles.wanted
