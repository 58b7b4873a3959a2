"""Sweeps: systematic crash tests that start from the least tested sites, and not from a stimulus.

A *site* is a step of the program, such as a rename. A *stimulus* is an event that leads there, such as an election, and
a *strike* is a fault at the site.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from functools import partial
from typing import NamedTuple

from nemesis.disk_risks import risk_of
from nemesis.draws import weighted
from nemesis.sites import CODE, FILE
from nemesis.storm import tuning
from nemesis.storm.dice import clamp
from nemesis.storm.kinds import CRASHES, INTERLEAVE, STALL
from nemesis.storm.knowledge import Knowledge
from nemesis.storm.memory import BASELINE, FRESH, STALL_AND_CRASH, STEADY, SUBJECT, TRANSFER, Totals
from nemesis.storm.parts import Part, Trait
from nemesis.storm.races import LINES_PER_RACE, RACE_SWEEP_SHARE, race, untried_meetings
from nemesis.storm.scene import Scene
from nemesis.storm.stimuli import Stimulus
from nemesis.storm.strikes import AFTER_AN_ELECTION, STRIKES, Strike, at_any_site, at_given_site
from nemesis.storm.tuning import LESS, MAJOR, MINOR, NEVER, NORMAL

_KILL_WEIGHTS = {"rename": MAJOR, "remove": MAJOR, "truncate": MAJOR, "write": NORMAL}
"""A power cut usually undoes these operations, so only a kill tests a restart from the state after them."""


class Sweep(NamedTuple):
    """The choices that a sweep makes for the composer."""

    name: str
    stimulus: str
    strike: Strike
    follow_up_trait: Trait | None = None


def overdue_old_messages(scene: Scene, stimuli: Mapping[str, Stimulus]) -> Sweep | None:
    """The sweeps of a large program leave few free choices. They must not crowd out this test of the protocol."""
    strike = STRIKES[AFTER_AN_ELECTION]
    is_possible = STEADY in stimuli and scene.has(*strike.needs) and len(scene.cluster.members) >= strike.min_nodes
    parts = scene.knowledge.known.parts
    spent = parts.get(AFTER_AN_ELECTION, Totals()).cost
    is_overdue = spent < tuning.OLD_MESSAGES_SHARE * parts.get(FRESH, Totals()).cost
    if not is_possible or not is_overdue or not scene.dice.chance(tuning.EVENLY):
        return None
    return Sweep(AFTER_AN_ELECTION, STEADY, strike)


def line_sweep(scene: Scene) -> Sweep | None:
    """Sometimes stall threads at untested lines and then crash their nodes. The chance falls as lines are tested."""
    if not (scene.can_stall_lines and scene.has(STALL) and scene.has(*CRASHES)):
        return None
    lines = [site for site in scene.knowledge.sites_in(BASELINE) if site.startswith(CODE)]
    untried = sum(not scene.knowledge.strikes(line, STALL_AND_CRASH) for line in lines)
    if not untried or not scene.dice.chance(tuning.LINE_SWEEP_SHARE * untried / len(lines)):
        return None
    return Sweep("line sweep", BASELINE, Part(at_any_site, needs=(STALL,)), Trait.RESTARTS)


def race_sweep(scene: Scene, stimuli: Mapping[str, Stimulus]) -> Sweep | None:
    """Sometimes hold threads where they meet in the code that only a stimulus runs. The chance falls as that is done."""
    if not (scene.can_stall_lines and scene.has(INTERLEAVE)):
        return None
    knowledge = scene.knowledge
    lines = {name: untried_meetings(knowledge, name) for name in stimuli}
    weights = {name: (len(lines[name]) / knowledge.cost(name)) ** 2 for name in stimuli if lines[name]}
    fullest = max(map(len, lines.values()), default=0) / LINES_PER_RACE
    if not weights or not scene.dice.chance(RACE_SWEEP_SHARE * fullest):
        return None
    stimulus = weighted(scene.dice.draw, weights)
    strike: Strike = Part(partial(race, lines=lines[stimulus]), traits=(Trait.UNSTRUCK, Trait.RACES, Trait.PRECISE))
    return Sweep("race sweep", stimulus, strike)


def file_sweep(scene: Scene, stimuli: Mapping[str, Stimulus]) -> Sweep | None:
    """Sometimes strike a node at a little tested file site, during a stimulus that reaches it cheaply.

    The site comes first; otherwise a site that every stimulus reaches would crowd out one that only a surge does."""
    if not scene.has("power"):
        return None
    knowledge, draw = scene.knowledge, scene.dice.draw
    scores = crash_scores(knowledge, stimuli)
    best = {site: max(by_stimulus.values()) for site, by_stimulus in scores.items()}
    share = clamp(sum(best.values()) * tuning.FILE_SWEEP_PER_SITE, *tuning.FILE_SWEEP_SHARE)
    if not best or not scene.dice.chance(share):
        return None
    site = weighted(draw, best)
    stimulus = stimulus_for(scene, site, scores[site])
    kind = knowledge.choose(f"crash at {site}", kinds_at(scene, site), draw)
    traits = [Trait.PRECISE, Trait.DURABILITY]
    if Trait.RETRIED in stimuli[stimulus].traits and SUBJECT in knowledge.sites_in(stimulus)[site]:
        traits.append(Trait.HALF_RECOVERED)
    strike: Strike = Part(partial(at_given_site, site), needs=(kind,), traits=tuple(traits))
    return Sweep("file sweep", stimulus, strike)


def stimulus_for(scene: Scene, site: str, scores: Mapping[str, float]) -> str:
    """The cheapest stimulus comes first. Then others follow, in which the node has another state at that site."""
    knowledge = scene.knowledge
    weights = {}
    for name, score in scores.items():
        sweeps = knowledge.count(f"swept in {name}: {site}")
        weights[name] = score / knowledge.cost(name) ** 2 / (1 + sweeps) ** tuning.SHARPNESS
    if TRANSFER in weights:  # it has a sweep of its own
        weights[TRANSFER] *= tuning.FAR_LESS
    stimulus = weighted(scene.dice.draw, weights)
    knowledge.note(f"swept in {stimulus}: {site}")
    return stimulus


def kinds_at(scene: Scene, site: str) -> dict[str, float]:
    """The faults that test a file operation: a crash after it, or the failure of the next one."""
    operation, _, _ = site.removeprefix(FILE).partition(" ")
    weights = {"power": NORMAL, "kill": _KILL_WEIGHTS.get(operation, NEVER)}
    if not risk_of(site):
        weights["sync_error" if operation == "write" else "io_error"] = MINOR
    return {kind: weight for kind, weight in weights.items() if scene.has(kind)}


def crash_scores(knowledge: Knowledge, stimuli: Iterable[str]) -> dict[str, dict[str, float]]:
    """File site -> stimulus -> the expected value of a crash there.

    It is high if the stimulus is among the most reliable ways to the site, and if few crashes were aimed there before.
    """
    rates: dict[str, dict[str, float]] = defaultdict(dict)
    for stimulus in stimuli:
        for site in knowledge.sites_in(stimulus):
            if site.startswith(FILE) and knowledge.reliability(stimulus, site):
                rates[site][stimulus] = knowledge.reliability(stimulus, site)
    scores: dict[str, dict[str, float]] = defaultdict(dict)
    for site, by_stimulus in rates.items():
        # A kill counts less, because it cannot show that a sync is missing.
        crashes = knowledge.strikes(site, "power") + MINOR * knowledge.strikes(site, "kill")
        priority = knowledge.known.priority(site)
        # Other crashes often hit a common site by accident, and hardly ever a rare one.
        share = clamp(knowledge.known.reached.get(site, 0) / max(1, knowledge.known.episodes), LESS, NORMAL)
        for stimulus, rate in by_stimulus.items():
            relative_rate = rate / max(by_stimulus.values())
            tries = 1 + share * crashes + knowledge.misses(stimulus, site)
            promise = relative_rate / tries
            scores[site][stimulus] = priority * knowledge.reach(stimulus, site) * promise**tuning.SHARPNESS
    return scores
