"""Faults that expose a node's damage before its peers can repair it.

Suppose that a power cut has destroyed an entry on one node. The leader would soon send it again. A *follow-up* prevents
that, for example by taking the other nodes away, so that the cluster depends on the damaged one.

The power cut is the episode's *strike*, and a ``Hit`` describes it. Which node it hits is not known in advance, so:

* a fault that is scheduled with the strike waits for ``hit.event``, whose ``TRIGGER_NODE`` is the struck node;
* a fault that is scheduled afterwards uses the placeholder ``STRUCK_NODE``.

Durations are random, from the ranges ``FLASH`` < ``BRIEF`` < ``SHORT`` < ``MEDIUM`` (``tuning.py``).
"""

from collections.abc import Callable
from typing import NamedTuple

from msgspec.structs import replace

from harness.programs.servers.storm import aiming
from harness.programs.servers.storm.episode import (
    FOLLOW_UP,
    LATE_STRIKE,
    STRUCK_NODE,
    TRIGGER_NODE,
    Episode,
    Hit,
    peer_aliases,
)
from harness.programs.servers.storm.scene import Scene
from harness.programs.servers.storm.script import Script, group
from nemesis.search_memory.kinds import CRASHES, ERRORS, OUTAGES, STALL, WITHHOLD
from nemesis.search_memory.memory import SUBJECT, aftermath
from nemesis.search_memory.parts import Part, Trait, class_of
from nemesis.search_memory.tuning import (
    BRIEF,
    EVENLY,
    FLASH,
    LINES_PER_NODE,
    MEDIUM,
    PAIR,
    SHORT,
    SMALLEST_CLUSTER,
    SOMETIMES,
    USUALLY,
)


class Stages(NamedTuple):
    """A script for each of an episode's lists of faults."""

    at_strike: Script
    during_recovery: Script
    after_recovery: Script


FollowUp = Part[Callable[[Stages, Hit], None]]


def with_follow_up(episode: Episode, scene: Scene, follow_up: FollowUp, hit: Hit) -> Episode:
    stages = Stages(
        at_strike=Script(scene, FOLLOW_UP),
        during_recovery=Script(scene, LATE_STRIKE),
        after_recovery=Script(scene, FOLLOW_UP),
    )
    follow_up.build(stages, hit)
    return replace(
        episode,
        faults=(*episode.faults, *stages.at_strike.faults),
        during_recovery=tuple(stages.during_recovery.faults),
        after_recovery=tuple(stages.after_recovery.faults),
    )


def _others(scene: Scene) -> str:
    """The target for all up-to-date nodes except the struck one."""
    if Trait.LAGGING in scene.traits:
        return f"others:{group(scene.cluster.minority)}"
    return "others"


def restart_it(stages: Stages, hit: Hit) -> None:
    """The struck node crashes while it is stalled, or soon after another strike, and recovers from its disk."""
    script = stages.at_strike
    kind = script.scene.crash_kind()
    if hit.kind == STALL:  # unlike a power cut, a kill keeps what other threads wrote during the stall
        kind = script.scene.prefer("kill", EVENLY, *CRASHES)
    after_ns = script.dice.time(MEDIUM)
    for event in [f"agent {node} {hit.event}" for node in hit.nodes] or [hit.event]:
        script.add(kind, TRIGGER_NODE, FLASH, on=event, after_ns=after_ns)


def restart_it_later(stages: Stages, hit: Hit) -> None:
    """The struck node must first work as it is. Only then does it crash, and recover from its disk."""
    stages.after_recovery.crash(STRUCK_NODE, FLASH)


def rely_on_it(stages: Stages, hit: Hit) -> None:
    """Make the other up-to-date nodes unavailable, so that the cluster depends on what the struck node has kept."""
    script = stages.at_strike
    after_ns = 0
    if hit.kind in ERRORS:
        after_ns = script.dice.time(SHORT)
        if script.dice.chance(USUALLY):  # outlast the error: a node may acknowledge only after a later sync succeeds
            after_ns += script.dice.short_ns
    if hit.kind == WITHHOLD:
        after_ns = script.dice.instant()
    elif class_of(hit.kind) != Trait.CRASH and script.dice.chance(USUALLY):
        script.crash(TRIGGER_NODE, on=hit.event, after_ns=after_ns)
    # After a partition, the leader still gets the acknowledgements that are under way, and answers its clients.
    kind = script.scene.kind("partition") if Trait.SOLE_WITNESS in script.scene.traits else None
    script.take_away_until_served(_others(script.scene), SHORT, kind, on=hit.event, after_ns=after_ns)


def go_on_without_it(stages: Stages, hit: Hit) -> None:
    """Keep the struck node unavailable until the others serve again. They may first restart from their disks."""
    script = stages.at_strike
    kind = hit.kind if hit.kind in OUTAGES else script.scene.kind("partition")
    script.take_away_until_served(TRIGGER_NODE, SHORT, kind, on=hit.event)
    if script.dice.chance(USUALLY if Trait.LAGGING in script.scene.traits else SOMETIMES):
        script.crash(_others(script.scene), SHORT, on=hit.event)


def strike_again(stages: Stages, hit: Hit) -> None:
    """Hit the node with a second fault while it recovers from the first."""
    script = stages.during_recovery
    scene, context = script.scene, aftermath(hit.kind)
    kind = scene.crash_kind() if script.dice.chance(USUALLY) else scene.kind(*OUTAGES, "io_error", STALL)
    assert kind is not None
    lines = aiming.untried_lines(scene, context, SUBJECT, kind, LINES_PER_NODE)
    if lines and script.dice.chance(SOMETIMES):
        triggers = [f"agent {STRUCK_NODE} {line}" for line in lines]
    else:
        triggers = aiming.triggers(scene, kind, context, STRUCK_NODE, only_subject=True)
    for trigger in triggers:
        script.add(kind, TRIGGER_NODE, BRIEF, on=trigger)


def rely_on_it_later(stages: Stages, hit: Hit) -> None:
    """After recovering, the node acknowledges writes that a minority misses. It then restarts, and is the only source
    of those writes. This exposes bad state that one recovery leaves on disk and only the next recovery reads."""
    depend_on_its_disk(stages.after_recovery)


def depend_on_its_disk(script: Script) -> None:
    peers = peer_aliases(len(script.cluster.members))
    minority_size = len(script.cluster.minority)
    lagging = peers[-minority_size:]
    up_to_date = peers[:-minority_size]
    writing_ns = script.dice.moment_ns + script.dice.time(MEDIUM)
    script.take_away(group(lagging), writing_ns)
    script.light_writes(STRUCK_NODE, writing_ns)
    script.crash(STRUCK_NODE, FLASH, at_ns=writing_ns)
    script.take_away_until_served(group(up_to_date), SHORT, at_ns=writing_ns)


FOLLOW_UPS: dict[str, FollowUp] = {
    "": Part(
        lambda stages, hit: None,
        traits=(Trait.CHECKS_FIRST,),
        suits=(Trait.INTRICATE,),
    ),
    "restart it later": Part(
        restart_it_later,
        favoured=True,
        needs=CRASHES,
        traits=(Trait.FOLLOWED, Trait.CHECKS_FIRST),
        requires=Trait.ERROR,
    ),
    "restart it": Part(
        restart_it,
        needs=CRASHES,
        traits=(Trait.FOLLOWED, Trait.RESTARTS),
        suits=(Trait.STALL,),
        unless=(Trait.CRASH, Trait.REPEATED),
    ),
    "rely on it": Part(
        rely_on_it,
        needs=OUTAGES,
        min_nodes=SMALLEST_CLUSTER,
        traits=(Trait.FOLLOWED, Trait.NEW_QUORUM, Trait.RELIES),
        suits=(Trait.CRASH, Trait.ERROR, Trait.DURABILITY, Trait.AT_REST, Trait.OLD_MESSAGES),
    ),
    "go on without it": Part(
        go_on_without_it,
        needs=OUTAGES,
        min_nodes=PAIR,
        traits=(Trait.FOLLOWED, Trait.NEW_QUORUM),
        unless=(Trait.ERROR, Trait.REPEATED),
    ),
    "strike again": Part(
        strike_again,
        needs=CRASHES,
        traits=(Trait.FOLLOWED,),
        unless=(Trait.STALL, Trait.DISTURBANCE, Trait.OLD_MESSAGES),
    ),
    "rely on it later": Part(
        rely_on_it_later,
        needs=CRASHES,
        min_nodes=SMALLEST_CLUSTER,
        traits=(Trait.FOLLOWED, Trait.CHECKS_FIRST),
        unless=(Trait.STALL,),
    ),
}
"""The option "" is no follow-up."""
