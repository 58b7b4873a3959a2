"""Strikes: one fault, aimed at a site (file operation, log line or source line) that the episode's stimulus is known to reach.

Sites are chosen uniformly rather than by how often they occur, so the one rename of a snapshot gets as much attention as
ten thousand appends. Untried pairs of a site and a fault kind are preferred, and so are sites that a steady load never reaches.
"""

import math
from bisect import bisect_left, insort
from collections.abc import Mapping
from typing import Any

from nemesis.aliases import LEADER
from nemesis.draws import below, weighted
from nemesis.faults import KINDS, KINDS_ON_PROCESS
from nemesis.sites import CODE, FILE, LOG
from nemesis.storm.episode import CRASHES, FOLLOW_UP, OUTAGES, STRUCK, Episode
from nemesis.storm.memory import LEADING, NODE_RESTART, OTHER, STEADY, SUBJECT, SUCCESSOR, WITHOUT_FAULTS
from nemesis.storm.parameters import log_uniform
from nemesis.triggers import FAULT, SAID, event_of, ordinal

STALL, STALL_AND_CRASH = "stall", "stall and crash"
CRASH, OUTAGE, ERROR, DISTURBANCE = "crash", "outage", "I/O error", "disturbance"
"""The classes of strike. ``STALL`` is a class too."""
ERRORS = ("io_error", "sync_error", "disk_full")
AFFINITY = {CRASH: (3.0, 1.0), ERROR: (3.0, 0.3), OUTAGE: (0.5, 1.0), STALL: (1.0, 1.0), DISTURBANCE: (0.5, 1.0)}
"""Class of strike -> the weight of a file site and of a log site."""
UNTRIED, USUAL, FREQUENT = 12.0, 0.1, 0.3
"""Weight multipliers. ``UNTRIED``: this fault kind has never struck the site. ``USUAL``: the stimulus has faults, but the site
is also reached without any. ``FREQUENT``: the site is a log line that is printed all the time."""
LANDMARKS = 0.4
"""The share of strikes aimed at the system's ``log_events`` or at a log line that marks a new leader, if one is reachable."""
LATEST_OCCURRENCE = 30
ALTERNATIVES = 5
"""A strike at a site that is rarely reached may wait for this many sites at once."""
TELLTALE_SITES = 10
OWN_STEPS, PEERS_STEPS = 3, 2
"""At how many of its own sites, and of other nodes' sites, a node is interrupted while it catches up."""
LINES_SAMPLED = 12
LINES_BEFORE_CRASH, LINES_ALONE = 4, 12
"""Stalls per episode: per node if a crash follows, otherwise in total. Most lines are harmless, and a stall costs little."""

_WRITES = f"{FILE}write "

Roles = Mapping[str, tuple[int, int]]


def class_of(kind: str) -> str:
    if kind in (*CRASHES, "wipe", "corrupt"):
        return CRASH
    return OUTAGE if kind in OUTAGES else ERROR if kind in ERRORS else STALL if kind == STALL else DISTURBANCE


def aftermath(kind: str) -> str:
    """The name of the context under which the sites reached after a strike of this kind are remembered."""
    return f"after {class_of(kind)}"


def trigger_for(episode: Episode, kind: str, context: str, node: str = "") -> str | None:
    """A trigger at a file or log site of that context, on ``node`` or on one that tends to reach it; None if none is known."""
    return next(iter(_triggers(episode, kind, context, node)), None)


def _triggers(episode: Episode, kind: str, context: str, node: str = "", most: int = 1) -> list[str]:
    """Up to ``most`` alternative triggers; the first to fire wins. More are added only while all chosen sites are rare."""
    known = episode.knowledge.known.sites.get(context, {})
    sites: dict[str, Roles] = {
        site: roles for site, roles in known.items() if not site.startswith(CODE) and (not node or SUBJECT in roles)
    }
    if not sites:
        return []
    sites |= {moment: {OTHER: (1, 12), LEADING: (1, 12)} for moment in episode.offer.moments}
    weights = _weights(episode, kind, context, sites)
    triggers: list[str] = []
    rare = {site for site in weights if site in known and episode.knowledge.reach(context, site) < 1}
    while weights and len(triggers) < most:
        site = weighted(episode.draw, weights)
        if not triggers:
            episode.knowledge.note(f"{kind} in {context}: {site}")
        triggers.append(_trigger(episode, site, sites[site], node))
        least = weights.pop(site) / 4
        weights = {one: weight for one, weight in weights.items() if {site, one} <= rare and weight >= least}
    return triggers


def _trigger(episode: Episode, site: str, roles: Roles, node: str) -> str:
    role = SUBJECT if node and SUBJECT in roles else weighted(episode.draw, {role: roles[role][0] for role in roles})
    if episode.enumerating and not node and LEADING in roles and episode.chance(0.3):  # the followers outnumber it
        role = LEADING
    nodes, times = roles[role]
    nth = math.floor(log_uniform(episode.draw, 1, min(times / nodes, LATEST_OCCURRENCE) + 1))
    node = node or _node_in(episode, role, roles)
    return " ".join([*([ordinal(nth)] if nth > 1 else []), *(["agent", node] if node else []), site])


def _usual_sites(episode: Episode) -> set[str]:
    """The sites that are reached without faults, and not merely once by accident."""
    reach, sites = episode.knowledge.reach, episode.knowledge.known.sites
    return {site for context in WITHOUT_FAULTS for site in sites.get(context, ()) if reach(context, site) > 0.05}


def telltale_sites(episode: Episode) -> list[str]:
    """The log sites that the stimulus reaches most reliably, and that are not reached without faults or actions."""
    knowledge, usual = episode.knowledge, _usual_sites(episode)
    reached = knowledge.known.sites.get(episode.stimulus, ())
    sites = [site for site in reached if site.startswith(LOG) and site not in usual]
    return sorted(sites, key=lambda site: -knowledge.reach(episode.stimulus, site))[:TELLTALE_SITES]


def _weights(episode: Episode, kind: str, context: str, sites: Mapping[str, Roles]) -> dict[str, float]:
    knowledge, memory = episode.knowledge, episode.knowledge.known
    if episode.enumerating and context == episode.stimulus:
        return {episode.crash_point: 1.0}
    usual = set() if context in WITHOUT_FAULTS else _usual_sites(episode)
    reach = {site: knowledge.reach(context, site) if site in memory.sites[context] else 1.0 for site in sites}
    named = {*episode.election_events(), *(site for site in sites if site.startswith(SAID))} - usual
    if (landmarks := [site for site in sites if site in named and reach[site] > 0.5]) and episode.chance(LANDMARKS):
        return dict.fromkeys(landmarks, 1.0)
    file_weight, log_weight = AFFINITY[class_of(kind)]
    weights = {}
    for site, roles in sites.items():
        is_log = site.startswith((LOG, SAID))
        weight = reach[site] * (log_weight if is_log else file_weight) * (USUAL if site in usual else 1.0)
        weight *= FREQUENT if is_log and any(times > 5 * nodes for nodes, times in roles.values()) else 1.0
        weight *= 1.0 if kind in memory.strikes.get(site, ()) else UNTRIED
        misses = knowledge.count(f"missed in {episode.stimulus}: {site}")
        weights[site] = weight / (1 + misses + knowledge.count(f"{kind} in {context}: {site}"))
    return weights


def _node_in(episode: Episode, role: str, roles: Roles) -> str:
    """The alias of the node that is expected to reach the site, or "" if that cannot be predicted."""
    if SUCCESSOR in roles and role != SUBJECT:
        return ""
    if role in (SUBJECT, LEADING):
        return episode.subject if role == SUBJECT else LEADER
    bystanders = [node for node in episode.up_to_date or episode.followers if node != episode.subject]
    return bystanders[0] if bystanders and roles.keys() & {SUBJECT, LEADING} else ""


def stall_at_lines(episode: Episode, before_crash: bool) -> bool:
    """Add stalls at several source lines. Returns False if no source lines are known."""
    episode.strike_label = STALL_AND_CRASH if before_crash else STALL
    groups = (episode.followers, episode.followers, episode.nodes, [episode.subject or episode.node()])
    nodes = episode.pick([group for group in groups if group and (not episode.subject or episode.subject in group)])
    steady = episode.stimulus == STEADY
    for node in nodes:
        leads = node == LEADER and episode.offer.names_leader
        role = SUBJECT if node == episode.subject else LEADING if leads else OTHER
        # Wait until requests are in flight. Stall the followers first, because a stalled leader sends them no work.
        at_ns = episode.strike_ns + steady * episode.short_ns * (2 if leads and len(nodes) > 1 else 1) // 3
        lines = _lines(episode, LINES_BEFORE_CRASH if before_crash else LINES_ALONE // len(nodes) or 1, role)
        for number, line in enumerate(lines):
            # Stagger the stalls: a stall early in a pipeline would keep requests from reaching the later lines.
            armed_ns = at_ns + steady * number * episode.short_ns // 12
            until: dict[str, Any] = {"until": f"agent {node} {FAULT}{FOLLOW_UP}"} if before_crash else {}
            length_ns = 3 * episode.short_ns // 2 if before_crash else episode.short_span(0.02, 1)
            episode.add(STALL, "it", length_ns, on=f"agent {node} {line}", at_ns=armed_ns, **until)
            episode.struck += [] if node in episode.struck else [node]
    if episode.struck:
        episode.strikes_repeatedly = True
        episode.probe_all(episode.short_span(0.6, 0.9), at_ns=episode.strike_ns)
    return bool(episode.struck)


def _lines(episode: Episode, count: int, role: str) -> list[str]:
    """Choose source lines that a node in this role reaches. Lines are stored in order of first execution. Neighbouring lines
    have much the same effect, so each line is chosen far from those already tried."""
    memory, count_of = episode.knowledge.known, episode.knowledge.count
    for context in (episode.stimulus if episode.chance(0.7) else STEADY, STEADY):
        sites = memory.sites.get(context, {})
        lines = [site for site, roles in sites.items() if role in roles and site.startswith(CODE)]
        if lines:
            break
    tried = [
        place
        for place, line in enumerate(lines)
        if episode.strike_label in memory.strikes.get(line, ()) or count_of(f"missed in {episode.stimulus}: {line}") > 1
    ]
    tried, chosen = [-len(lines), *tried, 2 * len(lines)], []

    def distance(place: int) -> int:
        after = bisect_left(tried, place)
        return min(tried[after] - place, place - tried[after - 1])

    for _ in range(min(count, len(lines))):
        place = max((below(episode.draw, len(lines)) for _ in range(LINES_SAMPLED)), key=distance)
        insort(tried, place)
        chosen.append(lines[place])
    return list(dict.fromkeys(chosen))


def strike(episode: Episode, *, brief: bool, at_site: bool = True) -> None:
    """Add the episode's strike. With ``brief``, a follow-up comes next, so it must hit one node and leave it available."""
    kind = episode.strike
    free = not episode.enumerating
    combined = free and episode.context in episode.knowledge.known.sites and episode.chance(0.3)
    at_site &= not free or episode.chance(0.9)
    context = episode.context if combined else episode.stimulus
    triggers = _triggers(episode, kind, context, most=ALTERNATIVES) if at_site else []
    trigger = next(iter(triggers), None)
    if trigger is None and kind == STALL:  # a stall needs a trigger to identify the thread
        trigger = episode.pick(episode.offer.moments) if episode.offer.moments else None
    target = "it" if trigger else episode.subject if episode.subject and episode.chance(0.6) else episode.node()
    at_new_leader = event_of(trigger) in episode.election_events()
    if kind != STALL and episode.followers and free and not (at_new_leader and brief):
        targets = {
            name: weight for name, weight in _TARGETS[class_of(kind)].items() if not brief or name in ("here", LEADER)
        }
        if episode.subject not in ("", LEADER):  # the site may be a peer's, such as the sender's of a snapshot
            targets[episode.subject] = targets["here"] / 4
        target = episode.choose(f"target of {class_of(kind)} in {episode.stimulus}", targets).replace("here", target)
    when: dict[str, Any] = {"on": trigger, "at_ns": episode.strike_ns}
    if trigger is None:
        when["at_ns"] += int(episode.window_ns * episode.draw() ** 2)
        target = "majority" if target == "others" else target
    elif free and class_of(kind) not in (STALL, ERROR):
        when["after_ns"] = episode.instant()
    if kind in ("wipe", "corrupt") and target in ("all", "others", "majority"):
        target = LEADER
    if episode.offer.processes and kind in KINDS_ON_PROCESS and episode.chance(0.6):
        node, when["process"] = episode.pick(episode.offer.processes)
        everywhere = sum(name == when["process"] for _, name in episode.offer.processes) == len(episode.nodes)
        target = target if everywhere else f"agent:{node}"
    if kind == "partition" and (brief or episode.chance(0.9)):
        when["params"] = {"shape": episode.pick(("isolate", "isolate", "one_way"))}
    length_ns = _length(episode, kind, brief)
    for one in (trigger, *triggers[1:]):
        params = when.get("params")
        if kind == "power" and (site := event_of(one)).startswith(_WRITES):  # tearing needs a recent write
            params = {"unsynced": episode.choose(f"unsynced at {site}", {"lost": 1.0, "torn": 1.0})}
        episode.add(kind, target, length_ns, **when | {"on": one, "params": params})
    if class_of(kind) in (ERROR, STALL, DISTURBANCE) and at_site and episode.chance(0.8):
        episode.probe_all(episode.short_span(0.4, 0.8), on=STRUCK)


def interrupt(episode: Episode, *, brief: bool) -> None:
    """Add a strike at the first sign of the stimulus in any node's log, so that it has begun but cannot finish. The strike
    comes at once, or after a few messages; these are delayed by a fixed time, so that it can fall between protocol steps."""
    kind, target = episode.strike, episode.choose(f"interrupted in {episode.stimulus}", {LEADER: 3.0, "it": 1.0})
    length_ns = _length(episode, kind, brief and kind in CRASHES)  # a brief outage would only delay the action
    after_ns = 0
    if episode.has("delay") and episode.choose(f"moment in {episode.stimulus}", {"now": 1.5, "later": 1.0}) == "later":
        after_ns = int(episode.fix_message_delay() * (0.5 + 2.5 * episode.draw()))
        length_ns = length_ns if brief and kind in CRASHES else episode.span(1.4, 2)
    for site in telltale_sites(episode):
        when: dict[str, Any] = {"on": site, "at_ns": episode.strike_ns, "after_ns": after_ns}
        episode.take_away(target, length_ns, kind, {"shape": "isolate"}, **when)


def interrupt_recovery(episode: Episode) -> None:
    """Strike the subject at several steps of its recovery: its own, and those that other nodes take for it. Recovery is
    retried after each strike and gets further each time, so one expensive episode tests several steps."""
    knowledge, context, usual = episode.knowledge, episode.stimulus, _usual_sites(episode)
    at_any_start = knowledge.known.sites.get(NODE_RESTART, {})  # a cheaper stimulus tests those
    own: dict[str, float] = {}
    peers: dict[str, float] = {}
    for site, roles in knowledge.known.sites[context].items():
        if not site.startswith(CODE) and (SUBJECT in roles or site not in usual):
            nodes, times = roles.get(SUBJECT) or max(roles.values())
            weight = knowledge.reach(context, site) * nodes / times * AFFINITY[CRASH][not site.startswith(FILE)]
            weight *= USUAL if SUBJECT in at_any_start.get(site, ()) else 1.0
            (own if SUBJECT in roles else peers)[site] = weight
    for sites, count, node in ((own, OWN_STEPS, f"agent {episode.subject} "), (peers, PEERS_STEPS, "")):
        for _ in range(min(count, len(sites))):
            del sites[site := episode.choose(f"interrupted step of {context}", sites)]
            length_ns = episode.short_span(0.02, 0.4) if episode.strike in CRASHES else episode.span(0.3, 2)
            episode.take_away(episode.subject, length_ns, episode.strike, on=node + site, at_ns=episode.strike_ns)


_TARGETS = {
    CRASH: {"here": 8.0, "all": 1.0, "others": 0.7, LEADER: 1.0},
    OUTAGE: {"here": 4.0, LEADER: 2.0, "others": 0.5},
    ERROR: {"here": 8.0, "all": 1.0},
    DISTURBANCE: {"here": 4.0, LEADER: 2.0, "all": 0.5},
}


def _length(episode: Episode, kind: str, brief: bool) -> int:
    if kind in CRASHES and brief and episode.lagging and episode.chance(0.6):
        return episode.span(0.4, 0.9)  # the lagging nodes return first, and so are the first to campaign
    if kind in CRASHES:
        return episode.short_span(0.005, 0.1) if brief else episode.downtime()
    if kind in ERRORS:
        return episode.short_span(0.3, 0.8)
    if KINDS[kind].device == "clients":  # long enough for a client's lease to expire
        return episode.short_span(0.5, 1) if kind in ("action", "surge") else episode.span(2, 14)
    return episode.short_span(0.05, 0.4) if brief and kind in OUTAGES else episode.span(0.2, 2)
