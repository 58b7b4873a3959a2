"""Scenarios that make the cluster depend on what its nodes have stored."""

from dataclasses import replace

import pytest

from harness.programs.servers.storm.scene import Cluster
from tests.harness.programs.servers.storm.test_snapshots import end_ns, of_kind, play, scene_with, targets_of


@pytest.mark.parametrize("nodes", [3, 5])
def test_staggered_restart_has_two_quorums_with_one_common_node(nodes):
    scene = replace(scene_with(), cluster=Cluster(nodes))
    members = set(scene.cluster.members)
    long_outages = [kill for kill in of_kind(play(scene, "staggered restart"), "kill") if kill.until]
    first, second = (members - targets_of(kill) for kill in long_outages)
    assert len(first) == len(second) == nodes // 2 + 1
    assert len(first & second) == 1


def test_node_restarts_after_each_change_and_its_snapshot_lies_between_them():
    episode = play(scene_with("snapshot", "remove", "add"), "stored members")
    (removal,), (first_restart,) = of_kind(episode, "action"), of_kind(episode, "kill")
    snapshot, addition, second_restart = episode.after_recovery
    assert [action.params["name"] for action in (removal, snapshot, addition)] == ["remove", "snapshot", "add"]
    assert removal.target == addition.target != first_restart.target == second_restart.target
    assert targets_of(second_restart) <= targets_of(snapshot)
    assert end_ns(removal) <= first_restart.at_ns
    assert end_ns(snapshot) <= addition.at_ns < end_ns(addition) <= second_restart.at_ns


def test_followers_restart_after_large_values():
    scene = scene_with()
    (restart,) = play(scene, "large batch").after_recovery
    assert (restart.kind, targets_of(restart)) == ("kill", set(scene.cluster.followers))
