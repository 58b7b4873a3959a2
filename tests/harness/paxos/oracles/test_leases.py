"""Whom an acceptor may promise while a lease lasts."""

import pytest

from harness.paxos.oracles.electorate import Electorate
from harness.paxos.oracles.leases import Leases
from harness.paxos.oracles.oracle import Sink
from nemesis.plan import MILLISECOND


@pytest.mark.parametrize(
    ("restarts", "node", "at_ms", "rules"),
    [
        (False, 0, 60, []),
        (False, 2, 89, ["lease/broken"]),
        (False, 2, 90, []),
        (True, 0, 139, ["lease/after-restart"]),
        (True, 0, 140, []),
    ],
)
def test_during_a_lease_acceptor_must_promise_only_to_the_holder_and_to_nobody_after_a_restart(
    restarts, node, at_ms, rules
):
    sink = Sink(None)
    leases = Leases(sink, Electorate(frozenset(range(3)), 2), 90 * MILLISECOND)
    leases.on_started(1, 1, 0, None, 0, None, None)
    leases.on_leased(1, 1, 0, (1, 0), 0, None, None)
    if restarts:
        leases.on_started(1, 2, 50 * MILLISECOND, None, 0, None, None)
    leases.on_promised(1, 1 + restarts, at_ms * MILLISECOND, (2, node), 0, None, None)
    assert [one.rule for one in sink.violations] == rules
