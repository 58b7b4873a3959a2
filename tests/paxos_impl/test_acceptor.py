"""The acceptor: its promises and votes, and how it reports and recovers them."""

from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from nemesis.plan import Cluster
from paxos_impl.messages import (
    NO_BALLOT,
    NO_OP,
    Accepted,
    AnyMessage,
    Ballot,
    Command,
    Nack,
    PastVote,
    Promise,
    Truncated,
    Value,
    Vote,
)
from tests.paxos_impl.acceptor_steps import WAYS_TO_CRASH, AcceptorSteps, ballot
from tests.paxos_impl.conftest import HandCluster

X = (Command(1, 1, 1, "write", "k", "x"),)
Y = (Command(2, 1, 1, "write", "k", "y"),)
LOW = ballot(round=1, node=0)
MIDDLE = ballot(round=2, node=1)
HIGH = ballot(round=3, node=0)
HIGHEST = ballot(round=4, node=1)
SEPARATE_ROLES = Cluster("classic", proposers=2, acceptors=3, learners=2)
FIRST_SEGMENT = "log-00000000"
PROPOSER = 0
LEARNERS = (5, 6)
"""With separate roles."""


def voted(*, slot: int, ballot: Ballot, value: Value) -> PastVote:
    return PastVote(slot, ballot, value, chosen=False)


def promise(ballot: Ballot, *votes: PastVote, from_slot: int = 1, compacted_to: int = 0) -> Promise:
    """A complete promise in one page."""
    return Promise(ballot, start=from_slot, last=True, floor=compacted_to, votes=votes)


@pytest.fixture
def acceptor() -> AcceptorSteps:
    return AcceptorSteps(HandCluster())


class TestPrepare:
    def test_higher_ballot_is_promised(self, acceptor: AcceptorSteps) -> None:
        acceptor.prepare(LOW)
        assert acceptor.prepare(HIGH) == promise(HIGH)

    def test_lower_ballot_is_refused(self, acceptor: AcceptorSteps) -> None:
        acceptor.prepare(HIGH)
        assert acceptor.prepare(MIDDLE) == Nack(MIDDLE, promised=HIGH)

    def test_repeated_prepare_is_answered_again(self, acceptor: AcceptorSteps) -> None:
        acceptor.prepare(HIGH)
        assert acceptor.prepare(HIGH) == promise(HIGH)

    def test_node_breaks_the_tie_within_a_round(self, acceptor: AcceptorSteps) -> None:
        loser = ballot(round=3, node=0)
        winner = ballot(round=3, node=1)
        acceptor.prepare(loser)
        assert acceptor.prepare(winner) == promise(winner)
        assert acceptor.prepare(loser) == Nack(loser, promised=winner)

    def test_promise_reports_the_last_vote_in_each_slot_asked_for(self, acceptor: AcceptorSteps) -> None:
        acceptor.accept(LOW, slot=1, value=X)
        acceptor.accept(LOW, slot=2, value=X)
        acceptor.accept(LOW, slot=4, value=X)
        acceptor.accept(MIDDLE, slot=4, value=Y)
        votes = [voted(slot=2, ballot=LOW, value=X), voted(slot=4, ballot=MIDDLE, value=Y)]
        assert acceptor.prepare(HIGH, from_slot=2) == promise(HIGH, *votes, from_slot=2)

    def test_promise_reports_a_chosen_value_that_the_acceptor_never_voted_for(self, acceptor: AcceptorSteps) -> None:
        acceptor.learn(X)
        assert acceptor.prepare(HIGH) == promise(HIGH, PastVote(slot=1, ballot=NO_BALLOT, value=X, chosen=True))

    def test_promise_reports_a_vote_for_a_no_op(self, acceptor: AcceptorSteps) -> None:
        acceptor.accept(LOW, slot=1, value=NO_OP)
        assert acceptor.prepare(HIGH) == promise(HIGH, voted(slot=1, ballot=LOW, value=NO_OP))

    def test_new_promise_keeps_the_votes(self, acceptor: AcceptorSteps) -> None:
        acceptor.accept(LOW, slot=1, value=X)
        acceptor.prepare(MIDDLE)
        assert acceptor.prepare(HIGH) == promise(HIGH, voted(slot=1, ballot=LOW, value=X))


class TestAccept:
    def test_promised_ballot_is_accepted(self, acceptor: AcceptorSteps) -> None:
        acceptor.prepare(HIGH)
        assert acceptor.accept(HIGH, slot=1, value=X) == Accepted(HIGH, slot=1)

    def test_lower_ballot_is_refused_and_leaves_no_vote(self, acceptor: AcceptorSteps) -> None:
        acceptor.prepare(HIGH)
        assert acceptor.accept(MIDDLE, slot=1, value=Y) == Nack(MIDDLE, promised=HIGH)
        assert acceptor.prepare(HIGHEST) == promise(HIGHEST)

    def test_accepting_raises_the_promise(self, acceptor: AcceptorSteps) -> None:
        assert acceptor.accept(HIGH, slot=1, value=X) == Accepted(HIGH, slot=1)
        assert acceptor.accept(MIDDLE, slot=1, value=Y) == Nack(MIDDLE, promised=HIGH)
        assert acceptor.prepare(MIDDLE) == Nack(MIDDLE, promised=HIGH)
        assert acceptor.prepare(HIGHEST) == promise(HIGHEST, voted(slot=1, ballot=HIGH, value=X))

    def test_same_value_at_a_higher_ballot_is_a_new_vote(self, acceptor: AcceptorSteps) -> None:
        acceptor.accept(LOW, slot=1, value=X)
        acceptor.accept(MIDDLE, slot=1, value=X)
        assert acceptor.prepare(HIGH) == promise(HIGH, voted(slot=1, ballot=MIDDLE, value=X))

    def test_separate_acceptor_sends_its_vote_to_the_proposer_and_every_learner(self) -> None:
        acceptor = AcceptorSteps(HandCluster(SEPARATE_ROLES))
        acceptor.accept(LOW, slot=1, value=X)
        to_learners = [(learner, Vote(LOW, slot=1, value=X)) for learner in LEARNERS]
        assert acceptor.take_sent() == [(PROPOSER, Accepted(LOW, slot=1)), *to_learners]


class TestRestart:
    @pytest.mark.parametrize("how", WAYS_TO_CRASH)
    def test_promise_and_votes_survive(self, acceptor: AcceptorSteps, how: str) -> None:
        acceptor.accept(LOW, slot=1, value=X)
        acceptor.accept(MIDDLE, slot=2, value=Y)
        acceptor.prepare(HIGH)
        acceptor.crash_and_restart(how)
        assert acceptor.prepare(MIDDLE) == Nack(MIDDLE, promised=HIGH)
        votes = [voted(slot=1, ballot=LOW, value=X), voted(slot=2, ballot=MIDDLE, value=Y)]
        assert acceptor.prepare(HIGHEST) == promise(HIGHEST, *votes)

    def test_promise_is_recovered_from_a_vote_alone(self, acceptor: AcceptorSteps) -> None:
        acceptor.accept(HIGH, slot=1, value=X)
        acceptor.crash_and_restart()
        assert acceptor.prepare(MIDDLE) == Nack(MIDDLE, promised=HIGH)


class TestCompaction:
    def test_promise_and_later_votes_survive_compaction_and_restart(self) -> None:
        acceptor = AcceptorSteps(HandCluster(snapshot_every=2, keep_slots=0))
        acceptor.accept(LOW, slot=9, value=X)
        acceptor.prepare(HIGH)
        acceptor.learn(NO_OP, NO_OP)
        assert FIRST_SEGMENT not in acceptor.files()
        acceptor.crash_and_restart()
        assert acceptor.prepare(MIDDLE) == Nack(MIDDLE, promised=HIGH)
        assert acceptor.prepare(HIGHEST) == promise(HIGHEST, voted(slot=9, ballot=LOW, value=X), compacted_to=2)

    def test_no_vote_is_cast_in_a_compacted_slot(self) -> None:
        acceptor = AcceptorSteps(HandCluster(snapshot_every=2, keep_slots=0))
        acceptor.learn(NO_OP, NO_OP)
        assert acceptor.accept(HIGH, slot=2, value=X) == Truncated(HIGH, floor=2)
        assert acceptor.prepare(HIGH) == promise(HIGH, compacted_to=2)

    def test_separate_acceptor_compacts_only_once_enough_slots_are_stable(self) -> None:
        acceptor = AcceptorSteps(HandCluster(SEPARATE_ROLES, snapshot_every=4))
        for slot in range(1, 7):
            acceptor.accept(LOW, slot=slot, value=X)
        acceptor.heartbeat(LOW, beat=1, commit=6, stable=3)
        assert acceptor.prepare(LOW).floor == 0
        assert FIRST_SEGMENT in acceptor.files()

        acceptor.heartbeat(LOW, beat=2, commit=6, stable=4)
        assert FIRST_SEGMENT not in acceptor.files()
        acceptor.crash_and_restart()
        below_low = ballot(round=0, node=1)
        assert acceptor.prepare(below_low) == Nack(below_low, promised=LOW)
        later_votes = [voted(slot=slot, ballot=LOW, value=X) for slot in (5, 6)]
        assert acceptor.prepare(HIGH) == promise(HIGH, *later_votes, compacted_to=4)


class Commitments:
    """What an acceptor has bound itself to by the messages that it has sent."""

    def __init__(self) -> None:
        self.promised = NO_BALLOT
        self.votes: dict[int, Ballot] = {}

    def check_and_add(self, message: AnyMessage) -> None:
        if not isinstance(message, Promise | Accepted):
            return
        assert message.ballot >= self.promised
        self.promised = message.ballot
        if isinstance(message, Accepted):
            self.votes[message.slot] = message.ballot
            return
        reported = {vote.slot: vote.ballot for vote in message.votes}
        for slot, voted_ballot in self.votes.items():
            if slot >= message.start:
                assert reported[slot] >= voted_ballot


def accept_the_ballots_value(acceptor: AcceptorSteps, ballot: Ballot, slot: int) -> None:
    """A proposer has one value for each ballot and slot."""
    round_, node = ballot
    acceptor.accept(ballot, slot=slot, value=(Command(round_, node, slot, "write", "k"),))


BALLOTS = st.builds(ballot, round=st.integers(0, 4), node=st.integers(0, 1))
SLOTS = st.integers(1, 3)
STEPS = st.one_of(
    st.tuples(st.just(AcceptorSteps.prepare), st.fixed_dictionaries({"ballot": BALLOTS, "from_slot": SLOTS})),
    st.tuples(st.just(accept_the_ballots_value), st.fixed_dictionaries({"ballot": BALLOTS, "slot": SLOTS})),
    st.tuples(st.just(AcceptorSteps.crash_and_restart), st.fixed_dictionaries({"how": st.sampled_from(WAYS_TO_CRASH)})),
    st.just((AcceptorSteps.sync, {})),
)


@pytest.mark.slow
@settings(max_examples=150, deadline=None, suppress_health_check=[HealthCheck.too_slow])
@given(steps=st.lists(STEPS, max_size=25))
def test_sent_promises_and_votes_are_kept_across_crashes_at_any_step(steps: list[Any]) -> None:
    acceptor = AcceptorSteps(HandCluster(), syncs=False)
    commitments = Commitments()
    for step, arguments in steps:
        step(acceptor, **arguments)
        for _, message in acceptor.take_sent():
            commitments.check_and_add(message)
    assert not acceptor.cluster.violations


@pytest.mark.parametrize("dead", [False, True])
def test_log_is_compacted_although_one_learner_is_dead(client: int, dead: bool) -> None:
    """Regression: no log was compacted while one of two learners was down. That learner recovers from the other's snapshot."""
    cluster = HandCluster(
        SEPARATE_ROLES,
        snapshot_every=10,
        keep_slots=0,
        heartbeat_ns=20_000_000,
    )
    acceptor = cluster.configs[0].acceptors[0]
    learner = LEARNERS[-1]
    cluster.start()
    cluster.elect(PROPOSER)
    session = cluster.open(PROPOSER, client)
    if dead:
        cluster.kill(learner)
    for seq in range(1, 40):
        cluster.request(PROPOSER, Command(client, seq, session, "write", "k", str(seq)))
        cluster.quiet()
    cluster.pass_time(500_000_000)
    assert (cluster.agent(acceptor).floor == 0) is dead, "a learner that is away for a short time holds up the cut"
    cluster.pass_time(1_000_000_000)
    assert cluster.agent(acceptor).floor == 40
    if dead:
        cluster.start(learner)
        cluster.pass_time(500_000_000)
    assert cluster.agent(learner).applier.applied == 40
    assert cluster.violations == []
