"""Traps: faults that wait at rare steps in every episode, whatever its stimulus.

Rare work, such as installing a snapshot, mostly happens by accident, when no strike is aimed at it. A trap costs
nothing until it fires. All steps of a *phase* (``nemesis/phases.py``) get one at once: a node that is interrupted
begins its work again and gets one step further each time, so a single occasion tests them all.
"""

from collections import Counter, defaultdict
from dataclasses import dataclass

from msgspec.structs import replace

from nemesis.disk_risks import risk_of
from nemesis.draws import weighted
from nemesis.faults import Fault
from nemesis.phases import changes_directory, split_anchor
from nemesis.sites import FILE, LOG
from nemesis.storm import tuning
from nemesis.storm.episode import TRAP, TRIGGER_NODE, Episode, Opening
from nemesis.storm.kinds import CRASHES
from nemesis.storm.knowledge import Knowledge
from nemesis.storm.memory import ELECTION, NODE_RESTART, STEADY, SUBJECT, WITHOUT_FAULTS
from nemesis.storm.parameters import Parameters
from nemesis.storm.parts import Trait
from nemesis.storm.scene import Scene
from nemesis.storm.script import ISOLATE, Script
from nemesis.storm.tuning import BEYOND_FAILOVER, FLASH, MAJOR, MARGINAL, MINOR, NORMAL, RARELY

TRAPS_FIRED = "traps fired"
"""The key in ``Memory.tried``."""
_KINDS_AT_FILES = {"kill": MAJOR, "io_error": MAJOR, "power": NORMAL, "partition": MARGINAL}
_KINDS_AT_RISKS = {"power": NORMAL}
_KINDS_ELSEWHERE = {"kill": NORMAL, "power": NORMAL, "partition": NORMAL, "io_error": MINOR}
_CHEAP_CONTEXTS = (*WITHOUT_FAULTS, ELECTION)
_WITHOUT_TRAPS = frozenset({Trait.UNDISTURBED, Trait.LEAVES_WORK})
"""A crash would hide what the stimulus does alone, or clear what it has left in the memory."""
_DELICATE = frozenset({Trait.PRECISE, Trait.INTRICATE, Trait.DEPOSES})


@dataclass(frozen=True)
class _Phase:
    sites: list[str]
    """The anchor, and then its steps."""
    share: float
    """A low estimate of the share of the episodes that reach it."""
    chance: float
    """The chance that this episode does."""
    is_common: bool
    """Whether a cheap stimulus reaches it, so that strikes can be aimed at it too."""

    @property
    def changes_directory(self) -> bool:
        return any(map(changes_directory, self.sites))


def with_traps(episode: Episode, scene: Scene) -> Episode:
    # Until a restart has been observed, the steps of an ordinary start would pass for rare ones.
    awaits_restart = scene.has(*CRASHES) and NODE_RESTART not in scene.knowledge.known.observed
    if awaits_restart or not _WITHOUT_TRAPS.isdisjoint(episode.traits):
        return episode
    phases = _phases(scene, episode.stimulus)
    if not _is_affordable(scene.knowledge):
        phases = [phase for phase in phases if _is_untested(scene.knowledge, phase)]
    at_once = [phase for phase in phases if _may_interrupt(episode, phase)]
    later = [phase for phase in phases if not _may_interrupt(episode, phase)]
    faults = (*episode.faults, *_traps(scene, at_once, episode.opening.strike_ns))
    return replace(episode, faults=faults, late_traps=tuple(_traps(scene, later, at_ns=0)))


def own_steps(scene: Scene, stimulus: str, kind: str) -> list[str]:
    """The sites that the stimulus leads its subject to, and that a fault of this kind can interrupt.

    Those of a start or an election are left out, because cheaper stimuli test them. An operation that is in
    several phases counts in each: a node may save its own snapshot and a received one in the same way.
    """
    knowledge = scene.knowledge
    sites = knowledge.sites_in(stimulus)
    steps = []
    for phase in _most_typical_first(_phases(scene, stimulus)):
        anchor = phase.sites[0]
        if SUBJECT not in sites.get(anchor, ()) or _is_common(knowledge, anchor, (STEADY, ELECTION)):
            continue
        if phase.changes_directory:
            steps += phase.sites
        elif anchor.startswith(LOG) and kind in CRASHES:
            steps.append(anchor)
    return steps[: tuning.MOST_TRAPS_IN_SWEEP]


def _most_typical_first(phases: list[_Phase]) -> list[_Phase]:
    """Sort the phases by their chance in this episode, relative to their share of all episodes."""
    return sorted(phases, key=lambda phase: -phase.chance / phase.share)


def traps_at(scene: Scene, sites: list[str], kind: str, opening: Opening) -> list[Fault]:
    """Traps that only the subject fires."""
    script = Script(scene, TRAP)
    for site in sites:
        _arm(script, kind, site, opening.strike_ns, opening.subject)
    return script.faults


def _is_affordable(knowledge: Knowledge) -> bool:
    """A trap that fires costs a restart and a verification, and the restart may lead to further traps."""
    return knowledge.count(TRAPS_FIRED) <= tuning.TRAP_ALLOWANCE + tuning.TRAPS_PER_EPISODE * knowledge.known.episodes


def _is_untested(knowledge: Knowledge, phase: _Phase) -> bool:
    struck = [site for site in phase.sites if site in knowledge.known.strikes]
    return not phase.is_common and 2 * len(struck) < len(phase.sites)


def is_rare_file_work(knowledge: Knowledge, site: str) -> bool:
    _, anchor = split_anchor(site)
    is_rare = _share(knowledge, site) < tuning.RARE_SHARE and not _is_common(knowledge, anchor or site)
    return is_rare and site.startswith(FILE) and not risk_of(site)


def _is_common(knowledge: Knowledge, site: str, among: tuple[str, ...] = _CHEAP_CONTEXTS) -> bool:
    contexts = (context for context in among if site in knowledge.sites_in(context))
    return knowledge.is_reached_at_start(site) or any(knowledge.reach(one, site) > tuning.SOMETIMES for one in contexts)


def _share(knowledge: Knowledge, site: str) -> float:
    """A low estimate of the share of the episodes that reach the site."""
    return knowledge.known.reached.get(site, 1) / (knowledge.known.episodes + tuning.UNSEEN_EPISODES)


def _may_interrupt(episode: Episode, phase: _Phase) -> bool:
    """During a scenario with exactly timed faults, only traps on rare file changes are active. The others wait."""
    if Trait.SELF_CONTAINED in episode.traits or Trait.RACES in episode.traits:
        return False
    is_delicate = not _DELICATE.isdisjoint(episode.traits)
    return not is_delicate or (phase.changes_directory and phase.share < tuning.RARE_SHARE and not phase.is_common)


def _traps(scene: Scene, phases: list[_Phase], at_ns: int) -> list[Fault]:
    script = Script(scene, TRAP)
    _arm_every_step(script, [phase for phase in phases if phase.changes_directory], at_ns)
    _arm_one_step(script, [phase for phase in phases if not phase.changes_directory], at_ns)
    return script.faults


def _phases(scene: Scene, stimulus: str) -> list[_Phase]:
    """A file or log site that is in no phase counts as one by itself."""
    knowledge = scene.knowledge
    reached = knowledge.known.reached
    steps: dict[str, list[str]] = defaultdict(list)
    for site, episodes in reached.items():
        _, anchor = split_anchor(site)
        if anchor and episodes > tuning.LESS * reached.get(anchor, 0):  # otherwise it has followed by coincidence
            steps[anchor].append(site)
    in_phases = {split_anchor(site)[0] for sites in steps.values() for site in sites}
    alone = (site for site in reached if site.startswith((LOG, FILE)) and not split_anchor(site)[1])
    anchors = dict.fromkeys([*steps, *(site for site in alone if site not in in_phases)])
    phases = []
    for anchor in anchors:
        share = _share(knowledge, anchor)
        if knowledge.is_reached_at_start(anchor):
            share = 1  # every trap that fires leads there
        reach = knowledge.reach(stimulus, anchor) if anchor in knowledge.sites_in(stimulus) else 0
        sites = [anchor, *steps.get(anchor, ())]
        is_common = _is_common(knowledge, anchor) or _only_repeats_election(knowledge, sites)
        phases.append(_Phase(sites, share, max(share, reach), is_common))
    return phases


def _only_repeats_election(knowledge: Knowledge, sites: list[str]) -> bool:
    """Whether the phase changes only the files that an election does. Its anchor then just happened to come first."""
    changes = [split_anchor(site)[0] for site in sites if changes_directory(site)]
    in_election = knowledge.sites_in(ELECTION)
    return bool(changes) and all(site in in_election and knowledge.reliability(ELECTION, site) for site in changes)


def _arm_every_step(script: Script, phases: list[_Phase], at_ns: int) -> None:
    """A rare phase is always armed. A more frequent one is armed less, and the less the more it has been tested.

    Common work has many anchors, such as each log line of an election. So a test of its operation counts for all.
    """
    scene = script.scene
    knowledge = scene.knowledge
    tests: Counter[tuple[str, str]] = Counter()
    for site, kinds in knowledge.known.strikes.items():
        tests.update({(split_anchor(site)[0], kind): number for kind, number in kinds.items()})
    for phase in _most_typical_first(phases):
        kind = _least_fired_kind(scene, phase.sites, _KINDS_AT_FILES)
        luck = script.dice.draw()
        for site in phase.sites if kind else ():
            if phase.is_common:
                wear = (1 + tests[split_anchor(site)[0], kind]) ** tuning.SHARPNESS
                share = max(phase.share, tuning.EVENLY)
            else:
                wear = min(tuning.MOST_WEAR, (1 + knowledge.strikes(site, kind)) ** tuning.SHARPNESS)
                share = phase.share
            if luck * share * wear < tuning.RARE_SHARE and len(script.faults) < tuning.MOST_TRAPS:
                _arm(script, kind, site, at_ns)


def _arm_one_step(script: Script, phases: list[_Phase], at_ns: int) -> None:
    """Choose among the rare phases, until their traps together have a small chance to disturb the episode."""
    scene = script.scene
    strikes = scene.knowledge.known.strikes
    rare = {phase.sites[0]: phase for phase in phases if phase.chance < tuning.RARE_SHARE}
    weights = {
        anchor: 1 / (1 + sum(sum(strikes.get(site, {}).values()) for site in phase.sites)) ** 2
        for anchor, phase in rare.items()
    }
    chance_left = tuning.RARE_SHARE
    for _ in range(min(len(rare), tuning.ALTERNATIVES)):
        anchor = weighted(script.dice.draw, weights)
        del weights[anchor]
        phase = rare[anchor]
        chance_left -= phase.chance
        if chance_left < 0:
            return
        kinds = _KINDS_AT_RISKS if risk_of(anchor) else _KINDS_ELSEWHERE
        _arm(script, _least_fired_kind(scene, phase.sites, kinds), script.dice.pick(phase.sites), at_ns)


def _least_fired_kind(scene: Scene, sites: list[str], weights: dict[str, float]) -> str:
    """Relative to its weight; "" if none of the kinds is enabled."""

    def due(kind: str) -> float:
        tested = sum(scene.knowledge.strikes(site, kind) for site in sites) / len(sites)
        return (tested + tuning.CHOICE_OFFSET + tuning.FAR_LESS * scene.dice.draw()) / weights[kind]

    return min((kind for kind in weights if scene.has(kind)), key=due, default="")


def _arm(script: Script, kind: str, site: str, at_ns: int, node: str = "") -> None:
    """Without ``node``, any node fires the trap."""
    if not kind or (_repeats_finding(script.scene, kind, site) and not script.dice.chance(RARELY * RARELY)):
        return
    trigger = f"agent {node} {site}" if node else site
    if kind == "partition":
        script.add(kind, TRIGGER_NODE, BEYOND_FAILOVER, on=trigger, at_ns=at_ns, params=ISOLATE)
    elif kind == "io_error":  # if later operations failed too, they would report an error that the first has lost
        once: Parameters = {"operations": 1}
        script.add(kind, TRIGGER_NODE, script.dice.moment_ns, on=trigger, at_ns=at_ns, params=once)
    else:
        script.add(kind, TRIGGER_NODE, FLASH, on=trigger, at_ns=at_ns)


def _repeats_finding(scene: Scene, kind: str, site: str) -> bool:
    """Whether such a fault has led to a finding at this operation, in whatever phase."""
    operation, _ = split_anchor(site)
    faults = (fault for cause in scene.knowledge.known.avoided for fault in cause)
    return any(other_kind == kind and split_anchor(other_site)[0] == operation for other_kind, other_site in faults)
