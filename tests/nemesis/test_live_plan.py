"""A plan that was changed while it ran replays as it ran."""

from nemesis.chained_scheduler import ChainedScheduler
from nemesis.faults import Fault
from nemesis.storm.live_plan import SOON_NS, LivePlan
from tests.nemesis.test_storm import Model, plan_of


def test_trigger_that_is_disarmed_twice_does_not_fire_in_a_replay():
    model = Model()
    fault = Fault("kill", "it", trigger="agent n1 sent", from_ns=0, duration_ns=1)
    live = LivePlan(plan_of(faults=(fault,)), model, model.record)
    live.advance(0)
    live.cut_off([0])
    model.now = SOON_NS
    live.cut_off([0])
    replay = ChainedScheduler(live.plan, model, model.record)
    for scheduler in (live, replay):
        scheduler.advance(SOON_NS)
        scheduler.observe(0, "replica", "sent", 0, SOON_NS)
    assert model.begun() == []
