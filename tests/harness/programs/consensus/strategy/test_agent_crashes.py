"""The ordinary episodes crash the agents of one program, as far as their shared machine allows."""

import pytest
from msgspec.structs import replace

from harness.programs.consensus.strategy.chain_faults import episode_faults
from harness.programs.consensus.strategy.chains import Chain, Ending, Point, Stop
from harness.programs.consensus.strategy.circumstances import circumstances_of
from harness.programs.consensus.strategy.closing import closing_of
from harness.programs.consensus.strategy.program import Printed, Program
from harness.programs.consensus.strategy.run import Run
from harness.programs.consensus.strategy.search import search_faults
from harness.programs.consensus.strategy.time_scale import TimeScale
from nemesis.draws import stream
from nemesis.faults.fault import UNTIL_THE_END
from nemesis.plan import SECOND, Pace
from nemesis.strategies.explored import DENSE_FAULTS, MINORITY_DOWN, Progress, ThisCampaign
from nemesis.tolerance.fault_model import USUAL_KINDS, FaultModel
from tests.harness.programs.consensus.strategy.test_search import ALL_STEPS, WITH_LEADER, check_within

CRASH_STOP = FaultModel({"main": ("main1",)}, {"main": 1}, (), USUAL_KINDS, ("main1",), in_flight=("lost", "held"))
RESTARTING = replace(CRASH_STOP, restarting=("main1",))
ONE_AT_A_TIME = replace(RESTARTING, max_down={"main": 1})
PRINTED = {"no votes": Printed(), "leader": WITH_LEADER, "basic": ALL_STEPS, "single": Printed(single_decree=True)}


def crashes_in(model, runs, *, printed=WITH_LEADER, forked=3, first_seed=0):
    """Those of a campaign's run with this number."""
    scale = TimeScale(Pace(forked=forked, streams_only=True))
    program = Program(model, scale, printed)
    seed = first_seed + runs
    circumstances = circumstances_of(program, seed, is_first=not runs)
    progress = Progress(runs, campaign=ThisCampaign(closings=runs, owed=() if runs else None))
    closing = closing_of(program, seed, progress)
    faults = search_faults(Run(program, circumstances, seed, 4 * SECOND, scale.recovery_ns, progress, closing=closing))
    check_within(model, faults)
    return [fault for fault in faults if fault.kind in ("kill", "power")]


@pytest.mark.parametrize("model", [CRASH_STOP, RESTARTING], ids=["crash-stop", "restarts"])
@pytest.mark.parametrize("printed", PRINTED.values(), ids=PRINTED)
@pytest.mark.parametrize("first_seed", range(4))
def test_first_run_kills_one_agent(model, printed, first_seed):
    crashes = crashes_in(model, 0, printed=printed, first_seed=first_seed)
    assert any(crash.target in ("leader", "step:author", "step:proposer") for crash in crashes)


@pytest.mark.parametrize("first_seed", range(4))
def test_first_run_tears_a_write_and_then_ends_with_lost_replies(first_seed):
    *earlier, last = sorted(crashes_in(RESTARTING, 0, first_seed=first_seed), key=lambda crash: crash.episode)
    assert any(crash.params.get("unsynced") == "torn" for crash in earlier)
    assert (last.kind, last.target) == ("kill", "others")


@pytest.mark.slow
def test_chains_dense_faults_and_waits_all_kill_agents_and_leave_main_time():
    kills = [crash for runs in range(22) for crash in crashes_in(RESTARTING, runs) if crash.target != "all"]
    scenarios = " ".join({kill.scenario for kill in kills})
    assert all(
        name in scenarios for name in ("the voters restart", "its proposer is down", DENSE_FAULTS, MINORITY_DOWN)
    )
    assert {kill.kind for kill in kills} == {"kill"}
    assert all((kill.linger_ns if kill.until else kill.duration_ns) >= SECOND for kill in kills)
    assert {kill.spares_locks for kill in kills} == {"", "brief", "all"}


@pytest.mark.parametrize("runs", range(6))
def test_whole_program_never_waits_for_a_step(runs):
    assert not any(crash.until for crash in crashes_in(RESTARTING, runs) if crash.target == "all")


@pytest.mark.parametrize("runs", range(6))
def test_limit_on_crashes_keeps_the_whole_program_up(runs):
    crashes = crashes_in(ONE_AT_A_TIME, runs)
    assert all(crash.target.startswith("step:") and crash.spares_locks != "all" for crash in crashes)


@pytest.mark.parametrize("runs", range(6))
def test_without_restarts_at_most_one_agent_dies_and_no_thread(runs):
    assert [crash.duration_ns for crash in crashes_in(CRASH_STOP, runs)] in ([], [UNTIL_THE_END])
    assert not crashes_in(CRASH_STOP, runs, forked=0)


@pytest.mark.parametrize(
    ("model", "forked", "is_restarted"),
    [(RESTARTING, 3, True), (RESTARTING, 0, False), (CRASH_STOP, 3, False), (ONE_AT_A_TIME, 3, False)],
    ids=["restarts", "threads", "crash-stop", "max_down"],
)
def test_restart_of_the_program_makes_an_absent_agent_miss_the_decision(model, forked, is_restarted):
    program = Program(model, TimeScale(Pace(forked=forked, streams_only=True)), WITH_LEADER)
    chain = Chain((Stop(Point.VOTE),), ending=Ending.UNINFORMED)
    faults = list(episode_faults(program, chain, stream("episode"), episode=1))
    restarts = [fault.trigger for fault in faults if (fault.kind, fault.target) == ("kill", "all")]
    returns = [fault.until for fault in faults if fault.until]
    assert restarts == (returns if is_restarted else [])


@pytest.mark.parametrize("ending", [Ending.AT_ONCE, Ending.LATE, Ending.RESTARTED])
def test_other_endings_do_not_restart_the_whole_program(ending):
    program = Program(RESTARTING, TimeScale(Pace(forked=3, streams_only=True)), WITH_LEADER)
    faults = episode_faults(program, Chain((Stop(Point.VOTE),), ending=ending), stream("episode"), episode=1)
    assert ("kill", "all") not in {(fault.kind, fault.target) for fault in faults}


def test_threads_crash_with_their_program():
    assert {crash.target for runs in range(2) for crash in crashes_in(RESTARTING, runs, forked=0)} == {"all"}
