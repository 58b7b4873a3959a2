"""A learner goes by the checksums of members that it has received."""

import pytest

from harness.paxos.oracles.comparisons import Comparisons
from harness.paxos.oracles.electorate import Electorate
from harness.paxos.oracles.oracle import Sink


def rules_after(*events):
    """Of replica 0, which has the checksum 77 after slot 5. Agent 3 is no member."""
    sink = Sink(None)
    comparisons = Comparisons(sink, Electorate(frozenset(range(3)), 2, window=2), range(4))
    for time_ns, (kind, slot, extra) in enumerate([("checksum", 5, 77), *events]):
        comparisons.handlers[kind](0, 1, time_ns, None, slot, True, extra)
    return [one.rule for one in sink.violations]


@pytest.mark.parametrize(
    ("slot", "told", "counts"), [(5, (1, 77), True), (5, (3, 77), False), (5, (1, 78), False), (4, (1, 77), False)]
)
def test_only_the_same_checksum_of_a_member_confirms(slot, told, counts):
    heard = ("heard_checksum", slot, told)
    assert rules_after(heard, ("snapshot", 5, None)) == ([] if counts else ["checksum/not-heard"])
    assert rules_after(("state_doubted", 5, None), heard, ("checksum", 9, 1)) == (
        ["checksum/still-doubts"] if counts else []
    )


def test_doubt_must_end_on_confirmation():
    assert not rules_after(
        ("state_doubted", 5, None), ("heard_checksum", 5, (1, 77)), ("state_trusted", 5, None), ("checksum", 9, 1)
    )
