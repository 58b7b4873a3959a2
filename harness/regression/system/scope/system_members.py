"""What each member of ``System`` means for the scope of its test.

A test fails until a new member has an aspect here, or a reason why it cannot narrow the test.
"""

import math
from collections.abc import Iterator, Mapping
from typing import Any

from harness.checkers.consistency_levels import EVENTUAL, ISOLATION, LEVELS, LINEARIZABLE, SEQUENTIAL, SESSION
from harness.regression.system.scope import aspects, patterns
from harness.regression.system.scope.aspects import Aspect, Evidence, Loss, names_in
from harness.regression.system.scope.fingerprint import detailed_fingerprint, fingerprint
from harness.regression.system.scope.roles import per_role
from harness.system_kind import CLIENT_HOOKS, base_class_of
from harness.systems.loading import hooks
from harness.systems.loading.declared import checker_name, quorums_of
from harness.systems.own_code.own_files import is_own_file
from harness.systems.settings import Between, OneOf
from harness.systems.system import Cluster, System, defines_digest, defines_leader, offers, replaces_nodes
from harness.workloads.catalogue import find_workload
from harness.workloads.specified.loading import is_state_machine
from nemesis.faults import KINDS, KINDS_ON_CHILD
from nemesis.recovery.removed_nodes import removing_actions
from nemesis.targets import majority_size
from nemesis.tolerance.excluded_faults import ruled_out
from nemesis.tolerance.storage_promises import ORDERED_APPENDS, ORDERED_WRITES

NOT_COMPARED = {
    "It only describes the system or its installation.": (
        *("name", "about", "missing", "packages", "version_command", "minimum_versions"),
    ),
    "It is a part of the program, which the runs judge.": (
        *("command", "processes", "prepare", "setup", "after_restart", "environment", "files", "ready"),
        *("image", "services", "start_date", "terminal", "refuses_root", "shared_localhost"),
    ),
    "A run that exceeds it does not pass.": ("memory_mb", "disk_mb", "processor_s", "workload_settings"),
    "It has no effect in virtual time.": ("isolated", "shared_directories"),
    "It only orders the actions.": ("undoes",),
    "The harness provides it.": ("chosen", "setting", "workload_setting"),
}
"""Reason -> members."""
NO_LONGER_INJECTED = "the fault `{}` is no longer injected"
FEWER_SPARE = "progress is required with {new} {nodes} down, instead of {old}"


def _faults(system: System, _: Cluster) -> list[str]:
    """A kind that another excluded kind rules out is not named again."""
    return names_in(system.excluded_faults)


def _fewer_faults(old: list[str], new: list[str], _: object) -> Iterator[Loss]:
    for kind in new:
        if kind in KINDS and kind not in ruled_out(old):
            yield Loss(NO_LONGER_INJECTED.format(kind), kind)


def _child_faults(system: System, _: Cluster) -> list[str]:
    if system.child_faults is not None:
        return names_in(system.child_faults)
    return sorted(set(KINDS_ON_CHILD).difference(ruled_out(names_in(system.excluded_faults))))


def _removing_actions(system: System, _: Cluster) -> list[str]:
    return sorted(removing_actions(system.removes_node, hooks.undoing_actions(system)))


def _sizes(system: System, _: Cluster) -> list[int]:
    return sorted({hooks.default_nodes(system), *hooks.other_sizes(system)})


def _fewer_sizes(old: list[int], new: list[int], _: object) -> Iterator[Loss]:
    has_only_grown = len(old) == 1 and max(new) > old[0]
    for size in old:
        if size not in new and not has_only_grown:
            yield Loss(f"a cluster of {size} is no longer tested", str(size))


def _role_size(system: System, cluster: Cluster, role: str) -> int:
    """``_sizes`` covers a single role."""
    return len(cluster.with_role(role)) if len(hooks.roles_of(system)) > 1 else 0


def _takers(system: System, cluster: Cluster, role: str) -> int:
    return any(node.role == role for node in hooks.client_nodes(system, cluster))


def _spare(system: System, cluster: Cluster, role: str) -> int:
    names = [node.name for node in cluster.nodes]
    member = cluster.with_role(role)[0].name
    quorums = quorums_of(system, cluster) or [(names, majority_size(len(names)))]
    return min((len(nodes) - size for nodes, size in quorums if member in nodes), default=len(cluster.with_role(role)))


def _storage_promises(system: System, _: Cluster) -> list[str]:
    promises = set(system.storage_promises)
    return sorted(promises | {ORDERED_APPENDS} if ORDERED_WRITES in promises else promises)


def _level(system: System, _: Cluster) -> str:
    """The harness ignores an unknown level."""
    declared = str(system.consistency)
    return declared if declared in ISOLATION[1:] else LEVELS.get(declared, LINEARIZABLE)


def _weaker_level(old: str, new: str, _: object) -> Iterator[Loss]:
    if new in ISOLATION:
        is_implied = old in ISOLATION[ISOLATION.index(new) :]
    else:
        is_implied = new == LINEARIZABLE or old == EVENTUAL or (new, old) == (SEQUENTIAL, SESSION)
    if not is_implied:
        yield Loss(f"`consistency` went from {old} to {new}")


def _varying_settings(system: System, _: Cluster) -> dict[str, Any]:
    """Name -> its values, or its range. A setting that does not vary is a part of the program."""
    varying: dict[str, Any] = {}
    for name, values in system.settings.items():
        if isinstance(values, Between):
            varying[name] = {"lowest": values.lowest, "highest": values.highest}
        elif isinstance(values, OneOf):
            varying[name] = sorted(values)
    return varying


def _fewer_settings(old: Mapping[str, Any], new: Mapping[str, Any], _: object) -> Iterator[Loss]:
    for name, values in old.items():
        is_renamed = name not in new and any(values == new[other] for other in new.keys() - old.keys())
        if not is_renamed and not _includes(new.get(name, []), values):
            yield Loss(f"the setting `{name}` varies less", name)


def _includes(new: Any, old: Any) -> bool:
    if isinstance(new, list):
        return isinstance(old, list) and set(old) <= set(new)
    values = old if isinstance(old, list) else map(str, old.values())
    return all(value.isdecimal() and new["lowest"] <= int(value) <= new["highest"] for value in values)


def _workload(system: System, _: Cluster) -> dict[str, str]:
    """It may come from ``--workload``. A state machine specifies itself, but it is the program."""
    name = system._planned_load.workload
    file, _at, options = name.partition("@")
    if not is_own_file(file):
        return {"": name}
    if is_state_machine(getattr(system, "machine", None)):
        return {}
    declared = [system.workload] if isinstance(system.workload, type) else hooks.specifications_of(system)
    return {"": detailed_fingerprint([declared or find_workload(file), options])}


def _checkers(system: System, _: Cluster) -> dict[str, str]:
    checkers: dict[str, str] = {}
    for number, checker in enumerate(system.checkers, 1):
        name = checker_name(checker)
        checkers[f"{name} {number}" if name in checkers else name] = detailed_fingerprint(checker)
    return checkers


def _actions(system: System, _: Cluster) -> dict[str, str]:
    return {name: detailed_fingerprint(getattr(system, name, None), system) for name in names_in(system.actions)}


def _digest(system: System, _: Cluster) -> dict[str, str]:
    return {"": detailed_fingerprint(system.digest, system)} if defines_digest(system) else {}


def _fault_hooks(system: System, _: Cluster) -> list[str]:
    defined = {"leader": defines_leader(system), "replace": replaces_nodes(system)}
    return [name for name, is_defined in defined.items() if is_defined]


def load_aspect(members: tuple[str, ...]) -> Aspect:
    """The hooks that send the load can be rewritten freely, as long as they are seen to reach as many nodes."""

    def read(system: System, _: Cluster) -> str:
        own = hooks.own_members(type(system))
        return fingerprint([own.get(name) for name in members], system)

    def compare(_old: str, _new: str, evidence: Evidence | None) -> Iterator[Loss]:
        if evidence and evidence.base and 0 < evidence.head.contacted < evidence.base.contacted:
            yield Loss(
                f"the clients reach {evidence.head.contacted} of the nodes, instead of {evidence.base.contacted}"
            )

    return Aspect("load", members, read, compare)


SHARED = (
    aspects.demands(
        "class", "the system is no longer a `{}`", lambda system, _: [base_class_of(system).__name__], ["__class__"]
    ),
    Aspect("sizes", ("nodes", "cluster_sizes"), _sizes, _fewer_sizes),
    per_role("roles", "there are {new} {nodes}, instead of {old}", _role_size),
    per_role("client_roles", "the {nodes} no longer get requests", _takers),
    aspects.minimum("max_rate"),
    aspects.minimum("max_value_bytes"),
    aspects.limit("start_timeout_s"),
    aspects.limit("operation_timeout_s"),
    aspects.limit("recovery_s"),
    aspects.limit("quiet_s"),
    aspects.limit("failover_s", lambda system: system.failover_s or math.inf),  # 0: it need never fail over
    aspects.switch("test_first_boot", narrower=False, effect="the first start gets no faults"),
    aspects.switch("whole_messages", narrower=True, effect="no message is split"),
    aspects.switch("busy_waits", narrower=True, effect="an endless loop is no finding"),
    aspects.switch("complete_watches", narrower=False, effect="a watch may skip changes"),
    aspects.switch("final_reads_once", narrower=False, effect="the final reads are repeated until they agree"),
    aspects.demands("processors", "no run has {} processors any more"),
    aspects.demands("corruptions", "the damage `{}` is no longer done"),
    aspects.excuses("read_only_after", "writes may now fail for good after `{}`"),
    aspects.excuses("removes_node", "a node need no longer serve after `{}`", _removing_actions),
    aspects.excuses("storage_promises", "the disk now keeps the promise `{}`", _storage_promises),
    Aspect("settings", ["settings"], _varying_settings, _fewer_settings),
    patterns.named_patterns("agreement", patterns.KEY_AND_VALUE),
    patterns.named_patterns("never_decreases", patterns.KEY_AND_VALUE),
    patterns.named_patterns("never_decreases_until_restart", patterns.KEY_AND_VALUE, stricter="never_decreases"),
    patterns.named_patterns("log_events"),
    patterns.one_pattern("bug_line"),
    patterns.text_pattern("expected_errors", "now excuses {}", is_excuse=True),
    patterns.text_pattern("exclude_code", "now keeps the search away from {}", is_excuse=True),
    patterns.text_pattern("include_code", "no longer aims the search at {}", is_excuse=False),
    aspects.code("checkers", "checker", _checkers),
)
"""These hold for every kind of system."""
WITH_CLIENTS = (
    Aspect("consistency", ["consistency"], _level, _weaker_level),
    aspects.excuses("trusted", "`{}` is now trusted", lambda system, _: list(hooks.trusted_names(system))),
    aspects.demands("hooks", "the method `{}` is gone, which some faults need", _fault_hooks, ("leader", "replace")),
    aspects.code("workload", "workload", _workload),
    aspects.code("actions", "action", _actions),
    aspects.code("digest", "method `digest`", _digest),
)
OPERATIONS = aspects.demands(
    "operations", "the clients no longer offer `{}`", lambda system, _: offers(system), CLIENT_HOOKS
)
ASPECTS: tuple[Aspect, ...] = (
    Aspect("faults", ["excluded_faults"], _faults, _fewer_faults),
    aspects.demands("child_faults", "forked processes no longer get the fault `{}`", _child_faults),
    per_role("quorums", FEWER_SPARE, _spare, ["quorum_sizes"]),
    load_aspect(CLIENT_HOOKS),
    OPERATIONS,
    *SHARED,
    *WITH_CLIENTS,
)
