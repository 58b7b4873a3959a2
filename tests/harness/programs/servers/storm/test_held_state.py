"""Scenarios for what clients hold at a running node: open streams and leases."""

import dataclasses

from msgspec.structs import replace

from harness.programs.servers.storm.selection import scenarios_for, with_system_traits
from nemesis.plan import SECOND
from nemesis.search_memory.kinds import CRASHES
from tests.harness.programs.servers.storm.test_snapshots import end_ns, of_kind, play, scene_with

KINDS = ("kill", "power", "partition", "pause", "slow_sync", "delay", "withhold", "surge")


def scene_of_clients(**held):
    scene = scene_with()
    offer = replace(scene.offer, kinds=KINDS, **held)
    return with_system_traits(dataclasses.replace(scene, offer=offer, kinds=KINDS))


def test_live_transfer_needs_watchers():
    assert "live transfer" not in scenarios_for(scene_of_clients())


def test_live_transfer_leaves_no_connection_that_could_hold_the_missed_writes():
    episode = play(scene_of_clients(has_watchers=True), "live transfer")
    (partition,) = of_kind(episode, "partition")
    (withheld,) = of_kind(episode, "withhold")
    (delay,) = of_kind(episode, "delay")
    assert not any(fault.kind in CRASHES for fault in episode.all_faults)
    assert withheld.params["senders"] == "reset"
    assert withheld.at_ns + withheld.params["window_ns"] <= partition.at_ns
    assert delay.at_ns <= end_ns(partition) < end_ns(delay)
    assert episode.opening.attempt


def test_leader_is_frozen_until_the_leases_of_its_successor_have_been_renewed():
    scene = scene_of_clients(lease_ns=2 * SECOND)
    for kind in ("slow_sync", "pause"):
        (frozen,) = of_kind(play(scene, "frozen leader"), kind)
        assert frozen.duration_ns > scene.dice.failover_ns + 2 * scene.offer.lease_ns
