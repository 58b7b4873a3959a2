"""Sweeps: systematic crash tests that start from the least tested sites, and not from a stimulus.

A *site* is a step of the program, such as a rename. A *stimulus* is an event that leads there, such as an election, and
a *strike* is a fault at the site.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from functools import partial
from typing import NamedTuple

from nemesis.disk_risks import SEND_UNSYNCED, SYNC_UNORDERED, risk_of
from nemesis.draws import weighted
from nemesis.sites import CODE, FILE
from nemesis.storm import tuning
from nemesis.storm.amnesia import cut_after_send
from nemesis.storm.barriers import cut_repeatedly
from nemesis.storm.crash_loop import tear_repeatedly
from nemesis.storm.dice import clamp
from nemesis.storm.kinds import CRASHES, INTERLEAVE, STALL
from nemesis.storm.knowledge import Knowledge
from nemesis.storm.memory import BASELINE, FRESH, OTHER, STALL_AND_CRASH, STEADY, SUBJECT, TRANSFER, Totals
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


def early_sweep(scene: Scene, stimuli: Mapping[str, Stimulus]) -> Sweep | None:
    """Sometimes one of the sweeps that need only a few episodes, until they are done."""
    if not scene.dice.chance(tuning.EARLY_SWEEP_CHANCE):
        return None
    return append_sweep(scene, stimuli) or send_sweep(scene, stimuli) or barrier_sweep(scene, stimuli)


def barrier_sweep(scene: Scene, stimuli: Mapping[str, Stimulus]) -> Sweep | None:
    """Test the syncs that cover several writes as soon as they are known. Few other power cuts fall into one."""
    if not (scene.has("power") and scene.offer.reordering_modes):
        return None
    knowledge = scene.knowledge
    scores = _crash_scores(knowledge, stimuli)
    sites = [site for site in scores if risk_of(site) == SYNC_UNORDERED]
    sweeps = {site: knowledge.count(f"barrier sweep: {site}") for site in sites}
    due = [site for site in sites if sweeps[site] < tuning.BARRIER_SWEEPS]
    if not due:
        return None
    site = min(due, key=sweeps.__getitem__)
    knowledge.note(f"barrier sweep: {site}")
    traits = (Trait.PRECISE, Trait.DURABILITY, Trait.REPEATED)
    strike: Strike = Part(partial(cut_repeatedly, site), needs=("power",), traits=traits)
    return Sweep("barrier sweep", _stimulus_for(scene, site, scores[site]), strike)


def append_sweep(scene: Scene, stimuli: Mapping[str, Stimulus]) -> Sweep | None:
    """Tear the writes of the steady load once, early. The file sweep prefers rare sites, and would take long."""
    if not scene.has("power") or STEADY not in stimuli:
        return None
    knowledge = scene.knowledge
    due = [site for site in _appends(knowledge) if not knowledge.count(f"append sweep: {site}")]
    if not due:
        return None
    knowledge.note(f"append sweep: {due[0]}")
    traits = (Trait.PRECISE, Trait.DURABILITY, Trait.REPEATED, Trait.MINORITY_DOWN)
    strike: Strike = Part(partial(tear_repeatedly, due[0]), needs=("power",), traits=traits)
    can_rely = len(scene.cluster.members) >= tuning.SMALLEST_CLUSTER
    return Sweep("append sweep", STEADY, strike, Trait.RECOVERS_AGAIN if can_rely else Trait.CHECKS_FIRST)


def send_sweep(scene: Scene, stimuli: Mapping[str, Stimulus]) -> Sweep | None:
    """If followers send messages while their logs are not synced, test early whether those acknowledge anything."""
    can_rely = scene.has("partition") and len(scene.cluster.members) >= tuning.SMALLEST_CLUSTER
    if not scene.has("power") or not can_rely or STEADY not in stimuli:
        return None
    knowledge = scene.knowledge
    sites = [append.replace("write", SEND_UNSYNCED, 1) for append in _appends(knowledge)]
    due = [site for site in sites if knowledge.count(f"send sweep: {site}") < tuning.SEND_SWEEPS]
    due = [site for site in due if _is_reached_by_followers(knowledge, site)]
    if not due:
        return None
    knowledge.note(f"send sweep: {due[0]}")
    traits = (Trait.PRECISE, Trait.DURABILITY, Trait.SOLE_WITNESS)
    strike: Strike = Part(partial(cut_after_send, due[0]), needs=("power",), traits=traits)
    return Sweep("send sweep", STEADY, strike, Trait.RELIES)


def _is_reached_by_followers(knowledge: Knowledge, site: str) -> bool:
    return any(OTHER in sites.get(site, ()) for sites in knowledge.known.sites.values())


def _appends(knowledge: Knowledge) -> list[str]:
    """The most frequent writes of the steady load."""
    frequencies = {
        site: max(hits.per_node for hits in roles.values())
        for site, roles in knowledge.sites_in(STEADY).items()
        if site.startswith(f"{FILE}write ") and knowledge.reliability(STEADY, site) > tuning.SOMETIMES
    }
    return sorted(frequencies, key=lambda site: -frequencies[site])[: tuning.FILES_TORN]


def file_sweep(scene: Scene, stimuli: Mapping[str, Stimulus]) -> Sweep | None:
    """Sometimes strike a node at a little tested file site, during a stimulus that reaches it cheaply.

    The site comes first; otherwise a site that every stimulus reaches would crowd out one that only a surge does."""
    if not scene.has("power"):
        return None
    knowledge, draw = scene.knowledge, scene.dice.draw
    scores = _crash_scores(knowledge, stimuli)
    best = {site: max(by_stimulus.values()) for site, by_stimulus in scores.items()}
    share = clamp(sum(best.values()) * tuning.FILE_SWEEP_PER_SITE, *tuning.FILE_SWEEP_SHARE)
    if not best or not scene.dice.chance(share):
        return None
    site = weighted(draw, best)
    stimulus = _stimulus_for(scene, site, scores[site])
    kind = knowledge.choose(f"crash at {site}", kinds_at(scene, site), draw)
    traits = [Trait.PRECISE, Trait.DURABILITY]
    if Trait.RETRIED in stimuli[stimulus].traits and SUBJECT in knowledge.sites_in(stimulus)[site]:
        traits.append(Trait.HALF_RECOVERED)
    strike: Strike = Part(partial(at_given_site, site), needs=(kind,), traits=tuple(traits))
    return Sweep("file sweep", stimulus, strike)


def _stimulus_for(scene: Scene, site: str, scores: Mapping[str, float]) -> str:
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


def _crash_scores(knowledge: Knowledge, stimuli: Iterable[str]) -> dict[str, dict[str, float]]:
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
