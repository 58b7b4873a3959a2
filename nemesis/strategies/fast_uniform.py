"""Fast-uniform: a fault about every election timeout, of any kind, length and target.

At this pace faults are about as frequent as elections, so they hit every step of a failover.
"""

from msgspec.structs import replace

from nemesis.draws import weighted
from nemesis.plan import Plan
from nemesis.strategies.frame import Frame, begin, network_noise
from nemesis.strategies.moves import KINDS_AND_WEIGHTS, random_fault, timeouts
from nemesis.strategies.permanent_faults import permanent_fault


def generate(seed: int, frame: Frame) -> Plan:
    plan, draw = begin(seed, "fast_uniform", frame)
    faults = network_noise(plan, draw)
    at_ns = timeouts(plan, draw, 0.2, 2.0)
    while at_ns < plan.duration_ns:
        faults.append(random_fault(plan, draw, weighted(draw, KINDS_AND_WEIGHTS), at_ns))
        at_ns += timeouts(plan, draw, 0.4, 1.6)
    return replace(plan, faults=(*faults, *permanent_fault(plan, draw)))
