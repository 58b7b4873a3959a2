"""A snapshot counts only when a majority of the members has the same checksum."""

import pytest

from harness.paxos.oracles.all_oracles import OnlineOracles
from harness.paxos.oracles.checksum_quorums import Comparisons
from harness.paxos.oracles.electorate import Electorate
from harness.paxos.oracles.oracle import Sink
from tests.harness.checkers.conftest import Trace


def rules_after(*events):
    """The rules that replica 0 violates. Its checksum after slot 5 is 77, and agent 3 is not a member."""
    sink = Sink(None)
    comparisons = Comparisons(sink, Electorate(frozenset(range(3)), 2, window=2), range(4))
    for time_ns, (kind, slot, extra) in enumerate([("checksum", 5, 77), *events]):
        comparisons.handlers[kind](0, 1, time_ns, None, slot, True, extra)
    return [one.rule for one in sink.violations]


@pytest.mark.parametrize(
    ("slot", "told", "counts"), [(5, (1, 77), True), (5, (3, 77), False), (5, (1, 78), False), (4, (1, 77), False)]
)
def test_snapshot_needs_matching_checksums_received_from_members(slot, told, counts):
    heard = ("heard_checksum", slot, told)
    assert rules_after(heard, ("snapshot", 5, None)) == ([] if counts else ["checksum/not-heard"])
    assert rules_after(("state_doubted", 5, None), heard, ("checksum", 9, 1)) == (
        ["checksum/still-doubts"] if counts else []
    )


def test_learner_must_trust_its_state_once_a_majority_confirms_it():
    assert not rules_after(
        ("state_doubted", 5, None), ("heard_checksum", 5, (1, 77)), ("state_trusted", 5, None), ("checksum", 9, 1)
    )


@pytest.mark.parametrize(("slot", "checksum", "confirmed"), [(5, 77, True), (5, 78, False), (4, 77, False)])
def test_snapshot_needs_matching_checksums_of_its_slot(trace: Trace, slot: int, checksum: int, confirmed: bool) -> None:
    trace.oracles = OnlineOracles(frozenset(range(3)), 2, learners=(0, 1, 2), checksums=(5, 1))
    trace(0, "checksum", slot=5, extra=77)
    trace(1, "checksum", slot=slot, extra=checksum)
    trace(0, "snapshot", slot=5)
    assert trace.rules == ([] if confirmed else ["checksum/unconfirmed"])
