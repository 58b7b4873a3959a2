"""Same-round leaders: two consecutive leaders with the same round, each reaching different nodes.

Ballots are ordered by round and then by node id, and the id matters only if two leaders share a round. So the clocks of
two proposers jump at once, and the Prepares of the one with the higher id are delayed. The first leader's value reaches
one voter, the second's reaches others, and a third leader finds both.
"""

from msgspec.structs import replace

from harness.paxos.strategies.elections import clock_jumps
from harness.paxos.strategies.script import Faults, inject, with_faults
from nemesis.draws import Draw, between, choice, sample
from nemesis.faults import Fault
from nemesis.plan import MILLISECOND, Plan, playing
from nemesis.strategies.frame import Frame, begin, stepped
from nemesis.strategies.moves import hop, hops, timeout_ns, timeouts, with_contended_slots

_PAIRS = 6
"""The approximate number of leader pairs in a run."""


def generate(seed: int, frame: Frame) -> Plan:
    plan, draw = begin(seed, "same-round-leaders", frame)
    plan = with_contended_slots(plan, draw, frame)
    every = choice(draw, (0, 0, 5))
    retry_ns = choice(draw, (15, 30)) * MILLISECOND
    plan = frame.with_limits(plan, snapshot_every=every)
    plan = frame.with_timing(plan, client_retry_ns=retry_ns, retransmit_ns=150 * MILLISECOND)
    if frame.nodes is None and plan.cluster.proposers < 2:
        plan = replace(plan, cluster=replace(plan.cluster, proposers=2))
    enough_ns = timeout_ns(plan) + _PAIRS * 50 * hop(plan)
    plan = replace(plan, duration_ns=frame.duration_ns or min(plan.duration_ns, stepped(enough_ns)))
    faults: list[Fault] = []
    at_ns = timeouts(plan, draw, 0.3, 1.5)
    while at_ns < plan.duration_ns:
        faults += _leader_pair(plan, draw, at_ns)
        at_ns += hops(plan, draw, 16.0, 30.0)
        for _ in range(between(draw, 1, 2)):
            faults += _third_leader(plan, draw, at_ns)
            at_ns += hops(plan, draw, 10.0, 20.0)
    faults = [fault for fault in faults if fault.at_ns is not None and fault.at_ns < plan.duration_ns]
    return with_faults(plan, draw, faults)


def _election(plan: Plan, draw: Draw, at_ns: int, candidates: list[str]) -> list[Fault]:
    voters = [name for name in playing(plan.cluster, "acceptor") if name not in candidates]
    return clock_jumps(plan, voters, candidates, at_ns, hops(plan, draw, 2.0, 6.0))


def _leader_pair(plan: Plan, draw: Draw, at_ns: int) -> Faults:
    """Two nodes campaign at once. The ``early`` one's Accepts reach one voter, which the ``later`` one cannot reach."""
    order = playing(plan.cluster, "proposer")
    voters = playing(plan.cluster, "acceptor")
    pair = sorted(sample(draw, order, 2), key=order.index)
    early = pair[0]
    later = pair[-1]
    reached = early if early in voters else choice(draw, voters)
    yield from _election(plan, draw, at_ns, pair)
    delay_ns = hops(plan, draw, 2.0, 8.0)
    late_ns = at_ns + hops(plan, draw, 0.5, 2.5)
    accepts_ns = at_ns + hops(plan, draw, 3.0, 6.0)
    apart_ns = hops(plan, draw, 10.0, 24.0)
    lasts_ns = hops(plan, draw, 10.0, 24.0)
    yield inject("delay", f"agent:{later}", late_ns, timeout_ns(plan) // 3, way="out", delay_ns=delay_ns)
    for peer in voters:
        if peer not in (reached, early):
            yield inject("drop", f"agent:{early}", accepts_ns, lasts_ns, way="out", peer=peer, probability=1.0)
    yield inject("drop", f"agent:{later}", late_ns, apart_ns, way="both", peer=reached, probability=1.0)


def _third_leader(plan: Plan, draw: Draw, at_ns: int) -> list[Fault]:
    """Another node becomes candidate. In most cases one voter is partitioned, so that a bare quorum is left."""
    candidate = choice(draw, playing(plan.cluster, "proposer"))
    away = sample(draw, [name for name in playing(plan.cluster, "acceptor") if name != candidate], 1)
    faults = _election(plan, draw, at_ns, [candidate])
    lasts_ns = hops(plan, draw, 5.0, 15.0)
    if draw() < 0.8:
        faults += [inject("partition", f"agent:{name}", at_ns, lasts_ns) for name in away]
    return faults
