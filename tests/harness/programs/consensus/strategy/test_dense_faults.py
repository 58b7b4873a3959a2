"""Dense faults and the waits for a recovery, among the episodes of a run."""

from itertools import groupby

import pytest
from msgspec.structs import replace

from harness.programs.consensus.strategy.circumstances import circumstances_of
from harness.programs.consensus.strategy.dense_faults import dense_faults
from harness.programs.consensus.strategy.program import Printed, Program
from harness.programs.consensus.strategy.run import Run
from harness.programs.consensus.strategy.search import search_faults
from harness.programs.consensus.strategy.time_scale import TimeScale
from nemesis.draws import stream
from nemesis.plan import MILLISECOND, SECOND, Pace
from nemesis.strategies.explored import DENSE_FAULTS, MINORITY_DOWN, WAIT_FOR_LEARNERS, Progress
from nemesis.tolerance.fault_model import USUAL_KINDS, allowed_kinds
from tests.harness.programs.consensus.strategy.test_search import THREE_REPLICAS, WITH_LEADER
from tests.harness.programs.consensus.strategy.test_variations import FORKED, ONE_NODE, STREAMS

PACE = Pace(latency_ns=MILLISECOND, takeover_ns=SECOND)
PROGRAM = Program(THREE_REPLICAS, TimeScale(PACE), WITH_LEADER)
WAITS = {WAIT_FOR_LEARNERS, MINORITY_DOWN}


def many_episodes(program=PROGRAM):
    return [fault for seed in range(40) for fault in dense_faults(program, stream(str(seed)))]


def scenarios(seed, program=PROGRAM, runs=1):
    circumstances = circumstances_of(program, seed, is_first=not runs)
    scale = program.scale
    faults = search_faults(Run(program, circumstances, seed, scale.duration_ns, scale.recovery_ns, Progress(runs)))
    return [scenario for (episode, scenario), _ in groupby((one.episode, one.scenario) for one in faults) if episode]


def test_power_fails_before_syncs_and_tears_writes():
    cuts = [fault for fault in many_episodes() if fault.kind == "power"]
    assert any("before file:sync" in cut.trigger and cut.params == {"unsynced": "torn"} for cut in cuts)
    assert any(cut.target == "step:author,others" for cut in cuts)


@pytest.mark.parametrize(
    ("changes", "pace", "kinds"),
    [
        pytest.param({}, PACE, "delay drop duplicate reorder partition kill power", id="datagrams"),
        pytest.param({}, replace(PACE, streams_only=True), "delay partition kill power", id="streams"),
        pytest.param({"restarting": ()}, replace(PACE, streams_only=True), "delay partition", id="no restarts"),
        pytest.param(
            {"kinds": allowed_kinds(["power"])}, replace(PACE, streams_only=True), "delay partition kill", id="no power"
        ),
    ],
)
def test_faults_fit_the_transport_and_the_fault_model(changes, pace, kinds):
    program = Program(replace(THREE_REPLICAS, **changes), TimeScale(pace))
    assert {fault.kind for fault in many_episodes(program)} == {*kinds.split(), "pause", "stutter", "reset"}


ONE_PROGRAM = replace(THREE_REPLICAS, **ONE_NODE)
WITHOUT_DELAYS = replace(ONE_PROGRAM, kinds=USUAL_KINDS - {"delay"})


@pytest.mark.parametrize(
    ("model", "pace", "printed", "event"),
    [
        pytest.param(THREE_REPLICAS, PACE, WITH_LEADER, "sent", id="nodes"),
        pytest.param(ONE_PROGRAM, FORKED, WITH_LEADER, "step:reply", id="forked agents"),
        pytest.param(ONE_PROGRAM, STREAMS, WITH_LEADER, "step:decided", id="threads"),
        pytest.param(ONE_PROGRAM, FORKED, Printed(), "step:decided", id="no votes"),
        pytest.param(WITHOUT_DELAYS, FORKED, WITH_LEADER, "step:decided", id="no delays"),
    ],
)
def test_cuts_wait_for_an_event_that_the_program_shows(model, pace, printed, event):
    faults = many_episodes(Program(model, TimeScale(pace), printed))
    assert {fault.trigger.split()[-1] for fault in faults if fault.kind == "partition"} == {event}


def test_holes_may_be_in_any_link():
    assert {fault.target for fault in many_episodes() if fault.params.get("shape") == "holes"} == {"all"}


def test_pause_that_stands_in_for_holes_does_not_stop_the_whole_cluster():
    faults = many_episodes(PROGRAM._replace(model=replace(THREE_REPLICAS, in_flight=())))
    paused = {fault.target for fault in faults if fault.kind == "pause"}
    assert paused
    assert "all" not in paused


def test_episode_has_no_noise_that_can_never_take_effect():
    assert all(fault.params.get("probability") != 0 for fault in many_episodes())


def test_times_follow_the_pace():
    slower = PROGRAM._replace(scale=TimeScale(replace(PACE, takeover_ns=10 * SECOND)))
    usual_ns, slow_ns = (sum(fault.wait_ns for fault in many_episodes(one)) for one in (PROGRAM, slower))
    assert slow_ns == pytest.approx(10 * usual_ns, rel=0.05)


def test_no_strike_waits_for_its_trigger_without_a_limit():
    assert all(fault.within_ns for fault in many_episodes() if fault.stage > 1)


def test_dense_faults_begin_with_the_second_run_and_share_it_with_chains():
    assert DENSE_FAULTS not in scenarios(0, runs=0)
    assert {DENSE_FAULTS} < set(scenarios(1)) - WAITS


def test_each_dense_episode_is_followed_by_a_wait():
    played = scenarios(1)
    assert all(played[at + 1] in WAITS for at, scenario in enumerate(played) if scenario == DENSE_FAULTS)


def test_nobody_waits_for_a_system_that_waives_progress():
    waived = PROGRAM._replace(printed=WITH_LEADER._replace(claims_progress=False))
    assert WAITS.isdisjoint(scenarios(1, waived))


def test_first_run_repeats_a_stall_of_the_trial():
    stalled = PROGRAM._replace(scale=TimeScale(Pace(latency_ns=MILLISECOND, waited_ns=30 * SECOND)))
    assert scenarios(0, stalled, runs=0)[0] == MINORITY_DOWN
