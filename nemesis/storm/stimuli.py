"""Stimuli: events that push a system out of its steady state. Each sets the time window for the strike (the targeted fault).

The ``Episode`` class documents the time units (``span`` and ``short_span``) and the kinds of extra load.
"""

from collections.abc import Callable
from typing import Any

import msgspec

from nemesis.aliases import LEADER
from nemesis.draws import between, sample
from nemesis.faults.fault import LONGEST_NS
from nemesis.plan import MILLISECOND, SECOND
from nemesis.storm.episode import CRASHES, LEAD_NS, LONGEST_SURGE_NS, OUTAGES, STRUCK, Episode, group
from nemesis.storm.memory import NODE_RESTART, QUIET, STEADY, SURGE
from nemesis.storm.parameters import Parameters, log_uniform
from nemesis.storm.strikes import STALL
from nemesis.triggers import FAILOVER, ordinal

ELECTION, CHURN, ACTION, LONG_OUTAGE = "election", "leader churn", "action", "long outage"
STATE_TRANSFER = "state transfer"


def steady_load(episode: Episode) -> None:
    episode.window_ns = episode.grace_ns = min(episode.short_ns, 500 * MILLISECOND)
    if episode.strike and episode.strike != STALL:  # ``stall_at_lines`` adds its own load
        episode.light_writes(LEADER, episode.window_ns, until=STRUCK)


def quiet_period(episode: Episode) -> None:
    """Inject nothing, for long enough that work triggered by a timer or a request count can run."""
    episode.window_ns = episode.grace_ns = int(log_uniform(episode.draw, 3 if episode.strike else 1.5, 8) * SECOND)


def surge(episode: Episode) -> None:
    """Writes pile up until the nodes compact, rotate or flush their files. The surge is long enough to contain such work
    reliably, but a strike ends it. Some surges also read, so that the work may begin while no write is in flight."""
    reads = 0.4 if episode.strike and episode.chance(0.4) else 0.0
    episode.add("surge", LEADER, 5 * LONGEST_SURGE_NS // 2, until=STRUCK, params={"reads": reads})


def election(episode: Episode) -> None:
    """Make the leader unavailable until another node has taken over. It may return with writes that no other node has."""
    episode.subject, episode.window_ns = LEADER, 3 * episode.unit_ns // 2
    if episode.lagging or (episode.chance(0.1) and episode.has(*CRASHES)):  # the election needs the old leader's vote
        if episode.has(*CRASHES):
            episode.crash(LEADER, episode.short_span(0.01, 0.3))
        else:
            episode.take_away(LEADER, episode.unit_ns)
        episode.grace_ns = 3 * episode.unit_ns // 2
        return
    kind = "pause" if episode.chance(0.35) and episode.has("pause") else episode.kind(*OUTAGES)
    linger_ns = episode.short_span(0.4 if kind == "pause" else 0.25, 1.2)
    episode.depose(LEADER, linger_ns, kind)
    if kind == "pause" and episode.chance(
        0.75
    ):  # it resumes with stale timers and requests, and hears of its successor later
        linger_ns += episode.short_span(0.2, 0.5)
        episode.depose(LEADER, linger_ns, "partition", shape={"shape": "isolate"})
    if kind != "pause" and episode.chance(0.35):
        episode.add_uncommitted(LEADER, early=kind != "partition" or episode.chance(0.4))
    elif episode.chance(0.8):  # every node has requests in flight, and the last commits are known only to the leader
        episode.probe_all(episode.short_ns // 4, at_ns=-episode.short_ns // 4)
        if kind == "pause" or episode.chance(0.4):
            episode.delay_replies(LEADER)
    if (kind == "pause" or episode.chance(0.7)) and (event := episode.election()):
        episode.probe_all(linger_ns + episode.short_ns // 4, on=event)


def leader_churn(episode: Episode) -> None:
    """Cut off each new leader within its first few round trips, and let its predecessor return. Logs diverge over several
    terms, and the voters may restart after each term. A fixed message delay is added so that the cuts can be timed to fall
    between protocol steps."""
    event, unit_ns = episode.election(), episode.unit_ns
    episode.subject, episode.window_ns = LEADER, 3 * unit_ns
    if event is None:
        for number in range(between(episode.draw, 2, 4)):
            episode.take_away(episode.nodes[number % len(episode.nodes)], episode.span(1, 2), at_ns=number * unit_ns)
        return
    kind = "partition" if episode.chance(0.8) and episode.has("partition") else None
    hop_ns = episode.fix_message_delay() if episode.chance(0.85) else 0
    episode.take_away(LEADER, 3 * unit_ns, kind, until=event)
    if episode.chance(0.8):
        episode.add_uncommitted(LEADER, early=episode.chance(0.3))
    at_once, voters_restart = episode.chance(0.85), episode.chance(0.35)
    repeated = episode.choose_action("action at each leader") if episode.has(ACTION) and episode.chance(0.3) else ""
    if repeated:
        episode.act(repeated)
    for number in range(1, between(episode.draw, 3, 5)):
        after_ns = 0 if at_once else int(hop_ns * (1 + 6 * episode.draw())) or episode.instant()
        when: dict[str, Any] = {"on": f"{ordinal(number)} {event}", "after_ns": after_ns}
        allies = sample(episode.draw, episode.nodes, (len(episode.nodes) - 2) // 2) if episode.chance(0.5) else []
        if (side := allies + episode.former_members()) and kind and event != FAILOVER:
            episode.take_away(f"others:{group(side)}", 3 * unit_ns, kind, {"shape": "isolate"}, until=event, **when)
        else:
            episode.take_away("it", 3 * unit_ns, kind, until=event, **when)
        if voters_restart:
            episode.crash("others", episode.short_span(0.005, 0.1), **when)
        if repeated:
            episode.act(repeated, on=when["on"])
        at_once = episode.chance(0.1 if at_once else 0.6)


def congestion(episode: Episode) -> None:
    """Delay random links, each by about a timeout. Nodes suspect each other although all are up, and requests and replies
    arrive in later rounds."""
    episode.window_ns = between(episode.draw, 2, 4) * episode.unit_ns
    restarts = episode.chance(0.3)
    for number in range(len(episode.nodes) * episode.window_ns // episode.unit_ns // 2):
        at_ns = number and int(episode.draw() * episode.window_ns)
        node = episode.pick(episode.nodes) if number else LEADER
        peer = episode.pick(["", "", *(one for one in episode.nodes if one != node)]) if number else ""
        way = episode.pick(("in", "in", "out")) if number else "out"
        delay_ns = min(episode.span(0.5, 2), LONGEST_NS)
        late: Parameters = {"delay_ns": delay_ns, "jitter_ns": 0, "way": way, "peer": peer}
        episode.add("delay", node, episode.span(0.7, 2), at_ns=at_ns, params=late)
        if restarts and number % 2:
            episode.crash(episode.pick(episode.nodes), 0, at_ns=int(episode.draw() * episode.window_ns))


def late_replies(episode: Episode) -> None:
    """Messages to one node take longer than an election, so it gets the replies to its requests in a later term. Each link
    becomes slow at its own time, so replies from different peers overtake each other. Meanwhile the others elect a leader
    without that node: a leader is deposed at once, and a follower after it has had time to ask for votes."""
    node = episode.subject = episode.pick((LEADER, episode.followers[0]))
    late_ns, lead_ns, linger_ns = episode.span(0.9, 1.7), episode.span(0.5, 1.3), episode.short_span(0.2, 0.6)
    hop: Parameters = {"delay_ns": min(episode.span(0.06, 0.15), 100 * MILLISECOND), "jitter_ns": 0, "way": "out"}
    episode.add("delay", node, lead_ns, at_ns=-lead_ns, params=hop)  # keeps more requests in flight
    for place, peer in enumerate(one for one in episode.nodes if one != node):
        early_ns = lead_ns * (place % 2)
        delay_ns = min(late_ns + early_ns, LONGEST_NS)
        episode.link("delay", peer, node, delay_ns + episode.unit_ns, -early_ns, delay_ns=delay_ns, jitter_ns=0)
    episode.window_ns = episode.grace_ns = late_ns
    if node == LEADER:
        episode.depose(LEADER, linger_ns, "pause" if episode.has("pause") and episode.chance(0.7) else None)
        episode.probe_all(episode.short_ns // 2, at_ns=-episode.short_ns // 2)
        if event := episode.election():
            episode.probe_all(linger_ns + episode.short_ns // 4, on=event)
        return
    campaigns_ns, mute = episode.span(1.15, 1.55), {"shape": "one_way", "direction": "mute"}
    if episode.chance(0.8):  # without new writes, the follower stays up to date and can win votes
        episode.add("client_partition", "all", campaigns_ns, at_ns=-LEAD_NS)
    if episode.chance(0.8):
        episode.depose(node, linger_ns + episode.unit_ns // 2, "partition", shape=mute, at_ns=campaigns_ns)


def split(episode: Episode) -> None:
    """The network has a partition of any shape, for long enough that each side may choose a leader."""
    length_ns, side = episode.span(1.2, 2), sample(episode.draw, episode.nodes, len(episode.minority))
    side += episode.former_members()
    shape = {"shape": "isolate"} if episode.chance(0.5) and side[1:] else None
    episode.add("partition", group(side), length_ns, params=shape)
    episode.probe_all(episode.short_ns // 2, at_ns=length_ns - episode.short_ns // 2)
    episode.window_ns = length_ns


def restart(episode: Episode) -> None:
    """One node recovers from its disk."""
    episode.subject = episode.pick([LEADER, *(episode.up_to_date or episode.followers)])
    episode.strike_ns = episode.downtime()
    episode.crash(episode.subject, episode.strike_ns)
    episode.grace_ns += episode.knowledge.recovery_ns // 2


def blackout(episode: Episode) -> None:
    """All nodes crash at once, and return in any order."""
    kind = episode.crash_kind()
    for node in episode.nodes:
        episode.add(kind, node, episode.short_span(0.05, 3) if node == LEADER else episode.downtime())
    episode.window_ns = episode.grace_ns = episode.unit_ns


def catch_up(episode: Episode) -> None:
    """A follower returns after it has fallen behind."""
    episode.subject, episode.strike_ns = episode.followers[0], max(episode.short_span(1, 5), episode.span(0.3, 2))
    surge_ns = min(episode.strike_ns, int(log_uniform(episode.draw, 0.2, 1.2) * SECOND)) * episode.chance(0.8)
    episode.take_away(episode.subject, episode.strike_ns)
    if surge_ns:
        episode.add("surge", LEADER, surge_ns)
    episode.grace_ns = episode.short_ns


def state_transfer(episode: Episode) -> None:
    """A follower misses so many writes that it may need a snapshot. Usually it is down meanwhile, because the connection to a
    paused or isolated node can hold all that it missed."""
    episode.subject, episode.strike_ns = episode.followers[0], 3 * LONGEST_SURGE_NS // 2
    episode.take_away(episode.subject, episode.strike_ns, episode.crash_kind() if episode.chance(0.85) else None)
    episode.add("surge", LEADER, episode.strike_ns)
    episode.grace_ns = episode.short_ns + episode.knowledge.recovery_ns


def late_delivery(episode: Episode) -> None:
    """Delay the leader's messages to a follower past the connection timeout, so that they arrive after newer messages. The
    follower is paused meanwhile, so that no election makes the delayed messages obsolete."""
    node, silent_ns, at_ns = episode.followers[0], episode.short_span(3.5, 9), episode.short_span(0.1, 0.4)
    stuck_ns = min(silent_ns + episode.short_span(0.5, 2), LONGEST_NS)
    if episode.has("hold") and (episode.chance(0.15) or not episode.has("delay")):
        episode.add("hold", node, stuck_ns, at_ns=at_ns)
    else:
        length_ns = int(silent_ns * (0.4 + 0.4 * episode.draw()))
        episode.link("delay", LEADER, node, length_ns, at_ns, delay_ns=stuck_ns, jitter_ns=0)
    if episode.chance(0.9):
        episode.add("pause", node, silent_ns)
    episode.add("surge", LEADER, min(silent_ns, 3 * LONGEST_SURGE_NS // 2))
    episode.subject, episode.strike_ns = node, at_ns + stuck_ns - episode.short_ns // 20
    episode.window_ns, episode.grace_ns = episode.short_ns // 10, silent_ns // 2


def action(episode: Episode, name: str) -> None:
    """Run an operator action on ``episode.subject``. A burst of requests shows whether it breaks consistency."""
    episode.act(name, episode.subject)
    episode.window_ns = episode.grace_ns = episode.short_ns // 8
    lead_ns = episode.short_span(0.1, 0.25) if episode.chance(0.9) else 0  # usually the action starts under load
    episode.probe_all(lead_ns + episode.short_span(0.4, 0.8), at_ns=-lead_ns)


def long_outage(episode: Episode) -> None:
    """Make a node unavailable for as long as a slow failure detector may need to notice."""
    episode.subject = episode.node()
    episode.strike_ns = int(episode.offer.failover_ns * (0.25 + 0.75 * episode.draw()))
    episode.take_away(episode.subject, episode.strike_ns)
    episode.grace_ns = episode.short_ns


class Stimulus(msgspec.Struct, frozen=True):
    build: Callable[[Episode], None]
    weight: float
    needs: tuple[str, ...] = ()
    """The stimulus is possible only if at least one of these fault kinds is enabled."""
    nodes: int = 2
    """The minimum cluster size."""
    alone: float = 0.15
    """The share of its episodes that have no strike."""
    takes_minority: bool = False
    """Whether the stimulus itself makes nodes unavailable, so that a second outage would lose the quorum."""


STIMULI = {
    STEADY: Stimulus(steady_load, 3.0, nodes=1, alone=0.02),
    QUIET: Stimulus(quiet_period, 0.4, nodes=1, alone=0.2),
    SURGE: Stimulus(surge, 2.0, ("surge",), nodes=1, alone=0.04),
    ELECTION: Stimulus(election, 4.5, OUTAGES, alone=0.3),
    CHURN: Stimulus(leader_churn, 4.2, OUTAGES, alone=0.8, takes_minority=True),
    "congestion": Stimulus(congestion, 2.2, ("delay",), alone=0.6, takes_minority=True),
    "late replies": Stimulus(late_replies, 1.8, ("delay",), nodes=3, alone=0.8, takes_minority=True),
    "split": Stimulus(split, 0.8, ("partition",), alone=0.5, takes_minority=True),
    NODE_RESTART: Stimulus(restart, 0.8, CRASHES, nodes=1),
    "blackout": Stimulus(blackout, 0.5, CRASHES, alone=0.4),
    "catch-up": Stimulus(catch_up, 0.6, OUTAGES, takes_minority=True),
    STATE_TRANSFER: Stimulus(state_transfer, 2.0, OUTAGES, nodes=3, takes_minority=True),
    "late delivery": Stimulus(late_delivery, 1.3, ("delay", "hold"), alone=0.7, takes_minority=True),
    LONG_OUTAGE: Stimulus(long_outage, 0.04, OUTAGES, alone=0.7, takes_minority=True),
}
ACTIONS_WEIGHT = 7.5
"""The total weight of a system's operator actions as stimuli, which is divided among them."""
