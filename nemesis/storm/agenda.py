"""The stimuli that a campaign plays early. They are expensive, so a short campaign would hardly choose them freely."""

import math
from collections.abc import Mapping

from nemesis.draws import weighted
from nemesis.storm.compaction import likely_stimuli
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
    surveys = [name for name in (NODE_RESTART, *likely_stimuli(scene)) if name in stimuli]
    unseen = [name for name in surveys if name not in scene.knowledge.known.observed]
    return unseen[0] if unseen and scene.dice.chance(USUALLY) else ""


def early_stimulus(scene: Scene, stimuli: Mapping[str, Stimulus]) -> str:
    """Usually one that is due, and otherwise ""."""
    knowledge = scene.knowledge
    plays = {name: knowledge.count(PLAYED + name) for name in stimuli}
    ready = {name: part for name, part in stimuli.items() if part.postponed_by not in scene.traits}
    due = {name: _urgency(part, plays[name]) for name, part in ready.items() if plays[name] < part.early}
    # A ladder's attempts depend on each other, so they begin first.
    if SURGE in stimuli and is_climbing(scene, SURGE) and Trait.COMPACTS_ON_REQUEST not in scene.traits:
        due[SURGE] = CENTRAL
    elif TRANSFER in stimuli and is_climbing(scene, TRANSFER):
        due[TRANSFER] = NORMAL if plays[TRANSFER] else CENTRAL
    elif TRANSFER in stimuli and due_test(scene):
        due[TRANSFER] = DOMINANT / (1 + tests_begun(knowledge)) ** 2
    if not due or not _is_affordable(scene, stimuli) or not scene.dice.chance(EARLY_CHANCE):
        return ""
    return weighted(scene.dice.draw, due)


def _urgency(stimulus: Stimulus, plays: int) -> float:
    """A slow program may not get through the whole agenda, so expensive stimuli and repetitions tend to come last."""
    weight = LESS if Trait.LENGTHY in stimulus.traits else NORMAL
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
