"""Replaces a member. The new node boots for the first time, joins a running cluster, and gets the state from its peers.

That is the cheapest way to a state transfer: a follower that keeps its disk must first miss thousands of writes.
"""

from dataclasses import replace

from msgspec.structs import replace as replace_fields

from nemesis.aliases import LEADER
from nemesis.disk_risks import risk_of
from nemesis.draws import between
from nemesis.phases import changes_directory
from nemesis.plan import MILLISECOND
from nemesis.removed_nodes import REMOVES_NODE
from nemesis.sites import CODE
from nemesis.storm import tuning
from nemesis.storm.compaction import compacting_action
from nemesis.storm.effects import STATE_WORDS
from nemesis.storm.endurance import tolerated_outages
from nemesis.storm.episode import STRIKE, TRAP, TRIGGER_NODE, Episode, Hit, Opening
from nemesis.storm.kinds import WIPE
from nemesis.storm.memory import JOIN, LEADING, NODE_RESTART, SUBJECT
from nemesis.storm.parts import Trait
from nemesis.storm.scenario import COMPLETE, scenario
from nemesis.storm.scene import Scene
from nemesis.storm.script import Script
from nemesis.storm.traps import traps_at
from nemesis.storm.tuning import (
    BEYOND_FAILOVER,
    CENTRAL,
    EVENLY,
    FAR_LESS,
    FAR_MORE,
    FLASH,
    MAJOR,
    MORE,
    NORMAL,
    USUALLY,
)

STEPS_PER_JOIN = (2, 8)
"""How many steps one episode interrupts. An early crash may change the later steps, so it does not take them all."""


def can_replace(scene: Scene) -> bool:
    return bool(scene.replaceable) and tolerated_outages(scene) > 0


@scenario(
    JOIN,
    weight=CENTRAL,
    traits=(Trait.RETRIED, Trait.REBUILDS_STATE, Trait.UNDISTURBED, *COMPLETE),
    after=(NODE_RESTART,),
    untested=can_replace,
)
def replaced_member(script: Script) -> Opening:
    """Usually the leader has taken a snapshot, so that its log does not suffice for the new node."""
    scene, dice = script.scene, script.dice
    if scene.take_turns("leader's log", {"compacted": MAJOR, "as it is": NORMAL}) == "compacted":
        writing_ns = tuning.SHORTEST_BACKLOG_NS
        script.pile_up(writing_ns, at_ns=-writing_ns - dice.short_ns)
        if compaction := compacting_action(scene):
            script.act(compaction, LEADER, at_ns=-dice.short_ns)
    # No other part may wipe a disk, so the kind is not among those of the run.
    loss = Script(replace(scene, kinds={WIPE: NORMAL}), script.name)
    down_ns = dice.time(FLASH)
    loss.add(WIPE, scene.replaceable, down_ns)
    script.faults += loss.faults
    # The system's ``replace`` runs as the fault ends, and may take long. Triggers are armed when it has returned.
    return script.opening(subject=scene.replaceable, strike_ns=down_ns + MILLISECOND, grace_ns=dice.failover_ns)


def join_steps(scene: Scene, *, own: bool) -> dict[str, float]:
    """The sites that the new node reaches, or else those of all nodes, weighted by how special they are to a join."""
    knowledge = scene.knowledge
    steps = {}
    for site, roles in knowledge.sites_in(JOIN).items():
        if site.startswith(CODE) or risk_of(site) or (own and SUBJECT not in roles):
            continue
        weight = MORE if changes_directory(site) else NORMAL
        if STATE_WORDS.search(site):
            weight *= MORE
        if knowledge.is_reached_at_start(site):
            weight *= FAR_LESS
        steps[site] = weight
    return steps


def crash_joiner(script: Script, join: Opening) -> None:
    """It begins again after each crash, and gets further."""
    scene = script.scene
    kind = scene.prefer("kill", EVENLY, "kill", "power")
    steps = join_steps(scene, own=True)
    for _ in range(min(len(steps), between(script.dice.draw, *STEPS_PER_JOIN))):
        step = scene.choose("crashed step", steps)
        del steps[step]
        script.faults += traps_at(scene, [step], kind or "", join)


def depose_during_join(script: Script, join: Opening) -> None:
    """The leader is lost within a few messages of one step, so its successor must complete the join.

    Often the successor at once runs an operator action. Some hand the leadership on, perhaps to the new node.
    """
    scene, dice = script.scene, script.dice
    steps = join_steps(scene, own=False)
    sites = scene.knowledge.sites_in(JOIN)
    usual = scene.knowledge.usual_sites()
    for step in steps:
        if LEADING in sites[step] and step not in usual:
            steps[step] *= FAR_MORE
    step = scene.choose("step without a leader", steps)
    after_ns = int(script.fix_message_delay() * dice.uniform(*tuning.REQUEST_HOPS))
    script.take_away(LEADER, BEYOND_FAILOVER, on=step, at_ns=join.strike_ns, after_ns=after_ns, name=TRAP)
    offer, election = scene.offer, scene.election()
    actions = [name for name in scene.cheap_actions() if not offer.is_undo(name) and not offer.has_undo(name)]
    actions = [name for name in actions if not REMOVES_NODE.search(name)]
    if election and actions and dice.chance(USUALLY):
        action = scene.choose("successor's action", dict.fromkeys(actions, NORMAL))
        script.act(action, TRIGGER_NODE, on=election, at_ns=join.strike_ns, name=TRAP)


def sparing_preparation(episode: Episode, scene: Scene) -> Episode:
    """Arm the traps of a join only when the node's program runs, which its first message shows.

    The commands of ``prepare()`` run only once, so a node could not start if a fault had interrupted them.
    """
    if episode.stimulus != JOIN or not scene.offer.prepares_nodes:
        return episode
    traps = tuple(replace_fields(fault, wait_ns=0) for fault in episode.faults if fault.name == TRAP)
    others = (fault for fault in episode.faults if fault.name != TRAP)
    node = episode.opening.subject
    hold = Script(replace(scene, kinds={"pause": NORMAL}), STRIKE)
    if "sent" in scene.offer.moments and "pause" not in scene.offer.excluded:
        hold.add("pause", node, FLASH, on=f"agent {node} sent", at_ns=episode.opening.strike_ns)
    return replace_fields(episode, faults=(*others, *hold.faults), during_recovery=traps, hit=Hit("pause"), context="")
