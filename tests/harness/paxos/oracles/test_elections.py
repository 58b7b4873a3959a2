"""Who may become candidate, who may grant a pre-vote, and who waits too long."""

from typing import Any

import pytest

from harness.paxos.oracles.electorate import Term
from tests.harness.checkers.conftest import Trace, X

ALL = (0, 1, 2)
TIMEOUT = 10
"""In the time of these traces, which is the number of the event."""


@pytest.fixture
def trace() -> Trace:
    trace = Trace(learners=ALL, election_timeout_ns=TIMEOUT)
    for agent in ALL:
        trace(agent, "started", None, 0, None, {"role": "replica", "commit": 0})
    return trace


def poll(trace: Trace, ballot: tuple[int, int], heard_ns: int | None = None) -> None:
    trace(ballot[1], "told_pre_vote", ballot, 0, None, heard_ns)


def grant(trace: Trace, voter: int, ballot: tuple[int, int], led_by: Any = None) -> None:
    trace(voter, "told_grant", ballot, 0, None, led_by)


def test_phase_1_after_a_granted_pre_vote_passes(trace: Trace) -> None:
    poll(trace, (1, 0))
    grant(trace, 1, (1, 0))
    trace(0, "prepare", (1, 0), 1)
    assert trace.rules == []


def test_phase_1_with_a_higher_ballot_than_the_pre_vote_is_legal(trace: Trace) -> None:
    poll(trace, (1, 0))
    grant(trace, 1, (1, 0))
    trace(0, "prepare", (7, 0), 1)
    assert trace.rules == []


def test_phase_1_without_pre_vote_is_a_violation(trace: Trace) -> None:
    trace(0, "prepare", (1, 0), 1)
    assert trace.rules == ["election/no-pre-vote"]


def test_stale_or_duplicate_grants_do_not_count() -> None:
    trace = Trace(voters=5, learners=(0, 1, 2, 3, 4), election_timeout_ns=TIMEOUT)
    poll(trace, (1, 0))
    grant(trace, 1, (1, 0))
    grant(trace, 1, (1, 0))
    trace(0, "prepare", (1, 0), 1)
    assert trace.rules == ["election/no-pre-vote"]
    poll(trace, (2, 0))
    grant(trace, 2, (2, 0))
    grant(trace, 3, (1, 0))
    trace(0, "prepare", (2, 0), 1)
    assert trace.rules == ["election/no-pre-vote"] * 2
    grant(trace, 3, (2, 0))
    trace(0, "prepare", (2, 0), 1)
    assert len(trace.rules) == 2


def test_single_voter_needs_no_grant() -> None:
    trace = Trace(voters=1, learners=(0,), election_timeout_ns=TIMEOUT)
    trace(0, "prepare", (1, 0), 1)
    assert trace.rules == []


def test_granting_a_pre_vote_while_the_leader_is_alive_is_a_violation(trace: Trace) -> None:
    trace.time = 100
    grant(trace, 1, (2, 0), ((1, 2), 101 - TIMEOUT))
    grant(trace, 1, (2, 0), ((1, 2), 102 - TIMEOUT // 2))
    assert trace.rules == []
    grant(trace, 1, (2, 0), ((1, 2), 103 - TIMEOUT + 1))
    assert trace.rules == ["election/granted-too-soon"]


def test_deposed_leader_does_not_block_grants(trace: Trace) -> None:
    trace(1, "promised", (2, 0))
    trace.time = 100
    grant(trace, 1, (3, 0), ((1, 2), 101 - TIMEOUT + 1))
    assert trace.rules == []


def test_agent_without_a_leader_must_campaign_in_time(trace: Trace) -> None:
    trace.time = 10 * TIMEOUT
    poll(trace, (1, 0), heard_ns=-1)
    assert trace.rules == []
    trace.time += 10 * TIMEOUT
    poll(trace, (2, 0), heard_ns=-1)
    assert trace.rules == ["election/idle"]


@pytest.mark.parametrize("kind", ["prepare", "step_down", "leader"])
def test_campaigning_or_leading_resets_the_idle_time(trace: Trace, kind: str) -> None:
    poll(trace, (1, 1))
    grant(trace, 0, (1, 1))
    poll(trace, (1, 0))
    grant(trace, 1, (1, 0))
    trace.time += 8 * TIMEOUT
    trace(0, "prepare", (1, 0), 1)
    trace(1, "promised", (1, 0))
    trace(0, "promised", (1, 0))
    trace.time += 8 * TIMEOUT
    trace(0, kind, (1, 0), 1)
    trace.time += 8 * TIMEOUT
    poll(trace, (2, 0), heard_ns=-1)
    assert trace.rules == []


def test_idle_timer_is_reset_by_a_leader_message_or_a_pause(trace: Trace) -> None:
    trace.time = 30 * TIMEOUT
    poll(trace, (1, 0), heard_ns=25 * TIMEOUT)
    trace.time = 60 * TIMEOUT
    poll(trace, (2, 0), heard_ns=None)
    assert trace.rules == []


@pytest.mark.parametrize(("is_asked_again", "rules"), [(False, []), (True, ["election/lagging"])])
def test_voter_is_judged_by_what_it_had_learned_at_the_request_that_it_grants(is_asked_again, rules) -> None:
    trace = Trace(learners=ALL, lag_slots=1)
    for agent in ALL:
        trace(agent, "started", None, 0, None, {"role": "replica", "commit": 0})
    poll(trace, (2, 0))
    trace(1, "heard_pre_vote", (2, 0))
    for slot in (1, 2, 3):
        trace(1, "chosen", None, slot, X)
    if is_asked_again:
        trace(1, "told_denial", (2, 0))
        trace(1, "heard_pre_vote", (2, 0))
    grant(trace, 1, (2, 0), led_by=((1, 2), 0))
    assert [rule for rule in trace.rules if rule.startswith("election/")] == rules


@pytest.mark.parametrize(("returns_in_slot", "rules"), [(4, ["election/lagging"]), (5, [])])
def test_voter_may_grant_a_lagging_candidate_until_it_learns_of_its_own_return(returns_in_slot, rules) -> None:
    trace = Trace(learners=ALL, lag_slots=1)
    trace.oracles.electorate.window = 1
    trace.oracles.electorate.terms += [Term(2, bits=0b101, quorum=2), Term(returns_in_slot, bits=0b111, quorum=2)]
    for agent in ALL:
        trace(agent, "started", None, 0, None, {"role": "replica", "commit": 3 if agent == 1 else 0})
    poll(trace, (2, 0))
    trace(1, "heard_pre_vote", (2, 0))
    grant(trace, 1, (2, 0), led_by=((1, 2), 0))
    assert [rule for rule in trace.rules if rule.startswith("election/")] == rules
