"""Swarm: each plan uses only some kinds of fault, with its own pace and lengths.

Fault kinds mask each other's effects: a node that is killed all the time never has many slots in flight. Leaving some
kinds out reaches states that a mix of all kinds never does.
"""

from msgspec.structs import replace

from nemesis.draws import Draw, choice, sample, weighted
from nemesis.plan import Plan
from nemesis.strategies.frame import Frame, begin, network_noise
from nemesis.strategies.moves import KINDS_AND_WEIGHTS, random_fault, timeouts
from nemesis.strategies.permanent_faults import permanent_fault


def generate(seed: int, frame: Frame) -> Plan:
    plan, draw = begin(seed, "swarm", frame)
    kept = [kind for kind in KINDS_AND_WEIGHTS if draw() < 0.35] or sample(draw, list(KINDS_AND_WEIGHTS), 1)
    weights = {kind: KINDS_AND_WEIGHTS[kind] for kind in kept}
    pace = choice(draw, (0.5, 1.0, 1.0, 2.0))
    longest = choice(draw, (1.0, 3.0, 6.0))
    return with_random_faults(plan, draw, weights, pace, longest)


def with_random_faults(plan: Plan, draw: Draw, weights: dict[str, float], pace: float, longest: float) -> Plan:
    """Add a fault about every ``pace`` election timeouts, each at most ``longest`` timeouts long."""
    faults = network_noise(plan, draw)
    at_ns = timeouts(plan, draw, 0.2, 2.0)
    while at_ns < plan.duration_ns:
        faults.append(random_fault(plan, draw, weighted(draw, weights), at_ns, longest))
        at_ns += timeouts(plan, draw, 0.4 * pace, 1.6 * pace)
    return replace(plan, faults=(*faults, *permanent_fault(plan, draw)))
