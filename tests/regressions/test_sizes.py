"""Plans with real sizes, lost disks and damaged records that our Paxos once failed.

Most were first seen on real processes, and then found in virtual time.
"""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec.structs import replace

from nemesis.plan import Plan, Plant, load_plan
from tests.regressions.violations import in_both_modes, in_mode, violations_of

SIZES = Path(__file__).parent / "sizes"
TWO_VALUES = "decision/two-values"
MENDED = {
    "snapshots-of-a-large-state": (
        "Every replica encoded its whole state at the same slot, and heard nobody meanwhile: with no fault at all one "
        "leader followed the other."
    ),
    "phase-1-with-large-values": (
        "Phase 1 carried every vote since the last stable snapshot, took longer than an election timeout, and started "
        "from nothing with each ballot: nobody followed a killed leader."
    ),
    "phase-1-after-a-learner-died": (
        "One dead learner of two: no acceptor cut its log, so phase 1 grew until it failed."
    ),
    "sessions-that-keep-lists": (
        "Each session kept the list that its client read last, and every snapshot held all of them."
    ),
    "copies-of-pages-fill-the-link": "A learner asked again for pages of a snapshot faster than the link carried them.",
    "a-lagging-replica-leads": (
        "A replica that lacked a whole snapshot won the election, and all clients waited until it had that."
    ),
}
"""Plan -> what went wrong."""
SLOW = ("phase-1-after-a-learner-died", "sessions-that-keep-lists", "copies-of-pages-fill-the-link")
MARKS = dict.fromkeys(SLOW, pytest.mark.slow)
FORGOTTEN = {
    "a-lost-disk-votes-again": "A replica that had lost its disk voted again, for other values.",
    "a-damaged-vote-is-cast-again": (
        "Damage in the newest synced record looked like a torn write: the vote in it was forgotten and cast again."
    ),
}
"""Plan -> what went wrong."""


def plan_of(name: str) -> Plan:
    return load_plan(SIZES / f"{name}.json")


def broken(plan: Plan, rules: str) -> set[str]:
    """The rules that begin so and were broken."""
    return {violation.rule for violation in violations_of(plan) if violation.rule.startswith(rules)}


@pytest.mark.parametrize("name", [pytest.param(name, marks=MARKS.get(name, ())) for name in MENDED], ids=list(MENDED))
@in_both_modes
def test_stored_plans_with_large_values_and_states_have_no_violation(name: str, adaptive: bool) -> None:
    assert broken(in_mode(plan_of(name), adaptive), "") == set(), MENDED[name]


@pytest.mark.parametrize("name", FORGOTTEN)
@in_both_modes
def test_stored_plans_in_which_a_replica_loses_data_have_no_violation(name: str, adaptive: bool) -> None:
    assert broken(in_mode(plan_of(name), adaptive), "") == set(), FORGOTTEN[name]


@pytest.mark.parametrize(("name", "bug"), [("a-lost-disk-votes-again", "S04"), ("a-damaged-vote-is-cast-again", "M10")])
def test_replica_without_its_data_loss_marker_lets_two_values_be_chosen(name: str, bug: str) -> None:
    assert broken(replace(plan_of(name), mutant=Plant(bug)), TWO_VALUES) == {TWO_VALUES}


def test_every_stored_size_plan_is_used_by_a_test() -> None:
    assert {*MENDED, *FORGOTTEN} == {path.stem for path in SIZES.iterdir()}
