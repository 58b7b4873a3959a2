"""Episodes around snapshots, for a program that saves its own and the received ones with the same file operations."""

from dataclasses import replace
from unittest.mock import patch

import pytest

from harness.programs.servers.storm import member_changes
from harness.programs.servers.storm.catalogue import STIMULI
from harness.programs.servers.storm.composer import alone
from harness.programs.servers.storm.episode import STIMULUS
from harness.programs.servers.storm.knowledge import Knowledge
from harness.programs.servers.storm.ladders import STATE_TRANSFER
from harness.programs.servers.storm.offer import Offer
from harness.programs.servers.storm.promotion import promotion
from harness.programs.servers.storm.scene import Cluster, Scene
from harness.programs.servers.storm.script import Script
from harness.programs.servers.storm.selection import choose, episode_of, scenarios_for, with_system_traits
from harness.programs.servers.storm.sizes import note_trial
from harness.programs.servers.storm.stimuli import operator_action
from nemesis.draws import stream
from nemesis.plan import SECOND
from nemesis.search_memory.dice import Dice
from nemesis.search_memory.memory import OTHER, STEADY, SUBJECT, SURGE, TRANSFER, Hits, Memory
from nemesis.search_memory.parts import Trait
from tests.harness.programs.servers.storm.test_storm import favouring

KINDS = ("kill", "partition", "surge", "action", "stall", "io_error")
APPEND = ("file:write log", "file:sync log")
SAVE = ("file:create snap.tmp", "file:sync snap.tmp", "file:rename snap.tmp -> snap")
SAVING, INSTALLING = "log:saving snapshot", "log:installing snapshot"


def scene_with(*actions):
    """A campaign that has seen every stimulus, and can cause a state transfer."""
    sites = {
        STEADY: dict.fromkeys(APPEND, OTHER),
        SURGE: dict.fromkeys((*APPEND, SAVING, *SAVE), OTHER),
        "action snapshot": dict.fromkeys((*APPEND, SAVING, *SAVE), SUBJECT),
        TRANSFER: dict.fromkeys((*APPEND, SAVING, INSTALLING, *SAVE), SUBJECT),
    }
    hits = {context: {site: {role: Hits(1, 1)} for site, role in roles.items()} for context, roles in sites.items()}
    knowledge = Knowledge()
    knowledge.add(Memory(episodes=20, observed=dict.fromkeys([*STIMULI, *sites], 1), sites=hits))
    STATE_TRANSFER.note(knowledge, STATE_TRANSFER.rungs_ns[5], worked=True)
    offer = Offer(
        KINDS,
        actions=actions,
        undoes={"add": "remove"} if "add" in actions else {},
        names_leader=True,
        failover_ns=10 * SECOND,
        outage_limit_ns=30 * SECOND,
        max_value_bytes=1000,
    )
    return Scene(offer, KINDS, Cluster(3), knowledge, Dice(stream("test"), SECOND))


def play(scene, stimulus):
    scene = with_system_traits(scene)
    scenario = scenarios_for(scene)[stimulus]
    assert scenario.untested(scene)
    return episode_of(scenario, scene)


def transfer_with(scene, change):
    with patch.object(member_changes, "_choose_change", return_value=change):
        return alone(STIMULI[TRANSFER], scene.having(Trait.SWEPT))


def of_kind(episode, kind):
    return [fault for fault in episode.faults if fault.kind == kind]


def targets_of(fault):
    return set(fault.target.removeprefix("agent:").split(","))


def end_ns(fault):
    return fault.at_ns + fault.duration_ns


def test_node_stores_its_removal_before_it_goes_down_and_is_added_again():
    episode = transfer_with(scene_with("snapshot", "add", "remove"), "join")
    own = [fault for fault in episode.faults if fault.target == "agent:@follower1" and fault.name == STIMULUS]
    own.sort(key=lambda fault: fault.at_ns)
    assert [fault.params.get("name", fault.kind) for fault in own] == ["remove", "snapshot", "kill", "add"]


@pytest.mark.parametrize(("action", "runs_on_absent_node"), [("snapshot", False), ("remove", True)])
def test_node_that_is_away_is_not_asked_for_work_on_its_own_files(action, runs_on_absent_node):
    scene = scene_with(action).having(Trait.LAGGING)
    subjects = {operator_action(action, "", Script(scene, STIMULUS)).subject for _ in range(10)}
    assert (scene.cluster.minority[0] in subjects) == runs_on_absent_node


@favouring("minority away")
def test_first_long_outage_waits_for_the_trials_of_sizes():
    scene = scene_with()
    stimuli = {name: STIMULI[name] for name in ("minority away", "large batch")}
    assert choose(stimuli, with_system_traits(scene)).name == "large batch"


def test_first_long_outage_has_large_values():
    scene = scene_with()
    note_trial(scene.knowledge, 1000, accepted=True)
    for seed in range(8):
        episode = play(replace(scene, dice=Dice(stream(seed), SECOND)), "minority away")
        assert any(surge.params.get("value_bytes") for surge in of_kind(episode, "surge"))


@pytest.mark.parametrize("size", [4, 5, 7])
def test_only_the_promoted_node_reaches_a_majority(size):
    scene = replace(scene_with(), cluster=Cluster(size), kinds=("kill", "pause", "drop"))
    scene = replace(scene, offer=Offer(tuple(scene.kinds), log_events=("elected",)))
    node, *peers = scene.cluster.members
    episode = promotion(scene, node, peers)
    (paused,), (cut,) = of_kind(episode, "pause"), of_kind(episode, "drop")
    running = set(scene.cluster.members) - targets_of(paused)
    links = [{one, cut.params["peer"]} for one in targets_of(cut)]
    reached = {one: sum({one, other} not in links for other in running) for one in running}
    assert [one for one in running if 2 * reached[one] > size] == [node]
    assert cut.until == paused.until
