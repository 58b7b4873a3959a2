"""Backgrounds: conditions that start before an episode's stimulus (its main event) and by default last until its end."""

from collections.abc import Callable
from typing import Any

import msgspec

from nemesis.aliases import LEADER
from nemesis.plan import MILLISECOND
from nemesis.storm.episode import OUTAGES, STRUCK, WHOLE_EPISODE, Episode, group
from nemesis.storm.memory import QUIET, STEADY
from nemesis.storm.parameters import Parameters
from nemesis.storm.strikes import ERRORS

CALM, LAGGING, ISOLATED, DEAF = "no background", "lagging minority", "isolated leader", "deaf leader"
DEGRADING = ("drop", "duplicate", "reorder", "throttle", "stutter", "hog", "starve", "hold", "clock_drift")


def lagging_minority(episode: Episode) -> None:
    """A minority is unavailable during the stimulus, and sometimes before. It returns when the targeted fault (strike) hits."""
    lead_ns = episode.short_span(0.3, 1)
    if episode.stimulus not in (STEADY, QUIET) and episode.chance(0.7):
        lead_ns = 0
    until: dict[str, Any] = {"until": STRUCK} if episode.strike else {}
    at_ns = max(0, episode.strike_ns - episode.unit_ns) - lead_ns
    episode.take_away(group(episode.minority), WHOLE_EPISODE, at_ns=at_ns, **until)
    if lead_ns:
        episode.light_writes(LEADER, lead_ns, at_ns=at_ns)


def isolated_leader(episode: Episode) -> None:
    """The leader is on the minority side of a partition, or its outgoing messages are dropped. Usually it has not noticed yet
    when the stimulus begins."""
    side = group([LEADER, *episode.minority[1:]] if episode.chance(0.5) else [LEADER])
    shape: Parameters = {"shape": "one_way", "direction": "mute"} if episode.chance(0.25) else {"shape": "isolate"}
    if episode.chance(0.25):  # isolate it early enough that a new leader is already elected
        episode.take_away(side, WHOLE_EPISODE, "partition", shape, at_ns=-episode.span(1, 1.3))
    else:
        episode.depose(side, episode.short_span(0.3, 1), "partition", at_ns=-episode.instant(), shape=shape)


def deaf_leader(episode: Episode) -> None:
    """Messages to the leader are lost or late. Its own messages still arrive, so it may never be replaced."""
    length_ns, at_ns = episode.span(0.4, 1), -episode.instant() // 8
    if episode.kind("partition", "delay") == "delay":
        late: Parameters = {"delay_ns": length_ns, "way": "in"}
        episode.add("delay", LEADER, length_ns, at_ns=at_ns, params=late)
    else:
        episode.add("partition", LEADER, length_ns, at_ns=at_ns, params={"shape": "one_way", "direction": "deaf"})


def cut_links(episode: Episode) -> None:
    """Two nodes cannot reach each other, or the network has another partial partition."""
    lead_ns = episode.short_span(0.005, 0.3)
    if episode.chance(0.6) and episode.has("drop"):
        source = episode.pick(episode.nodes)
        target = episode.pick([node for node in episode.nodes if node != source])
        way = episode.pick(("both", "both", "out"))
        episode.link("drop", source, target, WHOLE_EPISODE, -lead_ns, way=way, probability=1.0)
    else:
        episode.add("partition", episode.node(), WHOLE_EPISODE, at_ns=-lead_ns)


def slow_links(episode: Episode) -> None:
    """Delay all messages slightly, which widens the windows between the steps of a protocol."""
    hop_ns = min(episode.short_span(0.02, 0.15), 60 * MILLISECOND)
    episode.add("delay", "all", WHOLE_EPISODE, at_ns=-3 * hop_ns, params={"delay_ns": hop_ns, "way": "in"})


def late_links(episode: Episode) -> None:
    """The messages to or from one node take about as long as a timeout, so they arrive in a later round."""
    node = episode.subject if episode.subject and episode.chance(0.5) else episode.node()
    lead_ns = episode.instant() if episode.chance(0.5) else episode.short_span(0.1, 1)
    way = episode.pick(("in", "in", "out"))
    for peer in [one for one in episode.nodes if one != node] if episode.chance(0.5) else [""]:
        late: Parameters = {"delay_ns": episode.span(0.15, 1.5), "way": way, "peer": peer}
        episode.add("delay", node, WHOLE_EPISODE, at_ns=-lead_ns, params=late)


def slow_disks(episode: Episode) -> None:
    """Slow down syncs, so that a node's background work overlaps with its requests."""
    delay_ns = min(episode.short_span(0.01, 0.1), 100 * MILLISECOND)
    target = "all" if episode.chance(0.5) else episode.subject or episode.node()
    episode.add("slow_sync", target, WHOLE_EPISODE, at_ns=-2 * delay_ns, params={"delay_ns": delay_ns})


def wrong_clock(episode: Episode) -> None:
    """The wall clock jumps on one node, or on every node by a different amount."""
    for node in episode.nodes if episode.chance(0.5) else [episode.subject or episode.node()]:
        episode.add("clock_jump", node, WHOLE_EPISODE, at_ns=-episode.short_span(0.005, 0.2))


def failing_disk(episode: Episode) -> None:
    kind, node = episode.kind(*ERRORS), episode.subject or episode.node()
    episode.add(kind, node, episode.short_ns, at_ns=-episode.short_span(0.005, 0.5))


def degraded(episode: Episode) -> None:
    episode.add(episode.kind(*DEGRADING), episode.node(), WHOLE_EPISODE, at_ns=-episode.short_span(0.05, 0.5))


def busy_clients(episode: Episode) -> None:
    """Add a load surge, so that requests queue up at every node around the time of the strike."""
    load: Parameters = {"clients": 8, "per_second": 80}
    episode.surge("all", episode.short_span(0.3, 0.6), at_ns=episode.strike_ns - episode.short_ns // 10, params=load)


def operator_at_work(episode: Episode) -> None:
    """Run an operator action as the stimulus takes effect, as the strike ends, or as a new leader takes over."""
    moments = {"stimulus": 1.0, "strike": float(bool(episode.strike))}
    moments["election"] = float(episode.subject == LEADER and episode.fails_over)
    name = episode.choose_action(f"action during {episode.stimulus}")
    moment = episode.choose(f"moment of {name} during {episode.stimulus}", moments)
    when: dict[str, Any] = {"at_ns": episode.strike_ns + episode.instant()}
    if moment != "stimulus":
        when = {"on": STRUCK if moment == "strike" else episode.election(), "after_ns": episode.downtime() // 4}
    affected = episode.minority[0] if episode.lagging else episode.subject
    episode.context += f" with {name}"  # the action's sites must not be attributed to the stimulus
    episode.act(name, affected if episode.chance(0.5) else None, **when)


class Background(msgspec.Struct, frozen=True):
    build: Callable[[Episode], None]
    weight: float
    needs: tuple[str, ...]
    nodes: int = 2
    takes_minority: bool = False


BACKGROUNDS = {
    CALM: Background(lambda _: None, 5.0, (), nodes=1),
    LAGGING: Background(lagging_minority, 2.0, OUTAGES, nodes=3, takes_minority=True),
    ISOLATED: Background(isolated_leader, 0.8, ("partition",), nodes=3, takes_minority=True),
    DEAF: Background(deaf_leader, 0.8, ("partition", "delay"), nodes=3, takes_minority=True),
    "cut links": Background(cut_links, 1.2, ("partition", "drop"), nodes=3),
    "late links": Background(late_links, 1.8, ("delay",)),
    "failing disk": Background(failing_disk, 1.0, ERRORS, nodes=1),
    "degraded": Background(degraded, 0.5, DEGRADING, nodes=1),
}
"""These backgrounds can cause elections or errors by themselves, so an episode gets one, and only rarely a second."""
CONDITIONS = {
    "slow links": Background(slow_links, 0.25, ("delay",)),
    "slow disks": Background(slow_disks, 0.2, ("slow_sync",), nodes=1),
    "wrong clock": Background(wrong_clock, 0.35, ("clock_jump",), nodes=1),
    "busy clients": Background(busy_clients, 0.08, ("surge",), nodes=1),
    "operator at work": Background(operator_at_work, 0.25, ("action",), nodes=1),
}
"""Mild backgrounds that rarely disrupt an episode, so each is added independently. Its weight is its share of the episodes."""
