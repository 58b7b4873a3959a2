"""Follow-ups: faults that expose the damage of a strike (an episode's targeted fault) before the cluster can repair it."""

from collections.abc import Callable
from typing import Any

import msgspec

from nemesis.storm.episode import CRASHES, OUTAGES, STRUCK, Episode, group
from nemesis.storm.strikes import CRASH, DISTURBANCE, ERROR, OUTAGE, STALL, aftermath, class_of, trigger_for

NOTHING, RESTART, RELY, ABANDON = "no follow-up", "restart it", "rely on it", "go on without it"
AGAIN, RELY_LATER = "strike again", "rely on it later"


def _others(episode: Episode) -> str:
    """The target for all up-to-date nodes except the struck one."""
    return f"others:{group(episode.minority)}" if episode.lagging else "others"


def restart_it(episode: Episode) -> None:
    """The struck node crashes while it is stalled, or soon after another strike, and recovers from its disk."""
    kind, after_ns = episode.crash_kind(), episode.short_span(0.25, 0.9)
    if episode.strike == STALL and episode.has("kill") and episode.chance(0.5):
        kind = "kill"  # unlike a power cut, a kill keeps what other threads wrote during the stall
    after_ns += episode.short_ns // 5 if episode.struck else 0  # the stalls begin one after the other
    for event in [f"agent {node} {STRUCK}" for node in episode.struck] or [STRUCK]:
        episode.add(kind, "it", episode.downtime() // 4, on=event, after_ns=after_ns)


def rely_on_it(episode: Episode) -> None:
    """Make the other up-to-date nodes unavailable, so that the cluster depends on the data that the struck node has kept."""
    after_ns = episode.short_span(0.1, 0.4) if class_of(episode.strike) == ERROR else 0
    if class_of(episode.strike) != CRASH and episode.chance(0.7):
        episode.crash("it", 0, on=STRUCK, after_ns=after_ns)
    episode.do_without(_others(episode), episode.short_span(0.1, 0.5), on=STRUCK, after_ns=after_ns)


def go_on_without_it(episode: Episode) -> None:
    """Keep the struck node unavailable until the others serve again. Sometimes restart the others first, from their disks."""
    kind = episode.strike if episode.strike in OUTAGES else episode.kind("partition") or episode.kind(*OUTAGES)
    episode.do_without("it", episode.short_span(0.1, 1), kind, on=STRUCK)
    if episode.chance(0.9 if episode.lagging else 0.4):
        episode.crash(_others(episode), episode.short_span(0.05, 0.8), on=STRUCK)


def strike_again(episode: Episode, node: str) -> None:
    """Hit the node with a second fault while it recovers from the first."""
    kind = episode.crash_kind() if episode.chance(0.7) else episode.kind(*OUTAGES, "io_error", STALL)
    if kind is not None and (trigger := trigger_for(episode, kind, aftermath(episode.strike), node)):
        episode.add(kind, "it", episode.short_span(0.02, 0.4), on=trigger)
        episode.grace_ns = episode.short_ns + episode.knowledge.recovery_ns // 2


def rely_on_it_later(episode: Episode, node: str) -> None:
    """After recovering, the node acknowledges writes that a minority misses. It then restarts and is the only source of those
    writes. This exposes bad state that one recovery leaves on disk and only the next recovery reads."""
    others = [one for one in episode.nodes if one != node]
    lagging, leaving = others[-len(episode.minority) :], others[: -len(episode.minority)]
    when: dict[str, Any] = {"at_ns": episode.short_span(0.5, 1.2)}
    episode.take_away(group(lagging), when["at_ns"])
    episode.light_writes(node, when["at_ns"])
    episode.crash(node, episode.short_span(0.005, 0.1), **when)
    episode.do_without(group(leaving), episode.short_span(0.1, 0.5), **when)


class FollowUp(msgspec.Struct, frozen=True):
    build: Callable[[Episode], None] | None
    weights: dict[str, float]
    """The follow-up's weight for each class of strike (crash, outage, …)."""
    needs: tuple[str, ...] = ()
    nodes: int = 1
    lagging: float = 1.0
    """Factor on the weight of the background ``lagging minority``."""
    enumerating: float = 0.25
    """Factor on the weight if the strike tests a new file site. That may be the only test, so it must expose lost data."""


FOLLOW_UPS = {
    NOTHING: FollowUp(None, {CRASH: 1.2, OUTAGE: 3.0, ERROR: 1.0, STALL: 2.0, DISTURBANCE: 3.0}),
    RESTART: FollowUp(restart_it, {OUTAGE: 0.5, ERROR: 4.0, STALL: 5.0, DISTURBANCE: 1.0}, CRASHES),
    RELY: FollowUp(
        rely_on_it, {CRASH: 4.0, OUTAGE: 0.5, ERROR: 1.5, STALL: 0.2, DISTURBANCE: 0.5}, OUTAGES, 3, 30.0, 1.0
    ),
    ABANDON: FollowUp(go_on_without_it, {CRASH: 2.0, OUTAGE: 4.0, STALL: 0.5, DISTURBANCE: 2.0}, OUTAGES, 2, 10.0),
    AGAIN: FollowUp(None, {CRASH: 1.5, OUTAGE: 0.3, ERROR: 0.7}, CRASHES),
    RELY_LATER: FollowUp(None, {CRASH: 1.5, OUTAGE: 0.7, ERROR: 1.0, DISTURBANCE: 0.5}, CRASHES, 3, enumerating=0.7),
}
"""``AGAIN`` and ``RELY_LATER`` need to know which node was struck, so the scheduler adds their faults during the episode."""
