"""Rewrites of a short failing plan that make it simpler, or that may make it fail more often.

A run's *suspects* are the indexes of the faults that began before its violation (``excerpt.py``). An *anchor* is a site
that a node passed just before a fault began, and for which the fault can wait instead of for a time (``anchors.py``).
"""

from collections.abc import Iterator
from itertools import zip_longest

from msgspec.structs import replace

from harness.failures.reproducing.runner import Anchor, Move
from harness.failures.reproducing.shrinking.amplifiers import is_slow_disk
from harness.failures.reproducing.shrinking.excerpt import GAP_NS, FailedRun, start_ns
from harness.failures.reproducing.shrinking.moves import with_fault
from harness.system_kind import kind_for
from nemesis.faults import KINDS, Fault, Parameter, Trait, fault_params, has_trait, kinds_with
from nemesis.faults.fault import UNTIL_THE_END
from nemesis.faults.verify import VERIFY, count_faults
from nemesis.plan import MILLISECOND, SECOND, Plan
from nemesis.triggers import ENDED, FAULT, event_of
from nemesis.triggers.single_call import is_failed_call, only_first_call
from nemesis.triggers.sites import CODE, FILE, PREFIXES

FEW_FAULTS = 4
"""A plan of this size is easy to understand, so its failure rate matters more than another removal."""
SURGE = "surge"
CONDITIONS = kinds_with(Trait.BACKGROUND)
"""Kinds whose exact start rarely matters."""
_ON_ONE_NODE = kinds_with(Trait.RUNS_ACTION | Trait.HOLDS_THREADS, without=Trait.BACKGROUND)
BUSY_RATE = 50.0
HEAVY_RATE = 150.0
"""A higher steady load would cost more time than its failures save."""
SLOW_SYNC_NS = 20 * MILLISECOND
AT_ONCE_NS = 50 * MILLISECOND
BUSY_CLIENTS = 8


def busier(plan: Plan, rate: float = BUSY_RATE) -> Plan:
    """The plan under a steady load that is high enough to replace surges, and to build up state quickly."""
    load = plan.workload
    if load.rate == 0:
        return plan
    return replace(plan, workload=replace(load, rate=max(load.rate, rate), clients=max(load.clients, BUSY_CLIENTS)))


def on_plain_machines(plan: Plan) -> Plan:
    """The plan with one processor for each node, and whole messages. It is simpler, and runs faster."""
    if any(has_trait(fault.kind, Trait.HOLDS_THREADS) for fault in plan.faults):  # one processor runs nothing meanwhile
        return plan
    return replace(plan, virtual=replace(plan.virtual, processors=1, split_share=0.0, socket_buffer_bytes=0))


def may_add(plan: Plan, kind: str) -> bool:
    """Whether the system claims to tolerate that kind. Otherwise a failure under it would prove nothing."""
    return kind_for(plan).may_add_fault(plan, kind)


def with_slow_disks(plan: Plan) -> Plan:
    """The plan with slow syncs throughout. Background work then overlaps requests, so a race needs little luck."""
    if any(map(is_slow_disk, plan.faults)):
        return plan
    if not count_faults(plan.faults) or not may_add(plan, "slow_sync"):
        return plan
    slow = Fault("slow_sync", "all", at_ns=0, duration_ns=UNTIL_THE_END, params={"delay_ns": SLOW_SYNC_NS})
    return replace(plan, faults=(*plan.faults, replace(slow, scenario=plan.faults[0].scenario)))


def merged_plans(run: FailedRun) -> Iterator[Plan]:
    """Yield plans in which one fault hits the nodes that several similar faults hit."""
    similar: dict[tuple[object, ...], list[int]] = {}
    for index in run.suspects:
        fault = run.plan.faults[index]
        if KINDS[fault.kind].device != "link" and fault.kind not in _ON_ONE_NODE:
            similar.setdefault((fault.kind, fault.from_ns), []).append(index)
    for first, *others in similar.values():
        if others:
            fault = run.plan.faults[first]
            nodes = dict.fromkeys(node for index in (first, *others) for node in run.begun[index].targets)
            merged = with_fault(run.plan, first, replace(fault, target=f"agent:{run.aliases(nodes, fault.from_ns)}"))
            yield FailedRun(merged, run.attempt).excerpt([index for index in run.suspects if index not in others])


def simpler_plans(run: FailedRun) -> Iterator[Move]:
    """Yield plans with a milder fault, without a site that may not matter, or without the final power cut."""
    plan = run.plan
    if plan.final_power_cut:
        yield "final cut", replace(plan, final_power_cut=False)
    for index in run.suspects:
        fault = plan.faults[index]
        name = f"{index} of {len(plan.faults)}:"
        for kind in _milder_kinds(fault):
            if may_add(plan, kind):
                yield f"{name} {kind}", with_fault(plan, index, as_kind(kind, fault))
        if once := only_first_call(fault):
            yield f"{name} once", with_fault(plan, index, once)
        if is_failed_call(fault):  # at a time, it would hit another call under each seed
            continue
        if event_of(fault.trigger).startswith(PREFIXES) and fault.kind != "stall":
            yield f"{name} timed", with_fault(plan, index, run.timed(index))
        if event_of(fault.trigger).startswith(CODE) and fault.kind != "stall":  # boxes cannot wait for a source line
            for anchor in run.begun[index].anchors[:1]:
                yield f"{name} anchored", anchored(run, index, anchor)


def harshness(kind: str) -> int:
    """0 for a kind that has no milder form, and otherwise more than for any of those."""
    return max((1 + harshness(milder) for milder in KINDS[kind].milder), default=0)


def mildest_kind(kind: str) -> str:
    return next(iter(KINDS[kind].milder), kind)


def _milder_kinds(fault: Fault) -> tuple[str, ...]:
    if fault.kind == "stall" and event_of(fault.trigger).startswith(FILE):
        return ("slow_sync", "pause")
    return KINDS[fault.kind].milder


def as_kind(kind: str, fault: Fault) -> Fault:
    duration_ns = SECOND if KINDS[kind].lasts and not fault.duration_ns else fault.duration_ns
    params: dict[str, Parameter] = {"delay_ns": min(duration_ns, SECOND)} if kind == "slow_sync" else {}
    return replace(fault, kind=kind, params=params, duration_ns=duration_ns, process="")


def without_surges(run: FailedRun) -> Plan | None:
    """The plan with a higher steady load instead of its surges; None if it has none."""
    surges = [index for index in run.suspects if run.plan.faults[index].kind == SURGE]
    if not surges:
        return None
    plan = run.excerpt([index for index in run.suspects if index not in surges])
    rates = [float(fault_params(run.plan.faults[index])["per_second"]) for index in surges]
    return busier(plan, min(HEAVY_RATE, max(BUSY_RATE, *rates)))


def can_anchor(run: FailedRun, index: int) -> bool:
    """Whether the fault depends on a time, and could wait for a site instead.

    A trigger that fired as soon as it was armed depends on a time too.
    """
    fault = run.plan.faults[index]
    if is_failed_call(fault):
        return False
    waited_ns = run.begun[index].time_ns - start_ns(fault) - fault.wait_ns
    fired_at_once = fault.wait_ns > 0 and waited_ns < AT_ONCE_NS and fault.kind != "stall"
    is_timed = fault.trigger is None or fault.after_ns > 0 or fired_at_once
    return is_timed and fault.kind not in CONDITIONS and bool(run.begun[index].anchors)


def anchored_plans(run: FailedRun) -> Iterator[Plan]:
    """Yield plans in which one fault waits for a site: the best anchor of each fault, the latest fault first, then the
    rest."""
    timed = [index for index in run.suspects if can_anchor(run, index)]
    timed.sort(key=lambda index: -run.begun[index].time_ns)
    choices = [[anchored(run, index, anchor) for anchor in run.begun[index].anchors] for index in timed]
    for plans in zip_longest(*choices):
        yield from filter(None, plans)


def anchored(run: FailedRun, index: int, anchor: Anchor) -> Plan:
    """The plan in which the fault waits for the anchor.

    The later timed faults of its episode keep their distance from it.
    """
    begun = run.begun[index]
    fault = run.with_named_targets(index)
    visited_ns = begun.time_ns - anchor.delay_ns
    # Arm the trigger between the previous visit of the site and this one, and after the earlier faults.
    earlier_ns = [other.time_ns for other in run.begun.values() if other.time_ns < visited_ns]
    armed_ns = max([(anchor.previous_ns + visited_ns) // 2, *earlier_ns])
    from_ns = armed_ns if fault.from_ns is None else fault.from_ns
    name = fault.name if _is_awaited(run.plan, fault) else f"anchor-{index}"
    trigger = f"agent {run.aliases([anchor.node], fault.from_ns)} {anchor.site}"
    faults = list(run.plan.faults)
    faults[index] = replace(
        fault,
        target="it" if begun.targets == (anchor.node,) else fault.target,
        at_ns=None,
        trigger=trigger,
        after_ns=anchor.delay_ns,
        from_ns=from_ns,
        wait_ns=max(0, armed_ns - from_ns),
        within_ns=0,
        name=name,
    )
    for other in run.suspects:
        later = faults[other]
        if later.at_ns is not None and later.at_ns >= begun.time_ns and later.from_ns == fault.from_ns:
            after_ns = later.at_ns - begun.time_ns
            named = run.with_named_targets(other)
            faults[other] = replace(named, at_ns=None, trigger=FAULT + name, after_ns=after_ns, from_ns=from_ns)
    return replace(run.plan, faults=tuple(faults), duration_ns=run.plan.duration_ns + GAP_NS)


def _is_awaited(plan: Plan, fault: Fault) -> bool:
    awaited = {
        event_of(trigger).removesuffix(ENDED) for other in plan.faults for trigger in (other.trigger, other.until)
    }
    return FAULT + fault.name in awaited


def steadier_plans(run: FailedRun) -> Iterator[Plan]:
    """Yield plans that leave less to chance: which node is hit, whether a client notices, how long a fault lasts."""
    plan = run.plan
    if len(run.episodes()) > 1:
        yield run.excerpt(run.suspects, same_nodes=True)
    yield replace(plan, faults=tuple(_aimed(run, index) for index in range(len(plan.faults))))
    yield busier(plan, BUSY_RATE if plan.workload.rate < BUSY_RATE else HEAVY_RATE)
    if count_faults(plan.faults) < FEW_FAULTS:
        yield with_slow_disks(busier(plan))
    longer = tuple(map(_twice_as_long, plan.faults))
    yield replace(plan, faults=longer, duration_ns=plan.duration_ns + GAP_NS)
    for index in run.suspects:
        fault = plan.faults[index]
        if fault.target.startswith("agent:") and KINDS[fault.kind].device != "link" and fault.kind != "action":
            yield with_fault(plan, index, replace(fault, target="all"))


def _twice_as_long(fault: Fault) -> Fault:
    if fault.kind == VERIFY:
        return fault
    duration_ns = UNTIL_THE_END if fault.duration_ns == UNTIL_THE_END else 2 * fault.duration_ns
    return replace(fault, duration_ns=duration_ns, linger_ns=2 * fault.linger_ns)


def _aimed(run: FailedRun, index: int) -> Fault:
    """The fault with its random choice of nodes replaced by the nodes that it hit."""
    fault = run.plan.faults[index]
    if fault.target in ("one", "minority", "majority") and index in run.begun and run.begun[index].targets:
        return replace(fault, target=f"agent:{run.aliases(run.begun[index].targets, fault.from_ns)}")
    return fault
