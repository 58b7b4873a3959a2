"""Replaces a member. The new node boots for the first time, joins a running cluster, and gets the state from its peers.

That is the cheapest way to a state transfer: a follower that keeps its disk must first miss thousands of writes.
"""

from dataclasses import replace

from msgspec.structs import replace as replace_fields

from harness.programs.servers.storm.compaction import compacting_action
from harness.programs.servers.storm.endurance import tolerated_outages
from harness.programs.servers.storm.episode import AIMED, STRIKE, TRIGGER_NODE, Episode, Hit, Opening
from harness.programs.servers.storm.scenario import COMPLETE, scenario
from harness.programs.servers.storm.scene import Scene
from harness.programs.servers.storm.script import Script
from nemesis.draws import between
from nemesis.plan import MILLISECOND
from nemesis.search_memory import tuning
from nemesis.search_memory.kinds import WIPE
from nemesis.search_memory.memory import JOIN, NODE_RESTART, SUBJECT
from nemesis.search_memory.parts import Trait
from nemesis.search_memory.tuning import EVENLY, FLASH
from nemesis.targets.aliases import LEADER
from nemesis.triggers.disk_risks import risk_of
from nemesis.triggers.sites import CODE

STEPS_PER_JOIN = (2, 8)
"""How many steps one episode interrupts. An early crash may change the later steps, so it does not take them all."""


def can_replace(scene: Scene) -> bool:
    return bool(scene.replaceable) and tolerated_outages(scene) > 0


@scenario(
    JOIN,
    favoured=True,
    traits=(Trait.RETRIED, Trait.REBUILDS_STATE, Trait.UNDISTURBED, *COMPLETE),
    after=(NODE_RESTART,),
    untested=can_replace,
)
def replaced_member(script: Script) -> Opening:
    """Usually the leader has taken a snapshot, so that its log does not suffice for the new node."""
    scene, dice = script.scene, script.dice
    if scene.take_turns("leader's log", ("compacted", "as it is")) == "compacted":
        writing_ns = tuning.SHORTEST_BACKLOG_NS
        script.pile_up(writing_ns, at_ns=-writing_ns - dice.short_ns)
        if compaction := compacting_action(scene):
            script.act(compaction, LEADER, at_ns=-dice.short_ns)
    # No other part may wipe a disk, so the kind is not among those of the run.
    loss = Script(replace(scene, kinds=(WIPE,)), script.name)
    down_ns = dice.time(FLASH)
    loss.add(WIPE, scene.replaceable, down_ns)
    script.faults += loss.faults
    # The system's ``replace`` runs as the fault ends, and may take long. Triggers are armed when it has returned.
    return script.opening(subject=scene.replaceable, strike_ns=down_ns + MILLISECOND, grace_ns=dice.failover_ns)


def join_steps(scene: Scene) -> list[str]:
    """The file and log sites that the new node reaches."""
    sites = scene.knowledge.sites_in(JOIN)
    return [
        site for site, roles in sites.items() if SUBJECT in roles and not site.startswith(CODE) and not risk_of(site)
    ]


def crash_joiner(script: Script, join: Opening) -> None:
    """It begins again after each crash, and gets further."""
    scene = script.scene
    kind = scene.prefer("kill", EVENLY, "kill", "power")
    steps = join_steps(scene)
    special = [step for step in steps if not scene.knowledge.is_reached_at_start(step)]
    for _ in range(min(len(steps), between(script.dice.draw, *STEPS_PER_JOIN))):
        step = scene.choose("crashed step", steps, favoured=special)
        steps.remove(step)
        script.add(kind, TRIGGER_NODE, FLASH, on=f"agent {join.subject} {step}", at_ns=join.strike_ns)


def sparing_preparation(episode: Episode, scene: Scene) -> Episode:
    """Arm the crashes of a join only when the node's program runs, which its first message shows.

    The commands of ``prepare()`` run only once, so a node could not start if a fault had interrupted them.
    """
    if episode.stimulus != JOIN or not scene.offer.prepares_nodes:
        return episode
    crashes = tuple(replace_fields(fault, wait_ns=0) for fault in episode.faults if fault.name == AIMED)
    others = (fault for fault in episode.faults if fault.name != AIMED)
    node = episode.opening.subject
    hold = Script(replace(scene, kinds=("pause",)), STRIKE)
    if "sent" in scene.offer.moments and "pause" not in scene.offer.excluded:
        hold.add("pause", node, FLASH, on=f"agent {node} sent", at_ns=episode.opening.strike_ns)
    return replace_fields(
        episode, faults=(*others, *hold.faults), during_recovery=crashes, hit=Hit("pause"), context=""
    )
