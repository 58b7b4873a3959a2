"""Jepsen-style, for comparison: one fault at a time, each some seconds long, with a pause after it.

Only kills, pauses and partitions with random targets, every five election timeouts or slower. The cluster, load and
limits are random, as for every other strategy. There are no power cuts, not even at the end, and nothing stays broken.
"""

from msgspec.structs import replace

from nemesis.draws import choice
from nemesis.faults import Fault, Parameter
from nemesis.plan import Plan
from nemesis.strategies.frame import Frame, begin
from nemesis.strategies.moves import timeouts


def generate(seed: int, frame: Frame) -> Plan:
    plan, draw = begin(seed, "jepsen", frame)
    faults: list[Fault] = []
    at_ns = timeouts(plan, draw, 2.0, 5.0)
    while at_ns < plan.duration_ns:
        kind = choice(draw, ("kill", "pause", "partition"))
        target = choice(draw, ("one", "minority", "majority", "all"))
        shape: dict[str, Parameter] = {"shape": choice(draw, ("isolate", "halves", "majority", "ring", "bridge"))}
        fault = Fault(kind, target, at_ns=at_ns, duration_ns=timeouts(plan, draw, 2.0, 3.0))
        faults.append(replace(fault, target="one", params=shape) if kind == "partition" else fault)
        at_ns += timeouts(plan, draw, 5.0, 8.0)
    return replace(plan, faults=tuple(faults), heal="all", final_power_cut=False)
