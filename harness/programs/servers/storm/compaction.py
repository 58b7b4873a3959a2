"""Finds an operator action that makes a node take a snapshot, which otherwise costs a long surge of writes.

Only actions whose names suggest a snapshot are considered. One is used once it has created, replaced or removed a file.
"""

from harness.programs.servers.storm.effects import STATE_WORDS
from harness.programs.servers.storm.scene import Scene
from nemesis.search_memory.kinds import ACTION
from nemesis.search_memory.memory import STEADY, SUBJECT, Roles
from nemesis.search_memory.tuning import EVENLY, LATEST_OCCURRENCE
from nemesis.triggers.disk_risks import risk_of
from nemesis.triggers.file_phases import changes_directory
from nemesis.triggers.sites import FILE


def likely_stimuli(scene: Scene) -> list[str]:
    """The stimuli of the actions whose names suggest a snapshot."""
    return [f"{ACTION} {name}" for name in scene.actions() if STATE_WORDS.search(name)]


def compacting_action(scene: Scene) -> str:
    """The action's name, or "" if none is known."""
    actions = (stimulus.removeprefix(f"{ACTION} ") for stimulus in likely_stimuli(scene))
    return next((action for action in actions if changes_own_files(scene, action)), "")


def rewriting_actions(scene: Scene) -> list[str]:
    """The cheap actions that replace files of their node, and need no undo."""
    lasting = {*scene.offer.undoes, *scene.offer.undoes.values()}
    return [action for action in scene.cheap_actions() if action not in lasting and changes_own_files(scene, action)]


def changes_own_files(scene: Scene, action: str) -> bool:
    """Whether the action has made the node that it was run on create, replace or remove a file."""
    sites = scene.knowledge.sites_in(f"{ACTION} {action}")
    return any(changes_directory(site) and _is_caused(roles) for site, roles in sites.items())


def action_steps(scene: Scene, action: str) -> dict[str, int]:
    """The file operations that set the action apart from the steady load, and how often it makes each."""
    knowledge = scene.knowledge
    usual = {site for site in knowledge.sites_in(STEADY) if knowledge.reach(STEADY, site) > EVENLY}
    return {
        site: min(round(roles[SUBJECT].per_node), LATEST_OCCURRENCE)
        for site, roles in knowledge.sites_in(f"{ACTION} {action}").items()
        if site.startswith(FILE) and SUBJECT in roles and site not in usual and not risk_of(site)
    }


def interruptible_actions(scene: Scene) -> list[str]:
    """The rewriting actions whose steps are known."""
    return [action for action in rewriting_actions(scene) if action_steps(scene, action)]


def _is_caused(roles: Roles) -> bool:
    """Periodic work that merely coincides with the action shows on the other nodes as often as on its subject."""
    elsewhere = max((hits.nodes for role, hits in roles.items() if role != SUBJECT), default=0)
    return SUBJECT in roles and roles[SUBJECT].nodes > elsewhere
