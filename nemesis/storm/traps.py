"""Traps: crashes that an episode adds in case a node happens to reach a site. Nothing waits for them.

A sweep spends a whole episode on one site. A trap costs nothing unless it fires, and then only a restart. It also
catches states that need an earlier fault at the right moment, which no stimulus reaches reliably.
"""

import math

from msgspec.structs import replace

from nemesis.disk_risks import SYNC_AFTER_ERROR, SYNC_OVER_INHERITED, risk_of
from nemesis.draws import sample
from nemesis.sites import FILE
from nemesis.storm import tuning
from nemesis.storm.episode import LATE_STRIKE, TRIGGER_NODE, Episode
from nemesis.storm.kinds import CRASHES, ERRORS
from nemesis.storm.parts import Trait
from nemesis.storm.scene import Scene
from nemesis.storm.script import Script
from nemesis.storm.strikes import Aim, strike_at
from nemesis.storm.sweeps import kinds_at
from nemesis.storm.tuning import EVENLY, FLASH, RARELY, SOMETIMES, USUALLY

CUT_AT_RISK = f"{LATE_STRIKE}-at-risk"
CRASH_IN_RECOVERY = f"{LATE_STRIKE}-in-recovery"
_RISKS_AFTER = {SYNC_OVER_INHERITED: ("kill", "terminate"), SYNC_AFTER_ERROR: ERRORS}
"""The risky disk states that only these fault kinds lead to."""


def with_traps(episode: Episode, scene: Scene) -> Episode:
    episode = _with_crash_in_recovery(episode, scene)
    if Trait.FRAGILE in episode.traits:
        return episode
    return _with_cuts_at_risks(episode, scene)


def _with_crash_in_recovery(episode: Episode, scene: Scene) -> Episode:
    """Crash a node at a little tested file operation while the cluster recovers, when nodes replay and install data.

    Many episodes go without, because a restart can also repair what the episode has broken.
    """
    if episode.during_verification or not scene.dice.chance(_share_with_crash(scene)):
        return episode
    knowledge = scene.knowledge
    sites = [site for site in knowledge.known.reached if site.startswith(FILE) and not risk_of(site)]
    crashes = []
    for site in sites:
        for kind, weight in kinds_at(scene, site).items():
            chance = (weight / (1 + knowledge.trapped(site, kind))) ** tuning.SHARPNESS
            if kind in CRASHES and scene.dice.chance(min(USUALLY, SOMETIMES * chance)):
                crashes.append((kind, site))
    script = Script(scene, CRASH_IN_RECOVERY)
    for kind, site in sample(scene.dice.draw, crashes, tuning.ALTERNATIVES):
        if all(fault.trigger != site for fault in script.faults):
            script.add(kind, TRIGGER_NODE, FLASH, on=site)
    return replace(episode, during_verification=tuple(script.faults))


def _share_with_crash(scene: Scene) -> float:
    """It falls with each finding that such a crash has led to. One bug can make many steps of a recovery fatal, and
    would otherwise end a run for each of them in quick succession."""
    knowledge = scene.knowledge
    fatal = [cause for cause in knowledge.known.avoided if any(knowledge.trapped(site, kind) for kind, site in cause)]
    return EVENLY / (1 + len(fatal))


def _with_cuts_at_risks(episode: Episode, scene: Scene) -> Episode:
    """Cut the power if a node enters a rare risky disk state."""
    sites = _risks_of_faults(episode, scene)
    sites += [site for site in _rare_risks(scene) if _at_any_file(risk_of(site)) not in sites]
    inherited = {fault.trigger for fault in episode.faults}  # an episode from the corpus keeps the traps that fired
    sites = [site for site in sites if site not in inherited]
    if not sites:
        return episode
    script = Script(scene.having(Trait.PRECISE), CUT_AT_RISK)
    strike_at(script, Aim("power", episode.opening), sites)
    return replace(episode, faults=(*episode.faults, *script.faults))


def _rare_risks(scene: Scene) -> list[str]:
    """A few of those that the campaign has seen."""
    knowledge = scene.knowledge
    sites = []
    for site, episodes in knowledge.known.reached.items():
        if risk_of(site) and episodes <= RARELY * knowledge.known.episodes:
            chance = SOMETIMES * knowledge.known.priority(site) / (1 + knowledge.strikes(site, "power"))
            if scene.dice.chance(chance):
                sites.append(site)
    return sample(scene.dice.draw, sites, tuning.ALTERNATIVES)


def _risks_of_faults(episode: Episode, scene: Scene) -> list[str]:
    """Those that the episode's own faults may cause. They match any file, so even their first occurrence is tested."""
    if Trait.ERROR in episode.traits and Trait.NEW_QUORUM in episode.traits:
        return []  # after an early restart, the peers would repair the node before the follow-up relies on it
    sites = []
    for risk, kinds in _RISKS_AFTER.items():
        site = _at_any_file(risk)
        chance = USUALLY / math.sqrt(1 + scene.knowledge.strikes(site, "power"))
        if any(fault.kind in kinds for fault in episode.all_faults) and scene.dice.chance(chance):
            sites.append(site)
    return sites


def _at_any_file(risk: str) -> str:
    return f"{FILE}{risk} *"
