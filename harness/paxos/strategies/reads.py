"""Reads: leaders answer reads from their state while other nodes try to replace them.

A read is stale if its leader does not know that it was deposed. So leaders are isolated from their peers but not their
clients, paused, or delayed, and peers restart, which might make them forget a lease. With read-index reads, the peers'
clocks also jump ahead to force an election. With leases, clocks stay within the drift bound, and some run at its limit.
"""

from msgspec.structs import asdict, replace

from harness.paxos.strategies.elections import jump_past_timeout
from harness.paxos.strategies.script import Faults, Params, base_plan, inject, insert_before_last, random_times
from nemesis.draws import Draw, choice, stream
from nemesis.faults import Fault
from nemesis.faults.fault import UNTIL_THE_END
from nemesis.plan import Network, Plan, Reads, playing
from nemesis.strategies import generate as generate_by_name
from nemesis.strategies.frame import Frame
from nemesis.strategies.moves import agents, before_end, client_timing, hops, perhaps_short_logs, timeout_ns, timeouts
from nemesis.strategies.read_modes import with_reads
from nemesis.triggers import ordinal

SHARE = 0.06
"""The share of the portfolio's plans that use read-index or lease reads."""
_MODES: tuple[Reads, ...] = ("index", "lease")
_FEW_CLIENTS = 8
_SMALL_BATCH_BYTES = 200
_MIX = {"read": 0.7, "write": 0.25, "append": 0.05}
_KEEPS_FAULTS = 0.5
"""The share of these plans that keep their original faults."""
_FAST = 0.6
"""The share of these plans with a fast network, where the last lease reads come close to the lease's expiry."""
_DRIFTING = 0.7
"""Share of the plans with leases in which clocks drift."""
_RESTARTED = 0.3
"""Share of the plans with leases in which acceptors restart just before a Prepare reaches them."""
_GRANTORS_RESTART = 0.4
"""The share of lease scenarios that target the acceptors that granted the lease."""
_LATE_HEARTBEATS = 0.4
"""The share of the other lease scenarios in which leases are granted during an election."""
_BEHIND_COMPACTION = 0.25
"""The share of this strategy's read-index plans in which a new leader must fetch a snapshot before it can answer."""


def generate(seed: int, frame: Frame) -> Plan:
    way = frame.reads or _MODES[seed % len(_MODES)]
    frame = replace(frame, deployment=frame.deployment or "collapsed", reads=way)
    draw = stream(f"{seed}/reads behind compaction")
    if way == "index" and draw() < _BEHIND_COMPACTION:
        plan = _read_heavy(generate_by_name("leader-behind-compaction", seed, frame), draw, frame)
    else:
        plan = base_plan(seed, frame)
    return replace(plan, strategy="reads")


def read_mode_of(plan: Plan) -> Reads:
    """The read mode of the portfolio's plan for this seed."""
    draw = stream(f"{plan.seed}/reads")
    if draw() >= SHARE or plan.cluster.deployment != "collapsed":
        return "log"
    return choice(draw, _MODES)


def with_old_leaders(plan: Plan, way: Reads, frame: Frame) -> Plan:
    """Set the read mode to ``way``, and isolate leaders from their peers while clients read."""
    draw = stream(f"{plan.seed}/old leaders")
    # The last fault is the portfolio's ``cut_if_unsynced``.
    kept = plan.faults if draw() < _KEEPS_FAULTS else plan.faults[-1:]
    faults: list[Fault] = []
    for at_ns in random_times(plan, draw, first=(1.5, 4.0), gap=(2.0, 5.0)):
        faults += _replaced_leader(plan, draw, at_ns) if way == "index" else _isolated_with_leases(plan, draw, at_ns)
    if way == "lease" and draw() < _DRIFTING:
        faults.append(inject("clock_drift", "all", 0, UNTIL_THE_END))  # ``with_reads`` chooses the rates
    if way == "lease" and draw() < _RESTARTED:
        faults += [inject("kill", "minority", f"{ordinal(count)} prepare") for count in range(2, 8)]
    plan = perhaps_short_logs(_read_heavy(plan, draw, frame), draw, frame)
    return with_reads(replace(plan, faults=insert_before_last(kept, faults)), way)


def _read_heavy(plan: Plan, draw: Draw, frame: Frame) -> Plan:
    """Many clients read a few keys and retry quickly, so that some still ask an old leader. Heartbeats may be rare."""
    rate = choice(draw, (120.0, 300.0))
    clients = choice(draw, (_FEW_CLIENTS, 24))
    if plan.limits.queue_commands < clients or plan.limits.batch_bytes <= _SMALL_BATCH_BYTES:
        clients = _FEW_CLIENTS  # served one at a time, more would starve even without faults
    keys = choice(draw, (1, 1, 2))
    plan = frame.with_load(plan, clients=clients, rate=rate, keys=keys, mix=_MIX)
    plan = frame.with_limits(plan, batch_commands=64)  # needed to serve so many clients
    often_ns = plan.timing.heartbeat_ns
    seldom_ns = max(plan.timing.heartbeat_ns, 3 * timeout_ns(plan) // 5)
    timing = client_timing(plan, timeout_ns(plan) // 5, plan.timing.operation_timeout_ns)
    plan = frame.with_timing(plan, **asdict(timing) | {"heartbeat_ns": choice(draw, (often_ns, often_ns, seldom_ns))})
    if draw() < _FAST:
        return replace(plan, network=Network(latency_ns=200_000, jitter_ns=100_000))
    return plan


def _replaced_leader(plan: Plan, draw: Draw, at_ns: int) -> Faults:
    """A clock jump makes the followers elect a new leader. The old leader learns of it late or not at all."""
    kind = choice(draw, ("delay", "delay", "delay", "partition", "pause"))
    late: Params = {"delay_ns": timeouts(plan, draw, 0.5, 0.95), "way": "in"}
    yield inject(kind, "leader", at_ns, timeouts(plan, draw, 1.0, 2.0), **(late if kind == "delay" else {}))
    soon_ns = before_end(plan, at_ns + hops(plan, draw, 0.0, 6.0))
    yield inject("clock_jump", "others", soon_ns, timeout_ns(plan) // 2, **jump_past_timeout(plan, draw))


def _isolated_with_leases(plan: Plan, draw: Draw, at_ns: int) -> Faults:
    """The leader is isolated while it holds leases.

    Either the replies that granted them were delayed, or a node that has long been cut off from it campaigns just after
    the granting acceptors restart.
    """
    voters = playing(plan.cluster, "acceptor")
    candidate = choice(draw, voters)
    if draw() < _GRANTORS_RESTART and len(voters) > 2:
        yield inject("drop", "leader", at_ns, 5 * timeout_ns(plan), probability=1.0, peer=candidate)
        restart_ns = before_end(plan, at_ns + timeouts(plan, draw, 2.0, 4.0))
        yield inject("kill", agents(name for name in voters if name != candidate), restart_ns)
    elif draw() < _LATE_HEARTBEATS:
        # Heartbeats are so late that a candidate gets its pre-votes, and arrive while its Prepare waits for the disk.
        yield inject("delay", "leader", at_ns, timeout_ns(plan), delay_ns=timeouts(plan, draw, 1.2, 2.0), way="out")
        yield inject("slow_sync", "others", at_ns, 2 * timeout_ns(plan), delay_ns=timeouts(plan, draw, 0.2, 0.6))
    else:
        yield inject("delay", "leader", at_ns, 3 * timeout_ns(plan), delay_ns=timeouts(plan, draw, 0.2, 0.6), way="in")
        cut_ns = before_end(plan, at_ns + timeouts(plan, draw, 0.5, 1.5))
        yield inject(
            choice(draw, ("partition", "partition", "pause")), "leader", cut_ns, timeouts(plan, draw, 1.0, 2.5)
        )
