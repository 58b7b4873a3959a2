"""The stimuli and sweeps that a campaign plays early. A short campaign would hardly choose them freely."""

import math
from collections.abc import Mapping

from nemesis.draws import weighted
from nemesis.storm.compaction import likely_stimuli
from nemesis.storm.early_sweeps import EARLY_SWEEPS
from nemesis.storm.ladders import PERIODIC_WORK, STATE_TRANSFER
from nemesis.storm.memory import NODE_RESTART, PLAYED, SURGE, TRANSFER
from nemesis.storm.parts import Trait
from nemesis.storm.scene import Scene
from nemesis.storm.stimuli import Stimulus
from nemesis.storm.transfer_sweep import due_test, tests_begun
from nemesis.storm.tuning import (
    CENTRAL,
    DOMINANT,
    EARLY_ALLOWANCE,
    EARLY_CHANCE,
    EARLY_SHARE,
    LESS,
    MAJOR,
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
    due = _due_sweeps(scene, predictable(stimuli))
    if _is_affordable(scene, stimuli):
        due |= _due_stimuli(scene, stimuli)
    return weighted(scene.dice.draw, due) if due else ""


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
        plays = knowledge.count(PLAYED + name)
        if plays < stimulus.early and stimulus.postponed_by not in scene.traits:
            due[name] = _urgency(LESS if Trait.LENGTHY in stimulus.traits else NORMAL, plays)
    if _unseen_surveys(scene, stimuli):  # an action may spare the ladders most of their writes
        return due
    # A ladder's attempts depend on each other, so they begin first.
    if SURGE in stimuli and is_climbing(scene, SURGE) and Trait.COMPACTS_ON_REQUEST not in scene.traits:
        due[SURGE] = CENTRAL
    elif TRANSFER in stimuli and is_climbing(scene, TRANSFER):
        due[TRANSFER] = MAJOR if knowledge.count(PLAYED + TRANSFER) else CENTRAL
    elif TRANSFER in stimuli and due_test(scene):
        due[TRANSFER] = DOMINANT / (1 + tests_begun(knowledge)) ** 2
    return due


def _urgency(weight: float, plays: int) -> float:
    """A slow program may not get through the whole agenda, so expensive stimuli and repetitions tend to come last."""
    return weight / math.pow(1 + plays, SHARPNESS)


def _is_affordable(scene: Scene, stimuli: Mapping[str, Stimulus]) -> bool:
    costs = {name: scene.knowledge.total_cost(name) for name in stimuli}
    spent = sum(cost for name, cost in costs.items() if stimuli[name].early or name == TRANSFER)
    return spent <= EARLY_ALLOWANCE + EARLY_SHARE * sum(costs.values())


def prerequisite(scene: Scene, name: str, stimuli: Mapping[str, Stimulus]) -> str:
    """A stimulus whose sites must be learned before this one is played, or ""."""
    shown = set(scene.knowledge.known.observed)
    if Trait.COMPACTS_ON_REQUEST in scene.traits:
        shown.add(SURGE)
    return next((other for other in stimuli[name].after if other in stimuli and other not in shown), "")
