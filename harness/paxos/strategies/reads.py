"""Reads: leaders answer reads from their state while other nodes try to replace them.

A read is stale if its leader does not know that it was deposed. So leaders are isolated from their peers but not their
clients, paused, or heard late, and peers restart when they may forget a lease. With read-index reads, the peers' clocks
also jump ahead to force an election. With leases, clocks stay within the drift bound, and some run at its limit.
"""

from __future__ import annotations

import msgspec

from nemesis.draws import Draw, choice, stream
from nemesis.faults import Fault, Parameter
from nemesis.plan import Network, Plan, Reads, Timing, playing
from nemesis.strategies import generate as generate_by_name
from nemesis.strategies.frame import Frame, settle_share, spread
from nemesis.strategies.moves import ahead, hop, patient, perhaps_short_logs, unit
from nemesis.strategies.ways_of_reads import with_reads
from nemesis.triggers import ordinal

SHARE = 0.06
"""The share of the portfolio's plans."""
_WAYS: tuple[Reads, ...] = ("index", "lease")
_MIX = {"read": 0.7, "write": 0.25, "append": 0.05}
_DISTURBED = 0.5
"""The share of these plans that keep their original faults."""
_FAST = 0.6
"""Share with a fast network. The last reads by a lease are then close to its end."""
_DRIFTING = 0.7
"""Share of the plans with leases in which clocks drift."""
_RESTARTED = 0.3
"""Share of the plans with leases in which acceptors restart just before a Prepare reaches them."""
_IMPATIENT = 0.4
"""The share of lease scenarios that target the acceptors that granted the lease."""
_HEARD_LATE = 0.4
"""Share of the others in which leases are granted during an election."""
_HEIRS = 0.25
"""Share of this strategy's plans with reads by index in which a new leader must fetch a snapshot before it answers any."""


def generate(seed: int, frame: Frame) -> Plan:
    way = frame.reads or _WAYS[seed % len(_WAYS)]
    frame = msgspec.structs.replace(frame, deployment=frame.deployment or "collapsed", reads=way)
    draw = stream(f"{seed}/heir reads")
    if way == "index" and draw() < _HEIRS:
        plan = _busy(generate_by_name("heir", seed, frame), draw, frame)
    else:
        plan = generate_by_name("portfolio", seed, frame)
    return msgspec.structs.replace(plan, strategy="reads")


def way_drawn(plan: Plan) -> Reads:
    """The read mode of the portfolio's plan for this seed."""
    draw = stream(f"{plan.seed}/reads")
    if draw() >= SHARE or plan.cluster.deployment != "collapsed":
        return "log"
    return choice(draw, _WAYS)


def with_old_leaders(plan: Plan, way: Reads, frame: Frame) -> Plan:
    """The plan with this read mode, and with leaders that lose their peers during reads."""
    draw = stream(f"{plan.seed}/old leaders")
    kept = plan.faults if draw() < _DISTURBED else plan.faults[-1:]  # the last one is the portfolio's ``exposure``
    faults: list[Fault] = []
    at_ns = spread(draw, unit(plan), 1.5, 4.0)
    while at_ns < plan.duration_ns:
        faults += _replaced(plan, draw, at_ns) if way == "index" else _isolated_with_leases(plan, draw, at_ns)
        at_ns += spread(draw, unit(plan), 2.0, 5.0)
    if way == "lease" and draw() < _DRIFTING:
        faults.append(Fault("clock_drift", "all", at_ns=0, duration_ns=-1))  # ``with_reads`` chooses the rates
    if way == "lease" and draw() < _RESTARTED:
        faults += [Fault("kill", "minority", trigger=f"{ordinal(count)} prepare") for count in range(2, 8)]
    plan = perhaps_short_logs(_busy(plan, draw, frame), draw, frame)
    return with_reads(msgspec.structs.replace(plan, faults=(*kept[:-1], *faults, *kept[-1:])), way)


def _busy(plan: Plan, draw: Draw, frame: Frame) -> Plan:
    """Many impatient clients mostly read a few keys, so some still ask an old leader. Heartbeats may be rare."""
    rate, clients, keys = choice(draw, (120.0, 300.0)), choice(draw, (8, 24)), choice(draw, (1, 1, 2))
    workload = msgspec.structs.replace(
        plan.workload, clients=clients, rate=rate, settle_rate=settle_share(rate), keys=keys, mix=_MIX
    )
    often_ns, seldom_ns = plan.timing.heartbeat_ns, max(plan.timing.heartbeat_ns, 3 * unit(plan) // 5)
    timing = patient(plan, unit(plan) // 5, plan.timing.operation_timeout_ns)
    timing = msgspec.structs.replace(timing, heartbeat_ns=choice(draw, (often_ns, often_ns, seldom_ns)))
    fast = Network(latency_ns=200_000, jitter_ns=100_000)
    return msgspec.structs.replace(
        plan,
        network=fast if draw() < _FAST else plan.network,
        workload=frame.workload or workload,
        limits=frame.limits
        or msgspec.structs.replace(plan.limits, batch_commands=64),  # needed to serve so many clients
        timing=timing if frame.base.timing == Timing() else plan.timing,
    )


def _replaced(plan: Plan, draw: Draw, at_ns: int) -> list[Fault]:
    """The others elect another leader, since their clocks jump. The old one hears of it late or not at all."""
    kind = choice(draw, ("delay", "delay", "delay", "partition", "pause"))
    late: dict[str, Parameter] = {"delay_ns": spread(draw, unit(plan), 0.5, 0.95), "way": "in"}
    length_ns = spread(draw, unit(plan), 1.0, 2.0)
    soon_ns = min(at_ns + spread(draw, hop(plan), 0.0, 6.0), plan.duration_ns - 1)
    return [
        Fault(kind, "leader", at_ns=at_ns, duration_ns=length_ns, params=late if kind == "delay" else {}),
        Fault("clock_jump", "others", at_ns=soon_ns, duration_ns=unit(plan) // 2, params=ahead(plan, draw)),
    ]


def _isolated_with_leases(plan: Plan, draw: Draw, at_ns: int) -> list[Fault]:
    """The leader is isolated while it holds leases. Either their replies were delayed, or a node that has not heard it for
    long campaigns just after the granting acceptors restart."""
    voters = playing(plan.cluster, "acceptor")
    impatient = choice(draw, voters)
    if draw() < _IMPATIENT and len(voters) > 2:
        away: dict[str, Parameter] = {"probability": 1.0, "peer": impatient}
        restart_ns = min(at_ns + spread(draw, unit(plan), 2.0, 4.0), plan.duration_ns - 1)
        others = ",".join(name for name in voters if name != impatient)
        return [
            Fault("drop", "leader", at_ns=at_ns, duration_ns=5 * unit(plan), params=away),
            Fault("kill", f"agent:{others}", at_ns=restart_ns, duration_ns=0),
        ]
    if draw() < _HEARD_LATE:
        return _heard_during_phase_1(plan, draw, at_ns)
    late: dict[str, Parameter] = {"delay_ns": spread(draw, unit(plan), 0.2, 0.6), "way": "in"}
    cut_ns = min(at_ns + spread(draw, unit(plan), 0.5, 1.5), plan.duration_ns - 1)
    kind, length_ns = choice(draw, ("partition", "partition", "pause")), spread(draw, unit(plan), 1.0, 2.5)
    return [
        Fault("delay", "leader", at_ns=at_ns, duration_ns=3 * unit(plan), params=late),
        Fault(kind, "leader", at_ns=cut_ns, duration_ns=length_ns),
    ]


def _heard_during_phase_1(plan: Plan, draw: Draw, at_ns: int) -> list[Fault]:
    """Heartbeats are so late that a candidate gets its pre-votes, and arrive while its Prepare waits for the disk."""
    late: dict[str, Parameter] = {"delay_ns": spread(draw, unit(plan), 1.2, 2.0), "way": "out"}
    slow: dict[str, Parameter] = {"delay_ns": spread(draw, unit(plan), 0.2, 0.6)}
    return [
        Fault("delay", "leader", at_ns=at_ns, duration_ns=unit(plan), params=late),
        Fault("slow_sync", "others", at_ns=at_ns, duration_ns=2 * unit(plan), params=slow),
    ]
