"""The order in which a campaign plays the generated chains."""

from collections import Counter
from itertools import islice, product
from unittest import mock

import msgspec
import pytest

from harness.programs.consensus.planning import AIMS
from harness.programs.consensus.strategy.agenda import (
    MAX_STEERING,
    PAIRS,
    PAIRS_SHARE,
    PLAIN,
    PLAIN_SHARE,
    Agenda,
    family_of,
)
from harness.programs.consensus.strategy.chains import MAX_STOPS, Chain, Point, Restart, Stop, plain_chains
from harness.programs.consensus.strategy.program import Printed, Program
from harness.programs.consensus.strategy.time_scale import TimeScale
from harness.programs.consensus.strategy.variations import variations_for
from nemesis.draws import stream
from nemesis.plan import SECOND, Pace
from nemesis.strategies.explored import DENSE_FAULTS, Explored, Progress, Yield, without_ending
from tests.harness.programs.consensus.strategy.test_search import ALL_STEPS, THREE_REPLICAS, WITH_LEADER, faults_of
from tests.harness.programs.consensus.strategy.test_variations import QUORUM, VOTE

SCALE = TimeScale(Pace(takeover_ns=SECOND, renames=True))
SEEDS = range(12)
RESTART = Stop(Point.QUORUM, restart=Restart.VOTERS)


def agenda_for(printed, progress=None, seed=0):
    return Agenda(Program(THREE_REPLICAS, SCALE, printed), progress or Progress(), stream(str(seed)))


def scenarios(faults):
    return list({fault.episode: without_ending(fault.scenario) for fault in faults if fault.episode}.values())


def test_plain_chains_have_every_order_of_points_before_a_value_is_chosen():
    chains = {tuple(chain.points) for chain in plain_chains(ALL_STEPS)}
    for length in range(MAX_STOPS):
        for unchosen in product((Point.PROMISES, Point.VOTE), repeat=length):
            assert (*unchosen, Point.QUORUM) in chains
    assert max(map(len, chains)) == MAX_STOPS


def test_stable_leader_is_deposed_before_a_stop_in_phase_1():
    chains = list(plain_chains(WITH_LEADER))
    assert all(chain.points[0] != Point.PROMISES for chain in chains)
    assert any(Point.PROMISES in chain.points for chain in chains)


@pytest.mark.parametrize("printed", [ALL_STEPS, WITH_LEADER, Printed(votes=True), Printed()])
def test_plain_chains_come_simplest_first_and_none_is_left_out(printed):
    agenda = agenda_for(printed)
    expected = set(plain_chains(printed))
    first_plays = list(dict.fromkeys(agenda.next_of(PLAIN) for _ in range(3 * len(expected))))
    assert set(first_plays) == expected
    sizes = [chain.size for chain in first_plays]
    assert all(size < later + 1 for position, size in enumerate(sizes) for later in sizes[position:])


@pytest.mark.parametrize("printed", [ALL_STEPS, WITH_LEADER])
def test_each_family_gets_its_turn(printed):
    played = set(islice(agenda_for(printed), 120))
    for variation in variations_for(Program(THREE_REPLICAS, SCALE, printed)):
        family = {varied for chain in plain_chains(printed) for varied, _ in variation.of(chain)}
        assert not family or family & played, variation.name


def test_stored_campaign_goes_on_with_chains_that_it_has_not_played():
    explored = Explored()
    for seed in (0, 4):
        explored.add(faults_of(THREE_REPLICAS, SCALE, seed, progress=explored.progress), {}, {})
    stored = msgspec.json.decode(msgspec.json.encode(explored), type=Explored)

    def repeats(progress):
        agenda = agenda_for(ALL_STEPS, progress)
        return sum(str(agenda.next_of(PLAIN)) in stored.progress.played for _ in range(10))

    assert repeats(stored.progress) < repeats(Progress()) / 2


@pytest.mark.parametrize("aim", AIMS.values())
def test_run_begins_with_its_aim(aim):
    chain = agenda_for(WITH_LEADER).next_for(aim)
    assert aim(chain)
    assert scenarios(faults_of(THREE_REPLICAS, SCALE, 0, WITH_LEADER, aims=[aim]))[0] in {
        str(agenda_for(WITH_LEADER, seed=seed).next_for(aim)) for seed in range(8)
    }


def test_family_with_new_states_gets_more_episodes_and_starves_none():
    plain = next(plain_chains(WITH_LEADER))
    restart = plain.with_stop(0, Stop(Point.QUORUM, restart=Restart.VOTERS))

    def shares(progress):
        return families_played(agenda_for(WITH_LEADER, progress), 200)

    usual = shares(Progress())
    steered = shares(Progress(yields={str(plain): Yield(10, 0), str(restart): Yield(10, 50)}))
    assert steered["voters restart"] > 1.5 * usual["voters restart"]
    assert 0.3 * usual["plain"] < steered["plain"] < 0.7 * usual["plain"]


def families_played(agenda, count):
    with mock.patch.object(agenda, "next_of", wraps=agenda.next_of) as next_of:
        list(islice(agenda, count))
    return Counter(call.args[0] for call in next_of.call_args_list)


def test_plain_chains_and_pairs_of_variations_get_their_shares():
    played = families_played(agenda_for(WITH_LEADER), 300)
    assert played[PLAIN] == pytest.approx(300 * PLAIN_SHARE, abs=3)
    assert played[PAIRS] == pytest.approx(300 * PAIRS_SHARE, abs=3)


def test_one_lucky_family_does_not_take_over_the_search():
    lagging = Chain((VOTE,), has_lag=True)
    others = {str(chain): Yield(100, 0) for chain in plain_chains(WITH_LEADER)}
    lucky = Progress(yields=others | {str(lagging): Yield(10, 1000)})
    usual = families_played(agenda_for(WITH_LEADER), 300)["lag"]
    steered = families_played(agenda_for(WITH_LEADER, lucky), 300)["lag"]
    assert usual < steered <= MAX_STEERING**2 * usual


def test_new_states_of_dense_faults_are_not_credited_to_pairs_of_variations():
    def pairs_played(lucky):
        yields = {str(Chain((VOTE,))): Yield(10, 0), lucky: Yield(10, 50)}
        return families_played(agenda_for(Printed(votes=True), Progress(yields=yields)), 100)[PAIRS]

    assert pairs_played(DENSE_FAULTS) < pairs_played("a chain with two variations")


def test_seeds_begin_with_different_families_and_different_chains_of_one_size():
    assert len({family for seed in range(30) for family in families_played(agenda_for(ALL_STEPS, seed=seed), 1)}) > 1
    assert len({agenda_for(ALL_STEPS, seed=seed).next_of(PLAIN) for seed in SEEDS}) > 1


def test_program_without_variations_gets_only_plain_chains(monkeypatch):
    monkeypatch.setattr("harness.programs.consensus.strategy.agenda.variations_for", lambda _: [])
    agenda = agenda_for(ALL_STEPS)
    assert {*islice(agenda, 20), agenda.sample()} <= set(plain_chains(ALL_STEPS))


def test_sampled_chains_include_some_that_no_single_variation_gives():
    variations = variations_for(Program(THREE_REPLICAS, SCALE, ALL_STEPS))
    plain = set(plain_chains(ALL_STEPS))
    varied = {one for variation in variations for chain in plain for one, _ in variation.of(chain)}
    agenda = agenda_for(ALL_STEPS)
    assert {agenda.sample() for _ in range(20)} - plain - varied


@pytest.mark.parametrize(
    ("earlier", "later"),
    [
        (Chain((QUORUM,)), Chain((RESTART,))),
        (Chain((RESTART,)), Chain((VOTE, VOTE, VOTE, VOTE))),
        (Chain((VOTE, RESTART)), Chain((RESTART, VOTE))),
        (Chain((QUORUM, RESTART)), Chain((RESTART, QUORUM))),
    ],
    ids=["plain before varied", "varied before much longer", "last stop first", "last stop first at equal size"],
)
def test_aim_gets_the_simpler_chain_first_and_the_other_one_later(earlier, later):
    for seed in SEEDS:
        agenda = agenda_for(ALL_STEPS, seed=seed)
        assert agenda.next_for({earlier, later}.__contains__) == earlier
    assert later in (agenda.next_for({earlier, later}.__contains__) for _ in range(30))


def test_aim_that_no_chain_fits_gets_none():
    assert agenda_for(ALL_STEPS).next_for(lambda _: False) is None


def test_aimed_chains_use_up_the_turns_of_their_family():
    agenda = agenda_for(Printed(votes=True))
    for chain in islice(plain_chains(Printed(votes=True)), 10):
        agenda.next_for(chain.__eq__)
    assert not families_played(agenda, 20)[PLAIN]


def test_chain_that_an_aim_repeats_does_not_starve_its_family():
    agenda = agenda_for(Printed(votes=True), Progress(played={str(Chain((VOTE,))): 30}))
    for _ in range(10):
        agenda.next_for(Chain((VOTE,)).__eq__)
    assert families_played(agenda, 20)[PLAIN]


def test_repeats_of_a_fragile_chain_use_up_the_turns_of_its_family():
    """Otherwise a continued campaign would begin each run with that family."""
    agenda = agenda_for(Printed(votes=True), Progress(played={str(Chain((VOTE,), has_long_reign=True)): 30}))
    assert not families_played(agenda, 100)["long reign"]


def test_only_the_first_episode_to_reach_a_state_is_credited():
    faults = faults_of(THREE_REPLICAS, SCALE, 0)
    first, second, *_ = dict.fromkeys(scenarios(faults))
    episode = scenarios(faults).index(second) + 1
    explored = Explored()
    explored.add(faults, {"1:-": 1}, {"situation": 2})
    explored.add(faults, {"1:-": episode, "1:1a": episode}, {"situation": 1})
    assert explored.progress.yields[second].new_states == 1
    assert 0 < explored.progress.yields[first].new_states < 1
    assert explored.progress.situations == {"situation": 3}


def test_chain_belongs_to_the_first_family_that_has_it():
    program = Program(THREE_REPLICAS, SCALE, ALL_STEPS)
    plain = next(iter(plain_chains(ALL_STEPS)))
    variation = next(one for one in variations_for(program) if any(one.of(plain)))
    varied, _ = next(iter(variation.of(plain)))
    assert family_of(program, str(plain)) == PLAIN
    assert family_of(program, str(varied)) == variation.name
    assert family_of(program, f"{plain}, with unknown variations") == PAIRS
