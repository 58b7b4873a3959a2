"""Chooses the scheduler of a run, and tells the default strategy what the backend and the system offer."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from functools import partial
from itertools import chain
from operator import attrgetter
from pathlib import Path
from typing import cast

import msgspec
from msgspec.structs import replace

from harness.backends.contract import Backend, BlackBoxBackend
from harness.errors import UserError
from harness.record.search_files import SITES, write_json
from harness.system_kind import kind_for
from harness.systems.launching.node_command import commands_of, environment_of, process_names
from harness.systems.launching.trusted import trust_in
from harness.systems.loading.declared import quorums_of
from harness.systems.loading.from_plan import system_of, system_used
from harness.systems.loading.hooks import client_nodes, has_hook, images_of, trusted_names, undoing_actions
from harness.systems.system import Cluster, Node, System, defines_leader, replaces_nodes
from harness.workloads.catalogue import specified_workload
from nemesis.faults import KINDS, KINDS_ON_CHILD, Fault, KindsWhere, Trait, kinds_with
from nemesis.faults.custom import CUSTOM, NOT_GENERATED
from nemesis.faults.messages import WITHIN
from nemesis.faults.processes import ProcessHost
from nemesis.faults.verify import VERIFY
from nemesis.plan import SECOND, Plan
from nemesis.scheduling.agent_faults import may_mean_agents
from nemesis.scheduling.chained_scheduler import ChainedScheduler
from nemesis.scheduling.retrying_scheduler import RetryingScheduler
from nemesis.scheduling.scheduler import Record
from nemesis.search_memory.kinds import ONLY_ON_REQUEST
from nemesis.search_memory.memory import Memory
from nemesis.suggest import did_you_mean
from nemesis.targets.child_processes import CHILD, ChildHost, is_child
from nemesis.tolerance.excluded_faults import ruled_out
from nemesis.tolerance.storage_promises import reordering_modes
from nemesis.triggers import ROLES, event_of, parse_trigger
from nemesis.triggers.file_phases import split_anchor
from nemesis.triggers.request_steps import is_request
from nemesis.triggers.sites import BEFORE, CODE, operation_of
lazy from harness.programs.servers.storm.offer import Offer
lazy from harness.programs.servers.storm.scheduler import StormScheduler

_USE_VIRTUAL_TIME = "add --backend virtual, or use torture simulate --system"
WITHIN_NEEDS_VIRTUAL_TIME = (
    f"only virtual time can disturb the messages between the processes of one node; {_USE_VIRTUAL_TIME}"
)
_KNOWN_SITES: ContextVar[Callable[[], Memory | None]] = ContextVar("known_sites", default=lambda: None)


@contextmanager
def known_sites(memory: Memory | None, *, learns: bool = True) -> Iterator[None]:
    """Within this block, the default strategy starts from these known fault injection sites.

    With ``learns``, it also adds those that it finds. Otherwise a run that is discarded leaves no trace in the next.
    """
    token = _KNOWN_SITES.set(lambda: memory if learns or memory is None else _copy(memory))
    try:
        yield
    finally:
        _KNOWN_SITES.reset(token)


def _copy(memory: Memory) -> Memory:
    """A deep copy, made ten times as fast as by ``deepcopy``."""
    return msgspec.msgpack.decode(msgspec.msgpack.encode(memory), type=Memory)


def scheduler_for(
    plan: Plan, backend: Backend, record: Record, adaptive: bool, served: Callable[[], bool], directory: Path
) -> ChainedScheduler:
    """``served`` returns whether an operation has succeeded during a fault."""
    if plan.storm is not None:
        keep = partial(write_json, directory / SITES)
        known = _KNOWN_SITES.get()
        return StormScheduler(plan, backend, record, offer_of(plan, backend), served, known(), keep)
    if adaptive:
        return RetryingScheduler(plan, backend, record, served)
    return ChainedScheduler(plan, backend, record)


def check_supported(plan: Plan, unsupported: Mapping[str, str]) -> None:
    """Raise UserError if the backend cannot see one of the plan's triggers.

    Also raise it if the backend supports none of the requested fault kinds.
    """
    if "stall" in unsupported:  # the backend cannot stop a thread at a source line
        _must_not_need_virtual_time(plan)
    if plan.storm is None:
        return
    impossible = impossible_kinds(system_of(plan), plan.cluster.nodes, unsupported, plan.storm.kinds)
    if plan.storm.kinds and all(kind in impossible for kind in plan.storm.kinds):
        raise UserError("; ".join(f"--faults {kind}: {impossible[kind]}" for kind in plan.storm.kinds))


def _must_not_need_virtual_time(plan: Plan) -> None:
    for index, fault in enumerate(plan.faults):
        if fault.while_forming:
            raise UserError(f"faults[{index}]: while_forming needs virtual time; {_USE_VIRTUAL_TIME}")
        if fault.episode:
            raise UserError(f"faults[{index}]: an episode needs virtual time; {_USE_VIRTUAL_TIME}")
        has_agents = kind_for(plan).has_inner_agents(plan.cluster) and not plan.client_links_faulty
        is_between_agents = has_agents and may_mean_agents(fault) and KINDS[fault.kind].device == "link"
        if fault.params.get("way") == WITHIN or is_between_agents:
            raise UserError(f"faults[{index}]: {WITHIN_NEEDS_VIRTUAL_TIME}")
        for event in (event_of(fault.trigger), event_of(fault.until)):
            is_written_step = bool(split_anchor(event)[1]) and not fault.scenario
            is_call = event.startswith(BEFORE) or operation_of(event) == "allocate" or is_request(event)
            if event.startswith(CODE) or is_call or is_written_step:
                raise UserError(f"faults[{index}]: only virtual time can wait for {event}; {_USE_VIRTUAL_TIME}")


def distinct_faults(plan: Plan, *fields: str) -> list[tuple[int, Fault]]:
    """Of the faults that agree in these fields, the first with its index. A generated plan has hundreds that do."""
    firsts: dict[object, tuple[int, Fault]] = {}
    for key, numbered in zip(map(attrgetter(*fields), plan.faults), enumerate(plan.faults), strict=True):
        firsts.setdefault(key, numbered)
    return list(firsts.values())


def check_targets(plan: Plan, system: System, cluster: Cluster) -> None:
    """Raises UserError if a fault names a process or a role that the system does not have."""
    roles = list(dict.fromkeys(node.role for node in cluster.nodes if node.role))
    for index, fault in distinct_faults(plan, "target", "trigger", "until", "process"):
        role = fault.target.removeprefix("role:")
        if fault.target.startswith("role:") and role not in (roles or ROLES):
            raise UserError(f"faults[{index}].target: {_unknown('role', role, roles)}")
        for field, text in (("trigger", fault.trigger), ("until", fault.until)):
            if is_request(event_of(text)) and not trusted_names(system):
                advice = 'add a line such as trusted = ("redis",) to the system'
                raise UserError(f"faults[{index}].{field}: requests are followed only with a trusted service; {advice}")
            named = parse_trigger(text).system_role if text else ""
            if named and named not in roles:
                raise UserError(f"faults[{index}].{field}: {_unknown('role', named, roles)}")
        if fault.process and not is_child(fault.process):
            names = list(dict.fromkeys(chain.from_iterable(process_names(system, cluster).values())))
            if fault.process not in names:
                forked = f"for a process that the program forks, write {CHILD}{fault.process}"
                raise UserError(f"faults[{index}].process: {_unknown('process', fault.process, names)}; {forked}")


def _unknown(what: str, name: str, known: list[str]) -> str:
    return f"the system has no {what} {name!r}{did_you_mean(name, known)}; it has {', '.join(known) or 'none'}"


def unavailable_kinds(plan: Plan, system: System, unsupported: Mapping[str, str]) -> dict[str, str]:
    """Return the fault kinds that this run would use but the backend lacks, each with the reason."""
    wanted = {fault.kind for fault in plan.faults} | ({"power"} if plan.final_power_cut else set())
    if plan.storm is not None:
        usual = {name for name, kind in KINDS.items() if kind.device not in ("members", "memory")} - ONLY_ON_REQUEST
        usual -= {*excluded_kinds(system), *impossible_kinds(system, plan.cluster.nodes, unsupported={})}
        wanted |= set(plan.storm.kinds) or usual
    return {kind: why for kind, why in unsupported.items() if kind in wanted}


def excluded_kinds(system: System) -> tuple[str, ...]:
    """Return the fault kinds that the system excludes, and those that have the same effects."""
    loses_nothing = ("drop", "duplicate") if system.learned and not system.lossy_links else ()
    return (*ruled_out((*system.excluded_faults, *loses_nothing)), *system._unclaimed_faults)


def impossible_kinds(
    system: System, nodes: int, unsupported: Mapping[str, str], requested: tuple[str, ...] = ()
) -> dict[str, str]:
    """Fault kind -> why it cannot be used on this system. ``unsupported``: the backend's reasons.

    On a single node, a ``requested`` link fault acts between the node's processes.
    """
    why = {VERIFY: "it is a step of a plan, not a fault", CUSTOM: NOT_GENERATED}
    if nodes == 1:
        links = (kind.name for kind in KINDS.values() if kind.device == "link")
        why |= dict.fromkeys(links, "a single node has no links to others; use --nodes")
        for kind in {kind for kind in requested if "way" in KINDS[kind].params}:
            if "stall" in unsupported:
                why[kind] += ", or torture simulate --system for the messages between its processes"
            else:
                del why[kind]
    if not system.actions:
        why["action"] = "the system declares no `actions`"
    if "drop" in unsupported:
        why |= dict.fromkeys(
            kinds_with(Trait.CUTS_OFF_CLIENTS | Trait.RESETS_CLIENTS, without=Trait.RESETS_PEERS), unsupported["drop"]
        )
    return why | dict(unsupported)


def offer_of(plan: Plan, backend: Backend) -> Offer:
    """What the default strategy, ``storm``, can use on this system and backend."""
    system = system_of(plan)
    unsupported = backend.unsupported_kinds()
    requested = plan.storm.kinds if plan.storm else ()
    impossible = impossible_kinds(system, len(backend.agents()), unsupported, requested)
    if not isinstance(backend, ProcessHost):
        impossible |= dict.fromkeys(KindsWhere(lambda kind: kind.device == "lifecycle"), "")
    cluster = cast(BlackBoxBackend, backend).cluster
    named = process_names(system, cluster) if isinstance(backend, ProcessHost) else {}
    is_specified = specified_workload(system_used(plan).workload) is not None
    return Offer(
        processes=tuple((node, name) for node, names in named.items() if len(names) > 1 for name in names),
        kinds=tuple(kind for kind in KINDS if kind not in impossible),
        moments=getattr(backend, "moments", ()),
        log_events=tuple(system.log_events),
        actions=system.actions,
        names_leader=defines_leader(system),
        failover_ns=int(system.failover_s * SECOND),
        excluded=excluded_kinds(system),
        processors=plan.virtual.processors,
        undoes=undoing_actions(system),
        reordering_modes=reordering_modes(system.storage_promises),
        corruptions=tuple(sorted(system.corruptions)),
        outage_limit_ns=max(plan.settle_ns, int(system.failover_s * SECOND)),
        quorums=tuple((len(nodes), size) for nodes, size in quorums_of(system, cluster)),
        promises_quorum=bool(system.quorum_sizes),
        replaces_nodes=replaces_nodes(system) and system.test_first_boot,
        forming_kinds=_forming_kinds(system, cluster) if "stall" not in unsupported else (),
        prepares_nodes=has_hook(system, "prepare"),
        max_value_bytes=0 if is_specified else system.max_value_bytes,  # a specification chooses its own values
        child_kinds=_child_kinds(system) if isinstance(backend, ChildHost) else (),
        is_specified=is_specified,
        has_services=any(node.service for node in cluster.nodes),
        roles={node.name: node.role for node in cluster.nodes},
        trust=trust_in(system, cluster),
        client_nodes=tuple(node.name for node in client_nodes(system, cluster)),
        longest_timeout_ns=max(plan.settle_ns, int(system.quiet_s * SECOND)),
    )


def _forming_kinds(system: System, cluster: Cluster) -> tuple[str, ...]:
    """The kinds of fault that may strike while the cluster first forms.

    Crashes are left out if a node's first start is special, as with a flag that founds the cluster.
    """
    if not system.test_first_boot or images_of(system):  # services start in an order of their own
        return ()
    if system.learned and system.needs_peers_to_start:
        return ()
    if trusted_names(system):  # an application need not start without its database
        return ()

    def launch(node: Node) -> object:
        return commands_of(system, node, cluster), environment_of(system, node, cluster)

    if all(launch(node) == launch(replace(node, incarnation=2)) for node in cluster.nodes):
        return (*kinds_with(Trait.CRASHES), *kinds_with(Trait.ISOLATES))
    return tuple(kinds_with(Trait.ISOLATES))


def _child_kinds(system: System) -> tuple[str, ...]:
    """Raises UserError."""
    if system.child_faults is None:
        return tuple(kind for kind in KINDS_ON_CHILD if kind not in excluded_kinds(system))
    if not set(system.child_faults) <= set(KINDS_ON_CHILD):
        allowed = tuple(KINDS_ON_CHILD)
        raise UserError(f"child_faults must be a tuple with some of {allowed}, not {system.child_faults!r}")
    return tuple(system.child_faults)
