"""What each recorded fault made impossible: which nodes did not run or could not vote, and which links were cut.

A fault that only slows things down, or loses only some messages, leaves a majority; ``slowdowns`` lists those. Times use
the record's clock.
"""

from collections.abc import Iterator, Mapping, Sequence
from itertools import permutations, product
from typing import Any, Literal, NamedTuple

from harness.host.run_cache import latest_for_run
from harness.record.periods import Period
from harness.record.rows import AgentEvent, FaultEvent, joint_evidence, with_final_restart
from harness.system_kind import kind_for
from nemesis.faults import ALL_CLIENTS, KINDS, KindsWhere, Parameter, Trait, fault_params, has_trait, kinds_with
from nemesis.faults.evidence import NOT_LANDED
from nemesis.faults.messages import WHICH_LINKS, WITHIN
from nemesis.faults.partition import CUT_LINKS
from nemesis.plan import Plan, members

CLIENTS = ALL_CLIENTS
"""The clients, as one end of a link."""
_DISK_ERRORS = kinds_with(Trait.FAILS_DISK_CALLS)
_DISK_DAMAGE = kinds_with(Trait.DAMAGES_DATA)
Link = tuple[str, str]


class NodeEvent(NamedTuple):
    node: str
    row: AgentEvent


Effect = Literal[
    # These can take the majority away.
    "down",
    "cannot vote",
    "cut",
    # These faults only slow things down.
    "slow link",
    "slow disk",
    "throttled",
    "hogged",
    # These are no faults. A node is ``stalled`` while it waits for the host's disk or processors.
    "starting",
    "crashed",
    "stalled",
    "stalled long",
]
_SLOW_NODES: dict[Trait, Effect] = {
    Trait.SLOWS_DISK: "slow disk",
    Trait.INTERRUPTS: "throttled",
    Trait.TAKES_PROCESSOR: "hogged",
}
_SLOW_LINKS = KindsWhere(lambda kind: kind.has(Trait.DELAYS_MESSAGES) and WHICH_LINKS.keys() <= kind.params.keys())
_DELAYS = ("delay_ns", "jitter_ns", "queue_ns")
"""The parameters that add up to the longest time for which a fault holds a message or a sync."""


class Obstacle(NamedTuple):
    effect: Effect
    node: str
    receiver: str = ""
    """For a link: it carries the messages from ``node`` to this receiver."""


class _Injected(NamedTuple):
    kind: str
    targets: tuple[str, ...]
    begin_ns: int
    end_ns: int
    params: Mapping[str, Parameter]
    evidence: Mapping[str, Any]


def obstacles(
    plan: Plan, names: Sequence[str], rows: Sequence[FaultEvent], events: Sequence[NodeEvent], end_ns: int
) -> Iterator[tuple[Period, Obstacle]]:
    """``events`` must be in the order of time."""
    faults = _injected(plan, rows, end_ns)
    takedowns: dict[str, list[Period]] = {}
    for fault in faults:
        if KINDS[fault.kind].leaves == "down" and "process" not in fault.evidence:
            for node in fault.targets:
                takedowns.setdefault(node, []).append((fault.begin_ns, fault.end_ns))
    exits = exits_ns(rows, events)
    leaves_node_up = kind_for(plan).leaves_node_up
    for fault in faults:
        for link in _cut_links(fault, plan, names):
            yield (fault.begin_ns, fault.end_ns), Obstacle("cut", *link)
        if leaves_node_up(fault.evidence):
            continue
        for node in fault.targets:
            yield from _on_node(fault, node, takedowns.get(node, []), exits.get(node, []), end_ns)
    yield from _memory_losses(faults, events, end_ns)


def slowdowns(plan: Plan, rows: Sequence[FaultEvent], end_ns: int) -> Iterator[tuple[Period, Obstacle]]:
    """The nodes and links that faults slowed down. A slowdown lasts until all that it has held back is through."""
    names = [name for name, _ in members(plan.cluster)]
    for fault in _injected(plan, rows, end_ns):
        period = (fault.begin_ns, fault.end_ns + sum(int(fault.params.get(name, 0)) for name in _DELAYS))
        for trait, effect in _SLOW_NODES.items():
            if has_trait(fault.kind, trait):
                yield from ((period, Obstacle(effect, node)) for node in fault.targets)
        if fault.kind in _SLOW_LINKS:
            yield from ((period, Obstacle("slow link", *link)) for link in _shaped_links(fault, plan, names))


def _injected(plan: Plan, rows: Sequence[FaultEvent], end_ns: int) -> list[_Injected]:
    return latest_for_run(
        _Injected, (plan.faults, list(rows), end_ns), lambda: list(_find_injected(plan, rows, end_ns))
    )


def _find_injected(plan: Plan, rows: Sequence[FaultEvent], end_ns: int) -> Iterator[_Injected]:
    edges: dict[tuple[int, str], list[FaultEvent]] = {}
    for row in with_final_restart(rows):
        if row.edge != "note" and row.kind in KINDS:
            edges.setdefault((row.fault, row.kind), []).append(row)
    for begin, *later in edges.values():
        if begin.edge != "begin" or any(key in begin.evidence for key in NOT_LANDED):
            continue
        is_in_plan = 0 <= begin.fault < len(plan.faults) and plan.faults[begin.fault].kind == begin.kind
        defaults = {name: spec.default for name, spec in KINDS[begin.kind].params.items()}
        params = fault_params(plan.faults[begin.fault]) if is_in_plan else defaults
        until_ns = later[-1].time_ns if later else end_ns
        yield _Injected(begin.kind, begin.targets, begin.time_ns, until_ns, params, joint_evidence([begin, *later]))


def exits_ns(rows: Sequence[FaultEvent], events: Sequence[NodeEvent]) -> dict[str, list[int]]:
    """When each node, or one of its processes, ended by itself."""
    exits: dict[str, list[int]] = {}
    for note in rows:
        if note.kind == "exit":
            node, _, _process = note.targets[0].partition(".")
            exits.setdefault(node, []).append(note.time_ns)
    for node, row in events:
        if row.kind == "stopped" and isinstance(row.extra, dict) and "error" in row.extra:
            exits.setdefault(node, []).append(row.time_ns)
    return exits


def _on_node(
    fault: _Injected, node: str, takedowns: Sequence[Period], exits: Sequence[int], run_end_ns: int
) -> Iterator[tuple[Period, Obstacle]]:
    down = Obstacle("down", node)
    leaves = KINDS[fault.kind].leaves
    if leaves == "down":
        yield (fault.begin_ns, fault.end_ns), down
    elif leaves == "stopped" and node not in fault.evidence.get("already_down", ()):
        # Taking a node down ends its pause.
        killed_ns = [begin_ns for begin_ns, _ in takedowns if begin_ns >= fault.begin_ns]
        yield (fault.begin_ns, min([fault.end_ns, *killed_ns])), down
    elif fault.kind in _DISK_ERRORS and not _fails_few_calls(fault):
        yield (fault.begin_ns, fault.end_ns), Obstacle("cannot vote", node)

    # Stopping is a correct reaction to a bad disk, and the harness decides when the node restarts.
    if fault.kind in _DISK_ERRORS or fault.kind in _DISK_DAMAGE:
        last_ns = fault.end_ns if fault.kind in _DISK_ERRORS else run_end_ns
        for exit_ns in exits:
            if fault.begin_ns <= exit_ns < last_ns:
                restarts_ns = [end_ns for begin_ns, end_ns in takedowns if begin_ns > exit_ns]
                yield (exit_ns, min([last_ns, *restarts_ns])), down


def _fails_few_calls(fault: _Injected) -> bool:
    return has_trait(fault.kind, Trait.STRIKES_ONCE) or bool(fault.params.get("operations"))


def _memory_losses(
    faults: Sequence[_Injected], events: Sequence[NodeEvent], end_ns: int
) -> Iterator[tuple[Period, Obstacle]]:
    """A node whose disk was damaged may have forgotten its promises, so it must not vote until it is readmitted."""
    damaged = {node for fault in faults if fault.kind in _DISK_DAMAGE for node in fault.targets}
    since_ns: dict[str, int] = {}
    for node, row in events:
        if row.kind == "memory_lost" and node in damaged:
            since_ns.setdefault(node, row.time_ns)
        elif row.kind == "rejoined" and node in since_ns:
            yield (since_ns.pop(node), row.time_ns), Obstacle("cannot vote", node)
    for node, begin_ns in since_ns.items():
        yield (begin_ns, end_ns), Obstacle("cannot vote", node)


def _cut_links(fault: _Injected, plan: Plan, names: Sequence[str]) -> list[Link]:
    if fault.kind == "partition":
        return _partitioned(fault, names, _link_ends(plan, names))
    if has_trait(fault.kind, Trait.CUTS_OFF_CLIENTS | Trait.PAUSES_CLIENTS):
        return _links(fault.targets, [CLIENTS], "both")
    if fault.kind == "withhold":
        return _links(fault.targets, names, "in")
    if _loses_everything(fault, plan):
        return _shaped_links(fault, plan, names)
    return []


def _link_ends(plan: Plan, names: Sequence[str]) -> list[str]:
    return [*names, CLIENTS] if plan.client_links_faulty else list(names)


def _shaped_links(fault: _Injected, plan: Plan, names: Sequence[str]) -> list[Link]:
    """The links of a fault that has the parameters ``peer`` and ``way``."""
    peer = str(fault.evidence.get("peer", fault.params["peer"]))  # the plan may have only an alias
    return _links(fault.targets, [peer] if peer else _link_ends(plan, names), str(fault.params["way"]))


def _loses_everything(fault: _Injected, plan: Plan) -> bool:
    """A message that arrives after the clients have given up is as good as lost."""
    if fault.params.get("limit"):
        return False
    if fault.kind == "delay":
        return int(fault.params["delay_ns"]) >= plan.timing.operation_timeout_ns
    return fault.kind == "drop" and fault.params["probability"] == 1


def _partitioned(fault: _Injected, names: Sequence[str], ends: Sequence[str]) -> list[Link]:
    shape = fault.params["shape"]
    if shape in ("ring", "holes"):
        return [(source, target) for source, targets in fault.evidence.get(CUT_LINKS, {}).items() for target in targets]
    if shape in ("isolate", "one_way"):
        each_alone = set(fault.targets) >= set(names)
        outside = [end for end in ends if each_alone or end not in fault.targets]
        one_way = "in" if fault.params["direction"] == "deaf" else "out"
        return _links(fault.targets, outside, "both" if shape == "isolate" else one_way)
    groups = [set(group) for group in fault.evidence.get("groups", [names])]
    return [link for link in permutations(names, 2) if not any(group.issuperset(link) for group in groups)]


def _links(targets: Sequence[str], others: Sequence[str], way: str) -> list[Link]:
    if way == WITHIN:
        return [(target, target) for target in targets]
    outward = [(target, other) for target, other in product(targets, others) if target != other]
    inward = [(other, target) for target, other in outward]
    return {"out": outward, "in": inward, "both": outward + inward}[way]
