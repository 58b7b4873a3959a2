"""Sweeps: scenarios that start from the least tested sites, and not from a stimulus.

A *site* is a step of the program, such as a rename. A *stimulus* is an event that leads there, such as an election, and
a *strike* is a fault at the site.
"""

from collections import defaultdict
from collections.abc import Mapping
from dataclasses import replace
from functools import partial

from nemesis.disk_risks import SEND_UNSYNCED, SYNC_UNORDERED, risk_of
from nemesis.draws import weighted
from nemesis.sites import CODE, FILE
from nemesis.storm import tuning
from nemesis.storm.amnesia import cut_after_send
from nemesis.storm.barriers import cut_repeatedly
from nemesis.storm.catalogue import STIMULI, stimuli_for
from nemesis.storm.compaction import rewriting_actions
from nemesis.storm.composer import with_strike
from nemesis.storm.crash_loop import tear_repeatedly
from nemesis.storm.dice import clamp
from nemesis.storm.effects import STATE_WORDS
from nemesis.storm.episode import Episode
from nemesis.storm.kinds import ACTION, CRASHES, INTERLEAVE, STALL, WITHHOLD
from nemesis.storm.knowledge import Knowledge
from nemesis.storm.memory import BASELINE, LEADING, OTHER, STALL_AND_CRASH, STEADY, SUBJECT
from nemesis.storm.old_messages import after_one_round
from nemesis.storm.parts import Part, Trait
from nemesis.storm.races import LINES_PER_RACE, race, untried_meetings
from nemesis.storm.scenario import Stimulus, scenario
from nemesis.storm.scene import Scene
from nemesis.storm.strikes import (
    AFTER_AN_ELECTION,
    ON_EVERY_NODE,
    STRIKES,
    Strike,
    at_any_site,
    at_given_site,
    cut_after_first_sync,
)
from nemesis.storm.tuning import (
    CENTRAL,
    DOMINANT,
    FAR_MORE,
    LESS,
    LOW_COST,
    MAJOR,
    MINOR,
    NEVER,
    NORMAL,
    PAIR,
    SMALLEST_CLUSTER,
)

_KILL_WEIGHTS = {"rename": MAJOR, "remove": MAJOR, "truncate": MAJOR, "write": NORMAL}
"""A power cut usually undoes these operations, so only a kill tests a restart from the state after them."""


_CRASH_TEST = (Trait.PRECISE, Trait.DURABILITY)


def _predictable(scene: Scene) -> dict[str, Stimulus]:
    """The stimuli that reach their sites reliably enough to aim at them."""
    unreliable = {Trait.INTRICATE, Trait.OFTEN_IDLE}
    return {name: stimulus for name, stimulus in stimuli_for(scene).items() if unreliable.isdisjoint(stimulus.traits)}


def _way_to(scene: Scene, site: str, scores: Mapping[str, float]) -> Stimulus:
    """The cheapest stimulus comes first. Then others follow, in which the node has another state at that site."""
    knowledge = scene.knowledge
    weights = {}
    for name, score in scores.items():
        sweeps = knowledge.count(f"swept in {name}: {site}")
        weights[name] = score / knowledge.cost(name) ** 2 / (1 + sweeps) ** tuning.SHARPNESS
    stimulus = weighted(scene.dice.draw, weights)
    knowledge.note(f"swept in {stimulus}: {site}")
    return stimuli_for(scene)[stimulus]


def _kinds_at(scene: Scene, site: str) -> dict[str, float]:
    """The faults that test a file operation: a crash after it, or the failure of the next one."""
    operation, _, _ = site.removeprefix(FILE).partition(" ")
    weights = {"power": NORMAL, "kill": _KILL_WEIGHTS.get(operation, NEVER)}
    if not risk_of(site):
        weights["sync_error" if operation == "write" else "io_error"] = MINOR
    return {kind: weight for kind, weight in weights.items() if scene.has(kind)}


def _crash_scores(scene: Scene) -> dict[str, dict[str, float]]:
    """File site -> stimulus -> the expected value of a crash there.

    It is high if the stimulus is among the most reliable ways to the site, and if few crashes were aimed there before.
    """
    knowledge = scene.knowledge
    rates: dict[str, dict[str, float]] = defaultdict(dict)
    for stimulus in _predictable(scene):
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


def _per_cost(scene: Scene, scores: Mapping[str, float]) -> float:
    return max(score / scene.knowledge.cost(stimulus) for stimulus, score in scores.items())


@scenario("file sweep", weight=DOMINANT, needs=("power",), untested=lambda scene: bool(_crash_scores(scene)))
def file_sweep(scene: Scene) -> Episode:
    """The site comes first. Otherwise one that every stimulus reaches would crowd out one that only a surge does."""
    knowledge, draw = scene.knowledge, scene.dice.draw
    scores = _crash_scores(scene)
    site = weighted(draw, {site: _per_cost(scene, scores[site]) for site in scores})
    stimulus = _way_to(scene, site, scores[site])
    kind = knowledge.choose(f"crash at {site}", _kinds_at(scene, site), draw)
    traits = list(_CRASH_TEST)
    if Trait.RETRIED in stimulus.traits and SUBJECT in knowledge.sites_in(stimulus.name)[site]:
        traits.append(Trait.HALF_RECOVERED)
    strike: Strike = Part(partial(at_given_site, site), needs=(kind,), traits=tuple(traits))
    return with_strike(stimulus, scene, {"file sweep": strike})


def _unordered_syncs(scene: Scene) -> dict[str, dict[str, float]]:
    scores = _crash_scores(scene) if scene.offer.reordering_modes else {}
    return {site: scores[site] for site in scores if risk_of(site) == SYNC_UNORDERED}


@scenario("barrier sweep", weight=MAJOR, needs=("power",), untested=lambda scene: bool(_unordered_syncs(scene)))
def barrier_sweep(scene: Scene) -> Episode:
    """Few other power cuts fall into a sync that covers several writes."""
    scores = _unordered_syncs(scene)
    site = weighted(scene.dice.draw, {site: _per_cost(scene, scores[site]) for site in scores})
    strike: Strike = Part(partial(cut_repeatedly, site), needs=("power",), traits=(*_CRASH_TEST, Trait.REPEATED))
    return with_strike(_way_to(scene, site, scores[site]), scene, {"barrier sweep": strike})


def _appends(knowledge: Knowledge) -> list[str]:
    """The most frequent writes of the steady load. Nearly every episode reaches those, because it is verified."""
    known = knowledge.known
    frequencies = {
        site: max(hits.per_node for hits in roles.values())
        for site, roles in knowledge.sites_in(STEADY).items()
        if site.startswith(f"{FILE}write ") and known.reached.get(site, 0) > tuning.USUALLY * known.episodes
    }
    return sorted(frequencies, key=lambda site: -frequencies[site])[: tuning.FILES_TORN]


@scenario("append sweep", weight=MAJOR, needs=("power",), untested=lambda scene: bool(_appends(scene.knowledge)))
def append_sweep(scene: Scene) -> Episode:
    """The file sweep prefers rare sites, and would take long to tear these."""
    site = scene.take_turns("torn file", dict.fromkeys(_appends(scene.knowledge), NORMAL))
    traits = (*_CRASH_TEST, Trait.REPEATED, Trait.MINORITY_DOWN)
    strike: Strike = Part(partial(tear_repeatedly, site), needs=("power",), traits=traits)
    can_rely = len(scene.cluster.members) >= SMALLEST_CLUSTER
    then = Trait.RECOVERS_AGAIN if can_rely else Trait.CHECKS_FIRST
    return with_strike(STIMULI[STEADY], scene, {"append sweep": strike}, then)


def _unsynced_sends(scene: Scene) -> list[str]:
    """The messages that may acknowledge something while a log is not synced: a follower's, or those of a lone node."""
    sends = [append.replace("write", SEND_UNSYNCED, 1) for append in _appends(scene.knowledge)]
    contexts = scene.knowledge.known.sites.values()
    if Trait.ALONE in scene.traits:
        return [send for send in sends if any(send in sites for sites in contexts)]
    if len(scene.cluster.members) < SMALLEST_CLUSTER or not scene.has("partition"):
        return []
    return [send for send in sends if any(OTHER in sites.get(send, ()) for sites in contexts)]


@scenario(
    "send sweep",
    needs=("power",),
    affinity={Trait.ALONE: FAR_MORE},
    untested=lambda scene: bool(_unsynced_sends(scene)),
    model="etcd 14370",
)
def send_sweep(scene: Scene) -> Episode:
    """A leader may send before its sync if it has peers. Alone it must not, so tests in a cluster say nothing."""
    site = scene.take_turns("unsynced send", dict.fromkeys(_unsynced_sends(scene), NORMAL))
    is_alone = Trait.ALONE in scene.traits
    traits = _CRASH_TEST if is_alone else (*_CRASH_TEST, Trait.SOLE_WITNESS)
    strike: Strike = Part(partial(cut_after_send, site), needs=("power",), traits=traits)
    then = Trait.CHECKS_FIRST if is_alone else Trait.RELIES
    return with_strike(STIMULI[STEADY], scene, {"send sweep": strike}, then)


def _known_actions(scene: Scene) -> dict[str, float]:
    """The stimuli of the operator actions whose steps are known. Those that rewrite data weigh most."""
    rewriting = rewriting_actions(scene)
    weights = {}
    for action in scene.cheap_actions():
        stimulus = f"{ACTION} {action}"
        if stimulus in scene.knowledge.known.observed and not scene.offer.is_undo(action):
            weights[stimulus] = CENTRAL if action in rewriting or STATE_WORDS.search(action) else NORMAL
    return weights


@scenario("action sweep", needs=("power",), min_nodes=PAIR, untested=lambda scene: bool(_known_actions(scene)))
def action_sweep(scene: Scene) -> Episode:
    name = scene.choose("action to cut short", dict.fromkeys(_known_actions(scene), NORMAL))
    role = scene.take_turns(f"first to store {name}", {SUBJECT: NORMAL, LEADING: NORMAL})
    traits = (Trait.PRECISE, Trait.INTERRUPTS, Trait.ON_IDLE_FOLLOWER)
    strike: Strike = Part(partial(cut_after_first_sync, role), needs=("power",), traits=traits)
    return with_strike(stimuli_for(scene)[name], scene, {"action sweep": strike}, Trait.CHECKS_FIRST)


@scenario(
    "crashed action",
    weight=CENTRAL,
    needs=("kill", "power"),
    untested=lambda scene: bool(_known_actions(scene)),
    model="etcd 17780",
)
def crashed_action(scene: Scene) -> Episode:
    stimulus = stimuli_for(scene)[scene.choose("crashed action", _known_actions(scene))]
    return with_strike(stimulus, scene, {ON_EVERY_NODE: STRIKES[ON_EVERY_NODE]}, Trait.CHECKS_FIRST)


@scenario(
    "paused leader",
    weight=CENTRAL,
    needs_all=(WITHHOLD, "pause"),
    min_nodes=SMALLEST_CLUSTER,
    affinity={Trait.NO_SURGES: NEVER, Trait.NO_FAILOVER: NEVER},
    cost=LOW_COST,
    model="etcd 20418",
)
def paused_leader(scene: Scene) -> Episode:
    strike = replace(STRIKES[AFTER_AN_ELECTION], build=after_one_round)
    return with_strike(STIMULI[STEADY], scene.having(Trait.PLAIN), {"paused leader": strike})


@scenario(AFTER_AN_ELECTION, weight=MAJOR, needs=(WITHHOLD,), min_nodes=SMALLEST_CLUSTER)
def old_messages(scene: Scene) -> Episode:
    return with_strike(STIMULI[STEADY], scene, {AFTER_AN_ELECTION: STRIKES[AFTER_AN_ELECTION]})


def _unstalled_share(scene: Scene) -> float:
    lines = [site for site in scene.knowledge.sites_in(BASELINE) if site.startswith(CODE)]
    if not lines or not scene.can_stall_lines:
        return 0
    return sum(not scene.knowledge.strikes(line, STALL_AND_CRASH) for line in lines) / len(lines)


@scenario(
    "line sweep", weight=DOMINANT, needs=CRASHES, needs_all=(STALL,), untested=_unstalled_share, model="etcd 13766"
)
def line_sweep(scene: Scene) -> Episode:
    """Stall threads at untested lines, and then crash their nodes."""
    strike: Strike = Part(at_any_site, needs=(STALL,), traits=(Trait.PRECISE,))
    return with_strike(STIMULI[STEADY], scene, {"line sweep": strike}, Trait.RESTARTS)


def _unraced_share(scene: Scene) -> float:
    if not scene.can_stall_lines:
        return 0
    return max(len(untried_meetings(scene.knowledge, name)) for name in _predictable(scene)) / LINES_PER_RACE


@scenario("race sweep", weight=CENTRAL, needs=(INTERLEAVE,), untested=_unraced_share)
def race_sweep(scene: Scene) -> Episode:
    """Hold threads where they meet in the code that only one stimulus runs."""
    stimuli = _predictable(scene)
    lines = {name: untried_meetings(scene.knowledge, name) for name in stimuli}
    weights = {name: (len(lines[name]) / scene.knowledge.cost(name)) ** 2 for name in stimuli if lines[name]}
    name = weighted(scene.dice.draw, weights)
    strike: Strike = Part(partial(race, lines=lines[name]), traits=(Trait.UNSTRUCK, Trait.RACES, Trait.PRECISE))
    return with_strike(stimuli[name], scene, {"race sweep": strike})
