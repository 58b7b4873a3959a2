"""Makes old messages arrive late, at a chosen step of their receiver.

For example, the messages to a leader are held back while it is cut off, and arrive when the others have elected a new
one.

Each function here holds back what the other nodes send to one node, lets the cluster move on, and then releases those
messages. It is a *strike* (``strikes.py``), so the episode's follow-up treats the receiver as the struck node.
"""

from collections.abc import Sequence
from typing import Any

from harness.programs.servers.storm import aiming
from harness.programs.servers.storm.effects import transfer_announcements
from harness.programs.servers.storm.episode import BACKGROUND, RELEASED, STRUCK, Aim, Hit
from harness.programs.servers.storm.scene import Scene
from harness.programs.servers.storm.script import ISOLATE, Script, group
from nemesis.faults.fault import LONGEST_NS
from nemesis.search_memory import tuning
from nemesis.search_memory.kinds import WITHHOLD
from nemesis.search_memory.memory import aftermath
from nemesis.search_memory.parts import Trait
from nemesis.search_memory.tuning import (
    BEYOND_FAILOVER,
    BRIEF,
    EVENLY,
    FLASH,
    MEDIUM,
    SHORT,
    SOMETIMES,
    USUALLY,
    WITHIN_FAILOVER,
)
from nemesis.targets.aliases import LEADER
from nemesis.triggers import SERVED


def overtaken(script: Script, aim: Aim) -> Hit:
    """The senders lose their connections and send again on new ones, so the old messages arrive after newer ones."""
    dice = script.dice
    if Trait.REBUILDS_STATE in script.scene.traits and dice.chance(USUALLY):
        return overtaken_snapshot(script, aim)
    receiver = aim.opening.subject or dice.pick((LEADER, script.cluster.follower, script.cluster.follower))
    window_ns = dice.time(BRIEF)
    least_ns = window_ns + dice.time(SHORT)
    limit_ns = least_ns + aim.opening.grace_ns
    release = _release(script, _release_site(script.scene, receiver), least_ns)
    # A follower that returns is sent what it has missed before it reaches any site.
    at_site = dice.chance(SOMETIMES if Trait.RETRIED in script.scene.traits else USUALLY)
    starts = _start_sites(script.scene, aim) if at_site else []
    _withhold(script, aim, receiver, starts, limit_ns, params={"window_ns": window_ns, "senders": "reset"}, **release)
    script.surge(LEADER, least_ns, on=STRUCK, params=tuning.BUSY_WRITES)
    return Hit(WITHHOLD, RELEASED)


def overtaken_snapshot(script: Script, aim: Aim) -> Hit:
    """The subject gets its first snapshot again when it has caught up, and has applied newer writes.

    The window is short, because a longer silence would start an election, and the node would ignore the old message.
    """
    dice, subject = script.dice, aim.opening.subject
    sending, receiving = transfer_announcements(script.scene.knowledge, script.scene.stimulus)
    fields: dict[str, Any] = {"params": {"window_ns": dice.time(FLASH), "senders": "reset"}}
    length_ns = aim.opening.grace_ns + dice.moment_ns
    if receiving:  # the sender may try again only after a timeout
        fields |= {"until": f"agent {subject} {receiving[-1]}", "linger_ns": dice.short_ns}
        length_ns += 2 * dice.patience_ns
    # Without an announcement, the first message after the return may be the snapshot.
    _withhold(script, aim, subject, sending[:1], length_ns, **fields)
    script.light_writes(LEADER, dice.short_ns, on=STRUCK)
    return Hit(WITHHOLD, RELEASED)


def after_an_election(script: Script, aim: Aim) -> Hit:
    """The receiver is cut off while its messages are withheld, and gets them when the others have chosen a leader."""
    role = script.scene.take_turns("receiver", ("leader", "follower"))
    if role == "leader":
        _to_deposed_leader(script, aim)
    else:
        _to_candidate(script, aim)
    return Hit(WITHHOLD, RELEASED)


def after_one_round(script: Script, aim: Aim) -> Hit:
    """Each follower forwards a read. The leader asks its peers, and is paused and replaced before they reply.

    Under a steady stream of requests, a random moment would find only some of them at that stage.
    """
    hop_ns = tuning.LONGEST_SLOWDOWN_NS
    lead_ns = hop_ns - script.dice.within(hop_ns // 2)
    at_ns = aim.opening.strike_ns - lead_ns
    script.delay(LEADER, lead_ns, by=hop_ns, way="out", at_ns=at_ns, name=BACKGROUND)
    script.read_at(group(script.cluster.followers), lead_ns, at_ns=at_ns)
    _depose(script, aim, starts=[], is_paused=True)
    return Hit(WITHHOLD, RELEASED)


def _to_deposed_leader(script: Script, aim: Aim) -> None:
    """The leader has requests in flight. Often it is paused too, so that it still leads when the replies arrive.

    Otherwise its timers run, and it gets long enough to retry those requests together with newer ones.
    """
    scene, dice = script.scene, script.dice
    is_paused = scene.has("pause") and scene.take_turns("deposed leader", ("running", "paused")) == "paused"
    _keep_requests_in_flight(script, aim)
    if dice.chance(SOMETIMES):
        starts = _start_sites(scene, aim)
    else:
        starts = [f"agent {LEADER} {moment}" for moment in scene.offer.moments]
    _depose(script, aim, starts, is_paused=is_paused)


def _depose(script: Script, aim: Aim, starts: Sequence[str], *, is_paused: bool) -> None:
    """Withhold the leader's messages until it has been replaced, and has new reads waiting."""
    scene, dice = script.scene, script.dice
    election = scene.election() or SERVED
    linger_ns = dice.time(MEDIUM if is_paused else WITHIN_FAILOVER)
    spread_ns = dice.time(MEDIUM)
    limit_ns = dice.patience_ns + linger_ns
    release = {"until": election, "linger_ns": linger_ns + dice.time(FLASH)}
    _withhold(
        script, aim, LEADER, starts, limit_ns, params={"window_ns": LONGEST_NS, "spread_ns": spread_ns}, **release
    )

    # An answer of the old leader can be stale only if the new one has written something before the request.
    replaced = _once_replaced(script)
    script.light_writes(group(script.cluster.followers), linger_ns, **replaced)
    if is_paused:
        script.add("pause", LEADER, limit_ns, on=STRUCK, until=election, linger_ns=linger_ns, name=BACKGROUND)
        _cut_off(script, LEADER, limit_ns, spread_ns, **replaced)
        replaced["after_ns"] += max(0, linger_ns - tuning.IN_FLIGHT_NS)
        script.surge(LEADER, tuning.IN_FLIGHT_NS, params=tuning.WAITING_READS, **replaced)
        script.probe(LEADER, spread_ns, **replaced)
    else:
        heard_ns = dice.time(BRIEF)
        script.read_at(LEADER, heard_ns, on=STRUCK)
        _cut_off(script, LEADER, limit_ns, spread_ns, on=STRUCK, after_ns=heard_ns)
        script.read_at(LEADER, linger_ns + spread_ns, **replaced)


def _once_replaced(script: Script) -> dict[str, Any]:
    """When another node has taken over, or else when it can be expected to."""
    election = script.scene.election()
    return {"on": election, "after_ns": 0} if election else {"on": STRUCK, "after_ns": script.dice.failover_ns}


def _keep_requests_in_flight(script: Script, aim: Aim) -> None:
    """Slow the leader's messages down until the strike, and send requests that its followers must forward."""
    dice = script.dice
    hop_ns = min(dice.time(BRIEF), tuning.LONGEST_SLOWDOWN_NS)
    lead_ns = dice.moment_ns + hop_ns
    length_ns = lead_ns + aim.opening.window_ns
    when: dict[str, Any] = {"at_ns": aim.opening.strike_ns - lead_ns, "until": STRUCK}
    script.delay(LEADER, length_ns, by=hop_ns, way="out", name=BACKGROUND, **when)
    senders = group(script.cluster.followers) if dice.chance(USUALLY) else "all"
    script.probe(senders, length_ns, tuning.BURST_REQUESTS, **when)


def _to_candidate(script: Script, aim: Aim) -> None:
    """A follower hears nothing, and asks for votes. The replies arrive in one of its later attempts."""
    scene, dice = script.scene, script.dice
    receiver = script.cluster.follower
    window_ns = dice.time(BEYOND_FAILOVER)
    spread_ns = dice.time(FLASH)
    limit_ns = window_ns + dice.time(BEYOND_FAILOVER)  # after a longer silence, it may give up its connections
    # Without new writes, the follower stays up to date and can win votes.
    script.add("client_partition", "all", window_ns, at_ns=aim.opening.strike_ns - tuning.IN_FLIGHT_NS, name=BACKGROUND)
    until = scene.election() if dice.chance(EVENLY) else _release_site(scene, receiver)
    release = _release(script, until, least_ns=window_ns)
    _withhold(script, aim, receiver, [], limit_ns, params={"window_ns": window_ns, "spread_ns": spread_ns}, **release)
    _cut_off(script, receiver, limit_ns, spread_ns, on=STRUCK, after_ns=window_ns)


def _cut_off(script: Script, receiver: str, limit_ns: int, spread_ns: int, **when: Any) -> None:
    """Keep newer messages from the receiver until it has acted on the old ones, because they would correct it."""
    linger_ns = spread_ns + script.dice.time(SHORT)
    end: dict[str, Any] = {"until": RELEASED, "linger_ns": linger_ns}
    script.add("partition", receiver, limit_ns + linger_ns, params=ISOLATE, name=BACKGROUND, **when, **end)


def _withhold(script: Script, aim: Aim, receiver: str, starts: Sequence[str], limit_ns: int, **fields: Any) -> None:
    """Begin at the first of these triggers. Without any, begin when the strike is armed."""
    triggers: Sequence[str | None] = starts or [None]
    for trigger in triggers:
        script.add(WITHHOLD, receiver, limit_ns, on=trigger, at_ns=aim.opening.strike_ns, **fields)


def _start_sites(scene: Scene, aim: Aim) -> list[str]:
    return aiming.triggers(scene, WITHHOLD, scene.stimulus, aim.opening.subject)


def _release(script: Script, trigger: str | None, least_ns: int) -> dict[str, Any]:
    """The fields that end a fault at the trigger, or just after it. Without one, the fault runs to its limit."""
    if trigger is None:
        return {}
    return {"until": trigger, "least_ns": least_ns, "linger_ns": script.dice.instant()}


def _release_site(scene: Scene, receiver: str) -> str | None:
    """A trigger at a step that receivers have taken in earlier episodes of this kind, if there is one."""
    triggers = aiming.triggers(scene, WITHHOLD, aftermath(WITHHOLD), receiver, only_subject=True)
    return next(iter(triggers), None)
