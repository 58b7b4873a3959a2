"""A node that says it needs a restart gets one only if a disk error was injected."""

import pytest
from msgspec.structs import replace

from nemesis.faults import Fault
from nemesis.plan import SECOND
from nemesis.recovery.halted_nodes import EVENT
from nemesis.scheduling.chained_scheduler import ChainedScheduler
from tests.harness.programs.servers.storm.test_storm import Model, plan_of


@pytest.mark.parametrize(
    ("node", "logged_s", "is_restarted", "stays_down"),
    [(1, 1.5, True, True), (1, 3, True, False), (1, 8, False, False), (2, 1.5, False, False), (1, 0.5, False, False)],
)
def test_halted_node_is_restarted_once_its_disk_works_again(node, logged_s, is_restarted, stays_down):
    model = Model()
    notes = []
    error = Fault("io_error", "agent:n2", at_ns=SECOND, duration_ns=SECOND)
    plan = replace(plan_of(), storm=None, faults=(error,), duration_ns=10 * SECOND)
    scheduler = ChainedScheduler(plan, model, lambda edge, fault, kind, names, evidence: notes.append(kind))
    scheduler.restarts_halted_nodes = True
    scheduler.start()
    assert EVENT in scheduler.watched_kinds

    for model.now in range(0, 10 * SECOND, SECOND // 2):
        scheduler.advance(model.now)
        if model.now == logged_s * SECOND:
            scheduler.observe(node, "replica", EVENT, 0, model.now)
            assert bool(model.down) == stays_down
    assert ("needs_restart" in notes) == is_restarted
    assert not model.down
