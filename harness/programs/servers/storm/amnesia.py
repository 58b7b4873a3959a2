"""Scenarios that test whether a node has stored what it has told others.

For example, a follower acknowledges an entry, and loses power just afterwards. If it had not synced the entry, the
leader would hide the loss by sending it again. So the nodes that have the entry are cut off in the same instant, and
the follower is left with those that lack it. A partition suits that best, because it still delivers the messages that
are under way.
"""

from harness.programs.servers.storm.episode import BACKGROUND, STRUCK, TRIGGER_NODE, Aim, Hit, Opening
from harness.programs.servers.storm.parameters import Parameters
from harness.programs.servers.storm.scenario import COMPLETE, scenario
from harness.programs.servers.storm.script import ISOLATE, Script, group
from nemesis.draws import between
from nemesis.search_memory import tuning
from nemesis.search_memory.parts import Trait
from nemesis.search_memory.tuning import FLASH, SHORT, SHORT_HEAD_START, SMALLEST_CLUSTER
from nemesis.targets.aliases import LEADER
from nemesis.triggers import ordinal

_LOST: Parameters = {"unsynced": "lost"}


@scenario(
    "forgotten vote",
    needs_all=("power", "partition"),
    min_nodes=SMALLEST_CLUSTER,
    traits=COMPLETE,
    requires=Trait.ELECTIONS_VISIBLE,
)
def forgotten_vote(script: Script) -> Opening:
    """The voters of a new leader lose power. The old leader has missed that election, and asks them for the same term.

    It restarts before them, so its timer expires first. But they must be up by then.
    """
    scene = script.scene
    election = scene.election()
    assert election is not None
    script.add(scene.kind("kill") or "power", LEADER, script.election_limit_ns(), until=election)
    script.add("power", f"others:{LEADER}", SHORT_HEAD_START, on=election, params=_LOST)
    _cut_off_winner(script, election)
    return script.opening(subject=LEADER, grace_ns=0)


@scenario(
    "staggered restart",
    needs=("kill", "power"),
    min_nodes=SMALLEST_CLUSTER,
    traits=COMPLETE,
    unless=(Trait.NO_FAILOVER,),
    model="PySyncObj 201",
)
def staggered_restart(script: Script) -> Opening:
    """All nodes crash, and a bare majority returns and serves writes. It crashes again as soon as the others return.

    Those then form a quorum with a single node that knows the new writes, and only the disks say whose log is newer.
    """
    scene, dice, cluster = script.scene, script.dice, script.cluster
    kind = scene.take_turns("crash", [kind for kind in ("kill", "power") if scene.has(kind)])
    late = [LEADER, *cluster.minority[1:]]
    early = [node for node in cluster.members if node not in late]
    script.add(kind, group(early), FLASH)
    script.take_away_until_served(group(late), dice.short_ns, kind)
    script.light_writes(group(early), dice.short_ns, on=f"agent {early[0]} started", after_ns=dice.failover_ns)

    returned = f"agent {LEADER} started"
    script.add(kind, group(early[len(late) :]), FLASH, on=returned)
    script.take_away_until_served(group(early[: len(late)]), SHORT, kind, on=returned)
    return script.opening(subject=LEADER)


def _cut_off_winner(script: Script, election: str) -> None:
    """It takes writes, and returns with them when the others have served writes of their own."""
    script.take_away_until_served(TRIGGER_NODE, SHORT, "partition", shape=ISOLATE, on=election)
    script.light_writes(TRIGGER_NODE, script.dice.moment_ns, on=election)


def cut_after_send(site: str, script: Script, aim: Aim) -> Hit:
    """``site`` is a message that a node sends while its log is not synced. That is harmless for some records.

    Slow syncs and busy clients make batches that mix several kinds of records.
    """
    dice, node = script.dice, script.cluster.follower
    at_ns = aim.opening.strike_ns
    sync_ns = dice.time_between(*tuning.BATCHING_SYNC_NS)
    script.add("slow_sync", node, dice.short_ns, at_ns=at_ns, params={"delay_ns": sync_ns}, name=BACKGROUND)
    script.surge(LEADER, dice.short_ns, at_ns=at_ns, until=STRUCK)
    trigger = f"{ordinal(between(dice.draw, *tuning.SENDS_BEFORE_CUT))} agent {node} {site}"
    # A client's reply may pass through a gateway inside the node, which gets half of the sync to send it on.
    after_ns = sync_ns // 2 if Trait.ALONE in script.scene.traits else 0
    script.add("power", TRIGGER_NODE, FLASH, on=trigger, at_ns=at_ns + 2 * sync_ns, after_ns=after_ns, params=_LOST)
    return Hit("power")
