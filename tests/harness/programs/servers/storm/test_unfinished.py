"""The search notices when a stimulus stops short, and tests what nodes do with work that they cannot finish."""

from dataclasses import replace

import msgspec
import pytest

from harness.programs.servers.storm.effects import completion, never_seen
from harness.programs.servers.storm.promotion import among_former_members
from harness.programs.servers.storm.scene import Cluster
from harness.programs.servers.storm.sizes import note_trial
from nemesis.faults import KINDS
from nemesis.search_memory.memory import Memory
from tests.harness.programs.servers.storm.test_snapshots import (
    end_ns,
    of_kind,
    play,
    scene_with,
    targets_of,
    transfer_with,
)
from tests.harness.programs.servers.storm.test_storm import Model, favouring, storm


def with_large_values(scene, *kinds):
    note_trial(scene.knowledge, 65_536, accepted=True)
    offer = msgspec.structs.replace(scene.offer, max_value_bytes=65_536, log_events=("elected",))
    return replace(scene, offer=offer, kinds=(*scene.kinds, *kinds))


@pytest.mark.slow
@favouring("needed disk fails", "restart")
def test_stimulus_whose_disk_errors_hit_nothing_is_reported(monkeypatch):
    monkeypatch.setattr(KINDS["disk_full"].steps, "took_effect", lambda targets, evidence: False)
    memory = Memory()
    storm(Model(), 1, offered=("kill", "disk_full"), seconds=30, known=memory)
    reported = " ".join(never_seen(memory))
    assert "needed disk fails" in reported
    assert "restart" not in reported


@pytest.mark.slow
@favouring("forgotten vote")
def test_stimulus_whose_triggers_never_fire_is_reported():
    class NeverReelects(Model):
        def _reach(self, scheduler, node, sites):
            pass

    memory = Memory(election_votes={"log:a line that never comes": 1000})
    storm(NeverReelects(), 1, offered=("partition", "power"), seconds=60, known=memory)
    assert "forgotten vote" in " ".join(never_seen(memory))


@pytest.mark.parametrize("working", ["quick", "patient"])
def test_comeback_settles_on_the_pace_that_works(working):
    scene = with_large_values(scene_with("backup"))
    paces = []
    for _ in range(20):
        paces.append(play(scene, "comeback").opening.variant)
        scene.knowledge.note_effect(completion("comeback", paces[-1]), worked=paces[-1] == working)
    assert paces.count(working) > 14


@pytest.mark.parametrize(("size", "actions"), [(3, ["remove", "add"]), (5, ["remove", "remove"])])
def test_members_are_removed_while_the_follower_is_down(size, actions):
    episode = transfer_with(
        replace(scene_with("add", "remove"), cluster=Cluster(size)), "rejoin" if size == 3 else "remove"
    )
    (down,), changes = of_kind(episode, "kill"), of_kind(episode, "action")
    assert [change.params["name"] for change in changes] == actions
    assert all(down.at_ns < change.at_ns < end_ns(down) for change in changes)
    assert all((change.target == down.target) == (size == 3) for change in changes)


def test_node_is_left_with_the_removed_ones_until_they_could_have_a_leader():
    scene = replace(scene_with(), cluster=Cluster(5, ["@follower3", "@follower4"]))
    cut, requests = among_former_members(scene, "@follower1").faults
    assert targets_of(cut) == {"@follower1", "@follower3", "@follower4"}
    assert scene.dice.failover_ns < requests.at_ns < end_ns(cut)


def test_writes_during_a_disk_error_need_new_pages():
    episode = play(with_large_values(scene_with("backup")), "needed disk fails")
    (error,) = [fault for fault in of_kind(episode, "io_error") if fault.name == "stimulus"]
    writes = [surge for surge in of_kind(episode, "surge") if surge.at_ns == error.at_ns]
    assert max(surge.params.get("value_bytes", 0) for surge in writes) > 4096
