"""Conditions that hold throughout an episode, such as a minority that lags behind during an election.

Such a condition is a *background*, and the election is the episode's *stimulus*. The stimulus starts at time zero, so a
background begins at a negative ``at_ns``. By default it lasts until the episode ends.

The stimulus's ``Opening`` names the node that it acts on (``subject``), and says from when the episode's main fault,
the *strike*, waits for its trigger. Durations are random, from the ranges ``FLASH`` < ``BRIEF`` < ``SHORT`` <
``MEDIUM``.
"""

from collections.abc import Callable

from harness.programs.servers.storm.episode import FOLLOW_UP, RELEASED, STRUCK, WHOLE_EPISODE, Opening
from harness.programs.servers.storm.parameters import Parameters
from harness.programs.servers.storm.races import interleaved_threads
from harness.programs.servers.storm.scene import Scene
from harness.programs.servers.storm.script import DEAF, EVERY_PEER, ISOLATE, MUTE, Script, group
from nemesis.search_memory import tuning
from nemesis.search_memory.kinds import ACTION, CRASHES, DEGRADING, ERRORS, INTERLEAVE, OUTAGES
from nemesis.search_memory.parts import Part, Trait
from nemesis.search_memory.tuning import (
    ANY_LENGTH,
    BEYOND_FAILOVER,
    BRIEF,
    EVENLY,
    FLASH,
    MEDIUM,
    PAIR,
    SHORT,
    SMALLEST_CLUSTER,
    SOMETIMES,
    USUALLY,
    WITHIN_FAILOVER,
)
from nemesis.targets.aliases import LEADER
from nemesis.triggers import FAULT

Background = Part[Callable[[Script, Opening], None]]


def lagging_minority(script: Script, opening: Opening) -> None:
    """A minority is unavailable during the stimulus, and sometimes before. It returns with the strike."""
    dice = script.dice
    at_ns = max(0, opening.strike_ns - dice.failover_ns)
    if Trait.FAULTLESS in script.scene.traits or dice.chance(SOMETIMES):
        lead_ns = dice.time(MEDIUM)
        at_ns -= lead_ns
        script.light_writes(LEADER, lead_ns, at_ns=at_ns)
    # A paused node would find the writes in its connections.
    kind = script.scene.kind("partition", *CRASHES)
    script.take_away(group(script.cluster.minority), WHOLE_EPISODE, kind, at_ns=at_ns, until=_damage_done(script.scene))


def _damage_done(scene: Scene) -> str:
    """The event at which the strike has done its damage. For a disk error, the follow-up decides that."""
    if scene.traits.issuperset((Trait.ERROR, Trait.NEW_QUORUM)):
        return FAULT + FOLLOW_UP
    return RELEASED if Trait.OLD_MESSAGES in scene.traits else STRUCK


def isolated_leader(script: Script, opening: Opening) -> None:
    """The leader is on the minority side of a partition, or its messages are dropped. Usually it has not noticed yet
    when the stimulus begins; otherwise a new leader is already elected."""
    dice = script.dice
    allies = script.cluster.minority[1:] if dice.chance(EVENLY) else []  # with the leader, still a minority
    side = group([LEADER, *allies])
    shape = ISOLATE if dice.chance(USUALLY) else MUTE
    if dice.chance(USUALLY):
        script.depose(side, MEDIUM, "partition", at_ns=-dice.instant(), shape=shape)
    else:
        script.take_away(side, WHOLE_EPISODE, "partition", shape, at_ns=-dice.time(BEYOND_FAILOVER))


def deaf_leader(script: Script, opening: Opening) -> None:
    """Messages to the leader are lost or late. Its own messages still arrive, so it may never be replaced."""
    length_ns = script.dice.time(WITHIN_FAILOVER)
    if script.scene.kind("partition", "delay") == "delay":
        script.delay(LEADER, length_ns, by=length_ns)
    else:
        script.add("partition", LEADER, length_ns, params=DEAF)


def cut_links(script: Script, opening: Opening) -> None:
    """Two nodes cannot reach each other, or the network has another partial partition."""
    dice = script.dice
    node = script.scene.node()
    at_ns = -dice.time(BRIEF)
    if script.scene.prefer("drop", EVENLY, "drop", "partition") == "drop":
        way = "out" if dice.chance(SOMETIMES) else "both"
        cut: Parameters = {"way": way, "peer": dice.pick(script.cluster.peers_of(node)), "probability": 1.0}
        script.add("drop", node, WHOLE_EPISODE, at_ns=at_ns, params=cut)
    else:
        script.add("partition", node, WHOLE_EPISODE, at_ns=at_ns)
    _probe_at_risk(script, node, opening)


def late_links(script: Script, opening: Opening) -> None:
    """The messages to or from one node take about as long as a timeout, so they arrive in a later round."""
    dice = script.dice
    node = opening.subject if opening.subject and dice.chance(EVENLY) else script.scene.node()
    at_ns = -dice.downtime()
    way = "out" if dice.chance(SOMETIMES) else "in"
    peers = script.cluster.peers_of(node) if dice.chance(EVENLY) else [EVERY_PEER]
    for peer in peers:
        script.delay(node, WHOLE_EPISODE, by=ANY_LENGTH, way=way, peer=peer, at_ns=at_ns)
    _probe_at_risk(script, node, opening)


def _probe_at_risk(script: Script, node: str, opening: Opening) -> None:
    if script.dice.chance(EVENLY):
        script.probe_stale(node, script.dice.failover_ns, at_ns=opening.strike_ns)


def failing_disk(script: Script, opening: Opening) -> None:
    """A disk fails for a while. The node may then restart, and has only what it really stored."""
    dice = script.dice
    node = opening.subject or script.scene.node()
    at_ns = opening.strike_ns - dice.time(BRIEF)
    script.add(script.scene.kind(*ERRORS), node, dice.short_ns, at_ns=at_ns)
    script.writes_during_error(dice.short_ns, at_ns=at_ns)
    if dice.chance(EVENLY):
        script.crash(node, FLASH, at_ns=at_ns + dice.short_ns + dice.time(SHORT))


def degraded(script: Script, opening: Opening) -> None:
    script.add(script.scene.kind(*DEGRADING), script.scene.node(), WHOLE_EPISODE, at_ns=-script.dice.time(SHORT))


def slow_links(script: Script, opening: Opening) -> None:
    """Delay all messages slightly, which widens the windows between the steps of a protocol."""
    _slow_down(script, "delay", "all", way="in")


def slow_disks(script: Script, opening: Opening) -> None:
    """Slow down syncs, so that a node's background work overlaps with its requests."""
    node = opening.subject or script.scene.node()
    _slow_down(script, "slow_sync", script.dice.pick(("all", node)))


def _slow_down(script: Script, kind: str, target: str, **params: str) -> None:
    delay_ns = min(script.dice.time(FLASH), tuning.LONGEST_SLOWDOWN_NS)
    script.add(kind, target, WHOLE_EPISODE, at_ns=-3 * delay_ns, params={"delay_ns": delay_ns, **params})


def wrong_clock(script: Script, opening: Opening) -> None:
    """The wall clock jumps on one node, or on every node by a different amount. Usually that happens just after the
    stimulus or the strike, because a jump affects only the timers and leases that are not renewed afterwards."""
    scene, dice = script.scene, script.dice
    nodes = script.cluster.members if dice.chance(EVENLY) else [opening.subject or scene.node()]
    follows_strike = scene.traits.isdisjoint((Trait.UNSTRUCK, Trait.DEPOSES))
    for node in nodes:
        if not dice.chance(USUALLY):
            script.add("clock_jump", node, WHOLE_EPISODE, at_ns=-dice.time(FLASH))
        elif follows_strike:
            script.add("clock_jump", node, WHOLE_EPISODE, on=STRUCK, after_ns=dice.time(BRIEF))
        else:
            script.add("clock_jump", node, WHOLE_EPISODE, at_ns=dice.time(BRIEF))


def busy_clients(script: Script, opening: Opening) -> None:
    """Requests queue up at every node around the time of the strike."""
    script.surge("all", MEDIUM, at_ns=opening.strike_ns - script.dice.moment_ns, params=tuning.BUSY_WRITES)


def operator_at_work(script: Script, opening: Opening) -> None:
    """Run an operator action as the stimulus takes effect, at the strike, or as a new leader takes over."""
    scene, dice = script.scene, script.dice
    name = scene.choose_extra_action("action")
    if not name:
        return
    events: dict[str, str | None] = {"stimulus": None}
    if Trait.UNSTRUCK not in scene.traits:
        events["strike"] = STRUCK
    if opening.subject == LEADER and scene.fails_over:
        events["election"] = scene.election()
    event = events[scene.choose(f"moment of {name}", events)]
    affected = dice.pick(script.cluster.minority) if Trait.LAGGING in scene.traits else opening.subject
    node = affected if dice.chance(EVENLY) else ""
    if event:
        script.act(name, node, on=event, after_ns=dice.instant())
    else:
        script.act(name, node, at_ns=opening.strike_ns + dice.instant())


_DELICATE = (Trait.PRECISE, Trait.INTRICATE, Trait.RACES, Trait.NEW_QUORUM)
"""An unplanned election or error would spoil these tests."""
BACKGROUNDS: dict[str, Background] = {
    "": Part(lambda script, opening: None, favoured=True, unless=(Trait.SOLE_WITNESS,)),
    "lagging minority": Part(
        lagging_minority,
        needs=OUTAGES,
        min_nodes=SMALLEST_CLUSTER,
        traits=(Trait.LAGGING, Trait.MINORITY_DOWN),
        suits=(Trait.NEW_QUORUM,),
        unless=(Trait.INTRICATE, Trait.INTERRUPTS),
    ),
    "isolated leader": Part(
        isolated_leader,
        needs=("partition",),
        min_nodes=SMALLEST_CLUSTER,
        traits=(Trait.MINORITY_DOWN,),
        suits=(Trait.OPERATOR,),  # actions break most when their requests or replies are lost
        unless=(*_DELICATE, Trait.MINORITY_DOWN, Trait.DEPOSES),
    ),
    "deaf leader": Part(
        deaf_leader,
        needs=("partition", "delay"),
        min_nodes=SMALLEST_CLUSTER,
        traits=(Trait.MINORITY_DOWN,),
        suits=(Trait.OPERATOR,),
        unless=(*_DELICATE, Trait.MINORITY_DOWN),
    ),
    "cut links": Part(cut_links, needs=("partition", "drop"), min_nodes=SMALLEST_CLUSTER, unless=_DELICATE),
    "late links": Part(late_links, needs=("delay",), min_nodes=PAIR, unless=_DELICATE),
    "failing disk": Part(failing_disk, needs=ERRORS, unless=_DELICATE),
    "degraded": Part(degraded, needs=DEGRADING, unless=_DELICATE),
}
"""These can cause elections or errors by themselves."""
CONDITIONS: dict[str, Background] = {
    "slow links": Part(slow_links, needs=("delay",), min_nodes=PAIR),
    "slow disks": Part(slow_disks, needs=("slow_sync",)),
    "wrong clock": Part(wrong_clock, needs=("clock_jump",)),
    "busy clients": Part(busy_clients, needs=("surge",)),
    "operator at work": Part(operator_at_work, needs=(ACTION,), suits=(Trait.RACES,)),
    "interleaved threads": Part(interleaved_threads, needs=(INTERLEAVE,), unless=(Trait.RACES,)),
}
"""Mild backgrounds. An episode that is not plain gets one of these too."""
