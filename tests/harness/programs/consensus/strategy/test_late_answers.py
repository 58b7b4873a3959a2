"""The faults that only a service with clients gets."""

import random

import pytest
from msgspec.structs import replace

from harness.programs.consensus.strategy.circumstances import circumstances_of, with_theme
from harness.programs.consensus.strategy.late_answers import DEPOSED_LEADER, deposed_leader
from harness.programs.consensus.strategy.program import Printed, Program
from harness.programs.consensus.strategy.run import Run
from harness.programs.consensus.strategy.search import search_faults
from harness.programs.consensus.strategy.time_scale import TimeScale
from nemesis.faults import only_delays
from nemesis.plan import MILLISECOND, SECOND, Pace
from nemesis.strategies.explored import Progress
from tests.harness.programs.consensus.strategy.test_search import THREE_REPLICAS, check_within, generated_model

SCALE = TimeScale(Pace(latency_ns=MILLISECOND, takeover_ns=SECOND, renames=True))
SERVICE = Program(THREE_REPLICAS, SCALE, Printed(skips_instances=True), has_clients=True, extra_rate=20)
LATER = Progress(runs=1)


def faults_of(program, seed):
    circumstances = with_theme(circumstances_of(program, seed), program, seed, LATER)
    scale = program.scale
    return search_faults(Run(program, circumstances, seed, scale.duration_ns, scale.recovery_ns, LATER))


@pytest.mark.parametrize("seed", range(12))
def test_faults_stay_within_the_fault_model(seed):
    scale = TimeScale(replace(SCALE.pace, streams_only=seed % 2 == 0))
    program = SERVICE._replace(model=generated_model(random.Random(seed)), scale=scale)
    faults = tuple(fault for fault in faults_of(program, seed) if fault.kind != "surge")
    check_within(program.model, faults, scale.duration_ns)


def test_messages_of_clients_are_only_ever_late():
    kinds = {
        fault.kind for seed in range(3) for fault in faults_of(SERVICE, seed) if fault.params.get("peer") == "clients"
    }
    assert "reorder" in kinds
    assert all(map(only_delays, kinds))


def test_program_without_clients_gets_none_of_them():
    program = SERVICE._replace(has_clients=False, extra_rate=0)
    faults = [fault for seed in range(3) for fault in faults_of(program, seed)]
    assert not any(fault.scenario == DEPOSED_LEADER or fault.kind == "surge" for fault in faults)
    assert not any(fault.kind == "reorder" and fault.params.get("peer") for fault in faults)


@pytest.mark.parametrize("seed", range(5))
def test_deposed_leader_stays_mute_until_its_old_replies_have_arrived(seed):
    late, mute = deposed_leader(SERVICE, 0, random.Random(seed).random)
    assert (late.params["way"], mute.params["direction"]) == ("in", "mute")
    assert mute.duration_ns > late.params["delay_ns"] > SCALE.pace.takeover_ns / 2


def test_rivals_of_a_deposed_leader_restart_in_every_second_turn():
    targets = [{fault.target for fault in deposed_leader(SERVICE, turn, random.Random(0).random)} for turn in range(4)]
    assert ["step:rivals" in one for one in targets] == [False, True, False, True]
