"""Which wrong answers a corrupted entry in a node's memory excuses."""

import pytest
from msgspec.structs import replace

from harness.checkers.recorded import linearizable
from harness.paxos.checkers.memory_damage import excused_calls
from harness.record.rows import FaultEvent
from tests.guilty_twins import guilty_twin


@pytest.mark.parametrize("log_grows", [True, False])
@pytest.mark.parametrize(("answer", "node", "excused"), [("!", 0, True), ("b", 0, False), ("!", 1, False)])
@guilty_twin("paxos/corrupted-memory")
def test_lease_read_is_excused_only_for_the_damaged_value_and_node(builder, log_grows, answer, node, excused):
    builder.plan = replace(builder.plan, cluster=replace(builder.plan.cluster, reads="lease"))
    builder.operate(1, "write", "k", "a")
    damage = {"after": builder.slot, "key": "k", "value": "!"}
    builder.faults.append(FaultEvent(builder.tick(), "begin", 0, "rot", ("r0",), {"r0": damage}))
    builder.complete(builder.invoke(1, "read", "k"), value=answer, node=node)
    if log_grows:
        builder.operate(1, "write", "other", "c")
    assert bool(excused_calls(builder.case())) == excused
    assert [one.rule for one in linearizable.check(builder.case()).excused] == excused * ["paxos/corrupted-memory"]
