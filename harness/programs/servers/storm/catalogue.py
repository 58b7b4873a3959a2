"""Lists the events with which an episode can begin, such as an election, a restart or a surge of writes.

Each is a *stimulus*. To add one, declare it with ``@scenario`` in one of the modules below.
"""

from harness.programs.servers.storm import (
    amnesia,
    comeback,
    dead_connections,
    endurance,
    in_doubt,
    interrupted_actions,
    joins,
    lost_tail,
    member_changes,
    needed_disk,
    requests,
    stimuli,
)
from harness.programs.servers.storm.scenario import Stimulus, declared_in
from harness.programs.servers.storm.scene import Scene

STIMULI: dict[str, Stimulus] = declared_in(
    stimuli,
    amnesia,
    interrupted_actions,
    dead_connections,
    comeback,
    endurance,
    in_doubt,
    joins,
    lost_tail,
    member_changes,
    needed_disk,
    requests,
)


def stimuli_for(scene: Scene) -> dict[str, Stimulus]:
    """The stimuli that are possible here, with one for each of the system's operator actions."""
    possible = scene.possible(STIMULI)
    for name in scene.actions():
        action = stimuli.action_stimulus(name, is_undo=scene.offer.is_undo(name))
        possible[action.name] = action
    return possible
