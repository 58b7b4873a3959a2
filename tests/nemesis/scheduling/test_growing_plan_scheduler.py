"""A plan that was changed while it ran replays as it ran."""

import pytest

from nemesis.faults import Fault
from nemesis.plan import SECOND
from nemesis.scheduling.chained_scheduler import ChainedScheduler
from nemesis.scheduling.growing_plan_scheduler import SOON_NS, GrowingPlanScheduler
from tests.harness.programs.servers.storm.test_storm import TICK_NS, Model, plan_of


def test_trigger_that_is_disarmed_twice_does_not_fire_in_a_replay():
    model = Model()
    fault = Fault("kill", "it", trigger="agent n1 sent", from_ns=0, duration_ns=1)
    live = GrowingPlanScheduler(plan_of(faults=(fault,)), model, model.record)
    live.advance(0)
    live.cut_off([0])
    model.now = SOON_NS
    live.cut_off([0])
    replay = ChainedScheduler(live.plan, model, model.record)
    for scheduler in (live, replay):
        scheduler.advance(SOON_NS)
        scheduler.observe(0, "replica", "sent", 0, SOON_NS)
    assert model.begun() == []


def times_of(model, edge, kind):
    return [row[0] for row in model.rows if (row[1], row[3]) == (edge, kind)]


def test_until_ignores_the_events_within_least_ns():
    model = Model()
    fault = Fault("slow_sync", "all", at_ns=SECOND, duration_ns=5 * SECOND, until="sent", least_ns=2 * SECOND)
    model.run(ChainedScheduler(plan_of(faults=(fault,)), model, model.record))
    (ended_ns,) = times_of(model, "end", "slow_sync")
    assert 3 * SECOND <= ended_ns <= 3 * SECOND + TICK_NS


@pytest.mark.parametrize(("duration_ns", "kills_ns"), [(2 * SECOND, [3 * SECOND]), (-1, [])])
def test_end_of_a_fault_triggers_another_on_its_node_except_in_the_final_heal(duration_ns, kills_ns):
    model = Model()
    first = Fault("slow_sync", "agent:n2", at_ns=SECOND, duration_ns=duration_ns, name="slow")
    second = Fault("kill", "it", trigger="fault:slow:ended")
    model.run(ChainedScheduler(plan_of(faults=(first, second)), model, model.record))
    assert times_of(model, "begin", "kill") == kills_ns
    assert model.begun()[1:] == [("kill", ("n2",))] * len(kills_ns)
