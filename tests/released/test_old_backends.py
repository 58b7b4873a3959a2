"""The released backends were single objects. Their members are still found, although parts now hold them."""

import pytest

from harness.worlds.lockstep.world import LockstepWorld
from harness.worlds.simulated.world import SimulatedWorld, simulate
from nemesis.plan import MILLISECOND, Plan

PLAN = Plan(duration_ns=400 * MILLISECOND, settle_ns=400 * MILLISECOND)


@pytest.mark.slow
def test_simulator_has_its_old_members_and_calls_an_overridden_factory() -> None:
    made = []

    class Counting(SimulatedWorld):
        def make_process(self, spec, config, parts):
            made.append(spec.name)
            return super().make_process(spec, config, parts)

    world = Counting(PLAN)
    assert world.run().digest == simulate(PLAN).digest
    assert made == [view.name for view in world.agents()] == ["r0", "r1", "r2"]
    assert world.history and world.network.decisions and world.conductor.plan is PLAN


def test_lockstep_has_the_old_members_of_the_simulator(tmp_path) -> None:
    world = LockstepWorld(PLAN, tmp_path)
    assert world.loop.now_ns == 0 and world.leader() is None and world.history == []
