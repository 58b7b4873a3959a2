"""Chooses the step at which a fault waits, and writes its trigger.

Earlier elections may have shown that a node syncs its vote every time, and sometimes renames a file. For a power cut in
the next election, this module picks the step that has been tested least. So the one rename of a snapshot competes with
ten thousand appends.

The steps are *sites*, and the election is their *context*. A site's *reach* is the chance that the context leads to it.
The *subject* is the node that the episode acts on, such as the leader that it cuts off.
"""

import math
from bisect import bisect_left, insort
from collections.abc import Mapping

from harness.programs.servers.storm.scene import Scene
from harness.programs.servers.storm.turns import Usage, least_used
from nemesis.draws import below, weighted
from nemesis.search_memory import tuning
from nemesis.search_memory.kinds import ERRORS
from nemesis.search_memory.memory import LEADING, OTHER, SUBJECT, SUCCESSOR, WITHOUT_FAULTS, Hits, Roles
from nemesis.search_memory.parts import Trait
from nemesis.search_memory.tuning import EVENLY, SOMETIMES
from nemesis.targets.aliases import LEADER
from nemesis.triggers import SAID, ordinal
from nemesis.triggers.disk_risks import risk_of
from nemesis.triggers.sites import CODE, FILE, LOG

_EVERYWHERE: Roles = dict.fromkeys((OTHER, LEADING), Hits(nodes=1, times=12))
"""Assumed for the events that every node has all the time, such as ``sent``."""


def triggers(scene: Scene, kind: str, context: str, subject: str, *, only_subject: bool = False) -> list[str]:
    """Alternative triggers at file and log sites of the context. There are several only if all are rarely reached."""
    knowledge = scene.knowledge
    sites = {site: roles for site, roles in knowledge.sites_in(context).items() if not site.startswith(CODE)}
    if only_subject:
        sites = {site: {SUBJECT: roles[SUBJECT]} for site, roles in sites.items() if SUBJECT in roles}
    sites = {site: roles for site, roles in sites.items() if suits(kind, site)}
    if not sites:
        return []
    reach = {site: knowledge.reach(context, site) for site in sites}
    if not only_subject:
        sites |= dict.fromkeys(scene.offer.moments, _EVERYWHERE)
        reach |= dict.fromkeys(scene.offer.moments, 1)
    usages = _usages(scene, kind, context, reach)
    first = least_used(usages, scene.dice.draw)
    knowledge.note(f"{kind} in {context}: {first}")
    chosen = [first]
    if reach[first] < 1:
        # Alternatives keep the episode from being wasted. A better tested one would keep taking the first one's strike.
        untested = (site for site in usages if knowledge.strikes(site, kind) <= knowledge.strikes(first, kind))
        rare = {site: usages[site] for site in untested if reach[site] < 1 and site != first}
        while rare and len(chosen) < tuning.ALTERNATIVES:
            chosen.append(least_used(rare, scene.dice.draw))
            del rare[chosen[-1]]
    return [trigger_at(scene, site, sites[site], subject) for site in chosen]


def suits(kind: str, site: str) -> bool:
    if risk_of(site):  # for other kinds, it is the same moment as an ordinary file site
        return kind == "power"
    return kind not in ERRORS or site.startswith(FILE)


def _usages(scene: Scene, kind: str, context: str, reach: Mapping[str, float]) -> dict[str, Usage]:
    """A site costs the episodes that it takes to reach it. Those that only faults lead to are favoured.

    Sometimes only *landmarks* compete: elections and the events that the system declares.
    """
    knowledge = scene.knowledge
    usual = set() if context in WITHOUT_FAULTS else {*knowledge.usual_sites(), *scene.offer.moments}
    named = {*scene.election_events(), *(site for site in reach if site.startswith(SAID))} - usual
    landmarks = [site for site in reach if site in named and reach[site] > EVENLY]
    sites = landmarks if landmarks and scene.dice.chance(SOMETIMES) else list(reach)
    usages = {}
    for site in sites:
        cost = 1 / math.sqrt(reach[site])  # the reach is a squared frequency
        if risk := risk_of(site):  # there may be one for each pair of files, so those of one kind share their turns
            cost *= knowledge.known.risks.get(risk, 1)
        turns = max(knowledge.strikes(site, kind), knowledge.count(f"{kind} in {context}: {site}"))
        usages[site] = Usage(turns * cost, cost, is_favoured=site not in usual)
    return usages


def trigger_at(scene: Scene, site: str, roles: Roles, subject: str) -> str:
    """A trigger for a random occurrence of the site, on a node that tends to reach it."""
    role = _likely_role(scene, roles)
    if Trait.DURABILITY in scene.traits and LEADING in roles and scene.dice.chance(SOMETIMES):
        role = LEADING  # the followers outnumber it
    latest = min(max(1, roles[role].per_node / _rounds(scene)), tuning.LATEST_OCCURRENCE)
    nth = math.floor(scene.dice.log_uniform(1, latest + 1))
    node = _node_in(scene, role, roles, subject)
    event = f"agent {node} {site}" if node else site
    return f"{ordinal(nth)} {event}" if nth > 1 else event


def _rounds(scene: Scene) -> float:
    """How often a whole surge repeats the periodic work. The rounds are alike, and each costs many writes."""
    work = scene.knowledge.periodic_work() if Trait.FILLS_LOG in scene.traits else None
    if work is None:
        return 1
    _, period_ns = work
    return max(1, round(tuning.FULL_SURGE_NS / period_ns))


def _likely_role(scene: Scene, roles: Roles) -> str:
    return weighted(scene.dice.draw, {role: hits.nodes for role, hits in roles.items()})


def _node_in(scene: Scene, role: str, roles: Roles, subject: str) -> str:
    """The alias of the node that is expected to reach the site, or "" if that cannot be predicted."""
    if role == SUBJECT:
        return subject
    if SUCCESSOR in roles or roles.keys() == {OTHER}:
        return ""
    if role == LEADING:
        return LEADER
    bystanders = scene.cluster.up_to_date or scene.cluster.followers
    return next((node for node in bystanders if node != subject), "")


def telltale_sites(scene: Scene) -> list[str]:
    """The log sites that the stimulus reaches most reliably, and that are not reached without faults or actions."""
    knowledge = scene.knowledge
    usual = knowledge.usual_sites()
    sites = [site for site in knowledge.sites_in(scene.stimulus) if site.startswith(LOG) and site not in usual]
    sites.sort(key=lambda site: -knowledge.reach(scene.stimulus, site))
    return sites[: tuning.ALTERNATIVES]


def untried_lines(scene: Scene, context: str, role: str, label: str, count: int) -> list[str]:
    """Choose source lines that a node in this role reaches. Lines are stored in order of first execution. Neighbours
    have much the same effect, so each line is chosen far from those that were struck before. ``label`` is the name
    under which those strikes are counted, usually the fault kind."""
    knowledge = scene.knowledge
    lines = [site for site, roles in knowledge.sites_in(context).items() if role in roles and site.startswith(CODE)]
    tried: list[float] = [-math.inf, math.inf]  # sorted positions in ``lines``; every line has two neighbours
    for place, line in enumerate(lines):
        if knowledge.strikes(line, label) or knowledge.misses(scene.stimulus, line) > 1:
            insort(tried, place)

    def distance(place: int) -> float:
        after = bisect_left(tried, place)
        return min(tried[after] - place, place - tried[after - 1])

    preferred_sites = set(knowledge.known.preferred)
    preferred = [place for place, line in enumerate(lines) if line in preferred_sites]
    chosen = []
    for _ in range(min(count, len(lines))):
        places = preferred if preferred and scene.dice.chance(tuning.USUALLY) else range(len(lines))
        place = max((places[below(scene.dice.draw, len(places))] for _ in range(tuning.LINES_SAMPLED)), key=distance)
        insort(tried, place)
        chosen.append(lines[place])
    return list(dict.fromkeys(chosen))
