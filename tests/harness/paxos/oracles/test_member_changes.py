"""Member changes: each rule has a history that it rejects, and a similar one that it accepts."""

from typing import Any

import pytest

from harness.paxos.oracles.all_oracles import OnlineOracles
from harness.record.rows import Command
from tests.harness.checkers.conftest import Trace, X

TIMEOUT_NS = 100


def decree(change: str, of: int = 0) -> tuple[Command, ...]:
    return (Command(7, 1, 0, "change-members", change, "0", str(of)),)


@pytest.fixture
def changing() -> Trace:
    """Agents 0 to 2 are members, 3 is none. Agent 0 leads. A decree in slot 1 is in force from slot 3 on."""
    trace = Trace()
    trace.oracles = OnlineOracles(
        frozenset((0, 1, 2)), 2, spares=(3,), decree_slots=2, changes_members=True, election_timeout_ns=TIMEOUT_NS
    )
    trace.lead((1, 0), 0, 1, 2, counted=[0, 1, 2])
    return trace


def decide(trace: Trace, slot: int, value: Any, skipped: tuple[Any, ...] = ()) -> None:
    trace.propose((1, 0), slot, value)
    trace.vote((1, 0), slot, value, 0, 1)
    trace(0, "chosen", (1, 0), slot, value)
    trace(0, "applied", None, slot, value, extra=[slot, list(skipped)])


def test_a_replaced_member_votes_until_the_change_is_in_force(changing: Trace) -> None:
    decide(changing, 1, decree("+3 -2"))
    changing(0, "members", None, 3, extra=[0, 1, 3])
    changing(2, "accepted", (1, 0), 2, X)
    assert changing.rules == []
    changing(2, "accepted", (1, 0), 3, X)
    assert changing.rules == ["members/no-member"]


def test_members_that_differ_from_the_decrees_are_a_violation(changing: Trace) -> None:
    decide(changing, 1, decree("+3 -2"))
    changing(0, "members", None, 2, extra=[0, 1, 3])
    assert changing.rules == ["members/not-as-decreed"], "a slot too early"


@pytest.mark.parametrize(("skipped", "rules"), [([[0, "duplicate"]], []), ([], ["members/not-as-decreed"])])
def test_decree_for_an_outdated_membership_has_no_effect(changing: Trace, skipped: list[Any], rules: list[str]) -> None:
    decide(changing, 1, decree("+3"))
    decide(changing, 2, decree("-1"), tuple(skipped))
    assert changing.rules == rules


def test_two_votes_are_not_a_quorum_after_growing_to_four_members(changing: Trace) -> None:
    decide(changing, 1, decree("+3"))
    decide(changing, 2, X)
    changing.propose((1, 0), 3, X)
    changing.vote((1, 0), 3, X, 0, 1)
    changing(0, "chosen", (1, 0), 3, X)
    assert changing.rules == ["decision/no-quorum"]


def test_one_last_heartbeat_from_a_removed_leader_is_legal(changing: Trace) -> None:
    decide(changing, 1, decree("-0"))
    decide(changing, 2, X)
    changing(0, "told_heartbeat", (1, 0), 2, extra=[0, [1, 2]])
    assert changing.rules == []
    changing.time += TIMEOUT_NS
    changing(0, "told_heartbeat", (1, 0), 2, extra=[0, [1, 2]])
    assert changing.rules == ["members/goes-on"]


@pytest.mark.parametrize(
    ("before", "heard", "rules"), [([], [1, 2], []), ([], [2], ["members/no-quorum-left"]), ([1], [2], [])]
)
def test_membership_change_needs_a_reachable_quorum(
    changing: Trace, before: list[int], heard: list[int], rules: list[str]
) -> None:
    """Who was heard last between the two heartbeats is in one of their lists."""
    changing(0, "told_heartbeat", (1, 0), 0, extra=[0, before])
    changing.propose((1, 0), 1, decree("-2"))
    changing(0, "told_heartbeat", (1, 0), 0, extra=[0, heard])
    assert changing.rules == rules


def test_removed_node_must_not_ask_for_pre_votes(changing: Trace) -> None:
    decide(changing, 1, decree("-0"))
    decide(changing, 2, X)
    changing(0, "members", None, 3, extra=[1, 2])
    changing(0, "told_pre_vote", (2, 0))
    assert changing.rules == [], "it may have asked before"
    changing.time += TIMEOUT_NS
    changing(0, "told_pre_vote", (2, 0))
    assert changing.rules == ["members/disturbs"]


def test_adding_one_node_and_readmitting_another_in_the_same_slot_is_legal(changing: Trace) -> None:
    """Agent 2 had lost its memory, and is a new member from the same slot on as agent 3."""
    renewed = Command(0, 9, 0, "member", "2", "9")
    decide(changing, 1, (*decree("+3"), renewed))
    changing(2, "memory_lost", extra="its disk is empty")
    decide(changing, 2, X)
    changing(2, "installed", None, 2)
    changing(2, "rejoined", None, 3, extra=9)
    assert changing.rules == []


@pytest.mark.parametrize(("fills", "rules"), [(True, []), (False, ["members/not-filled"])])
def test_leader_must_fill_the_slots_until_a_membership_change_takes_effect(
    changing: Trace, fills: bool, rules: list[str]
) -> None:
    decide(changing, 1, decree("+3"))
    changing(0, "told_heartbeat", (1, 0), 1, extra=[0, [1, 2]])
    if fills:
        changing.propose((1, 0), 2, ())
    changing.time += TIMEOUT_NS
    changing(0, "told_heartbeat", (1, 0), 1, extra=[0, [1, 2]])
    assert changing.rules == rules


def test_proposing_in_a_slot_whose_membership_is_not_yet_known_is_a_violation() -> None:
    trace = Trace()
    trace.oracles = OnlineOracles(frozenset((0, 1, 2)), 2, learners=(0, 1, 2), decree_slots=2, changes_members=True)
    trace.lead((1, 0), 0, 1, 2)
    decide(trace, 1, X)
    for slot in (2, 3):
        trace.propose((1, 0), slot, ())
    assert trace.rules == []
    trace.propose((1, 0), 4, ())
    assert trace.rules == ["members/not-known"]


@pytest.mark.parametrize(
    ("asks_first", "may_be_old", "is_reported"),
    [(True, True, False), (False, True, True), (True, False, True)],
)
def test_grant_to_a_removed_node_is_excused_only_if_it_may_predate_the_removal(asks_first, may_be_old, is_reported):
    trace = Trace()
    settings = {"decree_slots": 2, "changes_members": True, "election_timeout_ns": TIMEOUT_NS, "lag_slots": 10}
    trace.oracles = OnlineOracles(frozenset((0, 1, 2)), 2, learners=(0, 1, 2), **settings)
    trace.lead((1, 0), 0, 1, 2, counted=[0, 1, 2])
    ballot = (2, 2)
    trace(2, "started", extra={"role": "replica", "commit": 0})
    trace(2, "told_pre_vote", ballot)
    if asks_first:
        trace(1, "heard_pre_vote", ballot)
    decide(trace, 1, decree("-2"))
    trace(1, "members", None, 3, extra=[0, 1])
    trace.time += 2 * TIMEOUT_NS
    trace(1, "heard_pre_vote", ballot)
    trace(1, "told_grant", ballot, extra=None if may_be_old else ((1, 0), 0))
    assert ("members/disturbs" in trace.rules) == is_reported
