"""Finds an operator action that makes a node take a snapshot, which otherwise costs a long surge of writes.

Only actions whose names suggest a snapshot are considered. One is used once it has created, replaced or removed a file.
"""

from nemesis.phases import changes_directory
from nemesis.storm.effects import STATE_WORDS
from nemesis.storm.kinds import ACTION
from nemesis.storm.memory import SUBJECT, Roles
from nemesis.storm.scene import Scene


def likely_stimuli(scene: Scene) -> list[str]:
    """The stimuli of the actions whose names suggest a snapshot."""
    return [f"{ACTION} {name}" for name in scene.action_weights() if STATE_WORDS.search(name)]


def compacting_action(scene: Scene) -> str:
    """The action's name, or "" if none is known."""
    for stimulus in likely_stimuli(scene):
        sites = scene.knowledge.sites_in(stimulus)
        if any(changes_directory(site) and _is_caused(roles) for site, roles in sites.items()):
            return stimulus.removeprefix(f"{ACTION} ")
    return ""


def _is_caused(roles: Roles) -> bool:
    """Periodic work that merely coincides with the action shows on the other nodes as often as on its subject."""
    elsewhere = max((hits.nodes for role, hits in roles.items() if role != SUBJECT), default=0)
    return SUBJECT in roles and roles[SUBJECT].nodes > elsewhere
