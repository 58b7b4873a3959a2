"""Faults: what can be done to a cluster, as data.

A fault is a record: kind, target, a time *or* a trigger, a length, parameters. The same record drives every backend.
Each kind is a file in this folder, with its inject and heal steps (``steps.py``), and a word in ``_MODULES``.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Set
from importlib import import_module
from typing import Any

from nemesis.backend_interface import NotSupported, Parameter
from nemesis.faults.disks import DISK_ERRORS, LAST_ERROR, DiskCondition, DiskSteps
from nemesis.faults.fault import Device, Fault, ParameterSpec
from nemesis.faults.kind import Kind, Words
from nemesis.faults.messages import ALL_CLIENTS
from nemesis.faults.steps import Steps
from nemesis.faults.traits import Trait
from nemesis.targets.child_processes import is_child

__all__ = ["ALL_CLIENTS", "KINDS", "TARGETS", "Device", "Fault", "Kind", "Parameter", "ParameterSpec", "Trait"]

_MODULES = (
    "kill", "pause", "stutter", "hog", "power", "partition", "delay", "drop", "duplicate", "reorder", "throttle",
    "corrupt", "wipe", "disk_full", "sync_error", "slow_sync", "io_error", "clock_jump", "clock_drift", "members",
    "rot", "clients", "processes", "interference", "interleave", "client_reset", "verify", "custom",
)  # fmt: skip


def _kinds_in(module_name: str) -> list[Kind]:
    module = import_module(f"{__name__}.{module_name}")
    return [value for value in vars(module).values() if isinstance(value, Kind)]


KINDS: dict[str, Kind] = {kind.name: kind for module in _MODULES for kind in _kinds_in(module)}
"""All kinds, in the order of their definition. Generated plans depend on this order."""


class KindsWhere(Set[str]):
    """The names of the kinds that meet a condition. It is a view of ``KINDS``, so it includes kinds added later."""

    def __init__(self, condition: Callable[[Kind], bool]) -> None:
        self._condition = condition

    def __contains__(self, name: object) -> bool:
        return isinstance(name, str) and name in KINDS and self._condition(KINDS[name])

    def __iter__(self) -> Iterator[str]:
        return (name for name, kind in KINDS.items() if self._condition(kind))

    def __len__(self) -> int:
        return sum(1 for _ in self)

    @classmethod
    def _from_iterable(cls, names: Iterable[Any]) -> frozenset[Any]:
        """The result of a set operator is an ordinary set, and no view."""
        return frozenset(names)


def kinds_with(traits: Trait, *, without: Trait = Trait.NONE) -> KindsWhere:
    """The kinds that have at least one of ``traits``, and none of ``without``."""
    return KindsWhere(lambda kind: kind.has(traits) and not kind.has(without))


def has_trait(kind: str, traits: Trait) -> bool:
    """Whether the kind has at least one of these traits. False for other names, such as the notes of a fault log."""
    return kind in KINDS and KINDS[kind].has(traits)


def only_delays(kind: str) -> bool:
    """Whether it is a link fault under which each message still arrives, and only once."""
    on_messages = KINDS[kind].on_messages if kind in KINDS else None
    return on_messages is not None and on_messages.only_delays


def words_for(kind: str) -> Words:
    return KINDS[kind].words if kind in KINDS else Words()


KINDS_ON_PROCESS = KindsWhere(lambda kind: kind.on_process is not None)
KINDS_ON_AGENT = KindsWhere(
    lambda kind: kind.on_child is not None or kind.name in ("custom", "partition", "delay", "reorder")
)
"""Those that can hit one of the agents that a single program starts."""
KINDS_ON_CHILD = KindsWhere(lambda kind: kind.on_child is not None)

TARGETS: dict[str, str] = {
    "one": "one random node",
    "minority": "a random minority of the voters",
    "majority": "a random majority of the voters",
    "all": "all nodes",
    "leader": "the leader at the start of the fault (if none is known, a random node, and the run says so)",
    "leaders": "all leaders, in a system that has several",
    "follower": "one random voter other than the leader",
    "others": "all nodes except the leader (with a trigger: except the node that fired it)",
    "others:NAME": "the same, without these nodes: others:n2,n3",
    "it": "the node that fired the trigger",
    "role:proposer": "one random node with that role (also acceptor, learner, replica, or one of a system's `roles`)",
    "agent:NAME": "that node, or several: agent:r0,r2",
    "step:proposer": "in an episode: the agents that its trigger's step concerns, such as step:proposer,voter",
}

TARGET_CLASSES = (
    "one", "minority", "majority", "all", "leader", "leaders", "follower", "others", "it", "role", "agent", "step",
    "cluster",
)  # fmt: skip
"""Results of ``target_class``: the targets without names, and ``cluster`` for partitions of the whole cluster."""


def steps_as[Family: Steps](kind: str, family: type[Family]) -> Family:
    """The steps of ``kind``, which must be an instance of the ``Steps`` subclass ``family``.

    Raises NotSupported otherwise.
    """
    steps = KINDS[kind].steps if kind in KINDS else None
    if not isinstance(steps, family):
        raise NotSupported(f"this backend cannot inject the fault {kind!r}")
    return steps


def beyond_disks(operations: Collection[str]) -> dict[str, str]:
    """Kind -> reason, for the disk faults that a backend with only these disk operations cannot inject."""
    return {
        kind.name: f"this backend's disks have no operation {kind.steps.operation!r}"
        for kind in KINDS.values()
        if isinstance(kind.steps, DiskSteps) and kind.steps.operation not in operations
    }


def fault_counts(counts: Mapping[str, int], kinds: Iterable[str] = KINDS) -> dict[str, int]:
    """Those of a disk's counters that count the calls which these kinds have affected."""
    all_steps = (KINDS[kind].steps for kind in kinds)
    counters = (steps.counter for steps in all_steps if isinstance(steps, DiskCondition))
    return {name: counts[name] for name in counters if name in counts}


def injected_errors(counts: Mapping[str, int]) -> int:
    """The number of calls that faults have made fail, given a disk's counters."""
    return sum(fault_counts(counts, kinds_with(Trait.FAILS_DISK_CALLS)).values())


def errors_at_exit(counts: Mapping[str, int], errors_at_start: int) -> dict[str, int]:
    """The evidence of an exit about the injected errors that the process may have got."""
    errors = injected_errors(counts) - errors_at_start
    return {DISK_ERRORS: errors, LAST_ERROR: counts[LAST_ERROR]} if errors else {DISK_ERRORS: 0}


def fault_params(fault: Fault) -> dict[str, Parameter]:
    """All parameters of the fault; omitted ones have their defaults."""
    return {name: spec.default for name, spec in KINDS[fault.kind].params.items()} | fault.params


def aftermath_ns(fault: Fault) -> int:
    """How long after the fault's end a message or a sync that it has delayed may still be waiting."""
    params = fault_params(fault)
    return sum(int(params.get(name, 0)) for name in ("delay_ns", "jitter_ns", "queue_ns", "spread_ns"))


def steps_of(fault: Fault) -> Steps:
    kind = KINDS[fault.kind]
    if is_child(fault.process):
        return kind.on_child or Steps()
    return (kind.on_process or Steps()) if fault.process else kind.steps


def target_class(fault: Fault) -> str:
    """The kind of target, for counting: one of TARGET_CLASSES."""
    return "cluster" if ignores_target(fault) else fault.target.partition(":")[0]


def ignores_target(fault: Fault) -> bool:
    """Whether the fault affects the whole cluster regardless of its target, as most partition shapes do."""
    on_messages = KINDS[fault.kind].on_messages
    return on_messages is not None and on_messages.whole_cluster(fault_params(fault))
