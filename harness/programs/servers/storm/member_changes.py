"""Scenarios that add or remove a member, and make another node learn of that from its own disk or from a snapshot.

For example, a follower restarts after a peer was removed, with a command line that still lists that peer.
"""

from harness.programs.servers.storm.compaction import compacting_action
from harness.programs.servers.storm.episode import FOLLOW_UP, Opening
from harness.programs.servers.storm.scenario import COMPLETE, scenario
from harness.programs.servers.storm.scene import Scene
from harness.programs.servers.storm.script import Script, group
from nemesis.search_memory.kinds import ACTION
from nemesis.search_memory.parts import Trait
from nemesis.search_memory.tuning import FLASH, SMALLEST_CLUSTER


@scenario(
    "stored members",
    needs_all=(ACTION, "kill"),
    min_nodes=SMALLEST_CLUSTER,
    traits=COMPLETE,
    requires=Trait.REMOVES_MEMBERS,
    model="PySyncObj 133",
)
def stored_members(script: Script) -> Opening:
    """A follower restarts after another was removed, and again after that one was added back.

    The first change contradicts its command line, and the second its latest snapshot. It is verified after each.
    """
    scene, dice, cluster = script.scene, script.dice, script.cluster
    additions = scene.offer.additions()
    addition = dice.pick(list(additions))
    changed = cluster.members[-1]
    script.act(additions[addition], changed)
    script.add("kill", cluster.follower, FLASH, at_ns=dice.short_ns)

    afterwards = Script(scene, FOLLOW_UP)
    if compaction := compacting_action(scene):
        afterwards.act(compaction, group(cluster.peers_of(changed)))
    afterwards.act(addition, changed, at_ns=dice.short_ns)
    afterwards.add("kill", cluster.follower, FLASH, at_ns=3 * dice.short_ns)
    return script.opening(subject=cluster.follower, afterwards=tuple(afterwards.faults))


def change_members(script: Script, absent: str) -> str:
    """Add or remove a member at the start of an outage, so that the absent node must learn of that from a snapshot.

    That member may be the absent node itself, as when a node joins a cluster. Returns the kind of change.
    """
    scene, cluster, dice = script.scene, script.cluster, script.dice
    additions = scene.offer.additions()
    if not additions or not scene.has(ACTION) or Trait.LAGGING in scene.traits:
        return "none"
    change = _choose_change(scene)
    if change == "none":
        return change
    addition = dice.pick(list(additions))
    others = [node for node in cluster.followers if node != absent]
    if change == "remove":
        for number, node in enumerate(others[: len(cluster.members) - SMALLEST_CLUSTER]):
            script.act(additions[addition], node, at_ns=number * dice.moment_ns + dice.time(FLASH))
        return change
    if change == "rejoin":
        script.act(additions[addition], absent, at_ns=dice.time(FLASH))
        script.act(addition, absent, at_ns=dice.moment_ns)
        return change
    node = absent if change == "join" else dice.pick(others)
    if cluster.removed and change == "add":
        node = dice.pick(cluster.removed)
    else:
        script.act(additions[addition], node, at_ns=-2 * dice.short_ns)
    compaction = compacting_action(scene)
    if change == "join" and compaction:
        # Otherwise the crash may make it forget its removal, and it returns to the members that it knows.
        script.act(compaction, node, at_ns=-dice.short_ns)
    script.act(addition, node, at_ns=dice.time(FLASH))
    return change


def _choose_change(scene: Scene) -> str:
    cluster = scene.cluster
    can_join = len(cluster.members) >= SMALLEST_CLUSTER and Trait.UNDISTURBED not in scene.traits
    can_shrink = len(cluster.members) > SMALLEST_CLUSTER
    if Trait.SWEPT in scene.traits:
        return "none"
    can_add = can_shrink or bool(cluster.removed)
    # A restart reads the members from the disk again, so the episodes without further faults suit this best.
    if can_add and Trait.UNDISTURBED in scene.traits:
        return "add"
    possible = {"add": can_add, "remove": can_shrink, "join": can_join, "rejoin": can_join, "none": True}
    return scene.choose("members", [change for change in possible if possible[change]], favoured=["add"])
