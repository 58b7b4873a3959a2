"""A stimulus in which a node that has missed writes asks for votes first, and a voter can hardly tell that it has."""

from typing import Any

from nemesis.aliases import LEADER
from nemesis.storm import tuning
from nemesis.storm.compaction import compacting_action
from nemesis.storm.episode import Opening
from nemesis.storm.memory import SURGE
from nemesis.storm.parts import Trait
from nemesis.storm.scenario import COMPLETE, scenario
from nemesis.storm.script import ISOLATE, Script, group
from nemesis.storm.tuning import HEAD_START, LONG_HEAD_START, NEVER, NORMAL, SHORT, SMALLEST_CLUSTER


@scenario(
    "stale candidate",
    needs_all=("kill", "partition"),
    min_nodes=SMALLEST_CLUSTER,
    traits=COMPLETE,
    affinity={Trait.NO_FAILOVER: NEVER},
    after=(SURGE,),
)
def stale_candidate(script: Script) -> Opening:
    """A minority misses writes, and returns before the voters that complete its quorum. The other nodes are cut off.

    If possible, the voters have a snapshot of everything, so that their logs may be empty.
    """
    scene = script.scene
    compaction = compacting_action(scene)
    work = scene.knowledge.periodic_work()
    needs_surge = work and not compaction and scene.has("client_partition")
    voters = scene.take_turns("voters", {"leader": NORMAL if needs_surge else NEVER, "followers": NORMAL})
    if work and voters == "leader":
        site, _ = work
        _ask_leader_after_its_snapshot(script, site)
    else:
        _ask_followers(script, compaction)
    return script.opening(subject=script.cluster.minority[0], grace_ns=0)


def _ask_followers(script: Script, compaction: str) -> None:
    dice, cluster = script.dice, script.cluster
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


def _ask_leader_after_its_snapshot(script: Script, site: str) -> None:
    """One client writes until the leader reaches this site of its periodic work."""
    dice, cluster = script.dice, script.cluster
    snapshot = f"agent {LEADER} {site}"
    limit_ns = script.full_surge_ns()
    script.add("kill", group(cluster.minority), limit_ns + dice.moment_ns, until=snapshot, linger_ns=dice.moment_ns)
    script.surge(LEADER, limit_ns, until=snapshot, params=tuning.ONE_WRITER)
    script.add("client_partition", "all", dice.moment_ns, on=snapshot)
    stored: dict[str, Any] = {"on": snapshot, "after_ns": dice.moment_ns}
    script.add("kill", LEADER, LONG_HEAD_START, **stored)
    script.take_away_until_served(group(cluster.up_to_date), SHORT, "partition", shape=ISOLATE, **stored)
