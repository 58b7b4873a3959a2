"""A snapshot counts when a majority has its checksum."""

from __future__ import annotations

import pytest

from harness.paxos.oracles.all_oracles import OnlineOracles
from tests.harness.checkers.conftest import Trace


@pytest.mark.parametrize(("slot", "checksum", "confirmed"), [(5, 77, True), (5, 78, False), (4, 77, False)])
def test_only_the_same_checksum_of_the_same_slot_confirms(
    trace: Trace, slot: int, checksum: int, confirmed: bool
) -> None:
    trace.oracles = OnlineOracles(frozenset(range(3)), 2, learners=(0, 1, 2), checksums=(5, 1))
    trace(0, "checksum", slot=5, extra=77)
    trace(1, "checksum", slot=slot, extra=checksum)
    trace(0, "snapshot", slot=5)
    assert trace.rules == ([] if confirmed else ["checksum/unconfirmed"])
