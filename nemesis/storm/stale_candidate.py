"""A stimulus in which a node that has missed writes asks for votes first, and the voters can hardly tell that it has."""

from nemesis.aliases import LEADER
from nemesis.storm.compaction import compacting_action
from nemesis.storm.episode import Opening
from nemesis.storm.script import ISOLATE, Script, group
from nemesis.storm.tuning import HEAD_START, LONG_HEAD_START, SHORT


def stale_candidate(script: Script) -> Opening:
    """A minority misses writes, and then the leader is cut off. The other followers restart later than that minority.

    If an action takes a snapshot, they have one of everything, so that their logs may be empty.
    """
    scene, dice, cluster = script.scene, script.dice, script.cluster
    compaction = compacting_action(scene)
    # Without new writes, the followers learn that their last entry is committed.
    rest_ns = dice.time(HEAD_START) if compaction else 0
    lead_ns = dice.moment_ns + rest_ns
    restart_ns = 2 * dice.moment_ns if compaction else 0
    script.add("kill", group(cluster.minority), lead_ns + restart_ns, at_ns=-lead_ns)
    script.light_writes(LEADER, dice.moment_ns, at_ns=-lead_ns)
    if compaction:
        script.add("client_partition", "all", rest_ns, at_ns=-rest_ns)
        script.act(compaction, group(cluster.up_to_date), at_ns=dice.moment_ns // 2)
    script.add("kill", group(cluster.up_to_date), LONG_HEAD_START, at_ns=restart_ns)
    script.take_away_until_served(LEADER, SHORT, "partition", shape=ISOLATE, least_ns=restart_ns)
    return script.opening(subject=cluster.minority[0], grace_ns=0)
