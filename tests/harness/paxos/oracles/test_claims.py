"""Each kind of message, with a claim that is just true and one that is just false."""

from dataclasses import replace

import pytest

from harness.paxos.backends.simulated.simulation import simulate
from harness.paxos.oracles.all_oracles import OnlineOracles
from harness.paxos.strategies import message_orders
from nemesis.strategies import generate
from paxos_impl import messages as m
from paxos_impl.parts import CORRECT
from paxos_impl.proposer import Proposer
from tests.paxos_impl.agreement.one_node import value

OLD, NEW, UNUSED = (1, 1), (2, 0), (3, 2)
LOST, CHOSEN, OPEN = value(1), value(2), value(3)


def rules_broken_by(message):
    """Node 1 led with ``LOST`` in slot 1. Node 0 then got ``CHOSEN`` chosen there, and proposed ``OPEN`` in slot 2."""
    oracles = OnlineOracles(frozenset(range(3)), 2, learners=range(3))
    for agent, *event in (
        (1, "propose", OLD, 1, LOST),
        (1, "step_down", OLD),
        (0, "propose", NEW, 1, CHOSEN),
        (0, "propose", NEW, 2, OPEN),
        (0, "accepted", NEW, 1, CHOSEN),
        (1, "accepted", NEW, 1, CHOSEN),
        (1, "chosen", NEW, 1, CHOSEN),
        (1, "applied", None, 1, CHOSEN),
    ):
        oracles.observe(agent, 1, 0, *event)
    oracles.violations.clear()  # this history leaves out phase 1
    oracles.claims.check(0, 0, m.Heartbeat(NEW, 1, 1, 0))
    oracles.claims.check(1, 0, message)
    return [violation.rule for violation in oracles.violations]


def promise(*vote):
    return m.Promise(UNUSED, 1, True, 0, (m.PastVote(*vote),))


@pytest.mark.parametrize(
    ("rule", "true", "false"),
    [
        ("not-chosen", m.Accept(NEW, 2, OPEN, 1), m.Accept(NEW, 2, OPEN, 2)),
        ("not-chosen", m.Pace(NEW, 2, 1, 0, 0), m.Pace(NEW, 2, 2, 0, 0)),
        ("not-chosen", m.Learn(1, (CHOSEN,), 1), m.Learn(1, (CHOSEN,), 2)),
        ("not-chosen", m.Truncated(NEW, 1), m.Truncated(NEW, 2)),
        ("not-chosen", m.SnapshotPage(1, 0, 1, b""), m.SnapshotPage(2, 0, 1, b"")),
        ("other-value-chosen", m.Heartbeat(OLD, 1, 0, 0), m.Heartbeat(OLD, 1, 1, 0)),
        ("other-value-chosen", m.Accept(OLD, 1, LOST, 0), m.Accept(OLD, 1, LOST, 1)),
        ("wrong-value", m.Accept(NEW, 2, OPEN, 0), m.Accept(NEW, 2, LOST, 0)),
        ("wrong-value", m.Vote(OLD, 1, LOST), m.Vote(NEW, 1, LOST)),
        ("wrong-value", m.Learn(1, (CHOSEN,), 1), m.Learn(1, (CHOSEN, OPEN), 1)),
        ("wrong-value", promise(1, OLD, LOST, False), promise(1, OLD, CHOSEN, False)),
        ("wrong-value", promise(1, m.NO_BALLOT, CHOSEN, True), promise(1, m.NO_BALLOT, LOST, True)),
        ("not-reached", m.Applied(1), m.Applied(2)),
        ("not-reached", m.PreVote(UNUSED, 1), m.PreVote(UNUSED, 2)),
        ("not-reached", m.LocalValue(0, 1, None, 1), m.LocalValue(0, 1, None, 2)),
        ("not-reached", m.HeartbeatReply(NEW, 1, 1, 0), m.HeartbeatReply(NEW, 1, 2, 0)),
        ("no-such-heartbeat", m.HeartbeatReply(NEW, m.NO_BEAT, 1, 0), m.HeartbeatReply(NEW, 2, 1, 0)),
        ("not-promised", m.Nack(NEW, NEW), m.Nack(UNUSED, NEW)),
        ("not-promised", m.Nack(OLD, NEW), m.Nack(OLD, UNUSED)),
        ("not-promised", m.PreVoteReply(UNUSED, True, OLD), m.PreVoteReply(UNUSED, True, UNUSED)),
        ("not-resigned", m.Resign(OLD), m.Resign(NEW)),
    ],
)
def test_only_the_false_claim_is_a_violation(rule, true, false):
    assert rules_broken_by(true) == []
    assert rules_broken_by(false) == [f"claim/{rule}"]


class _AnnouncesWhatItHasLearned(Proposer):
    def pump(self):
        self.slots.commit = max(self.slots.commit, self.local.learned() or 0)
        super().pump()


@pytest.mark.slow
def test_search_finds_a_deposed_leader_that_announces_what_it_has_learned(monkeypatch):
    monkeypatch.setattr(message_orders, "DEPOSED_SHARE", 1.0)
    parts = replace(CORRECT, proposer=_AnnouncesWhatItHasLearned)
    runs = (simulate(generate("message-orders", seed), parts=parts) for seed in range(60))
    failed = next(run for run in runs if run.violations)
    assert failed.violations[0].rule == "claim/other-value-chosen"
    assert simulate(failed.plan).violations == []
