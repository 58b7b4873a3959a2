"""Random link cuts: random one-way links are cut, and the set changes about once per election timeout.

Unlike an ordinary partition, this does not divide the cluster into groups. A Prepare reaches some nodes, the Accepts
reach others, and the replies come from yet others. Meanwhile nodes crash briefly, or the leader is replaced.
"""

from msgspec.structs import replace

from nemesis.draws import choice
from nemesis.faults import Fault, Parameter
from nemesis.plan import Plan
from nemesis.strategies.frame import Frame, begin, network_noise
from nemesis.strategies.moves import random_fault, timeouts
from nemesis.strategies.permanent_faults import permanent_fault

_OTHER_KINDS = ("kill", "kill", "pause", "power", "clock_jump")


def generate(seed: int, frame: Frame) -> Plan:
    plan, draw = begin(seed, "random-link-cuts", frame)
    faults = network_noise(plan, draw)
    lowest_share, highest_share = choice(draw, ((0.1, 0.3), (0.2, 0.5), (0.3, 0.7)))
    pace = choice(draw, (0.3, 1.0, 2.0))
    other_fault_chance = choice(draw, (0.2, 0.5, 0.8))
    at_ns = timeouts(plan, draw, 0.5, 2.0)
    while at_ns < plan.duration_ns:
        length_ns = timeouts(plan, draw, 0.3 * pace, 1.7 * pace)
        share = round(lowest_share + draw() * (highest_share - lowest_share), 2)
        if draw() >= 0.8:
            share = 0.0  # a period in which all links work
        params: dict[str, Parameter] = {"shape": "holes", "share": share}
        faults.append(Fault("partition", "all", at_ns=at_ns, duration_ns=length_ns, params=params))
        if draw() < other_fault_chance:
            faults.append(random_fault(plan, draw, choice(draw, _OTHER_KINDS), at_ns, longest=1.0))
        at_ns += length_ns
    return replace(plan, faults=(*faults, *permanent_fault(plan, draw)))
