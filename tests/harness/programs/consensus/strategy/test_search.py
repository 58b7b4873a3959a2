"""The faults for a consensus program stay within its fault model."""

import random

import pytest
from msgspec.structs import replace

from harness.programs.consensus.fault_model import in_flight_within
from harness.programs.consensus.strategy.circumstances import Circumstances, Links, circumstances_of
from harness.programs.consensus.strategy.one_by_one import one_by_one
from harness.programs.consensus.strategy.program import Printed, Program
from harness.programs.consensus.strategy.run import Run
from harness.programs.consensus.strategy.search import search_faults
from harness.programs.consensus.strategy.sequence import AFFORDABLE_CHAINS, chains_of
from harness.programs.consensus.strategy.time_scale import TimeScale
from nemesis.draws import stream
from nemesis.plan import MILLISECOND, SECOND, Cluster, Pace, Plan, SystemUsed, validate
from nemesis.strategies.explored import HINDERED, Progress
from nemesis.tolerance.fault_model import USUAL_KINDS, FaultModel, allowed_kinds

REPLICAS = ("n1", "n2", "n3")
THREE_REPLICAS = FaultModel({"": REPLICAS}, {"": 2}, REPLICAS, USUAL_KINDS, REPLICAS, in_flight=("lost", "held"))
ALL_STEPS = Printed(votes=True, promises=True, promises_in_instance=True)
WITH_LEADER = Printed(votes=True, promises=True)


def generated_model(rng):
    counts = {role: rng.randint(1, 5) for role in ("proposer", "acceptor", "learner")[: rng.randint(1, 3)]}
    roles = {role: tuple(f"{role}{number + 1}" for number in range(count)) for role, count in counts.items()}
    kinds = allowed_kinds(rng.sample(sorted(USUAL_KINDS), rng.randint(0, 3)))
    return FaultModel(
        roles=roles,
        needed={role: rng.randint(1, count) for role, count in counts.items()},
        restarting=tuple(node for nodes in roles.values() if rng.random() < 0.5 for node in nodes),
        kinds=kinds,
        in_flight=in_flight_within(kinds),
        takers=roles["proposer"],
        likely_learners=roles.get("learner", ()),
        has_declared_quorum=rng.random() < 0.5,
        max_down={role: rng.randint(0, count) for role, count in counts.items() if rng.random() < 0.4},
    )


def generated_scale(rng):
    time_ns = int(10 ** rng.uniform(6, 11))
    measured = rng.choice(("takeover_ns", "retry_ns", "latency_ns", "script_ns"))
    facts = {"forked": rng.randint(0, 4), "renames": True, "streams_only": rng.random() < 0.3}
    return TimeScale(Pace(**{measured: time_ns}, start_ns=rng.choice((0, time_ns)), **facts))


def faults_of(model, scale, seed, printed=ALL_STEPS, aims=(), progress=None):
    program = Program(model, scale, printed)
    circumstances = circumstances_of(program, seed)
    progress = progress or Progress()
    return search_faults(Run(program, circumstances, seed, scale.duration_ns, scale.recovery_ns, progress, aims))


def check_within(model, faults, duration_ns=20 * SECOND):
    counts = tuple((role, len(nodes)) for role, nodes in model.roles.items())
    cluster = Cluster("system", len(model.nodes), roles=counts)
    validate(
        Plan(cluster=cluster, system=SystemUsed("mine.py", plugin="consensus"), faults=faults, duration_ns=duration_ns)
    )
    effects = {"delay" if fault.params.get("in_flight") == "held" else fault.kind for fault in faults}
    assert effects <= model.kinds
    # The targets of an episode are chosen during the run; see test_episodes.py.
    crashes = [fault for fault in faults if fault.kind in ("kill", "power") and not fault.episode]
    crashed = {
        node for fault in crashes if not fault.process for node in fault.target.removeprefix("agent:").split(",")
    }
    for role, nodes in model.roles.items():
        assert len(set(nodes) & crashed - set(model.restarting)) <= model.spare(role)
        assert len(set(nodes) & crashed) <= model.max_down.get(role, len(nodes))
    assert model.restarting or sum(bool(fault.process) for fault in crashes) <= 1


def test_generated_faults_respect_generated_models():
    used = set()
    for seed in range(150):
        model = generated_model(random.Random(seed))
        scale = generated_scale(random.Random(seed))
        printed = random.Random(seed).choice((ALL_STEPS, WITH_LEADER, Printed(votes=True), Printed()))
        faults = faults_of(model, scale, seed, printed)
        check_within(model, faults, scale.duration_ns)
        check_within(model, one_by_one(model, sorted(model.kinds), seed, 20 * SECOND))
        used |= {fault.kind for fault in faults}
    assert used == USUAL_KINDS


@pytest.mark.parametrize("forked", [0, 3])
def test_no_program_gets_timed_faults(forked):
    alone = FaultModel({"": ("n1",)}, {"": 1}, (), USUAL_KINDS, ("n1",), in_flight=("lost", "held"))
    for model in (THREE_REPLICAS, alone):
        faults = [fault for seed in range(12) for fault in faults_of(model, TimeScale(Pace(forked=forked)), seed)]
        assert not any(fault.at_ns for fault in faults)


@pytest.mark.parametrize("takeover_ms", [70, 700, 14_000])
def test_an_absence_may_outlast_several_takeovers(takeover_ms):
    faults = faults_of(THREE_REPLICAS, TimeScale(Pace(takeover_ns=takeover_ms * MILLISECOND)), seed=0)
    absences = [fault for fault in faults if fault.until]
    assert absences
    assert all(fault.duration_ns > 1.9 * takeover_ms * MILLISECOND for fault in absences)


@pytest.mark.parametrize("latency_ms", [1, 400, 60_000])
def test_a_trial_that_cost_has_cut_short_never_shortens_the_recovery(latency_ms):
    def recovery_ns(**measured):
        return TimeScale(Pace(latency_ns=latency_ms * MILLISECOND, **measured)).recovery_ns

    assert recovery_ns(waited_ns=5 * SECOND) >= max(recovery_ns(), 120 * SECOND)


def test_links_get_faster_after_each_run_that_they_have_hindered():
    def delay_ns(hindered_runs):
        progress = Progress(runs=3, situations={HINDERED: hindered_runs})
        faults = faults_of(THREE_REPLICAS, TimeScale(Pace(reaction_ns=8 * MILLISECOND)), seed=0, progress=progress)
        return next(fault.params["delay_ns"] for fault in faults if fault.kind == "delay" and not fault.episode)

    assert [delay_ns(runs) / MILLISECOND for runs in (0, 1, 2, 100)] == [8, 4, 2, 0.5]


def faults_on_lossy_links(model):
    """Those that last for the whole run, by kind."""
    program = Program(model, TimeScale(Pace(forked=3 if model.is_one_program else 0)), WITH_LEADER)
    run = Run(program, Circumstances(links=Links.LOSSY), 0, SECOND, SECOND, Progress())
    return {fault.kind: fault for fault in search_faults(run) if not fault.episode}


def test_lossy_links_lose_only_what_the_proposers_send_and_delay_everything():
    faults = faults_on_lossy_links(replace(THREE_REPLICAS, takers=("n1",)))
    assert (faults["drop"].target, faults["drop"].params["way"]) == ("agent:n1", "out")
    assert (faults["delay"].target, faults["delay"].params["way"]) == ("all", "both")


def test_link_faults_of_one_program_act_between_its_processes():
    alone = FaultModel({"": ("n1",)}, {"": 1}, (), USUAL_KINDS, ("n1",), in_flight=("lost", "held"))
    assert {fault.params["way"] for fault in faults_on_lossy_links(alone).values()} == {"within"}


def test_long_run_gets_the_first_chains_that_it_can_afford_unless_its_duration_is_fixed():
    program = Program(THREE_REPLICAS, TimeScale(Pace()), WITH_LEADER)
    run = Run(program, Circumstances(), 1, 60 * SECOND, SECOND, Progress(runs=1))
    chains = chains_of(run, stream("chains"))
    with_fixed_duration = chains_of(run._replace(is_duration_fixed=True), stream("chains"))
    assert len(chains) == AFFORDABLE_CHAINS < len(with_fixed_duration)
    assert chains == with_fixed_duration[:AFFORDABLE_CHAINS]


@pytest.mark.parametrize("kind", ["kill", "pause", "stutter"])
@pytest.mark.parametrize("restarting", [(), ("n1",)])
def test_one_program_gets_a_requested_kind_with_every_seed(kind, restarting):
    alone = FaultModel({"": ("n1",)}, {"": 1}, restarting, frozenset({kind}), ("n1",))
    for seed in range(12):
        assert {fault.kind for fault in faults_of(alone, TimeScale(Pace()), seed)} == {kind}
