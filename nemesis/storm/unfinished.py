"""Stimuli that leave work half done on nodes that stay up. A restart would clear whatever that leaves in their memory."""

from nemesis.aliases import LEADER
from nemesis.draws import sample
from nemesis.storm import tuning
from nemesis.storm.episode import Opening
from nemesis.storm.kinds import ACTION
from nemesis.storm.parts import Trait
from nemesis.storm.scenario import COMPLETE, scenario
from nemesis.storm.script import ISOLATE, MUTE, Script, group
from nemesis.storm.tuning import (
    FLASH,
    HIGH_COST,
    MAJOR,
    MINOR,
    NEVER,
    NORMAL,
    PAIR,
    SHORT,
    SMALLEST_CLUSTER,
    WITHIN_FAILOVER,
)

QUORUM_LOSSES = ("partition", "kill", "pause")


@scenario(
    "interrupted actions",
    weight=MINOR,
    needs_all=(ACTION, "partition", "pause"),
    min_nodes=SMALLEST_CLUSTER,
    traits=(Trait.LEAVES_WORK, *COMPLETE),
    requires=Trait.ELECTIONS_VISIBLE,
)
def interrupted_actions(script: Script) -> Opening:
    """The leader begins operator actions and requests that it cannot finish, and is paused until it has been replaced.

    So it may step down before their timeouts expire. It is made the leader again afterwards (``promotion.py``).
    """
    scene, dice = script.scene, script.dice
    lasting = {*scene.offer.undoes, *scene.offer.undoes.values()}
    names = [name for name in scene.cheap_actions() if name not in lasting or dice.chance(tuning.RARELY)]
    if scene.take_turns("links", {"stay cut": NORMAL, "return": NORMAL}) == "return":
        script.add("partition", LEADER, 2 * dice.moment_ns, params=MUTE)
    else:  # no answer to its requests can precede the news of its successor
        script.depose(LEADER, dice.short_ns, "partition", shape=MUTE, at_ns=-tuning.IN_FLIGHT_NS)
        script.writes_in_flight()
    script.probe_all(dice.moment_ns)
    for name in sample(dice.draw, names, tuning.ALTERNATIVES):
        node = scene.take_turns(f"subject of {name}", {script.cluster.follower: MAJOR, LEADER: NORMAL})
        script.act(name, node, at_ns=dice.time(FLASH))
    script.depose(LEADER, SHORT, "pause", at_ns=dice.moment_ns)
    return script.opening(subject=LEADER, grace_ns=0)


@scenario(
    "lost quorum",
    weight=MINOR,
    needs=QUORUM_LOSSES,
    min_nodes=SMALLEST_CLUSTER,
    traits=(Trait.LEAVES_WORK, *COMPLETE),
    affinity={Trait.NO_SURGES: NEVER},
    after=("large batch",),
    cost=HIGH_COST,
)
def lost_quorum(script: Script) -> Opening:
    """The leader has no quorum for so long that all its requests time out. They are many, and often large.

    Whatever it has reserved for them must be released, and no late result may go to another request.
    """
    scene, dice = script.scene, script.dice
    length_ns = max(tuning.NO_QUORUM_NS, dice.patience_ns)
    kind = scene.take_turns("loss", {kind: NORMAL for kind in QUORUM_LOSSES if scene.has(kind)})
    if kind == "partition":
        script.add(kind, LEADER, length_ns, params=ISOLATE)
    else:
        script.add(kind, group(script.cluster.followers), length_ns)
    total_bytes = tuning.UNCOMMITTED_BYTES if kind == "partition" else 0  # those writes are discarded, and cost little
    script.add_uncommitted(LEADER, early=False, writes=tuning.NO_QUORUM_REQUESTS, total_bytes=total_bytes)
    script.read_at(LEADER, dice.short_ns)
    script.probe(LEADER, 2 * dice.short_ns, at_ns=length_ns - dice.short_ns)
    return script.opening(subject=LEADER, grace_ns=0)


@scenario("hung start", weight=MINOR, needs_all=("kill", "delay", "pause", "power"), min_nodes=PAIR, traits=COMPLETE)
def hung_start(script: Script) -> Opening:
    """A node restarts, hangs while its connections are being opened, and then loses power.

    Its kernel completes them in both directions. So its peers wait for a greeting or an answer, and get no reset.
    """
    dice = script.dice
    node = script.scene.take_turns("hung node", {script.cluster.follower: MAJOR, LEADER: NORMAL})
    started_ns = dice.time(FLASH)
    hangs_ns = started_ns + dice.moment_ns + script.scene.knowledge.restart_ns
    dies_ns = 2 * hangs_ns + dice.time(WITHIN_FAILOVER)
    script.add("kill", node, started_ns)
    script.delay(node, hangs_ns, by=hangs_ns)
    script.add("pause", node, dies_ns - hangs_ns + started_ns, at_ns=hangs_ns)
    script.add("power", node, FLASH, at_ns=dies_ns)
    return script.opening(subject=node, grace_ns=0)
