"""Stimuli in which a node stores entries that are never committed, and a later leader overwrites them.

A log usually only grows. Whatever a node derives from it, such as the synced length or the members, must now go back.
"""

from nemesis.aliases import LEADER
from nemesis.storm import tuning
from nemesis.storm.compaction import compacting_action
from nemesis.storm.episode import FOLLOW_UP, Opening
from nemesis.storm.follow_ups import depend_on_its_disk
from nemesis.storm.script import ISOLATE, Script
from nemesis.storm.tuning import FLASH, SHORT, USUALLY


def lost_tail(script: Script) -> Opening:
    """The leader is cut off, and takes more writes than will replace them.

    The cluster then depends on what the node has stored in their place.
    """
    script.depose(LEADER, SHORT, "partition", shape=ISOLATE)
    script.add_uncommitted(LEADER, early=False, writes=max(tuning.BURST_CLIENTS))
    if script.dice.chance(USUALLY):  # otherwise the node may pass the writes on to its successor
        script.crash(LEADER, FLASH, at_ns=tuning.BURST_NS + script.dice.within(script.dice.moment_ns))
    afterwards = Script(script.scene, FOLLOW_UP)
    depend_on_its_disk(afterwards)
    return script.opening(subject=LEADER, afterwards=tuple(afterwards.faults))


def lost_removal(script: Script) -> Opening:
    """The leader is cut off, and is asked to remove a member.

    If possible, the members that it must return to are only in its snapshot.
    """
    scene, dice = script.scene, script.dice
    script.depose(LEADER, SHORT, "partition", shape=ISOLATE)
    if compaction := compacting_action(scene):
        script.act(compaction, LEADER, at_ns=-dice.short_ns)
    script.act(dice.pick(scene.offer.removals()), script.cluster.follower, at_ns=dice.time(FLASH))
    return script.opening(subject=LEADER)
