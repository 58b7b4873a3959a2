"""The runs in which a learner stays away for long."""

import random

import pytest
from msgspec.structs import replace

from harness.programs.consensus.strategy.absences import STRIKES, Strike, lag
from harness.programs.consensus.strategy.circumstances import (
    DENSE,
    THEME_PERIOD,
    Circumstances,
    Theme,
    lag_name,
    lags_to_try,
    load_of,
    with_theme,
)
from harness.programs.consensus.strategy.program import Printed, Program
from harness.programs.consensus.strategy.run import Run
from harness.programs.consensus.strategy.search import search_faults
from harness.programs.consensus.strategy.time_scale import TimeScale
from nemesis.draws import stream
from nemesis.plan import MILLISECOND, SECOND, Pace
from nemesis.strategies.explored import LAGS, Progress, skips_after
from tests.harness.programs.consensus.strategy.test_search import THREE_REPLICAS, check_within, generated_model

SCALE = TimeScale(Pace(latency_ns=MILLISECOND, takeover_ns=SECOND))
WITH_SNAPSHOTS = Program(THREE_REPLICAS, SCALE, Printed(skips_instances=True))
LATER = Progress(runs=1)


def themes(program, progress, first_seed=0):
    seeds = range(first_seed, first_seed + THEME_PERIOD)
    return {with_theme(Circumstances(), program, seed, progress).theme for seed in seeds} - {Theme.BALLOTS}


@pytest.mark.parametrize(
    ("printed", "progress", "expected"),
    [
        pytest.param(Printed(skips_instances=True), LATER, {Theme.IDLE_ABSENCE}, id="short lags need no run"),
        pytest.param(
            Printed(skips_instances=True),
            replace(LATER, played={lag_name(32): 1}),
            {Theme.LAGS, Theme.IDLE_ABSENCE},
            id="longer lags",
        ),
        pytest.param(Printed(), LATER, {Theme.IDLE_ABSENCE}, id="no snapshots"),
        pytest.param(Printed(), replace(LATER, played={Theme.IDLE_ABSENCE.value: 1}), set(), id="only once"),
        pytest.param(Printed(skips_instances=True), Progress(), set(), id="first run"),
        pytest.param(Printed(skips_instances=True, takes_values=False), LATER, set(), id="own values"),
    ],
)
def test_each_period_has_the_themes_that_apply(printed, progress, expected):
    assert themes(Program(THREE_REPLICAS, SCALE, printed), progress, first_seed=2701) == expected


@pytest.mark.parametrize(("lags", "chains", "has_lags"), [(3, 0, True), (6, 10, False), (6, 60, True)])
def test_lags_leave_most_of_a_search_to_the_chains(lags, chains, has_lags):
    played = {lag_name(LAGS[0]): lags, "stop at quorum": chains}
    progress = Progress(runs=3, played=played, situations={skips_after(LAGS[0]): 1})
    assert with_theme(Circumstances(), WITH_SNAPSHOTS, 0, progress).has_lags == has_lags
    assert with_theme(Circumstances(), WITH_SNAPSHOTS._replace(has_clients=True), 0, progress).has_lags


def test_no_theme_displaces_a_dense_load():
    dense = Circumstances(DENSE)
    assert all(with_theme(dense, WITH_SNAPSHOTS, seed, LATER) == dense for seed in range(THEME_PERIOD))


@pytest.mark.parametrize(
    ("tried", "skipped", "expected"),
    [
        pytest.param((), (), [32, 128], id="at first"),
        pytest.param((32, 128), (), [512], id="longer"),
        pytest.param((32, 128), (128, 512), [128], id="the shortest that has worked"),
        pytest.param(LAGS, (), [], id="it never skips"),
    ],
)
def test_lags_grow_until_a_learner_skips(tried, skipped, expected):
    played = dict.fromkeys(map(lag_name, tried), 1)
    assert lags_to_try(Progress(played=played, situations=dict.fromkeys(map(skips_after, skipped), 1))) == expected


@pytest.mark.parametrize("seed", range(2 * THEME_PERIOD))
def test_faults_stay_within_the_fault_model(seed):
    program = WITH_SNAPSHOTS._replace(model=generated_model(random.Random(seed)))
    progress = replace(LATER, played={lag_name(32): 1} if seed % 4 == 1 else {})
    circumstances = with_theme(Circumstances(), program, (1, 2, 3, 11)[seed % 4], progress)
    duration_ns = load_of(circumstances, SCALE, seed, LATER).duration_ns
    faults = search_faults(Run(program, circumstances, seed, duration_ns, SCALE.recovery_ns, progress))
    check_within(program.model, faults, duration_ns)


def faults_of_lag(program, number=0, seed=0):
    run = Run(program, Circumstances(), seed, SCALE.duration_ns, SCALE.recovery_ns, LATER)
    return lag(run, LAGS[0], number, stream(str(seed))).faults


@pytest.mark.parametrize(
    ("extra_rate", "rates"),
    [(30, {10}), (2, {1}), (0, set())],
    ids=["shared among three nodes", "the least that a surge can send", "none to spare"],
)
def test_lag_of_a_service_is_shortened_by_the_writes_that_it_can_take(extra_rate, rates):
    faults = faults_of_lag(WITH_SNAPSHOTS._replace(has_clients=True, extra_rate=extra_rate))
    assert {fault.params["per_second"] for fault in faults if fault.kind == "surge"} == rates


def test_learner_is_killed_before_a_held_transfer_so_that_its_peers_reconnect():
    number = STRIKES.index((Strike.HELD, 1))
    assert {faults_of_lag(WITH_SNAPSHOTS, number, seed)[0].kind for seed in range(12)} == {"kill"}


def test_timer_of_the_program_does_not_slow_the_links():
    with_timer = TimeScale(replace(SCALE.pace, reaction_ns=SECOND // 5))
    assert with_timer.flight_ns < with_timer.unit_ns


def test_only_the_idle_load_waits_for_the_first_election():
    program = Program(THREE_REPLICAS, SCALE, Printed())
    themed = (with_theme(Circumstances(), program, seed, LATER) for seed in range(30))
    assert {(one.theme, one.warms_up) for one in themed} == {(Theme.BALLOTS, False), (Theme.IDLE_ABSENCE, True)}
