"""All stimuli. To add one, declare it with ``@scenario`` in one of these modules."""

from nemesis.storm import (
    amnesia,
    background_work,
    comeback,
    dead_connections,
    endurance,
    in_doubt,
    joins,
    lost_tail,
    member_changes,
    needed_disk,
    repeated_action,
    requests,
    stimuli,
)
from nemesis.storm.scenario import Stimulus, declared_in
from nemesis.storm.scene import Scene
from nemesis.storm.tuning import DOMINANT, MAJOR

STIMULI: dict[str, Stimulus] = declared_in(
    stimuli,
    amnesia,
    background_work,
    dead_connections,
    comeback,
    endurance,
    in_doubt,
    joins,
    lost_tail,
    member_changes,
    needed_disk,
    repeated_action,
    requests,
)


def stimuli_for(scene: Scene) -> dict[str, Stimulus]:
    """The stimuli that are possible here, with one for each of the system's operator actions."""
    possible = {name: STIMULI[name] for name in scene.weights(STIMULI)}
    weights = scene.action_weights()
    for name, weight in weights.items():
        scale = min(MAJOR, DOMINANT / sum(weights.values()))
        action = stimuli.action_stimulus(name, weight=scale * weight, is_undo=scene.offer.is_undo(name))
        possible[action.name] = action
    return possible
