"""Warns of each member of a user's ``System`` that has a known name, but no effect.

Such a member is no error, because an older file may use the name for something else; see ``loading/hooks.py``.
"""

from collections.abc import Iterator

from harness.consistency_levels import ISOLATION, LEVELS
from harness.systems.loading import hooks
from harness.systems.system import System
from nemesis.faults import KINDS
from nemesis.suggest import did_you_mean

_USED_BY_METHOD = "a method of the class uses that name"


def ignored_members(system: System) -> Iterator[str]:
    owner = type(system).__name__
    for name, reason in (*_ignored_attributes(system), *_ignored_hooks(system)):
        yield f"the harness ignores {owner}.{name}, because {reason}; if it has another purpose, rename it"
    excluded = system.excluded_faults
    if isinstance(excluded, str) and excluded:
        yield f"{owner}.excluded_faults must be a tuple to take full effect: ({excluded!r},)"
    else:
        for kind in (kind for kind in excluded if kind not in KINDS):
            yield f"{owner}.excluded_faults names {kind!r}, which is no kind of fault{did_you_mean(str(kind), KINDS)}"


def _ignored_attributes(system: System) -> Iterator[tuple[str, str]]:
    if system.trusted and not hooks.trusted_names(system):
        if system._planned_load.is_patient:
            yield "trusted", "it is no list of roles, services or processes that leaves something to test"
        else:
            yield "trusted", "the plan was recorded without it"
    if system.roles and not hooks.roles_of(system):
        yield "roles", "it does not give a number of nodes for each role"
    if system.cluster_sizes and not hooks.cluster_sizes(system):
        yield "cluster_sizes", _USED_BY_METHOD
    if system.workload and not hooks.default_workload(system):
        yield "workload", _USED_BY_METHOD if isinstance(system.workload, str) else "it is no workload or specification"
    if system.image and not hooks.images_of(system):
        yield "image", "it is no name, Image or dict of these"
    if system.services and not hooks.services_of(system):
        yield "services", "it is no list of Service objects"
    elif system.services and len(hooks.services_of(system)) < len(system.services):
        yield "services in part", "some entries are no Service objects"
    if system.consistency not in (*LEVELS, *ISOLATION):
        yield "consistency", f"{system.consistency!r} is no known level"
    for undo, done in system.undoes.items():
        if hooks.undoing_actions(system).get(undo) != done and "undoes" in vars(type(system)):
            yield f"undoes[{undo!r}]", f"actions does not list both {undo} and {done}"


def _ignored_hooks(system: System) -> Iterator[tuple[str, str]]:
    own = hooks.own_members(type(system))
    for name, parameters in hooks.PARAMETERS.items():
        if own.get(name) is None or hooks.has_hook(system, name):
            continue
        if hooks.has_hook_signature(type(system), name):
            yield name, "the class calls it itself"
        else:
            yield name, f"it is no method {name}(self, {', '.join(parameters)})"
