"""A stored plan follows the pace of an edited program."""

import pytest
from msgspec.structs import replace

from benchmarks.own_paxos.catalogue import PROGRAMS
from harness.programs.consensus.pacing import at_pace
from harness.programs.consensus.strategy.time_scale import TimeScale
from harness.runs.system_plan import PlanOptions, plan_for
from nemesis.faults import Fault
from nemesis.plan import MILLISECOND, SECOND, Pace, validate

PACE = Pace(start_ns=SECOND, latency_ns=5 * MILLISECOND, takeover_ns=700 * MILLISECOND, reaction_ns=MILLISECOND)
TIMED = Fault("pause", "one", at_ns=SECOND, duration_ns=2 * SECOND)
WAITING = Fault("pause", "step:proposer", trigger="step:vote", until="step:decided", duration_ns=SECOND, episode=1)


def stored(fault, pace=PACE):
    plan = plan_for(PlanOptions(f"{PROGRAMS}/leader/system.py:MultiPaxos", seed=0, virtual=True, kinds=()))
    return replace(plan, faults=(fault,), pace=pace)


def lengths_ns(plan, pace):
    """The length of the fault in each scaling."""
    plans = at_pace(plan, pace, ()).plans
    for one in plans:
        validate(one)
    return [one.faults[0].duration_ns for one in plans if len(one.faults) == 1]


def test_similar_pace_leaves_the_plan_as_it_is():
    plan = stored(WAITING)
    pace = replace(PACE, takeover_ns=900 * MILLISECOND)
    assert at_pace(plan, pace, ()).plans[0] == plan
    assert lengths_ns(plan, pace) == [WAITING.duration_ns]


@pytest.mark.parametrize("factor", [0.25, 2, 30])
def test_plan_is_tried_as_it_is_and_at_the_new_timeouts(factor):
    pace = replace(PACE, takeover_ns=int(factor * PACE.takeover_ns))
    assert lengths_ns(stored(TIMED), pace) == [TIMED.duration_ns, factor * TIMED.duration_ns]


def test_slower_messages_add_a_timing_of_their_own():
    pace = replace(PACE, takeover_ns=3 * PACE.takeover_ns, reaction_ns=10 * PACE.reaction_ns)
    assert lengths_ns(stored(TIMED), pace) == [2 * SECOND, 6 * SECOND, 20 * SECOND]


@pytest.mark.parametrize("before", [PACE, None])
def test_every_timing_waits_long_enough_for_its_event(before):
    pace = replace(PACE, takeover_ns=7 * SECOND)
    assert min(lengths_ns(stored(WAITING, before), pace)) >= TimeScale(pace).patience_ns


def test_handwritten_absence_is_also_tried_with_time_for_a_takeover():
    pace = replace(PACE, takeover_ns=7 * SECOND)
    assert max(lengths_ns(stored(TIMED, None), pace)) > pace.takeover_ns


def test_plan_that_fails_by_a_race_is_also_tried_with_late_messages():
    plan = replace(stored(TIMED), faults=())
    same, noisy = at_pace(plan, PACE, ()).plans
    assert same == plan
    assert noisy.faults[0].params["jitter_ns"] > PACE.latency_ns
    assert at_pace(noisy, PACE, ()).plans == (noisy,)


def test_no_timing_fits_a_program_that_has_lost_its_takeover():
    stuck = replace(PACE, takeover_ns=0, waited_ns=150 * SECOND)
    assert at_pace(stored(TIMED), stuck, ()).objection
    assert not at_pace(stored(TIMED, stuck), stuck, ()).objection
