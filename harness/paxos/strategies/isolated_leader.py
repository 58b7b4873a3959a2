"""Isolated leader: a leader is cut off, keeps voting alone, and returns after other values were chosen.

Its log then has votes in slots that the others have compacted. After installing their snapshot, it must not mistake
those votes for chosen values. So its power fails while it writes the new state, or it becomes the next leader.

In other plans most voters are down, so the leader must step down. Or the leader can send but not receive. When it steps
down, it must not refuse commands that it has proposed, and if it leads again it must not propose those that it refused.
"""

from harness.paxos.strategies.script import Faults, Params, inject, with_faults
from nemesis.draws import Draw, between, choice
from nemesis.plan import MILLISECOND, Plan, Timing
from nemesis.strategies.frame import Frame, begin, network_noise
from nemesis.strategies.moves import before_end, hops, timeout_ns, timeouts
from nemesis.triggers import ordinal

_WAIT_NS = 200 * MILLISECOND
"""The clients' retry interval. It is longer than the time after which a leader that receives nothing steps down."""

_VOTERS_DOWN = 0.15
"""The share of plans in which voters go down instead of the leader being isolated."""


def generate(seed: int, frame: Frame) -> Plan:
    plan, draw = begin(seed, "isolated-leader", frame)
    plan = _many_slots(plan, draw, frame)
    deaf = draw() < 0.3 and plan.heal == "all" and frame.base.timing == Timing()
    if deaf:
        plan = frame.with_timing(plan, client_retry_ns=_WAIT_NS, operation_timeout_ns=3 * _WAIT_NS // 2)
        if frame.limits is None:
            plan = frame.with_limits(plan, window=choice(draw, (1, 2, 16)))
    faults = network_noise(plan, draw) if draw() < 0.3 else []
    at_ns = timeouts(plan, draw, 1.0, 2.5)
    while at_ns < plan.duration_ns:
        away_ns = timeouts(plan, draw, 1.2, choice(draw, (2.0, 4.0)))
        if draw() < _VOTERS_DOWN:
            away_ns = timeouts(plan, draw, 2.5, 5.0)
            kind = choice(draw, ("kill", "pause", "partition", "power"))
            target = choice(draw, ("majority", "minority"))
            faults.append(inject(kind, target, at_ns, away_ns))
        else:
            faults += _isolate_leader(plan, draw, at_ns, away_ns, deaf)
        at_ns += away_ns
        if at_ns < plan.duration_ns:
            faults += _faults_on_return(plan, draw, at_ns)
        at_ns += timeouts(plan, draw, 1.0, 2.5)
    return with_faults(plan, draw, faults)


def _many_slots(plan: Plan, draw: Draw, frame: Frame) -> Plan:
    """Use one command per slot and frequent snapshots, so that slots are soon compacted."""
    plan = frame.with_load(plan, rate=choice(draw, (100.0, 200.0, 400.0)), clients=choice(draw, (4, 8)), value_bytes=16)
    every = choice(draw, (1, 3, 5, 10))
    kept = choice(draw, (0, 0, 1, 100))
    window = choice(draw, (4, 16, 16))
    page = choice(draw, (64, 512, 4096))
    return frame.with_limits(
        plan, snapshot_every=every, keep_slots=kept, window=window, batch_commands=1, page_bytes=page
    )


def _isolate_leader(plan: Plan, draw: Draw, at_ns: int, away_ns: int, deaf: bool) -> Faults:
    """Drop most or all of the leader's outgoing messages or, if ``deaf``, its incoming ones."""
    if draw() < 0.4:
        probability = round(0.5 + 0.4 * draw(), 2)
        yield inject("drop", "leader", at_ns, hops(plan, draw, 2.0, 12.0), probability=probability, way="out")
        at_ns = before_end(plan, at_ns + hops(plan, draw, 1.0, 8.0))
    shape = choice(draw, ("isolate", "one_way", "one_way") if deaf else ("isolate", "isolate", "one_way"))
    direction: Params = {}
    if shape == "one_way":
        direction["direction"] = "deaf" if deaf else "mute"
    yield inject("partition", "leader", at_ns, away_ns, shape=shape, **direction)


def _faults_on_return(plan: Plan, draw: Draw, at_ns: int) -> Faults:
    if draw() < 0.5:
        yield inject("slow_sync", "all", at_ns, timeout_ns(plan), delay_ns=hops(plan, draw, 0.5, 6.0))
    for _ in range(between(draw, 0, 2)):
        trigger = f"{ordinal(between(draw, 1, 6))} {choice(draw, ('installed', 'installed', 'snapshot'))}"
        after_ns = choice(draw, (0, hops(plan, draw, 0.0, 4.0)))
        unsynced = choice(draw, ("lost", "torn", "scattered"))
        yield inject("power", "it", trigger, timeouts(plan, draw, 0.1, 1.0), after_ns=after_ns, unsynced=unsynced)
    if draw() < 0.3:
        begin_ns = before_end(plan, at_ns + hops(plan, draw, 0.0, 6.0))
        yield inject("clock_jump", "all", begin_ns, timeout_ns(plan) // 4, offset_ns=2 * timeout_ns(plan))
