"""The acceptor: its promises and votes, and how it reports and recovers them."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from nemesis.plan import Cluster
from paxos_impl.messages import (
    NO_BALLOT,
    NO_OP,
    Accept,
    Accepted,
    Command,
    Heartbeat,
    Learn,
    Nack,
    PastVote,
    Prepare,
    Promise,
    Truncated,
    Vote,
)

X, Y = (Command(1, 1, 1, "write", "k", "x"),), (Command(2, 1, 1, "write", "k", "y"),)


@pytest.fixture
def cluster(hand_cluster: Any) -> Any:
    made = hand_cluster()
    made.start()
    return made


def answer(cluster: Any, message: Any, source: int = 0) -> Any:
    """The last reply of acceptor 2 to the message."""
    cluster.wire.clear()
    cluster.inject((source, 1, 2, message))
    return cluster.under_way(source=2)[-1].message


def test_a_promise_is_given_to_ballots_not_below_the_promised_one(cluster: Any) -> None:
    assert type(answer(cluster, Prepare((3, 0), 1))) is Promise
    assert type(answer(cluster, Prepare((3, 0), 1))) is Promise
    assert answer(cluster, Prepare((2, 1), 1), 1) == Nack((2, 1), (3, 0))
    assert type(answer(cluster, Prepare((3, 1), 1), 1)) is Promise


def test_accepting_raises_the_promise(cluster: Any) -> None:
    assert answer(cluster, Accept((3, 0), 1, X, 0)) == Accepted((3, 0), 1)
    assert answer(cluster, Accept((2, 1), 1, Y, 0), 1) == Nack((2, 1), (3, 0))
    assert answer(cluster, Prepare((2, 1), 1), 1) == Nack((2, 1), (3, 0))
    assert cluster.agent(2).acceptor.votes == {1: ((3, 0), X)}


def test_an_accept_below_the_promise_is_refused(cluster: Any) -> None:
    answer(cluster, Prepare((3, 0), 1))
    assert answer(cluster, Accept((2, 1), 1, Y, 0), 1) == Nack((2, 1), (3, 0))
    assert cluster.agent(2).acceptor.votes == {}


def test_a_promise_reports_the_last_vote_of_every_slot_asked_for(cluster: Any) -> None:
    answer(cluster, Accept((1, 0), 1, X, 0))
    answer(cluster, Accept((1, 0), 3, X, 0))
    answer(cluster, Accept((2, 1), 3, Y, 0), 1)
    promise = answer(cluster, Prepare((5, 0), 2))
    assert promise == Promise((5, 0), 2, True, 0, (PastVote(3, (2, 1), Y, False),))


def test_promise_reports_a_chosen_value_even_if_the_acceptor_never_voted_for_it(cluster: Any) -> None:
    cluster.inject((1, 1, 2, Learn(1, (X,), 1)))
    assert answer(cluster, Prepare((5, 0), 1)).votes == (PastVote(1, NO_BALLOT, X, True),)


def test_a_higher_prepare_does_not_reset_votes(cluster: Any) -> None:
    answer(cluster, Accept((1, 0), 1, X, 0))
    answer(cluster, Prepare((5, 0), 1))
    assert answer(cluster, Prepare((6, 1), 1), 1).votes == (PastVote(1, (1, 0), X, False),)


def test_a_no_op_is_a_vote_like_any_other(cluster: Any) -> None:
    answer(cluster, Accept((1, 0), 1, NO_OP, 0))
    assert answer(cluster, Prepare((5, 0), 1)).votes == (PastVote(1, (1, 0), NO_OP, False),)


@pytest.mark.parametrize("death", ["killed", "lost", "torn", "garbled", "scattered", "kept"])
def test_promises_and_votes_survive_a_restart(cluster: Any, death: str) -> None:
    answer(cluster, Accept((1, 0), 1, X, 0))
    answer(cluster, Accept((3, 1), 2, Y, 0), 1)
    answer(cluster, Prepare((7, 0), 1))
    if death == "killed":
        cluster.kill(2)
    else:
        cluster.power_cut(2, mode=death)
    cluster.start(2)
    acceptor = cluster.agent(2).acceptor
    assert acceptor.promised == (7, 0)
    assert acceptor.votes == {1: ((1, 0), X), 2: ((3, 1), Y)}


def test_promise_is_recovered_from_votes_alone(cluster: Any) -> None:
    answer(cluster, Accept((4, 1), 1, X, 0), 1)
    cluster.power_cut(2)
    cluster.start(2)
    assert cluster.agent(2).acceptor.promised == (4, 1)


def test_votes_and_promise_survive_compaction(hand_cluster: Any, client: int) -> None:
    cluster = hand_cluster(snapshot_every=2, keep_slots=0)
    cluster.start()
    cluster.inject((0, 1, 2, Accept((1, 0), 9, X, 0)))
    cluster.inject((1, 1, 2, Prepare((6, 1), 1)))
    cluster.inject((0, 1, 2, Learn(1, (NO_OP, NO_OP), 2)))
    assert cluster.node(2).log.checkpoint.slot == 2
    cluster.power_cut(2)
    cluster.start(2)
    acceptor = cluster.agent(2).acceptor
    assert (acceptor.promised, acceptor.votes, acceptor.floor) == ((6, 1), {9: ((1, 0), X)}, 2)


def test_acceptor_never_votes_in_a_compacted_slot(hand_cluster: Any) -> None:
    cluster = hand_cluster(snapshot_every=2, keep_slots=0)
    cluster.start()
    cluster.inject((0, 1, 2, Learn(1, (NO_OP, NO_OP), 2)))
    assert answer(cluster, Accept((8, 0), 2, X, 0)) == Truncated((8, 0), 2)
    assert answer(cluster, Prepare((8, 0), 1)) == Promise((8, 0), 1, True, 2, ())


class TestClassic:
    """An acceptor without a cluster."""

    @pytest.fixture
    def cluster(self, hand_cluster: Any) -> Any:
        made = hand_cluster(Cluster("classic", proposers=2, acceptors=3, learners=2), snapshot_every=4)
        made.start()
        return made

    def test_votes_go_to_the_proposer_and_to_every_learner(self, cluster: Any) -> None:
        cluster.inject((0, 1, 2, Accept((1, 0), 1, X, 0)))
        told = [(packet.target, packet.message) for packet in cluster.under_way(source=2)]
        assert told == [(0, Accepted((1, 0), 1)), (5, Vote((1, 0), 1, X)), (6, Vote((1, 0), 1, X))]

    def test_compaction_drops_stable_slots_and_preserves_later_votes(self, cluster: Any) -> None:
        for slot in range(1, 7):
            cluster.inject((0, 1, 2, Accept((1, 0), slot, X, 0)))
        cluster.inject((0, 1, 2, Heartbeat((1, 0), 1, 6, 3)))
        assert cluster.agent(2).floor == 0
        cluster.inject((0, 1, 2, Heartbeat((1, 0), 2, 6, 4)))
        assert cluster.agent(2).floor == 4
        cluster.power_cut(2)
        cluster.start(2)
        acceptor = cluster.agent(2)
        assert (acceptor.floor, acceptor.promised) == (4, (1, 0))
        assert acceptor.votes == {5: ((1, 0), X), 6: ((1, 0), X)}
        assert "log-00000000" not in cluster.disks[2].names()


ballots = st.tuples(st.integers(0, 4), st.integers(0, 1))
events = st.one_of(
    st.tuples(st.just("prepare"), ballots, st.integers(1, 3)),
    st.tuples(st.just("accept"), ballots, st.integers(1, 3)),
    st.sampled_from([("killed",), ("lost",), ("torn",), ("garbled",), ("scattered",), ("kept",)]),
    st.just(("sync",)),
)


@pytest.mark.slow
@settings(
    max_examples=150, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow]
)
@given(steps=st.lists(events, max_size=25))
def test_promises_and_votes_survive_all_restarts(hand_cluster: Any, steps: list[Any]) -> None:
    """Only sent messages bind an acceptor. A model of the promises and votes that it has sent is checked after every step."""
    cluster = hand_cluster()
    cluster.start(2)
    promised: Any = NO_BALLOT
    said: dict[int, Any] = {}
    for step in steps:
        if step[0] in ("prepare", "accept"):
            kind, ballot, slot = step
            value = (Command(ballot[0], ballot[1], slot, "write", "k"),)
            message = Prepare(ballot, slot) if kind == "prepare" else Accept(ballot, slot, value, 0)
            cluster.inject((ballot[1], 1, 2, message), sync=False)
        elif step[0] == "sync":
            cluster.sync(2)
        else:
            if step[0] == "killed":
                cluster.kill(2)
            else:
                cluster.power_cut(2, mode=step[0])
            cluster.start(2)
        for packet in cluster.lose(source=2):
            told = packet.message
            if isinstance(told, Promise):
                assert told.ballot >= promised
                promised = told.ballot
                votes = {vote.slot: vote.ballot for vote in told.votes}
                for slot, ballot in said.items():
                    assert slot < told.start or votes[slot] >= ballot
            elif isinstance(told, Accepted):
                assert told.ballot >= promised
                promised = told.ballot
                assert told.ballot >= said.get(told.slot, NO_BALLOT)
                said[told.slot] = told.ballot
    assert not cluster.violations


@pytest.mark.parametrize("dead", [False, True])
def test_log_is_compacted_although_one_learner_is_dead(hand_cluster: Any, client: int, dead: bool) -> None:
    """Regression: no log was compacted while one of two learners was down. That learner recovers from the other's snapshot."""
    cluster = hand_cluster(
        Cluster("classic", proposers=2, acceptors=3, learners=2),
        snapshot_every=10,
        keep_slots=0,
        heartbeat_ns=20_000_000,
    )
    cluster.start()
    cluster.elect(0)
    session = cluster.open(0, client)
    if dead:
        cluster.kill(6)
    for seq in range(1, 40):
        cluster.request(0, Command(client, seq, session, "write", "k", str(seq)))
        cluster.quiet()
    cluster.pass_time(500_000_000)
    assert (cluster.agent(2).floor == 0) is dead, "a learner that is away for a short time holds up the cut"
    cluster.pass_time(1_000_000_000)
    assert cluster.agent(2).floor == 40
    if dead:
        cluster.start(6)
        cluster.pass_time(500_000_000)
    assert cluster.agent(6).applier.applied == 40
    assert cluster.violations == []
