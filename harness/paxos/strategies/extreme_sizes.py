"""Extreme sizes: another strategy's plan, with unusual cluster sizes, limits and timings.

Ordinary sizes never test some rules: half of the acceptors is mistaken for a quorum only if their number is even, and a
queue must be full to overflow. So this strategy chooses even node counts, tiny pages, batches and queues, a snapshot
after every slot, fast and slow retries, long client timeouts, shared keys and full lists. The faults are the other
strategy's.
"""

from msgspec.structs import replace

from nemesis.draws import Draw, choice, stream
from nemesis.plan import DEFAULT_MIX, MILLISECOND, SECOND, Disk, Limits, Network, Plan, Timing, Workload
from nemesis.strategies import choose_by_weight
from nemesis.strategies import generate as generate_by_name
from nemesis.strategies.frame import Frame, is_adaptive

_NODES = (None, None, None, None, 4, 4, 4, 4, 4, 6)
"""None keeps the other strategy's size. Two nodes are left out, because such a cluster tolerates no failure."""
_APPENDS = 1600
"""Enough appends to fill a list, even if some are lost."""
_SHORT_QUEUE = 16
"""A queue shorter than this can be filled by the clients."""
_SMALL_VALUE_BYTES = 16
"""The largest value size in bytes that is used with tiny pages. With more, a state transfer would outlast the run."""
_CROWDED = 0.2
"""Share of plans in which more commands are waiting than fit into one slot, even after the heal."""
_CROWDED_DELAY_NS = 2 * MILLISECOND
_FULL_LIST = 0.05
"""Share of plans in which a list becomes full. They have many commands and take as long as several other plans."""


def generate(seed: int, frame: Frame) -> Plan:
    draw = stream(f"{seed}/extreme-sizes")
    left_out = ("extreme-sizes", "no-faults")
    name = choose_by_weight(draw, left_out)
    nodes = choice(draw, _NODES)
    timing = replace(_timing(draw), adaptive=is_adaptive(seed, frame))
    full_list = draw() < _FULL_LIST and not (frame.limits or frame.workload)
    base = frame.base if frame.base.timing != Timing() else replace(frame.base, timing=timing)
    if full_list:
        nodes = 3
    plan = generate_by_name(name, seed, replace(frame, base=base, nodes=frame.nodes or nodes))
    limits = _limits(plan.limits, draw)
    workload = _workload(plan.workload, draw)
    crowd = stream(f"{seed}/extreme-sizes/crowd")
    if crowd() < _CROWDED:
        limits, workload = _crowded(limits, workload, crowd)
        plan = replace(plan, network=_fast_enough(plan.network))
    if draw() < 0.5:
        limits = replace(limits, max_sessions=workload.clients)
    if workload.value_bytes > _SMALL_VALUE_BYTES:
        limits = replace(limits, page_bytes=max(limits.page_bytes, 4096))
    plan = replace(plan, strategy="extreme-sizes", limits=frame.limits or limits, workload=frame.workload or workload)
    if full_list:
        return _with_full_list(plan)
    return plan


def _timing(draw: Draw) -> Timing:
    """Keep the election timeout, the unit of all fault times. A client has time to ask every server several times."""
    retry, timeout = choice(draw, ((20, 500), (60, 500), (60, 1000), (60, 2000), (200, 2000)))
    return Timing(
        heartbeat_ns=choice(draw, (5, 20, 20, 45)) * MILLISECOND,
        retransmit_ns=choice(draw, (10, 40, 40, 90)) * MILLISECOND,
        client_retry_ns=retry * MILLISECOND,
        operation_timeout_ns=timeout * MILLISECOND,
    )


def _limits(limits: Limits, draw: Draw) -> Limits:
    """Each limit is extreme in about half of the plans.

    A short queue needs fast decisions, or some clients would starve.
    """
    limits = replace(
        limits,
        window=choice(draw, (limits.window, limits.window, 2, 64)),
        batch_bytes=choice(draw, (limits.batch_bytes, limits.batch_bytes, 1, 200)),
        queue_commands=choice(draw, (limits.queue_commands, limits.queue_commands, 1, 2, 4)),
        snapshot_every=choice(draw, (limits.snapshot_every, limits.snapshot_every, 1, 2, 3)),
        keep_slots=choice(draw, (limits.keep_slots, limits.keep_slots, 0, 1)),
        page_bytes=choice(draw, (limits.page_bytes, limits.page_bytes, 64, 200)),
        rounds_kept=choice(draw, (1, 2, 4)),
    )
    short = limits.queue_commands < _SHORT_QUEUE
    if short:
        return replace(limits, window=16, batch_commands=64, batch_bytes=65_536)
    return limits


def _crowded(limits: Limits, workload: Workload, draw: Draw) -> tuple[Limits, Workload]:
    """Make commands queue for slots. The load is still low enough for one command per slot, one slot at a time."""
    limits = replace(
        limits,
        window=1,
        batch_commands=choice(draw, (2, 3, 64)),
        batch_bytes=choice(draw, (1, 100, 200, 65_536)),
        queue_commands=4096,
    )
    return limits, replace(workload, clients=8, rate=choice(draw, (30.0, 60.0)), settle_rate=1.0)


def _fast_enough(network: Network) -> Network:
    """In a crowded plan, each command can take a round trip of its own. Slow links would overload the cluster."""
    latency_ns = min(network.latency_ns, _CROWDED_DELAY_NS)
    jitter_ns = min(network.jitter_ns, _CROWDED_DELAY_NS)
    return replace(network, latency_ns=latency_ns, jitter_ns=jitter_ns)


def _workload(workload: Workload, draw: Draw) -> Workload:
    shares_keys = draw() < 0.4
    mix = choice(draw, (workload.mix, dict(DEFAULT_MIX), _EVEN_MIX))
    if not shares_keys:
        mix = workload.mix
    large = 512 if "append" in mix else 2000
    size = choice(draw, (workload.value_bytes, workload.value_bytes, 1, large))
    return replace(workload, value_bytes=size, mix=mix, lists_apart=not shares_keys)


_EVEN_MIX = {"read": 1.0, "local-read": 0.2, "write": 0.6, "cas": 1.0, "delete": 0.6, "append": 1.0}


def _with_full_list(plan: Plan) -> Plan:
    """One list gets so many values that it is full long before the end."""
    rate = _APPENDS * SECOND / plan.duration_ns
    load = Workload(
        clients=8,
        rate=rate,
        settle_rate=0.02,
        keys=1,
        mix={"read": 0.04, "append": 0.96},
        lists_apart=False,
        value_bytes=8,
    )
    limits = replace(plan.limits, window=16, batch_commands=64, batch_bytes=65_536, snapshot_every=100)
    limits = replace(limits, queue_commands=4096, page_bytes=4096, max_sessions=4096)
    network = Network(latency_ns=200_000, jitter_ns=100_000)
    disk = Disk(sync_ns=100_000, jitter_ns=100_000)
    return replace(plan, workload=load, limits=limits, network=network, disk=disk)
