"""Finds the mistakes in a system file with a printed log, so that a run is refused before it starts."""

import difflib
import re
from collections.abc import Iterator

from harness.programs.consensus.system import (
    ACKNOWLEDGED,
    CATCH_UP,
    GAPS,
    PATTERNS,
    PROGRESS,
    SUBMIT_HOOKS,
    VALIDITY,
    Consensus,
    defines,
    load_hook,
)
from harness.system_kind import CLIENT_HOOKS, has_client
from harness.systems.loading.declared import ALL_NODES
from harness.systems.loading.hooks import (
    client_roles,
    default_nodes,
    other_sizes,
    own_members,
    referenced_names,
    roles_of,
)
from harness.systems.own_code.introspection import signature
from harness.systems.printed_log import LOG_MEMBERS
from harness.systems.system import System
from nemesis.faults import KINDS
from nemesis.suggest import did_you_mean

_EXAMPLES = {
    "learned": r"decided (?P<instance>\d+) (?P<value>.*)",
    "promised": r"promised (?P<instance>\d+) (?P<ballot>\S+)",
    "accepted": r"accepted (?P<instance>\d+) (?P<ballot>\S+) (?P<value>.*)",
    "submitted": r"submitting (?P<value>.*)",
    "received": r"received (?P<value>.*)",
}
_PARAMETERS = {
    "submit": ("value", "node", "cluster"),
    "submit_command": ("node", "cluster"),
    "submit_line": ("value", "node", "cluster"),
}
NEED_CLIENTS = (
    *("workload", "workload_settings", "consistency", "complete_watches", "quiet_s", "final_reads_once"),
    *("max_value_bytes", "leader", "replace", "services", "read_only_after", "corruptions"),
)
"""They concern a workload, or faults that only come with one."""
EXCLUDE_CLIENTS = {
    "single_decree": "a client sends many values",
    "submitted": "the harness knows what its clients send",
}
_SYNONYMS = {"decided": "learned", "chosen": "learned", "voted": "accepted", "propose": "submit"}
_ALL_RESTART = "; if all nodes restart, write restarts = True"
_SIMILARITY = 0.75


def consensus_mistakes(system: System) -> Iterator[str]:
    """Each message begins with the name of a member. Later ones rely on there being no earlier one."""
    yield from _without_effect(system)
    yield from _unknown_members(system)
    yield from _types(system)
    yield from _patterns(system)
    yield from _names(system)
    yield from _max_down(system)
    yield from _cluster_sizes(system)
    yield from _load(system)


def _without_effect(system: System) -> Iterator[str]:
    own = own_members(type(system))
    if system.trusted:
        yield "trusted is for an application, which has no log of its own; use `agreement` instead of `learned`"
    if not has_client(system):
        for name in (name for name in NEED_CLIENTS if name in own):
            yield f"{name} has no effect without a client; remove it, or define connect(self, node, cluster)"
        return
    for name, why in EXCLUDE_CLIENTS.items():
        if getattr(system, name):
            yield f"{name} has no effect with a client, because {why}; remove it, or define submit() instead"


def _unknown_members(system: System) -> Iterator[str]:
    own = own_members(type(system))
    known = list(LOG_MEMBERS)
    for name in sorted(own.keys() - referenced_names(type(system))):
        if name.startswith("_") or hasattr(System, name) or name in system.actions:
            continue
        for meant in difflib.get_close_matches(_SYNONYMS.get(name, name.lower()), known, 1, _SIMILARITY):
            if meant not in own:
                yield f"{name} is not a known attribute or method; did you mean {meant}?"


def _types(system: System) -> Iterator[str]:
    """Where a ``Consensus`` is stricter than ``harness/systems/validation/member_types.py``."""
    for name in ("learner_roles", "restarts", "waived", "log_files", "excluded_faults"):
        value = getattr(system, name)
        is_list = isinstance(value, tuple | list | set) and all(isinstance(item, str) for item in value)
        if not is_list and not (name == "restarts" and isinstance(value, bool)):
            example = f"; write ({value!r},)" if isinstance(value, str) else ""
            if name == "restarts" and not roles_of(system):
                example = _ALL_RESTART
            yield f"{name} must be a tuple of strings, not {value!r}{example}"
    for name in ("single_decree", "skips_instances", "lossy_links", "needs_peers_to_start", "shared_localhost"):
        if not isinstance(getattr(system, name), bool):
            yield f"{name} must be True or False, not {getattr(system, name)!r}"
    if type(system.start_delay_s) not in (int, float) or not 0 <= system.start_delay_s <= system.start_timeout_s:
        yield f"start_delay_s must be a number of seconds up to start_timeout_s, not {system.start_delay_s!r}"
    for name in ("acceptors", "vote_quorum"):
        value = getattr(system, name)
        if type(value) is not int or value < 0:
            yield f"{name} must be a number of acceptors, such as 3, not {value!r}"


def _patterns(system: System) -> Iterator[str]:
    for name in (*PATTERNS, "items", "no_op"):
        pattern = getattr(system, name)
        try:
            groups = set(re.compile(pattern).groupindex)
        except re.error as error:
            yield f"{name} is not a regular expression: {error}"
            continue
        if pattern and name in PATTERNS:
            yield from _groups(system, name, groups)
    if not system.learned:
        yield f'learned must say what a learner prints, as in learned = r"{_EXAMPLES["learned"]}"'
    if system.promised and not system.accepted:
        yield f'promised needs the votes too, as in accepted = r"{_EXAMPLES["accepted"]}"'


def _groups(system: System, name: str, groups: set[str]) -> Iterator[str]:
    required = set(re.compile(_EXAMPLES[name]).groupindex)
    allowed = sorted({*required, "agent"})
    if name != "accepted" or system.single_decree:
        required.discard("instance")
    for group in sorted(groups):
        if group.rstrip("0123456789") not in allowed:
            yield f"{name} has the unknown group {group!r}{did_you_mean(group, allowed)}; use {', '.join(allowed)}"
    for group in sorted(required - {group.rstrip("0123456789") for group in groups}):
        advice = ", unless you set single_decree = True" if group == "instance" else ""
        yield f'{name} needs a group (?P<{group}>...), as in r"{_EXAMPLES[name]}"{advice}'


def _names(system: System) -> Iterator[str]:
    roles = list(roles_of(system))
    for role in roles:
        if not re.fullmatch(r"[A-Za-z][A-Za-z0-9_-]{0,30}", str(role)):
            yield f"roles: {role!r} cannot name a node; use letters, digits, '_' and '-'"
    choices = {
        "learner_roles": roles,
        "restarts": roles,
        "waived": [
            CATCH_UP,
            PROGRESS,
            GAPS,
            *([ACKNOWLEDGED, VALIDITY] if has_client(system) else []),
        ],
        "excluded_faults": list(KINDS),
    }
    for attribute, known in choices.items():
        names = getattr(system, attribute)
        for name in () if isinstance(names, bool) else names:
            if name not in known:
                allowed = f"it can name {', '.join(known)}" if known else "the class has no roles"
                if attribute == "restarts" and not known:
                    allowed += _ALL_RESTART
                yield f"{attribute} names {name!r}{did_you_mean(name, known)}, but {allowed}"
    if len(roles) > 1 and "all" in system.quorum_sizes:
        yield f'quorum_sizes must name roles, as in {{"{roles[0]}": 2}}'


def _max_down(system: System) -> Iterator[str]:
    roles = list(roles_of(system))
    declared: object = system.max_down
    limits = declared.values() if isinstance(declared, dict) else [declared]
    if declared is not None and not all(type(limit) is int and limit >= 0 for limit in limits):
        yield f'max_down must be a number of nodes, such as 1, or one for each role, as in {{"acceptor": 1}}, not {declared!r}'
    for role in declared if isinstance(declared, dict) else ():
        if role not in roles:
            allowed = f"it can name {', '.join(roles)}" if roles else "the class has no roles; write a plain number"
            yield f"max_down names {role!r}{did_you_mean(str(role), roles)}, but {allowed}"


def _cluster_sizes(system: System) -> Iterator[str]:
    """The sizes count all nodes, and change the first role. A declared number would hold for only one of them."""
    sizes = other_sizes(system)
    if not sizes:
        return
    first_role, *other_roles = roles_of(system) or [ALL_NODES]
    others = sum(roles_of(system)[role] for role in other_roles)
    usual = default_nodes(system)
    if usual == 1:
        yield "cluster_sizes would start several copies of your one program; choose its size with `settings` instead"
    if other_roles and min(sizes) <= others:
        yield (
            f"cluster_sizes counts the nodes of all roles, and resizes the role {first_role!r}; "
            f"for two more of those, write cluster_sizes = ({usual}, {usual + 2})"
        )
    if min(sizes) == 1:
        yield "cluster_sizes cannot list 1, because a single learner has nobody to agree with"
    numbers = {
        "acceptors": system.acceptors,
        "vote_quorum": system.vote_quorum,
        "quorum_sizes": system.quorum_sizes.get(first_role) or system.quorum_sizes.get(ALL_NODES),
    }
    for name in (name for name, number in numbers.items() if number):
        yield f"{name} holds for only one of the cluster_sizes; leave it out for majorities, or write a class for each size"


def _load(system: System) -> Iterator[str]:
    clients = [name for name in CLIENT_HOOKS if defines(system, name)]
    hooks = [name for name in SUBMIT_HOOKS if defines(system, name)] + clients[:1]
    if len(hooks) > 1:
        yield f"{hooks[0]} and {hooks[1]} both submit values; keep one of them"
    hook = load_hook(system)
    if hook in _PARAMETERS:
        try:
            signature(getattr(system, hook)).bind(*_PARAMETERS[hook])
        except TypeError:
            yield f"{hook} must be a method {hook}(self, {', '.join(_PARAMETERS[hook])})"
    has_size = bool(roles_of(system)) or "nodes" in own_members(type(system))
    if not hook and not has_size:  # three copies of one main() would each decide their own values
        yield "nodes must say how many programs to start; write nodes = 1 if one main() starts all agents"
    if hook and isinstance(system, Consensus) and len(roles_of(system)) > 1 and not client_roles(system):
        yield f'{hook} needs to know which roles take values; add a line such as client_roles = ("proposer",)'
