"""The rule that chooses scenarios, and the features that a run leaves out."""

import dataclasses
from collections import Counter

import pytest

from harness.campaigns.blame import Blame
from harness.campaigns.memory import CampaignMemory
from harness.findings.signature import Step
from harness.record.search_files import SITES, read_sites, write_json
from nemesis.draws import stream
from nemesis.reproducer import Symptom
from nemesis.storm.effects import never_seen
from nemesis.storm.features import FEATURES, avoided_features, features_of, offer_without, omitted_features
from nemesis.storm.knowledge import Knowledge
from nemesis.storm.ladders import STATE_TRANSFER
from nemesis.storm.memory import Memory, Tally
from nemesis.storm.parts import Trait
from nemesis.storm.selection import choose, episode_of, priority, scenarios_for
from reports.sites import reached
from tests.nemesis.test_storm import Model, plan_of, storm
from tests.nemesis.test_storm_snapshots import scene_with


def order_of(outcomes, episodes):
    """``outcomes``: scenario -> what each of its episodes adds to its tally. All have the same weight."""
    scene = scene_with("backup")
    usual = scenarios_for(scene)["restart"]
    scenarios = {name: dataclasses.replace(usual, name=name) for name in outcomes}
    order = []
    for _ in range(episodes):
        name = episode_of(choose(scenarios, scene), scene).scenario
        scene.knowledge.note_scenario(name, outcomes[name])
        order.append(name)
    return order


def test_expensive_scenario_gets_equal_time_and_so_fewer_episodes():
    outcomes = {"cheap": Tally(played=1, effects=1, cost=100), "dear": Tally(played=1, effects=1, cost=1000)}
    plays = Counter(order_of(outcomes, 110))
    assert 6 <= plays["dear"] <= 18


def test_scenario_is_played_more_the_more_it_achieves_but_none_starves():
    outcomes = {
        "novel": Tally(played=1, effects=1, novel=1, cost=100),
        "effective": Tally(played=1, effects=1, cost=100),
        "useless": Tally(played=1, cost=100),
    }
    plays = Counter(order_of(outcomes, 150))
    assert plays["novel"] > 1.4 * plays["effective"] > 2 * plays["useless"] > 10


def test_equal_scenarios_each_get_a_turn_before_any_is_repeated():
    outcomes = dict.fromkeys("abcdefgh", Tally(played=1, effects=1, novel=1, cost=150))
    assert set(order_of(outcomes, 8)) == set(outcomes)


def test_tries_on_a_lone_node_do_not_use_up_those_in_a_cluster():
    scene = scene_with()
    restart = scenarios_for(scene)["restart"]
    episode_of(restart, scene)
    before = priority(restart, scene, 1)
    alone = scene.having(Trait.ALONE)
    episode_of(restart, alone)
    episode_of(restart, alone)
    assert priority(restart, scene, 1) == before > priority(restart, alone, 1)


def test_scenario_that_ends_every_run_does_not_keep_the_others_waiting():
    outcomes = {"fatal": Tally(), "harmless": Tally(played=1, effects=1, novel=1, cost=150)}
    assert order_of(outcomes, 20).count("harmless") > 6


def test_counts_of_a_released_memory_become_tallies(tmp_path):
    rung_ns = STATE_TRANSFER.rungs_ns[3]
    tried = {"stimulus: comeback": 2, "cost: comeback": 900, 'tried for the last step of "comeback"': 2}
    tried |= {f"tried for a state transfer: {rung_ns}": 1, f"led to a state transfer: {rung_ns}": 1}
    write_json(tmp_path / SITES, Memory(episodes=3, tried=tried))
    knowledge = Knowledge(read_sites(tmp_path))
    assert knowledge.cost("comeback") == 450
    assert STATE_TRANSFER.sufficient_ns(knowledge) == rung_ns
    assert never_seen(knowledge.known) == ['the last step of "comeback" (2 tries)']


def blamed(*failures):
    blame = Blame()
    for kinds in failures:
        blame.add(Symptom("durability/lost-write", "lost write"), tuple(map(Step, kinds)), plan_of())
    return blame.failures_by_feature()


def test_blame_moves_to_the_feature_that_all_failures_share():
    assert blamed(["clock_jump", "power"], ["power", "pause"]) == {"power cuts": 2}
    assert not blamed(["power"], ["kill"], ["kill"])


def test_most_runs_avoid_the_feature_of_a_frequent_finding_and_the_report_says_so(tmp_path):
    campaign = CampaignMemory()
    campaign.blame(blamed(*[["power"]] * 4))
    plans = [
        storm(Model(), seed, offered=("kill", "power"), known=campaign.sites, seconds=2, final_power_cut=True)
        for seed in range(16)
    ]
    spared = [plan for plan in plans if not plan.final_power_cut]
    assert len(plans) / 2 < len(spared) < len(plans)
    assert not any(fault.kind == "power" for plan in spared for fault in plan.faults)
    write_json(tmp_path / SITES, campaign.sites)
    assert f"power cuts in {len(spared)} runs" in reached(tmp_path).sentence


def test_feature_of_a_rare_finding_is_avoided_in_only_four_runs():
    memory = Memory(hazards={"pauses": 1})
    for seed in range(40):
        memory.add(Memory(runs_without=dict.fromkeys(avoided_features(memory, stream(seed)), 1)))
    assert memory.runs_without == {"pauses": 4}


def test_kind_that_the_user_has_named_is_never_avoided():
    for seed in range(3):
        plan = storm(Model(), seed, ("power",), known=Memory(hazards={"power cuts": 1}), seconds=1)
        assert any(fault.kind == "power" for fault in plan.faults)


def test_each_feature_is_missing_from_some_runs_but_not_from_the_first():
    omitted = Counter(feature for seed in range(100) for feature in omitted_features(Memory(episodes=50), stream(seed)))
    assert all(0 < omitted[feature] < 30 for feature in FEATURES)
    assert not any(omitted_features(Memory(), stream(seed)) for seed in range(20))


@pytest.mark.parametrize("action", ["add", "remove"])
def test_action_is_left_out_together_with_its_counterpart(action):
    offer = offer_without(scene_with("add", "remove", "backup").offer, features_of("action", action))
    assert (offer.actions, offer.undoes) == (("backup",), {})
