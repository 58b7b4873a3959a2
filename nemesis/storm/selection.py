"""The one rule that chooses what to play next:

    priority = weight * novelty / (cost so far + cost of the next episode)

Cheap scenarios thus come first. In the long run, each gets processor time in proportion to its weight and novelty, so
none starves, and an expensive one that achieves nothing cannot take over a campaign.
"""

import dataclasses
from collections.abc import Mapping
from functools import partial
from statistics import median
from typing import Any

from msgspec.structs import replace

from nemesis.storm import sweeps, transfers, tuning
from nemesis.storm.avoidance import acceptance, causes_in, site_of
from nemesis.storm.catalogue import stimuli_for
from nemesis.storm.compaction import compacting_action, likely_stimuli
from nemesis.storm.composer import compose
from nemesis.storm.effects import NEW_LEADER, SERVICE, failed_tries
from nemesis.storm.endurance import tolerated_outages
from nemesis.storm.episode import Episode
from nemesis.storm.memory import BASELINE, LINES_KNOWN, SURGE, Memory, Tally
from nemesis.storm.parts import Trait
from nemesis.storm.races import has_threads
from nemesis.storm.scenario import Playable, Scenario, declared_in
from nemesis.storm.scene import Scene
from nemesis.storm.tuning import EVENLY, FAR_LESS, TRIES

SWEEPS: dict[str, Playable] = declared_in(sweeps, transfers)
UNTRIED_NOVELTY = 3
JITTER = (1, 2)
"""A random factor on each priority, so that runs which start from the same memory differ."""
PLAIN_TRIES = 2
_TRIED_ALONE = "tried alone: "
"""The prefix of keys in ``Memory.tried``."""


def novelty(tally: Tally) -> float:
    """An episode earns half a point if it takes effect, and half a point if it reaches or strikes something new."""
    if not tally.tries:
        return UNTRIED_NOVELTY
    points = (tally.effects + tally.novel) / 2
    return max(FAR_LESS, (1 + points) / (1 + tally.played))


def priority(scenario: Playable, scene: Scene, cost_scale: float) -> float:
    """``cost_scale`` fits the guessed costs to this system."""
    knowledge = scene.knowledge
    tally = knowledge.tally(scenario.name)
    usual_cost = knowledge.cost(scenario.name, guess=scenario.cost * cost_scale)
    next_cost = usual_cost
    if scenario.ladder and scene.has("surge"):
        next_cost = max(usual_cost, scenario.ladder.next_writes(knowledge) * tuning.BATCHED_COST)
    value = scenario.weight_with(scene.traits) * scenario.untested(scene) * novelty(tally)
    return value / (_tries(scenario, scene) * usual_cost + next_cost)


def _tries(scenario: Playable, scene: Scene) -> int:
    """How often the scenario was tried, counting single-node runs and clusters separately.

    A single node runs other code, and has no peer whose state could show a difference.
    """
    alone = scene.knowledge.count(_TRIED_ALONE + scenario.name)
    return alone if Trait.ALONE in scene.traits else scene.knowledge.tally(scenario.name).tries - alone


def scenarios_for(scene: Scene) -> dict[str, Playable]:
    scenarios = {name: SWEEPS[name] for name in scene.weights(SWEEPS)}
    return scenarios | {name: _composed(stimulus) for name, stimulus in stimuli_for(scene).items()}


def _composed(stimulus: Scenario[Any]) -> Playable:
    return dataclasses.replace(stimulus, build=partial(compose, stimulus))


def choose(scenarios: Mapping[str, Playable], scene: Scene) -> Playable:
    """The scenario with the highest priority, or one that must come before it."""
    knowledge = scene.knowledge
    measured = [one for one in scenarios.values() if knowledge.tally(one.name).played]
    cost_scale = median([1, *(knowledge.cost(one.name) / one.cost for one in measured)])
    best = max(scenarios.values(), key=lambda one: priority(one, scene, cost_scale) * scene.dice.log_uniform(*JITTER))
    needed = list(best.after)
    if SURGE in (best.name, *needed):  # an action may show a snapshot at a fraction of the cost
        needed = [*likely_stimuli(scene), *needed]
    if SURGE in needed and Trait.COMPACTS_ON_REQUEST in scene.traits:
        needed.remove(SURGE)
    untried = (name for name in needed if name in scenarios and not scene.knowledge.tally(name).tries)
    return scenarios[next(untried, best.name)]


def episode_of(scenario: Playable, scene: Scene) -> Episode:
    """The try counts at once, so that a scenario which is avoided or ends every run does not stay the most urgent."""
    name = scenario.name
    if scene.knowledge.tally(name).tries < PLAIN_TRIES or scene.dice.chance(EVENLY):
        scene = scene.having(Trait.PLAIN)
    scene.knowledge.note_scenario(name, Tally(tries=1))
    if Trait.ALONE in scene.traits:
        scene.knowledge.note(_TRIED_ALONE + name)
    episode = scenario.build(scene)
    parts = episode.parts if name in episode.parts else (*episode.parts, name)
    return replace(episode, parts=parts, scenario=name)


def next_episode(scene: Scene) -> Episode:
    """Generate episodes until one is accepted. If none is, take the last, so that the search never stops."""
    memory = scene.knowledge.known
    scene = with_system_traits(scene)
    scenarios = scenarios_for(scene)
    for _ in range(tuning.REDRAWS):
        episode = episode_of(choose(scenarios, scene), scene)
        if scene.dice.chance(acceptance(memory, episode) * preference(memory, episode)):
            break
        # A rejected site counts as tried. Otherwise it would stay the least tested one, and be chosen again and again.
        for cause in causes_in(memory, episode):
            for _kind, site in cause:
                scene.knowledge.note_miss(episode.stimulus, site)
    return episode


def preference(memory: Memory, episode: Episode) -> float:
    """The chance that the episode is played, if the search prefers some lines.

    It is lower if the episode is known to reach none of them. Those of the steady load run in every episode, so they
    count only where a fault waits for them.
    """
    preferred = set(memory.preferred)
    if not preferred or episode.stimulus not in memory.observed:
        return 1.0
    reached = memory.sites.get(episode.stimulus, {}).keys() - memory.sites.get(BASELINE, {}).keys()
    awaited = {site_of(fault) for fault in episode.all_faults}
    return tuning.SOMETIMES if preferred.isdisjoint(reached | awaited) else 1.0


def _is_unreplicated(scene: Scene) -> bool:
    if scene.offer.is_plain_application:
        return True
    sections = scene.knowledge.known.table.sections.values()
    rows = [row for section in sections if section.context.route == BASELINE for row in section.rows.values()]
    has_one_store = len({node for row in rows for node in row.nodes}) == 1
    return has_one_store and not scene.offer.names_leader and not scene.election_events()


def _lacks_failover(scene: Scene) -> bool:
    never_came = failed_tries(scene.knowledge, NEW_LEADER) >= tuning.MEASUREMENTS
    return not scene.offer.failover_ns or never_came or _is_unreplicated(scene)


def with_system_traits(scene: Scene) -> Scene:
    holds = {
        Trait.NO_SURGES: not scene.has("surge"),
        Trait.COMPACTS_ON_REQUEST: bool(compacting_action(scene)),
        Trait.REMOVES_MEMBERS: bool(scene.offer.removals()),
        Trait.REPLACES_NODES: scene.offer.replaces_nodes,
        Trait.WATCHED: scene.offer.has_watchers,
        Trait.LEASED: bool(scene.offer.lease_ns),
        Trait.SPECIFIED: scene.offer.is_specified,
        Trait.APPLICATION: scene.offer.is_plain_application,
        Trait.THREADS: has_threads(scene.knowledge),
        Trait.ONE_PROCESSOR: bool(scene.knowledge.count(LINES_KNOWN)) and not scene.can_stall_lines,
        Trait.ALONE: len(scene.cluster.members) == 1,
        Trait.SHRUNK: scene.cluster.has_shrunk_too_far,
        Trait.NO_FAILOVER: _lacks_failover(scene),
        Trait.UNREPLICATED: _is_unreplicated(scene),
        Trait.ELECTIONS_VISIBLE: bool(scene.election_events()) or scene.fails_over,
        Trait.SPARE_NODES: tolerated_outages(scene) > 0 and failed_tries(scene.knowledge, SERVICE) < TRIES,
    }
    return scene.having(*(trait for trait in holds if holds[trait]))
