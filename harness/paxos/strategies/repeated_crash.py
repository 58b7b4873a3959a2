"""Repeated crash: a node crashes again while it recovers, and then once more.

Until the first sync after a restart, what the node read may be only in the page cache, and its truncations and renames
may be undone. The same holds after installing a snapshot, until the checkpoint is durable. So crashes come in quick
chains while syncs are slow, starting at any append or sync, or just after a snapshot is installed. Snapshots are
frequent.
"""

from msgspec.structs import replace

from harness.paxos.strategies.script import Faults, if_power, inject, random_times, with_faults
from nemesis.draws import Draw, between, choice, weighted
from nemesis.faults.fault import UNTIL_THE_END
from nemesis.plan import MILLISECOND, Plan, members
from nemesis.strategies.frame import Frame, begin, network_noise, spread
from nemesis.strategies.moves import BACK_NS, DOWN_NS, before_end, timeouts
from nemesis.triggers import ordinal

_BEHIND = 0.4
"""Share of chains that begin with a node that has fallen behind."""
_MOMENTS = ("appended", "appended", "appended", "synced", "synced", "snapshot", "installed", "promised", "prepare")


def generate(seed: int, frame: Frame) -> Plan:
    plan, draw = begin(seed, "repeated-crash", frame)
    clients = choice(draw, (1, 2, 3, 8))
    window = choice(draw, (1, 4, 16))
    every = choice(draw, (1, 2, 5, 30))
    kept = choice(draw, (1, plan.limits.keep_slots))
    plan = frame.with_load(plan, clients=clients)
    plan = frame.with_limits(plan, window=window, snapshot_every=every, keep_slots=kept)
    slow_ns = timeouts(plan, draw, 0.02, choice(draw, (0.1, 0.5)))
    faults = network_noise(plan, draw)
    if draw() < 0.8:
        faults.append(inject("slow_sync", "all", 0, UNTIL_THE_END, delay_ns=slow_ns))
    for at_ns in random_times(plan, draw, first=(0.5, 2.0), gap=(0.5, 2.5)):
        agent = choice(draw, [name for name, _ in members(plan.cluster)])
        behind = draw() < _BEHIND
        chain = list(_chain(plan, draw, agent, at_ns, slow_ns))
        faults += _after_falling_behind(plan, draw, agent, at_ns, chain) if behind else chain
    return with_faults(plan, draw, faults)


def _after_falling_behind(plan: Plan, draw: Draw, agent: str, at_ns: int, chain: Faults) -> Faults:
    """The node lags until it needs a snapshot, and crashes before that checkpoint is durable.

    The crashes of ``chain`` are moved to the moment when the node installs that snapshot. A triggered chain keeps its
    spacing, which is in ``after_ns``. A timed chain has its spacing in ``at_ns``, so its crashes then coincide.
    """
    kind = choice(draw, ("partition", "partition", "kill", "pause"))
    away_ns = timeouts(plan, draw, 1.0, 4.0)
    trigger = f"{ordinal(between(draw, 1, 3))} agent {agent} installed"
    begun_ns = timeouts(plan, draw, 0.0, 0.2)
    yield inject(kind, f"agent:{agent}", at_ns, away_ns)
    for fault in chain:
        yield replace(fault, at_ns=None, trigger=trigger, after_ns=begun_ns + max(0, fault.after_ns))


def _chain(plan: Plan, draw: Draw, agent: str, at_ns: int, slow_ns: int) -> Faults:
    """Two or three crashes of one node or of all, each within about two syncs of the previous restart."""
    rank = between(draw, 1, choice(draw, (10, 60, 200)))
    event = choice(draw, _MOMENTS)
    triggered = draw() < 0.7
    target = choice(draw, (f"agent:{agent}", f"agent:{agent}", f"agent:{agent}", "all"))
    after_ns = 0
    for _ in range(between(draw, 2, 3)):
        kind = weighted(draw, {"kill": 1.0, "power": 1.5})
        unsynced = choice(draw, ("lost", "torn", "garbled", "scattered", "scattered", "scattered"))
        params = if_power(kind, unsynced)
        if triggered:
            yield inject(kind, target, f"{ordinal(rank)} agent {agent} {event}", DOWN_NS, after_ns=after_ns, **params)
        else:
            yield inject(kind, target, before_end(plan, at_ns + after_ns), DOWN_NS, **params)
        after_ns += BACK_NS + spread(draw, 2 * slow_ns + MILLISECOND, 0.0, 1.0)
