"""The stimuli and sweeps that a campaign plays early. A short campaign would hardly choose them freely."""

import math
from collections.abc import Mapping

from nemesis.draws import weighted
from nemesis.storm.compaction import likely_stimuli
from nemesis.storm.early_sweeps import EARLY_SWEEPS
from nemesis.storm.effects import completion, failures
from nemesis.storm.ladders import PERIODIC_WORK, STATE_TRANSFER
from nemesis.storm.memory import NODE_RESTART, PLAYED, SURGE, TRANSFER
from nemesis.storm.parts import Trait
from nemesis.storm.scene import Scene
from nemesis.storm.stimuli import Stimulus
from nemesis.storm.transfer_sweep import due_test, tests_begun
from nemesis.storm.tuning import (
    CENTRAL,
    COST_OF_TURNS,
    DOMINANT,
    EARLY_CHANCE,
    LESS,
    MINOR,
    MOST_TURNS,
    NORMAL,
    SHARPNESS,
    USUALLY,
)

_LADDERS = {SURGE: PERIODIC_WORK, TRANSFER: STATE_TRANSFER}


def is_climbing(scene: Scene, stimulus: str) -> bool:
    """Whether the search is still looking for the length at which the stimulus has its effect."""
    ladder = _LADDERS.get(stimulus)
    return ladder is not None and scene.has("surge") and ladder.is_climbing(scene.knowledge)


def due_survey(scene: Scene, stimuli: Mapping[str, Stimulus]) -> str:
    """Usually a cheap stimulus whose sites traps and ladders need, if one has not been observed yet; otherwise ""."""
    unseen = _unseen_surveys(scene, stimuli)
    return unseen[0] if unseen and scene.dice.chance(USUALLY) else ""


def _unseen_surveys(scene: Scene, stimuli: Mapping[str, Stimulus]) -> list[str]:
    surveys = [name for name in (NODE_RESTART, *likely_stimuli(scene)) if name in stimuli]
    return [name for name in surveys if name not in scene.knowledge.known.observed]


def next_on_agenda(scene: Scene, stimuli: Mapping[str, Stimulus]) -> str:
    """Usually the name of a stimulus or an early sweep that is due, and otherwise ""."""
    # Most tests would only stall so small a cluster, and lose their turns.
    if scene.cluster.has_shrunk_too_far or not scene.dice.chance(EARLY_CHANCE):
        return ""
    due = _due_sweeps(scene, predictable(stimuli)) | _due_stimuli(scene, stimuli)
    # The free choice competes too, and so gets more episodes when only repetitions are left.
    return weighted(scene.dice.draw, {**due, "": LESS})


def predictable(stimuli: Mapping[str, Stimulus]) -> dict[str, Stimulus]:
    """The stimuli that reach their sites reliably enough for a sweep to target them."""
    unreliable = {Trait.INTRICATE, Trait.OFTEN_IDLE}
    return {name: stimulus for name, stimulus in stimuli.items() if unreliable.isdisjoint(stimulus.traits)}


def _due_sweeps(scene: Scene, stimuli: Mapping[str, Stimulus]) -> dict[str, float]:
    due = [sweep for sweep in EARLY_SWEEPS.values() if sweep.due_site(scene, stimuli)]
    return {sweep.name: _urgency(sweep.weight, sweep.plays(scene.knowledge)) for sweep in due}


def _due_stimuli(scene: Scene, stimuli: Mapping[str, Stimulus]) -> dict[str, float]:
    knowledge = scene.knowledge
    due = {}
    for name, stimulus in stimuli.items():
        # If a turn stops short of its last step, the stimulus gets one more.
        plays = knowledge.count(PLAYED + name) - min(1, failures(knowledge, completion(name)))
        is_cheap = stimulus.early and plays < MOST_TURNS and knowledge.total_cost(name) < COST_OF_TURNS
        if (plays < stimulus.early or is_cheap) and stimulus.postponed_by not in scene.traits:
            due[name] = _urgency(_first_weight(stimulus), plays)
    if _unseen_surveys(scene, stimuli):  # an action may spare the ladders most of their writes
        return due
    # A ladder's attempts depend on each other, so they begin first.
    if SURGE in stimuli and is_climbing(scene, SURGE) and Trait.COMPACTS_ON_REQUEST not in scene.traits:
        due[SURGE] = DOMINANT
    elif TRANSFER in stimuli and is_climbing(scene, TRANSFER):
        due[TRANSFER] = CENTRAL if knowledge.count(PLAYED + TRANSFER) else DOMINANT
    elif TRANSFER in stimuli and due_test(scene):
        due[TRANSFER] = DOMINANT / (1 + tests_begun(knowledge)) ** 1.5
    return due


def _first_weight(stimulus: Stimulus) -> float:
    if stimulus.requires == Trait.RUN_ENDS:  # it has only one chance in each run
        return CENTRAL
    return MINOR if Trait.LENGTHY in stimulus.traits else NORMAL


def _urgency(weight: float, plays: int) -> float:
    """A slow program may not get through the whole agenda, so expensive stimuli and repetitions tend to come last."""
    return weight / math.pow(1 + plays, SHARPNESS)


def prerequisite(scene: Scene, name: str, stimuli: Mapping[str, Stimulus]) -> str:
    """A stimulus whose sites must be learned before this one is played, or ""."""
    shown = set(scene.knowledge.known.observed)
    if Trait.COMPACTS_ON_REQUEST in scene.traits:
        shown.add(SURGE)
    return next((other for other in stimuli[name].after if other in stimuli and other not in shown), "")
