"""Breaks connections amid a message, while both ends stay up.

The sender does not know what has arrived, and the receiver holds a fragment. A crash would clear the state of one of them,
and a partition mostly only delays the message.
"""

from nemesis.aliases import LEADER
from nemesis.plan import SECOND
from nemesis.storm import tuning
from nemesis.storm.compaction import compacting_action
from nemesis.storm.effects import transfer_announcements
from nemesis.storm.episode import TRAP, Opening
from nemesis.storm.kinds import SEVER, WITHHOLD
from nemesis.storm.parameters import Parameters
from nemesis.storm.scenario import COMPLETE, scenario
from nemesis.storm.script import Script
from nemesis.storm.sizes import value_bytes
from nemesis.storm.tuning import MAJOR, MINOR, NORMAL, PAIR, SHORT, SMALLEST_CLUSTER
from nemesis.triggers import VERIFIED
from nemesis.verification import DEAD_CONNECTION_NS


@scenario("broken connections", weight=MINOR, needs=(SEVER,), min_nodes=PAIR, traits=COMPLETE, after=("large batch",))
def broken_connections(script: Script) -> Opening:
    """Every node takes writes, and loses connections that carry them or their answers."""
    scene, dice = script.scene, script.dice
    length_ns = 2 * dice.short_ns
    load = tuning.PATIENT_WRITES
    size = 0
    if scene.take_turns("values", {"large": NORMAL, "short": NORMAL}) == "large":
        writes = len(script.cluster.members) * load["per_second"] * length_ns / SECOND
        size = value_bytes(scene, writes, max(tuning.BATCH_BYTES))
    script.fix_message_delay()
    script.surge("all", length_ns, params={**load, "together": min(tuning.WRITES_TOGETHER), "value_bytes": size})
    for node in script.cluster.members:
        for at_ns in (dice.within(dice.short_ns), dice.short_ns):
            after_bytes = 1 + dice.within(size or min(tuning.SEVERED_BYTES))
            script.add(SEVER, node, length_ns - at_ns, at_ns=at_ns, params={"after_bytes": after_bytes})
    return script.opening(grace_ns=0)


@scenario(
    "dead connections",
    needs=(WITHHOLD,),
    min_nodes=SMALLEST_CLUSTER,
    traits=COMPLETE,
    model="Open vSwitch 14b2b0aad",
)
def dead_connections(script: Script) -> Opening:
    """The open connections to one node go silent, as behind a firewall that has forgotten them, while new ones work.

    The program must notice that and connect again. The fault ends as soon as all nodes serve.
    """
    scene, dice = script.scene, script.dice
    node = scene.take_turns("silenced", {script.cluster.follower: MAJOR, LEADER: NORMAL})
    window_ns = dice.failover_ns // 2
    params: Parameters = {"window_ns": window_ns, "senders": "silence"}
    limit_ns = 2 * (scene.offer.outage_limit_ns + DEAD_CONNECTION_NS)  # the verification's own limit comes first
    script.add(WITHHOLD, node, limit_ns, params=params, until=VERIFIED, least_ns=window_ns + dice.failover_ns)
    script.probe_all(window_ns)  # only connections in use go silent
    return script.opening(subject=node, grace_ns=0)


def sever_transfer(script: Script, transfer: Opening) -> None:
    """The size of the snapshot is unknown, so each of the follower's connections gets further than the one before.

    If an action allows it, the leader has a newer snapshot for its next attempt.
    """
    dice = script.dice
    length_ns = transfer.grace_ns + dice.patience_ns
    for least_bytes in tuning.SEVERED_BYTES:
        _sever(script, transfer, length_ns, least_bytes, then="end")
    if compaction := compacting_action(script.scene):
        for at_ns in range(transfer.grace_ns, length_ns, dice.failover_ns):
            script.act(compaction, LEADER, at_ns=transfer.strike_ns + at_ns)


def _sever(script: Script, transfer: Opening, length_ns: int, least_bytes: int, *, then: str) -> None:
    params: Parameters = {"after_bytes": least_bytes + script.dice.within(least_bytes), "then": then}
    script.add(SEVER, transfer.subject, length_ns, at_ns=transfer.strike_ns, params=params)


def lose_sender(script: Script, transfer: Opening) -> None:
    """The leader crashes amid the transfer. Its successor sends another snapshot to a node that has a part of the first."""
    dice = script.dice
    sending, receiving = transfer_announcements(script.scene.knowledge, script.scene.stimulus)
    begun = [*sending, *receiving][0]
    # The connection breaks first, because a sender that awaits no acknowledgements would be done at once.
    kind = script.scene.kind("power") or "kill"
    then = "silence" if kind == "power" else "end"
    _sever(script, transfer, transfer.grace_ns + dice.moment_ns, tuning.BYTES_BEFORE_CRASH, then=then)
    script.depose(LEADER, SHORT, kind, on=begun, at_ns=transfer.strike_ns, after_ns=tuning.IN_FLIGHT_NS, name=TRAP)
    if compaction := compacting_action(script.scene):
        for node in script.cluster.followers:
            if node != transfer.subject:
                script.act(compaction, node, at_ns=transfer.strike_ns)
