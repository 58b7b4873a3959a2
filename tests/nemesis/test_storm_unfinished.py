"""The search notices when a stimulus stops short, and tests what nodes do with work that they cannot finish."""

from dataclasses import replace

import msgspec
import pytest

from nemesis.faults import KINDS
from nemesis.storm.effects import completion, never_seen
from nemesis.storm.memory import Memory
from nemesis.storm.promotion import among_former_members
from nemesis.storm.scene import Cluster
from nemesis.storm.sizes import note_trial
from tests.nemesis.test_storm import Model, favouring, storm
from tests.nemesis.test_storm_snapshots import SAVE, end_ns, of_kind, play, scene_with, swept, targets_of


def with_large_values(scene, *kinds):
    note_trial(scene.knowledge, 65_536, accepted=True)
    offer = msgspec.structs.replace(scene.offer, max_value_bytes=65_536, log_events=("elected",))
    return replace(scene, offer=offer, kinds={**scene.kinds, **dict.fromkeys(kinds, 1.0)})


@favouring("needed disk fails", "restart")
def test_stimulus_whose_disk_errors_hit_nothing_is_reported(monkeypatch):
    monkeypatch.setattr(KINDS["disk_full"].steps, "took_effect", lambda targets, evidence: False)
    memory = Memory()
    storm(Model(), 1, offered=("kill", "disk_full"), seconds=30, known=memory)
    reported = " ".join(never_seen(memory))
    assert "needed disk fails" in reported
    assert "restart" not in reported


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


def test_large_snapshot_is_severed_at_growing_offsets_once_the_follower_returns():
    episode = swept(with_large_values(scene_with(), "sever"), "sever")
    (down,), breaks = of_kind(episode, "kill"), of_kind(episode, "sever")
    assert of_kind(episode, "surge")[0].params["value_bytes"] > 1000
    assert {(fault.target, fault.at_ns) for fault in breaks} == {(down.target, end_ns(down))}
    offsets = [fault.params["after_bytes"] for fault in breaks]
    assert min(offsets) < 1000 < 30_000 < max(offsets)


def test_sender_is_killed_when_the_transfer_has_begun():
    down, sender = of_kind(swept(scene_with(), "sender"), "kill")
    assert (sender.target, sender.trigger, sender.wait_ns) == ("agent:@leader", "log:installing snapshot", end_ns(down))


def test_connections_to_every_node_break_within_a_large_value():
    episode = play(with_large_values(scene_with(), "sever"), "broken connections")
    (writes,), breaks = of_kind(episode, "surge"), of_kind(episode, "sever")
    assert len({fault.target for fault in breaks}) == 3
    assert all(fault.params["after_bytes"] <= writes.params["value_bytes"] for fault in breaks)
    assert all(writes.at_ns <= fault.at_ns < end_ns(writes) for fault in breaks)


@pytest.mark.parametrize(("size", "actions"), [(3, ["remove", "add"]), (5, ["remove", "remove"])])
def test_members_are_removed_while_the_follower_is_down(size, actions):
    episode = swept(replace(scene_with("add", "remove"), cluster=Cluster(size)), "removal")
    (down,), changes = of_kind(episode, "kill"), of_kind(episode, "action")
    assert [change.params["name"] for change in changes] == actions
    assert all(down.at_ns < change.at_ns < end_ns(down) for change in changes)
    assert all((change.target == down.target) == (size == 3) for change in changes)


def test_node_is_left_with_the_removed_ones_until_they_could_have_a_leader():
    scene = replace(scene_with(), cluster=Cluster(5, ["@follower3", "@follower4"]))
    cut, requests = among_former_members(scene, "@follower1").faults
    assert targets_of(cut) == {"@follower1", "@follower3", "@follower4"}
    assert scene.dice.failover_ns < requests.at_ns < end_ns(cut)


def test_each_node_is_killed_at_another_step_of_its_snapshot():
    kills = of_kind(play(scene_with("snapshot"), "interrupted snapshot"), "kill")
    _, nodes, steps = zip(*(kill.trigger.split(" ", 2) for kill in kills), strict=True)
    assert len(set(nodes)) == 3
    assert set(steps) == set(SAVE)


def test_writes_during_a_disk_error_need_new_pages():
    episode = play(with_large_values(scene_with("backup")), "needed disk fails")
    (error,) = [fault for fault in of_kind(episode, "io_error") if fault.name == "stimulus"]
    writes = [surge for surge in of_kind(episode, "surge") if surge.at_ns == error.at_ns]
    assert max(surge.params.get("value_bytes", 0) for surge in writes) > 4096


def test_subject_and_leader_each_lose_power_at_their_first_sync_in_an_action():
    scene = with_large_values(scene_with("transfer"), "power")
    scene.knowledge.add(Memory(observed={"action transfer": 1}))
    triggers = []
    for _ in range(2):
        action, cut = play(scene, "action sweep").faults
        assert (action.target, action.at_ns, cut.kind) == ("agent:@follower1", cut.wait_ns, "power")
        triggers.append(cut.trigger)
    assert triggers == ["agent @follower1 synced", "agent @leader synced"]
