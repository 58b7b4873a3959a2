"""Stimuli in which requests that the followers have forwarded, or the replies to them, arrive late."""

from nemesis.aliases import LEADER
from nemesis.storm import tuning
from nemesis.storm.compaction import compacting_action
from nemesis.storm.episode import Opening
from nemesis.storm.kinds import WITHHOLD
from nemesis.storm.scenario import COMPLETE, scenario
from nemesis.storm.script import Script, group
from nemesis.storm.tuning import BEYOND_FAILOVER, FLASH, MINOR, PAIR


@scenario("late requests", weight=MINOR, needs=(WITHHOLD,), min_nodes=PAIR, traits=COMPLETE)
def late_requests(script: Script) -> Opening:
    """The requests reach the leader long after their retries, and every node must recognize them as duplicates.

    If an action takes a snapshot, a follower also restarts from one before they arrive.
    """
    dice, node = script.dice, script.cluster.follower
    retried_ns = dice.time(BEYOND_FAILOVER) + dice.short_ns
    held_ns = retried_ns
    if compaction := compacting_action(script.scene):
        script.act(compaction, node, at_ns=retried_ns)
        script.crash(node, FLASH, at_ns=retried_ns + dice.moment_ns)
        held_ns += dice.short_ns + script.scene.knowledge.restart_ns
    withhold_requests(script, script.cluster.followers, held_ns)
    # A duplicate shows only if its key has been written again, and it may be harmless until its session has moved on.
    script.light_writes(group(script.cluster.followers), dice.short_ns, at_ns=retried_ns - dice.short_ns)
    return script.opening(subject=LEADER)


@scenario("late replies", weight=MINOR, needs_all=("kill", "slow_sync", "surge"), min_nodes=PAIR, traits=COMPLETE)
def late_replies(script: Script) -> Opening:
    """A follower forwards writes, and restarts before its slow peers have committed them. It forwards new requests.

    It has also restarted a little earlier, so that both incarnations may give their requests the same numbers.
    """
    dice, node = script.dice, script.cluster.follower
    # Its peers may wait before they connect again, and it forwards nothing until then.
    script.add("kill", node, 0, at_ns=-dice.failover_ns)
    script.surge(node, dice.moment_ns, params=tuning.PATIENT_BURST)
    restart_ns = dice.moment_ns + tuning.IN_FLIGHT_NS
    script.add("kill", node, 0, at_ns=restart_ns)
    life_ns = 2 * dice.moment_ns + script.scene.knowledge.restart_ns
    script.surge(node, life_ns, at_ns=restart_ns, params={**tuning.PATIENT_BURST, "reads": tuning.EVENLY})
    sync_ns = restart_ns + life_ns
    script.add("slow_sync", group(script.cluster.peers_of(node)), sync_ns, params={"delay_ns": sync_ns})
    return script.opening(subject=node, grace_ns=0)


def withhold_requests(script: Script, senders: list[str], length_ns: int, at_ns: int = 0) -> None:
    """Send writes to these followers, and withhold what they pass on. They retry on new connections."""
    window_ns = script.dice.moment_ns
    script.add(WITHHOLD, LEADER, length_ns, at_ns=at_ns, params={"window_ns": window_ns, "senders": "reset"})
    script.surge(group(senders), window_ns, at_ns=at_ns, params=tuning.BUSY_WRITES)
