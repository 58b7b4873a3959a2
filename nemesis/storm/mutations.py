"""Mutations: ways to derive a new episode from one in the corpus.

A corpus ``Entry`` is an episode with its *discoveries*: the sites that it was the first to reach. A discovery is
``late`` if it came after the episode's strike. ``episode.py`` defines the parts of an episode.
"""

import dataclasses
import random
from collections.abc import Callable, Iterator, Sequence

from msgspec.structs import replace

from nemesis.aliases import bind_aliases
from nemesis.disk_risks import risk_of
from nemesis.draws import sample, weighted
from nemesis.faults import Fault
from nemesis.storm import corpus
from nemesis.storm.backgrounds import BACKGROUNDS, CONDITIONS
from nemesis.storm.composer import Outline
from nemesis.storm.episode import BACKGROUND, LATE_STRIKE, LOAD, STRIKE, Episode
from nemesis.storm.follow_ups import FOLLOW_UPS, with_follow_up
from nemesis.storm.kinds import ERRORS, OUTAGES, STALL
from nemesis.storm.memory import Entry
from nemesis.storm.parts import Part, Trait
from nemesis.storm.scene import Scene
from nemesis.storm.script import Script
from nemesis.storm.strikes import Aim, strike_at
from nemesis.storm.tuning import ALTERNATIVES, CENTRAL, MAJOR, MINOR, PAIR
from nemesis.variations import vary

_STRIKING = (*OUTAGES, *ERRORS, STALL)


def breed(scene: Scene, key: str) -> Episode:
    """Apply one mutation to the corpus entry with this key."""
    scene.knowledge.note(corpus.USED + key)
    name = scene.knowledge.choose("mutation", scene.weights(MUTATIONS), scene.dice.draw)
    entry = _entry(scene, key)
    scene = dataclasses.replace(scene, stimulus="the corpus")
    if Trait.LAGGING in entry.episode.traits:
        scene = scene.having(Trait.LAGGING)
    return replace(MUTATIONS[name].build(scene, entry), parent=key, mutation=name)


def _entry(scene: Scene, key: str) -> Entry:
    """The entry with the aliases of today's members, as other nodes may have been removed since."""
    entry = scene.knowledge.known.corpus[key]
    aliases = dict(zip(entry.nodes, scene.cluster.nodes, strict=True))
    episode = entry.episode.with_stages(lambda faults: (bind_aliases(fault, aliases) for fault in faults))
    opening = replace(episode.opening, subject=aliases.get(episode.opening.subject, ""))
    return replace(entry, episode=replace(episode, opening=opening))


def vary_details(scene: Scene, entry: Entry) -> Episode:
    def varied(faults: Sequence[Fault]) -> Iterator[Fault]:
        for old, new in zip(faults, vary(faults, random.Random(scene.dice.draw())), strict=True):
            # Over generations, a jump would outgrow the limit that systems are expected to tolerate.
            yield replace(new, params=old.params) if old.kind == "clock_jump" else new

    return entry.episode.with_stages(varied)


def strike_at_discovery(scene: Scene, entry: Entry) -> Episode:
    """Keep the faults that led to a new site, and add a strike with a follow-up there."""
    values = {one: corpus.remaining_value(scene.knowledge.known, one) for one in entry.discoveries}
    discovery = weighted(scene.dice.draw, values)
    # An episode rarely repeats all of its discoveries, so the strike also waits at equally rare ones.
    similar = [one.site for one in values if one.late == discovery.late and values[one] == values[discovery]]
    sites = sample(scene.dice.draw, similar, ALTERNATIVES)
    if risk_of(discovery.site) and scene.has("power"):
        outline = Outline(scene.having(Trait.PRECISE, Trait.DURABILITY))
        kind = outline.choose_kind(("power",))
    else:
        outline = Outline(scene)
        kind = outline.choose_kind(_STRIKING)
    follow_up = outline.choose("follow-up", FOLLOW_UPS)
    episode = entry.episode
    # A late site needs the old strike, so the new one is added under a name of its own. Otherwise it replaces that.
    name = f"{LATE_STRIKE}-{len(episode.during_recovery)}" if discovery.late else STRIKE
    script = Script(outline.scene, name)
    hit = strike_at(script, Aim(kind, replace(episode.opening, strike_ns=0)), sites)
    if discovery.late:
        episode = replace(episode, during_recovery=(*episode.during_recovery, *script.faults))
    else:
        episode = episode.without_strike()
        episode = replace(episode, faults=(*episode.faults, *script.faults), hit=hit)
    return with_follow_up(episode, outline.scene, follow_up, hit)


def add_fault(scene: Scene, entry: Entry) -> Episode:
    """Add the faults of one more background."""
    episode = entry.episode
    script = Script(scene.having(*episode.traits), BACKGROUND)
    parts = {name: part for name, part in (BACKGROUNDS | CONDITIONS).items() if name and name not in episode.parts}
    weights = script.scene.weights(parts)
    if weights:
        parts[scene.choose("added background", weights)].build(script, episode.opening)
    return replace(episode, faults=(*episode.faults, *script.faults))


def drop_fault(scene: Scene, entry: Entry) -> Episode:
    dropped = scene.dice.pick(entry.episode.all_faults)
    return entry.episode.with_stages(lambda faults: (fault for fault in faults if fault is not dropped))


def repeat_fault(scene: Scene, entry: Entry) -> Episode:
    """Apply one of the faults to another node too, at once or a little later."""
    episode = entry.episode
    movable = [fault for fault in episode.faults if _is_movable(fault)]
    if not movable:
        return episode
    fault = scene.dice.pick(movable)
    node = scene.dice.pick(scene.cluster.peers_of(fault.target.removeprefix("agent:")))
    copy = replace(fault, target=f"agent:{node}", name=BACKGROUND)
    if copy.at_ns is None:
        copy = replace(copy, after_ns=copy.after_ns + scene.dice.downtime())
    else:
        copy = replace(copy, at_ns=copy.at_ns + scene.dice.downtime())
    return replace(episode, faults=(*episode.faults, copy))


def _is_movable(fault: Fault) -> bool:
    is_tied_to_node = fault.kind == STALL or fault.process or fault.params.get("peer")
    return not is_tied_to_node and fault.name != LOAD and fault.target != "all"


def splice(scene: Scene, entry: Entry) -> Episode:
    """Start the stimulus and the background of another entry while the system recovers from this one."""
    other = _entry(scene, weighted(scene.dice.draw, corpus.energies(scene))).episode.without_strike()
    return replace(entry.episode, during_recovery=(*entry.episode.during_recovery, *other.faults))


MUTATIONS: dict[str, Part[Callable[[Scene, Entry], Episode]]] = {
    "varied": Part(vary_details, weight=MAJOR),
    "struck at a discovery": Part(strike_at_discovery, weight=CENTRAL, needs=_STRIKING),
    "fault added": Part(add_fault),
    "fault dropped": Part(drop_fault, weight=MINOR),
    "fault repeated": Part(repeat_fault, min_nodes=PAIR),
    "spliced": Part(splice),
}
