"""Scenarios that test a node while it joins, or while it gets the state from a peer.

For example, "crashed join" kills the new node at one step of its join. A further fault could keep the join from
happening at all, so each episode makes only one test.
"""

from msgspec.structs import replace

from harness.programs.servers.storm.catalogue import STIMULI
from harness.programs.servers.storm.composer import alone, scene_of
from harness.programs.servers.storm.episode import AIMED, Episode
from harness.programs.servers.storm.joins import can_replace, crash_joiner, join_steps, sparing_preparation
from harness.programs.servers.storm.scenario import scenario
from harness.programs.servers.storm.scene import Scene
from harness.programs.servers.storm.script import Script
from nemesis.search_memory.memory import JOIN, NODE_RESTART, TRANSFER
from nemesis.search_memory.parts import Trait
from nemesis.search_memory.tuning import SMALLEST_CLUSTER

_SWEPT = (Trait.UNDISTURBED, Trait.SWEPT)


def _can_join(scene: Scene) -> bool:
    is_pending = JOIN in STIMULI and not scene.knowledge.tally(JOIN).tries  # then a plain join is played first
    return can_replace(scene) and (is_pending or bool(join_steps(scene)))


@scenario(
    "crashed join",
    favoured=True,
    needs=("kill", "power"),
    after=(NODE_RESTART, JOIN),
    untested=_can_join,
    model="Open vSwitch 999ba294f",
)
def crashed_join(scene: Scene) -> Episode:
    """Unlike the table, this also crashes a node at its log lines, and after the commands of ``prepare()``."""
    scene = scene_of(STIMULI[JOIN], scene.having(*_SWEPT))
    episode = alone(STIMULI[JOIN], scene)
    script = Script(scene, AIMED)
    crash_joiner(script, episode.opening)
    return sparing_preparation(replace(episode, faults=(*episode.faults, *script.faults)), scene)


@scenario(
    "live transfer",
    favoured=True,
    needs=("partition",),
    min_nodes=SMALLEST_CLUSTER,
    requires=Trait.WATCHED,
    after=(NODE_RESTART,),
    model="etcd 15271",
)
def live_transfer(scene: Scene) -> Episode:
    """A snapshot replaces the state beneath open streams. A new or restarted node would have none."""
    return alone(STIMULI[TRANSFER], scene.having(*_SWEPT, Trait.STAYS_UP))
