"""Finds the members of a user's ``System`` that are missing, misspelt or malformed, and would be silently ignored."""

import difflib
import inspect
from collections.abc import Iterator
from pathlib import Path

import msgspec

from harness.checkers.consistency_levels import ISOLATION, LEVELS
from harness.system_kind import base_class_of, has_client, kind_declared_by, prints_log
from harness.systems.image import Image
from harness.systems.loading.hooks import (
    MAX_NODES,
    PARAMETERS,
    client_roles,
    cluster_sizes,
    has_hook,
    has_hook_signature,
    images_of,
    own_members,
    referenced_names,
    roles_of,
    services_of,
    trusted_names,
)
from harness.systems.printed_log import LOG_MEMBERS
from harness.systems.service import invalid_services, role_of
from harness.systems.system import OPTIONAL_MEMBERS, REQUIRED_MEMBERS, System
from harness.workloads.specified.loading import WORKLOAD_BASES

SYNONYMS = {
    "setup": ("init", "initialize", "initialise", "initiate", "bootstrap", "setup_cluster", "on_start"),
    "after_restart": ("on_restart", "restarted", "post_restart", "after_start"),
    "environment": ("env", "environ"),
    "ready": ("is_ready", "wait_ready", "healthy"),
    "leader": ("leaders", "get_leader", "find_leader", "primary", "primaries"),
    "trusted": ("trusted_roles", "trusted_services", "dependencies"),
    "nodes": ("node_count", "num_nodes"),
    "isolated": ("isolation", "isolate"),
    "refuses_root": ("non_root", "not_root", "no_root", "run_as", "user"),
}
SIMILARITY_TO_WARN = 0.75


def invalid_class(class_: type[System], file: Path, similarity: float) -> Iterator[str]:
    """Yield a message for each name that is this similar to a known one, and for each missing method."""
    known = (*REQUIRED_MEMBERS, *OPTIONAL_MEMBERS)
    own = own_members(class_)
    for name, value in own.items():
        if hasattr(System, name) or name.startswith("_"):
            continue
        near = difflib.get_close_matches(name, known, n=1, cutoff=similarity)
        if near and near[0] not in own:
            where = f"{file}, line {value.__code__.co_firstlineno}" if inspect.isfunction(value) else str(file)
            yield f"{where}: {class_.__name__}.{name} is not a known attribute or method; did you mean {near[0]}?"
    subject = f"{file}: {class_.__name__}"
    can_start = class_.command is not System.command or has_hook(class_, "processes") or "image" in own
    if not can_start:
        yield f"{subject} does not say how a node starts; add the method command(self, node, cluster)"
    can_connect = class_.connect is not System.connect or "connect_cluster" in own or has_hook(class_, "client_command")
    if not can_connect and (has_client(class_) or not prints_log(class_)):
        yield (
            f"{subject} does not say how a client connects; add the method connect(self, node, cluster), or declare "
            "`learned` if its nodes print what they decide"
        )


def invalid_members(system: System) -> Iterator[str]:
    """Yield a message for each hook or attribute that the class defines incorrectly."""
    for mistake in _malformed_members(system):
        yield f"{mistake}; if it has another purpose, rename it"
    for role in client_roles(system):
        if role not in roles_of(system):
            yield f"client_roles names {role!r}, but the roles are: {', '.join(roles_of(system)) or 'none'}"
    class_ = type(system)
    if hasattr(own_members(class_).get("model"), "step") and "model" not in referenced_names(class_):
        yield "model has no effect on a system; set it in your Workload class, and set workload to that class"
    yield from _invalid_images(system)
    yield from kind_declared_by(system).mistakes(system)


def log_members_without_log(system: System) -> Iterator[str]:
    """One that the class uses itself is a helper."""
    class_ = type(system)
    unused = own_members(class_).keys() - referenced_names(class_) - set(system.actions)
    for name in LOG_MEMBERS:
        if name in unused:
            yield f"{name} has no effect without the pattern `learned`; declare that, or remove or rename {name}"


def _malformed_members(system: System) -> Iterator[str]:
    for name, parameters in PARAMETERS.items():
        if has_hook(system, name) and not has_hook_signature(type(system), name):
            yield f"{name} must be a method {name}(self, {', '.join(parameters)})"
    levels = (*LEVELS, *ISOLATION)
    if system.consistency not in levels:
        yield f"consistency is {system.consistency!r}, but the levels are {', '.join(levels)}"
    if system.roles and not roles_of(system):
        yield 'roles must give a number of nodes for each role, such as {"store": 3, "proxy": 2}'
    if system.cluster_sizes and not cluster_sizes(system):
        yield f"cluster_sizes must list numbers of nodes from 1 to {MAX_NODES}, such as (1, 3, 5)"
    if system.trusted and not trusted_names(system):
        yield 'trusted must list roles, processes or services, such as ("redis",)'
    if system.workload and not isinstance(system.workload, (str, type, *WORKLOAD_BASES)):
        yield "workload must be the name of a workload, a Workload or a Specification"
    if system.image and not images_of(system):
        yield 'image must be a name such as "my-store.tar", an Image, or a dict from roles to these'
    services = services_of(system)
    if system.services and (not services or len(services) < len(system.services)):
        yield "services must be a list of Service objects"


def _invalid_images(system: System) -> Iterator[str]:
    yield from invalid_services(services_of(system), roles_of(system), images_of(system))
    known_roles = [*(roles_of(system) or [""]), *map(role_of, services_of(system))]
    for role, image in images_of(system).items():
        if role not in known_roles:
            yield f"image names the role {role!r}, but the roles are: {', '.join(roles_of(system)) or 'none'}"
        try:
            msgspec.convert(msgspec.structs.asdict(image), Image)
        except msgspec.ValidationError as error:
            yield f"image: {error}"


def misspelt_hooks(system: System) -> Iterator[str]:
    """Yield a warning for each unused member whose name resembles, or is a synonym of, a member of ``System``."""
    class_ = type(system)
    own = own_members(class_)
    known = [name for name in dir(base_class_of(system)) if not name.startswith("_")]
    if not system.learned:
        known = [name for name in known if name == "learned" or name not in LOG_MEMBERS]
    for name in sorted(own.keys() - referenced_names(class_) - set(known)):
        near = [hook for hook, synonyms in SYNONYMS.items() if name in synonyms]
        near += difflib.get_close_matches(name.lower(), known, n=1, cutoff=SIMILARITY_TO_WARN)
        if near and near[0] not in own and not name.startswith("_"):
            yield f"{class_.__name__}.{name} is never used; did you mean {near[0]}?"
