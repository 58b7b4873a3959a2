"""Crashes, snapshots and shutdowns are made to meet the work that a node does in the background."""

import dataclasses

from msgspec.structs import replace

from harness.programs.servers.storm.catalogue import STIMULI
from nemesis.plan import SECOND
from nemesis.triggers import event_of
from tests.harness.programs.servers.storm.test_snapshots import SAVE, end_ns, of_kind, play, scene_with, targets_of


def scene_having(*kinds, log_events=()):
    scene = scene_with("snapshot", "report")
    offer = replace(scene.offer, log_events=log_events)
    return dataclasses.replace(scene, offer=offer, kinds=(*scene.kinds, *kinds))


def test_one_node_is_killed_at_the_event_of_an_action_while_no_client_writes():
    episode = play(scene_having("client_partition", log_events=("snapshot", "report")), "finished action")
    (action,), (kill,), (rest,) = (of_kind(episode, kind) for kind in ("action", "kill", "client_partition"))
    assert action.params["name"] == "snapshot" and event_of(kill.trigger) == "said:snapshot"
    assert rest.target == "all" and rest.duration_ns > 5 * SECOND and event_of(rest.until) == "started"
    assert end_ns(*of_kind(episode, "surge")) <= action.at_ns


def test_no_crash_waits_for_an_action_without_a_log_event():
    assert not STIMULI["finished action"].untested(scene_having())


def test_action_begins_on_an_isolated_follower_and_is_held_until_after_its_return():
    episode = play(scene_having("power"), "overtaken action")
    (isolation,), (writes,), (stall,) = (of_kind(episode, kind) for kind in ("partition", "surge", "stall"))
    (action,) = (fault for fault in of_kind(episode, "action") if targets_of(fault) == targets_of(isolation))
    assert end_ns(writes) < action.at_ns < end_ns(isolation) < action.at_ns + stall.duration_ns - SECOND
    (cut,) = of_kind(episode, "power")
    assert end_ns(writes) < cut.at_ns < action.at_ns and len(targets_of(cut) - targets_of(isolation)) == 2
    assert event_of(stall.trigger) in SAVE
    (restart,) = episode.after_recovery
    assert (restart.kind, restart.target) == ("kill", action.target)
