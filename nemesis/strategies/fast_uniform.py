"""Fast-uniform: a fault about every election timeout, of any kind, length and target.

At this pace faults are about as frequent as elections, so they hit every step of a failover.
"""

from nemesis.plan import Plan
from nemesis.strategies.frame import Frame, begin
from nemesis.strategies.moves import KINDS_AND_WEIGHTS
from nemesis.strategies.swarm import with_random_faults


def generate(seed: int, frame: Frame) -> Plan:
    plan, draw = begin(seed, "fast_uniform", frame)
    return with_random_faults(plan, draw, KINDS_AND_WEIGHTS, pace=1.0, longest=3.0)
