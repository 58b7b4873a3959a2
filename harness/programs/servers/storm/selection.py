"""Chooses the next scenario: the one that has cost least so far (``turns.py``)."""

import dataclasses
from collections.abc import Mapping
from functools import partial
from statistics import median
from typing import Any

from msgspec.structs import replace

from harness.programs.servers.storm import sweeps, transfers
from harness.programs.servers.storm.catalogue import stimuli_for
from harness.programs.servers.storm.compaction import compacting_action, likely_stimuli
from harness.programs.servers.storm.composer import compose
from harness.programs.servers.storm.effects import NEW_LEADER, SERVICE, failed_tries, is_hopeless
from harness.programs.servers.storm.endurance import tolerated_outages
from harness.programs.servers.storm.episode import Episode, site_of
from harness.programs.servers.storm.races import has_threads
from harness.programs.servers.storm.scenario import Playable, Scenario, declared_in
from harness.programs.servers.storm.scene import Scene
from harness.programs.servers.storm.turns import Usage, least_used
from nemesis.search_memory import tuning
from nemesis.search_memory.memory import BASELINE, LINES_KNOWN, SURGE, Memory, Tally
from nemesis.search_memory.parts import Trait
from nemesis.search_memory.tuning import EVENLY
from nemesis.tolerance.excluded_faults import EFFECTS_ON_SENDERS

SWEEPS: dict[str, Playable] = declared_in(sweeps, transfers)
FIRST_TRY_DISCOUNT = 3
"""Without it, a short campaign would repeat the favoured scenarios, and never play the others."""
_TRIED_ALONE = "tried alone: "
"""The prefix of keys in ``Memory.tried``."""


def usage(scenario: Playable, scene: Scene, cost_scale: float) -> Usage:
    """``cost_scale`` fits the guessed costs to this system."""
    knowledge = scene.knowledge
    usual_cost = knowledge.cost(scenario.name, guess=scenario.cost * cost_scale)
    next_cost = usual_cost
    if scenario.ladder and scene.has("surge"):
        next_cost = max(usual_cost, scenario.ladder.next_writes(knowledge) * tuning.BATCHED_COST)
    tries = _tries(scenario, scene)
    if not tries:
        next_cost /= FIRST_TRY_DISCOUNT
    return Usage(tries * usual_cost, next_cost, scenario.is_favoured(scene.traits))


def _tries(scenario: Playable, scene: Scene) -> int:
    """How often the scenario was tried, counting single-node runs and clusters separately.

    A single node runs other code, and has no peer whose state could show a difference.
    """
    alone = scene.knowledge.count(_TRIED_ALONE + scenario.name)
    return alone if Trait.ALONE in scene.traits else scene.knowledge.tally(scenario.name).tries - alone


def scenarios_for(scene: Scene) -> dict[str, Playable]:
    scenarios = scene.possible(SWEEPS)
    return scenarios | {name: _composed(stimulus) for name, stimulus in stimuli_for(scene).items()}


def _composed(stimulus: Scenario[Any]) -> Playable:
    return dataclasses.replace(stimulus, build=partial(compose, stimulus))


def choose(scenarios: Mapping[str, Playable], scene: Scene) -> Playable:
    """The least used scenario, or one that must come before it."""
    knowledge = scene.knowledge
    measured = [one for one in scenarios.values() if knowledge.tally(one.name).played]
    cost_scale = median([1, *(knowledge.cost(one.name) / one.cost for one in measured)])
    usages = {name: usage(one, scene, cost_scale) for name, one in scenarios.items()}
    best = scenarios[least_used(usages, scene.dice.draw)]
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
    if scene.knowledge.tally(name).tries < tuning.FIRST_EPISODES or scene.dice.chance(EVENLY):
        scene = scene.having(Trait.PLAIN)
    scene.knowledge.note_scenario(name, Tally(tries=1))
    if Trait.ALONE in scene.traits:
        scene.knowledge.note(_TRIED_ALONE + name)
    episode = scenario.build(scene)
    parts = episode.parts if name in episode.parts else (*episode.parts, name)
    return replace(episode, parts=parts, scenario=name)


def next_episode(scene: Scene) -> Episode:
    """If every scenario's episode is rejected, take the last, so that the search never stops."""
    scene = with_system_traits(scene)
    scenarios = {name: one for name, one in scenarios_for(scene).items() if one.untested(scene)}
    while True:
        episode = episode_of(choose(scenarios, scene), scene)
        del scenarios[episode.scenario]
        is_wanted = not scene.avoids(episode) and scene.dice.chance(preference(scene.knowledge.known, episode))
        if is_wanted or not scenarios:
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
        Trait.WATCHED: scene.offer.has_watchers,
        Trait.LEASED: bool(scene.offer.lease_ns),
        Trait.SPECIFIED: scene.offer.is_specified,
        Trait.APPLICATION: scene.offer.is_plain_application,
        Trait.THREADS: has_threads(scene.knowledge),
        Trait.ONE_PROCESSOR: bool(scene.knowledge.count(LINES_KNOWN)) and not scene.can_stall_lines,
        Trait.RELIABLE_LINKS: scene.rules_out(*EFFECTS_ON_SENDERS["silence"]),
        Trait.ALONE: len(scene.cluster.members) == 1,
        Trait.SHRUNK: scene.cluster.has_shrunk_too_far,
        Trait.NO_FAILOVER: _lacks_failover(scene),
        Trait.UNREPLICATED: _is_unreplicated(scene),
        Trait.ELECTIONS_VISIBLE: bool(scene.election_events()) or scene.fails_over,
        Trait.SPARE_NODES: tolerated_outages(scene) > 0 and not is_hopeless(scene.knowledge, SERVICE),
    }
    return scene.having(*(trait for trait in holds if holds[trait]))
