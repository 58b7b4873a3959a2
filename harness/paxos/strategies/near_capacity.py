"""Near capacity: a steady load uses 30 to 80 % of one resource, and a single short fault interrupts it.

The load and the limit stay as they were, so the service must return to its earlier level. It does not if the traffic of
the recovery keeps the resource full (a *metastable failure*).

The limits come from a model of what an operation costs, so that a seed gives the same plan for every revision of the
protocol. ``benchmarks/recovery`` measures the share that each run really uses.
"""

from collections.abc import Callable

from msgspec.structs import replace

from harness.checkers.outages.service_return import HIGHEST_UTILIZATION, drain_ns, goal_for, lingering_ns
from harness.paxos.strategies.script import inject
from nemesis.draws import Draw, choice, stream, weighted
from nemesis.faults import KINDS, Fault
from nemesis.faults.fault import UNTIL_THE_END
from nemesis.plan import SECOND, Costs, Disk, Limits, Network, Plan, Reads, Timing, Workload, playing
from nemesis.strategies.frame import VALUES_PER_PAGE, Frame, framed, stepped
from nemesis.strategies.moves import KINDS_AND_WEIGHTS, random_params, timeout_ns, timeouts
from paxos_impl import defaults

SHARE = 0.02
"""The share of the portfolio's plans. They count as a variant of ``slow-everything``, and each costs several others."""
LIBRARY_TIMING = Timing(
    heartbeat_ns=defaults.REAL_HEARTBEAT_NS,
    election_timeout_ns=defaults.REAL_ELECTION_TIMEOUT_NS,
    retransmit_ns=defaults.REAL_RETRANSMIT_NS,
    client_retry_ns=defaults.REAL_CLIENT_RETRY_NS,
    operation_timeout_ns=5 * SECOND,
)
_READS: tuple[Reads, ...] = ("log", "log", "index", "lease")
_FAULTS = KINDS_AND_WEIGHTS | {"drop": 6.0}
_TARGETS = ("leader", "leader", "all", "all", "one", "minority", "others")
_FEWEST_VALUES_PER_TIMEOUT = 12
_MESSAGE_BYTES = 60
"""The size of a message without its values."""


def generate(seed: int, frame: Frame) -> Plan:
    draw = stream(f"{seed}/near-capacity")
    plan = _steady_cluster(seed, frame, draw)
    utilization = 0.35 + 0.4 * draw()
    plan = LIMITERS[resource_of(seed)](plan, utilization, draw)
    fault = _short_fault(plan, draw)
    goal = goal_for(timeout_ns(plan))
    outage_ns = fault.duration_ns + lingering_ns(fault)
    drained_ns = (fault.at_ns or 0) + outage_ns + drain_ns(outage_ns, HIGHEST_UTILIZATION)
    duration_ns = drained_ns + goal.grace_ns + 2 * goal.window_ns + 2 * timeout_ns(plan)
    return replace(plan, faults=(*plan.faults, fault), duration_ns=stepped(duration_ns))


def is_drawn(seed: int, frame: Frame) -> bool:
    """Whether the portfolio has such a plan for this seed. It never has if the caller fixes what the plan must tune."""
    return frame.is_free and stream(f"{seed}/near-capacity/picked")() < SHARE


def resource_of(seed: int) -> str:
    """The resource that is limited in this seed's plan."""
    return choice(stream(f"{seed}/near-capacity/resource"), list(LIMITERS))


def _steady_cluster(seed: int, frame: Frame, draw: Draw) -> Plan:
    nodes = choice(draw, (3, 3, 5, 5, 7))
    plan = framed(seed, "slow-everything", replace(frame, nodes=frame.nodes or nodes))
    timing = choice(draw, (Timing(), LIBRARY_TIMING))
    reads = choice(draw, _READS)
    if plan.cluster.deployment == "collapsed":
        plan = replace(plan, cluster=replace(plan.cluster, reads=frame.reads or reads))
    per_timeout = choice(draw, (5, 6, 6, 9, 15))
    read_share = choice(draw, (0.0, 0.25, 0.5))
    workload = Workload(
        clients=choice(draw, (8, 8, 16, 32)),
        rate=per_timeout * SECOND / timing.election_timeout_ns,
        settle_rate=0.25,
        mix={"write": 1 - read_share, "read": read_share},
    )
    return replace(
        plan,
        timing=timing,
        workload=workload,
        limits=Limits(),
        network=Network(latency_ns=choice(draw, (200_000, 1_000_000)), jitter_ns=choice(draw, (100_000, 1_000_000))),
        disk=Disk(sync_blocks=plan.disk.sync_blocks),
        settle_ns=frame.settle_ns or 20 * timing.election_timeout_ns,
        heal="all",
        final_power_cut=False,  # deciding the whole log again would take longer than the run
        client_links_faulty=bool(frame.client_links_faulty),
    )


def _short_fault(plan: Plan, draw: Draw) -> Fault:
    has_leases = plan.cluster.reads == "lease"
    kinds = {kind: weight for kind, weight in _FAULTS.items() if not (has_leases and KINDS[kind].device == "clock")}
    kind = weighted(draw, kinds)
    params = random_params(plan, draw, kind)
    if kind == "drop" and draw() < 0.6:
        params["probability"] = 1.0
    at_ns = timeouts(plan, draw, 20, 26)
    return Fault(kind, choice(draw, _TARGETS), at_ns, duration_ns=timeouts(plan, draw, 0.5, 3), params=params)


def _slots_per_second(plan: Plan) -> float:
    return plan.workload.rate * (1 if plan.cluster.reads == "log" else plan.workload.mix["write"])


def _rounds_per_second(plan: Plan) -> float:
    """How often the leader asks the acceptors, and they answer."""
    operations = _slots_per_second(plan) if plan.cluster.reads == "lease" else plan.workload.rate
    return operations + SECOND / plan.timing.heartbeat_ns


def _limit_messages(plan: Plan, utilization: float, draw: Draw) -> Plan:
    per_second = round(_rounds_per_second(plan) / utilization)
    queue_ns = choice(draw, (2, 5, 20)) * timeout_ns(plan)
    at_ns = 9 * timeout_ns(plan)  # after the first election and its backlog
    return replace(
        plan, faults=(inject("throttle", "all", at_ns, UNTIL_THE_END, per_second=per_second, queue_ns=queue_ns),)
    )


def _limit_bytes(plan: Plan, utilization: float, draw: Draw) -> Plan:
    """These links are far slower than real ones, so values, batches and pages are kept short against a timeout."""
    lowest_rate = _FEWEST_VALUES_PER_TIMEOUT * SECOND / timeout_ns(plan) / plan.workload.mix["write"]
    rate = max(plan.workload.rate, lowest_rate)
    workload = replace(plan.workload, rate=rate, value_bytes=choice(draw, (500, 2000, 8000)))
    page_bytes = VALUES_PER_PAGE * workload.value_bytes
    plan = replace(plan, workload=workload, limits=Limits(page_bytes=page_bytes, batch_bytes=page_bytes))
    used = workload.rate * workload.mix["write"] * workload.value_bytes + _rounds_per_second(plan) * _MESSAGE_BYTES
    return replace(plan, costs=Costs(link_bytes_per_second=round(used / utilization)))


def _limit_syncs(plan: Plan, utilization: float, draw: Draw) -> Plan:
    mean_ns = utilization * SECOND / _slots_per_second(plan)
    return replace(plan, disk=replace(plan.disk, sync_ns=int(0.9 * mean_ns), jitter_ns=int(0.2 * mean_ns)))


def _limit_processor(plan: Plan, utilization: float, draw: Draw) -> Plan:
    costs = Costs()
    peers = len(playing(plan.cluster, "acceptor")) - (plan.cluster.deployment == "collapsed")
    messages = 2 * peers * _rounds_per_second(plan) + 2 * plan.workload.rate
    busy_ns = messages * costs.message_ns + _slots_per_second(plan) * costs.command_ns
    # Not ``costs.slower``: a snapshot would then take several timeouts, and be a second fault.
    factor = utilization * SECOND / busy_ns
    return replace(
        plan, costs=Costs(message_ns=int(factor * costs.message_ns), command_ns=int(factor * costs.command_ns))
    )


LIMITERS: dict[str, Callable[[Plan, float, Draw], Plan]] = {
    "messages": _limit_messages,
    "bytes": _limit_bytes,
    "syncs": _limit_syncs,
    "processor": _limit_processor,
}
"""A resource -> the function that limits it, so that the plan's load uses the given share."""
