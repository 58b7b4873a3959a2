"""The moments at which the search holds a thread."""

import pytest

from harness.programs.consensus.strategy.interference import held_thread
from harness.programs.consensus.strategy.program import Printed, Program
from harness.programs.consensus.strategy.time_scale import TimeScale
from nemesis.draws import stream
from nemesis.plan import Pace
from tests.harness.programs.consensus.strategy.test_search import THREE_REPLICAS, WITH_LEADER


def triggers_until_hold(episode):
    """Of each stage."""
    hold = next(fault for fault in episode if fault.kind == "stall")
    return tuple(dict.fromkeys(fault.trigger for fault in episode if fault.stage <= hold.stage))


@pytest.mark.parametrize(("printed", "step"), [(WITH_LEADER, "step:vote"), (Printed(), "step:decided")])
def test_thread_is_held_at_a_step_and_at_the_first_message_after_it(printed, step):
    program = Program(THREE_REPLICAS, TimeScale(Pace()), printed)
    moments = {triggers_until_hold(held_thread(program, stream(f"{seed}/hold"))) for seed in range(40)}
    assert {(step,), (step, "sent"), ("sent",)} <= moments
